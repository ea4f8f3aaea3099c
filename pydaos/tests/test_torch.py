"""Data sets and checkpoints; with PyTorch where it is installed."""

import io
import os
import tempfile
from functools import partial
from pathlib import Path

import fsspec
import numpy
import pytest

from pydaos.torch import Checkpoint, Dataset, IterableDataset

COUNT = 70


@pytest.fixture(scope="module")
def samples(pool, posix):
    """Files in directories: each holds its number as text, so often."""
    fs = fsspec.filesystem("daos")
    fs.pipe({f"{pool}/{posix}/samples/{number % 5}/{number:03}": b"%d " % number * number for number in range(COUNT)})
    yield "/samples"
    fs.rm(f"{pool}/{posix}/samples", recursive=True)


def test_dataset(pool, posix, samples):
    with Dataset(pool, posix, samples, transform_fn=lambda data: data.split()) as data:
        assert len(data) == COUNT
        for index, (path, size) in enumerate(data.objects):
            number = int(os.path.basename(path))
            assert data[index] == [b"%d" % number] * number and size == len(b"%d " % number * number)
        assert data.__getitems__([3, 1]) == [data[3], data[1]]
    for wrong in ({"path": "relative"}, {"path": samples, "readdir_workers": 0}):
        with pytest.raises(ValueError):
            Dataset(pool, posix, **wrong)
    with pytest.raises(FileNotFoundError):
        Dataset(pool, posix, "/none")


def test_iterable_dataset(pool, posix, samples):
    data = IterableDataset(pool, posix, samples, transform_fn=len, batch_size=8)
    assert sorted(data) == sorted(size for _, size in data.objects) and len(data.objects) == COUNT


def test_checkpoint(pool, posix):
    content = numpy.random.default_rng(5).bytes(3_000_000)
    with Checkpoint(pool, posix, "/checkpoints", transfer_chunk_size=1_000_000) as checkpoint:
        with checkpoint.writer("run/first") as stream:
            for start in range(0, len(content), 70_000):
                stream.write(content[start : start + 70_000])
            assert stream.tell() == len(content)
        assert checkpoint.reader("run/first").read() == content
        with checkpoint.writer("run/first") as stream:
            stream.write(b"shorter")
        assert checkpoint.reader("run/first").read() == b"shorter"
        with pytest.raises(FileNotFoundError):
            checkpoint.reader("none")
        with pytest.raises(ValueError):
            checkpoint.writer(None)


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_with_pytorch(pool, posix, samples, method):
    """Aim: a DataLoader's workers read each sample once, and checkpoints load again."""
    torch = pytest.importorskip("torch")
    for kind in (Dataset, IterableDataset):
        data = kind(pool, posix, samples, transform_fn=len)
        loader = torch.utils.data.DataLoader(
            data, batch_size=4, num_workers=2, worker_init_fn=data.worker_init, multiprocessing_context=method
        )
        assert sorted(size.item() for batch in loader for size in batch) == sorted(size for _, size in data.objects)
    with Checkpoint(pool, posix) as checkpoint:
        with checkpoint.writer("state.pt") as stream:
            torch.save({"ones": torch.ones(100_000)}, stream)
        assert torch.load(checkpoint.reader("state.pt"), weights_only=True)["ones"].sum() == 100_000


@pytest.mark.parametrize(
    "make",
    [io.BytesIO, tempfile.NamedTemporaryFile, tempfile.SpooledTemporaryFile, partial(tempfile.TemporaryFile, "a+b")],
)
def test_reader_with_a_used_stream(pool, posix, name, make):
    """Aim: the stream holds the checkpoint alone, whatever it held and wherever it stood."""
    with Checkpoint(pool, posix) as checkpoint, make() as stream, open(os.devnull, "wb") as sink:
        for content in (b"a long checkpoint", b"short", b""):
            with checkpoint.writer(name) as writer:
                writer.write(content)
            assert checkpoint.reader(name, stream).read() == content
        assert checkpoint.reader(name, sink) is sink


def test_a_rename_keeps_the_old_checkpoint(pool, posix, name):
    """Aim: what docs/ai.md advises."""
    with Checkpoint(pool, posix, f"/{name}") as checkpoint:
        with checkpoint.writer("latest.pt") as stream:
            stream.write(b"the old one")
        with checkpoint.writer("new.pt") as stream:
            stream.write(b"new")
        assert checkpoint.reader("latest.pt").read() == b"the old one"
        fsspec.filesystem("daos").mv(f"{pool}/{posix}/{name}/new.pt", f"{pool}/{posix}/{name}/latest.pt")
        assert checkpoint.reader("latest.pt").read() == b"new"


def test_path_objects(pool, posix, samples, name):
    for kind in (Dataset, IterableDataset):
        assert kind(pool, posix, Path(samples)).objects == kind(pool, posix, samples).objects
    with Checkpoint(pool, posix, Path("/", name)) as checkpoint:
        with checkpoint.writer(Path("run/first")) as stream:
            stream.write(b"state")
        assert checkpoint.reader(Path("run/first")).read() == b"state"
