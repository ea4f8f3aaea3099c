"""The file system for fsspec beyond fsspec's own tests, and the libraries that use it."""

import datetime
import random
import tempfile

import fsspec
import numpy
import pytest

from pydaos.dfs import Dfs


@pytest.fixture
def fs():
    return fsspec.filesystem("daos")


@pytest.fixture
def here(fs, pool, posix, request):
    """A directory of the test's own."""
    path = f"{pool}/{posix}/{request.node.originalname}"
    fs.makedirs(path, exist_ok=True)
    yield path
    fs.rm(path, recursive=True)


def test_names(fs, pool, posix, here):
    fs.pipe(f"{here}/a/b/file", b"123")
    assert f"{pool}/{posix}" in fs.ls(pool, detail=False) and fs.isdir(pool) and fs.isdir(f"daos://{pool}/{posix}")
    assert fs.find(here) == fs.glob(f"daos://{here}/**/f*") == [f"{here}/a/b/file"]
    assert fs.unstrip_protocol(f"{here}/a") == f"daos://{here}/a" and fs.du(here) == 3
    assert [names for _, *names in fs.walk(f"{here}/a")] == [[["b"], []], [[], ["file"]]]
    assert fs.ls(f"{here}/a/b/file", detail=False) == [f"{here}/a/b/file"]
    assert fsspec.core.url_to_fs(f"daos://{here}")[0] is fs


def test_errors(fs, pool, posix, here):
    fs.touch(f"{here}/file")
    fs.mkdir(f"{here}/full/of")
    for wrong, error in [
        (lambda: fs.info(f"{here}/none"), FileNotFoundError),
        (lambda: fs.ls(f"{pool}/no-such"), FileNotFoundError),
        (lambda: fs.ls("no-such-pool"), FileNotFoundError),
        (lambda: fs.open(f"{here}/none"), FileNotFoundError),
        (lambda: fs.open(f"{here}/full"), IsADirectoryError),
        (lambda: fs.open(f"{here}/full", "wb"), IsADirectoryError),
        (lambda: fs.mkdir(f"{here}/full"), FileExistsError),
        (lambda: fs.mkdir(f"{pool}/{posix}"), FileExistsError),
        (lambda: fs.makedirs(f"{here}/full"), FileExistsError),
        (lambda: fs.rmdir(f"{here}/full"), OSError),
        (lambda: fs.rmdir(f"{here}/file"), NotADirectoryError),
        (lambda: fs.rm(f"{here}/full"), IsADirectoryError),
        (lambda: fs.rm(f"{pool}/{posix}", recursive=True), OSError),
        (lambda: fs.open("nowhere", "wb"), OSError),
    ]:
        with pytest.raises(error):
            wrong()
    assert not fs.exists("no-such-pool/none") and not fs.exists(f"{here}/none")


def test_times_and_links(fs, pool, posix, here):
    fs.pipe(f"{here}/file", b"12345")
    now = datetime.datetime.now(datetime.timezone.utc)
    assert (
        abs(now - fs.modified(f"{here}/file")) < datetime.timedelta(minutes=5) > abs(now - fs.created(f"{here}/file"))
    )
    mount = Dfs(pool, posix)
    inner = here.split("/", 2)[2]
    mount.utime(f"{inner}/file", 1234567890.5)
    assert fs.info(f"{here}/file")["mtime"] == 1234567890.5
    fs.touch(f"{here}/file", truncate=False)
    assert fs.modified(f"{here}/file") >= now and fs.size(f"{here}/file") == 5
    mount.symlink("file", f"{inner}/link")
    mount.symlink("none", f"{inner}/broken")
    link = fs.info(f"{here}/link")
    assert (link["islink"], link["type"], link["size"], link["destination"]) == (True, "file", 5, "file")
    assert fs.info(f"{here}/broken")["type"] == "other"
    assert fs.cat(f"{here}/link") == b"12345"
    fs.pipe(f"{here}/link", b"through")
    assert fs.cat(f"{here}/file") == b"through"


def test_files_against_a_model(fs, here, seed):
    """Aim: random writes, reads and cuts do what they do to a file of the operating system."""
    dice = random.Random(seed)
    with tempfile.TemporaryFile() as model, fs.open(f"{here}/file", "w+b", block_size=1000) as file:
        for _ in range(300):
            place, size = dice.randrange(20_000), dice.randrange(3_000)
            action = dice.choice(["write", "write", "read", "truncate"])
            for one in (file, model):
                one.seek(place)
            if action == "write":
                content = dice.randbytes(size)
                assert file.write(content) == model.write(content)
            elif action == "read":
                assert file.read(size) == model.read(size)
            else:
                assert file.truncate(place) == model.truncate(place)
        file.flush()
        model.seek(0)
        assert fs.cat(f"{here}/file") == model.read()


@pytest.mark.parametrize("cache", ["none", "readahead", "bytes", "blockcache", "background", "mmap", "all", "first"])
def test_read_caches(fs, here, cache):
    content = random.Random(1).randbytes(200_000)
    fs.pipe(f"{here}/file", content)
    dice = random.Random(2)
    with fs.open(f"{here}/file", cache_type=cache, block_size=7_000) as file:
        for _ in range(30):
            place, size = dice.randrange(len(content)), dice.randrange(20_000)
            file.seek(place)
            assert file.read(size) == content[place : place + size]


def test_writing(fs, here):
    with fs.open(f"{here}/file", "wb", block_size=1000) as file:
        for number in range(100):
            file.write(b"%03d" % number * 100)
    assert fs.size(f"{here}/file") == 30_000 and fs.tail(f"{here}/file", 3) == b"099"
    with fs.open(f"{here}/file", "ab") as file:
        assert file.tell() == 30_000
        file.write(b"end")
    assert fs.cat(f"{here}/file", start=-6) == b"099end" and fs.cat_file(f"{here}/file", 3, 5) == b"00"
    with fs.open(f"{here}/file", "r+b") as file:
        file.write(b"new")
    assert fs.head(f"{here}/file", 6) == b"new000"
    with fs.open(f"{here}/text", "w") as file:
        file.write("größer\n")
    with fs.open(f"{here}/text") as file:
        assert file.readlines() == ["größer\n".encode()]
    with pytest.raises(FileExistsError):
        fs.open(f"{here}/text", "xb")
    ranges = ([f"{here}/file", f"{here}/text", f"{here}/file"], [0, 0, 29_999], [3, 2, 40_000])
    assert fs.cat_ranges(*ranges) == [b"new", b"gr", b"9end"]
    failed = fs.cat_ranges([f"{here}/file", f"{here}/none"], 0, 3)
    assert failed[0] == b"new" and isinstance(failed[1], FileNotFoundError)


def test_move_and_copy(fs, here):
    fs.pipe({f"{here}/from/one": b"1", f"{here}/from/below/two": b"2"})
    fs.cp(f"{here}/from/", f"{here}/copy", recursive=True)
    fs.mv(f"{here}/from", f"{here}/to/new")
    assert fs.find(here) == [
        f"{here}/copy/below/two",
        f"{here}/copy/one",
        f"{here}/to/new/below/two",
        f"{here}/to/new/one",
    ]
    fs.mv(f"{here}/copy/one", f"{here}/to")
    assert fs.cat(f"{here}/to/one") == b"1"
    fs.rm([f"{here}/to/one", f"{here}/copy"], recursive=True)
    assert fs.ls(here, detail=False) == [f"{here}/to"]


def test_transactions(fs, here):
    """Aim: what is written in a transaction shows at its end, or never."""
    fs.pipe(f"{here}/log", b"old ")
    with fs.transaction:
        with fs.open(f"{here}/new", "wb") as file:
            file.write(b"content")
        with fs.open(f"{here}/log", "ab") as file:
            file.write(b"new")
        assert not fs.exists(f"{here}/new") and fs.cat(f"{here}/log") == b"old "
    assert fs.cat(f"{here}/new") == b"content" and fs.cat(f"{here}/log") == b"old new"
    with pytest.raises(RuntimeError), fs.transaction:
        with fs.open(f"{here}/new", "wb") as file:
            file.write(b"other")
        raise RuntimeError
    assert fs.cat(f"{here}/new") == b"content"
    assert fs.ls(here, detail=False) == [f"{here}/log", f"{here}/new"]


def test_pandas(fs, here):
    pandas = pytest.importorskip("pandas")
    pytest.importorskip("pyarrow")
    table = pandas.DataFrame({"number": range(1000), "word": [f"word {number}" for number in range(1000)]})
    for kind in ("parquet", "csv"):
        url = f"daos://{here}/table.{kind}"
        getattr(table, f"to_{kind}")(url, index=False)
        assert table.equals(getattr(pandas, f"read_{kind}")(url))
    table["part"] = table.number % 3
    table.to_parquet(f"daos://{here}/parts", partition_cols=["part"])
    found = pandas.read_parquet(f"daos://{here}/parts", filters=[("part", "==", 1)])
    assert found.number.tolist() == list(range(1, 1000, 3))


def test_pyarrow(fs, here):
    dataset = pytest.importorskip("pyarrow.dataset")
    import pyarrow
    from pyarrow.fs import FSSpecHandler, PyFileSystem

    table = pyarrow.table({"a": list(range(10_000))})
    arrow_fs = PyFileSystem(FSSpecHandler(fs))
    dataset.write_dataset(
        table, f"{here}/set", format="parquet", filesystem=arrow_fs, max_rows_per_file=3000, max_rows_per_group=3000
    )
    assert len(fs.find(f"{here}/set")) == 4
    assert dataset.dataset(f"{here}/set", filesystem=arrow_fs).to_table().sort_by("a").equals(table)


def test_zarr(fs, here):
    zarr = pytest.importorskip("zarr")
    values = numpy.random.default_rng(3).random((100, 120))
    group = zarr.open_group(f"daos://{here}/store.zarr", mode="w")
    stored = group.create_array("values", shape=values.shape, chunks=(30, 50), dtype="f8")
    stored[:] = values
    found = zarr.open_group(f"daos://{here}/store.zarr", mode="r")["values"]
    assert numpy.array_equal(found[:], values) and numpy.array_equal(found[17:40, 3], values[17:40, 3])
