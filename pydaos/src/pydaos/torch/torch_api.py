"""Data sets and checkpoints for PyTorch, in POSIX containers. They also work where PyTorch is not installed."""

import errno
import io
import operator
import os
import stat
from concurrent.futures import ThreadPoolExecutor

from ..classes import class_number
from ..dfs import Dfs, DfsFile
from ..directories import Directories
from ..staging import is_staged
from ..streams import Writer

try:
    from torch.utils.data import Dataset as TorchDataset
    from torch.utils.data import IterableDataset as TorchIterableDataset
    from torch.utils.data import get_worker_info
except ImportError:
    TorchDataset = TorchIterableDataset = object

    def get_worker_info():
        """Without PyTorch there are no workers."""


ITER_BATCH_SIZE = 32
READDIR_BATCH_SIZE = 128
PARALLEL_SCAN_WORKERS = 16
DIR_CACHE_SIZE = 64 * 1024
DEFAULT_CHUNK_SIZE = 64 * 1024 * 1024
DEFAULT_CHUNKS_LIMIT = 0


def transform_fn_default(data):
    """Leaves a sample as it is."""
    return data


class _Samples:
    """The files under a directory: `objects` has (path, size) of each. Symbolic links are followed.

    Each process keeps up to dir_cache_size directories open (see `directories`); with 0 it resolves every path.
    readdir_batch_size is taken for compatibility, without effect. Workers make their own connections.
    """

    #: None in a pickle of an earlier pydaos.
    _directories = None
    #: Samples that were read since the last pass ended.
    _progress = 0

    def _scan(self, pool, cont, path, transform_fn, workers, dir_cache_size):
        path = os.sep if path is None else os.fsdecode(path)
        if not path.startswith(os.sep):
            raise ValueError(f"a path from the root of the container is needed, not {path!r}")
        if workers < 1:
            raise ValueError("at least one worker is needed to list the samples")
        dir_cache_size = DIR_CACHE_SIZE if dir_cache_size is None else dir_cache_size
        if dir_cache_size < 0:
            raise ValueError(f"dir_cache_size cannot be negative: {dir_cache_size}; 0 keeps no directory open")
        self._dfs = Dfs(pool, cont, os.O_RDONLY)
        self._directories = Directories(self._dfs, dir_cache_size)
        self._transform_fn = transform_fn
        self.objects = []
        directories = [path]
        with ThreadPoolExecutor(workers) as threads:
            while directories:
                splits = threads.map(self._dfs.split, directories)
                parts = [(path, index, count) for path, count in zip(directories, splits) for index in range(count)]
                directories = []
                for below, files in threads.map(self._list, parts):
                    directories += below
                    self.objects += files
        self.objects.sort()

    def _list(self, part):
        path, index, count = part
        directories, files = [], []
        for name, found in self._dfs.scan(path, (index, count)):
            if is_staged(name):
                continue
            inner = os.path.join(path, name)
            if stat.S_ISLNK(found.st_mode):
                # A dangling link is a sample that raises when it is read.
                found = self._dfs.probe(inner) or found
                if stat.S_ISDIR(found.st_mode):
                    self._check_no_cycle(inner)
            if stat.S_ISDIR(found.st_mode):
                directories.append(inner)
            else:
                files.append((inner, found.st_size))
        return directories, files

    def _check_no_cycle(self, link: str) -> None:
        target, above = self._dfs.oid(link), link
        while above.strip("/"):
            above = os.path.dirname(above)
            if self._dfs.oid(above) == target:
                raise OSError(errno.ELOOP, "the link leads to a directory above it, so the data set is endless", link)

    def _begin_pass(self):
        self._progress = 0
        if self._directories:
            self._directories.clear()

    def _read(self, items):
        if self._progress >= len(self.objects):
            self._begin_pass()
        self._progress += len(items)
        opener = (self._directories or self._dfs).open
        # The extra byte tells whether a file has grown since it was listed.
        buffers = [bytearray(size + 1) for _, size in items]
        sizes = self._dfs.read_many([(path, 0, buffer) for (path, _), buffer in zip(items, buffers)], opener)
        for index, ((path, size), got) in enumerate(zip(items, sizes)):
            if got > size:
                with opener(path) as file:
                    buffers[index] = bytearray(file.read())
            else:
                del buffers[index][got:]
        return [self._transform_fn(buffer) for buffer in buffers]

    def worker_init(self, worker_id):
        """For DataLoader's worker_init_fn; nothing is left to do in a worker."""

    def close(self):
        """Gives the connection back."""
        self._dfs = self._directories = self.objects = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Dataset(_Samples, TorchDataset):
    """A map-style data set: its samples are the files under a path, as transform_fn makes them of bytes."""

    def __init__(
        self,
        pool=None,
        cont=None,
        path=None,
        transform_fn=transform_fn_default,
        readdir_batch_size=READDIR_BATCH_SIZE,
        dir_cache_size=DIR_CACHE_SIZE,
        readdir_workers=PARALLEL_SCAN_WORKERS,
    ):
        super().__init__()
        self._scan(pool, cont, path, transform_fn, readdir_workers, dir_cache_size)

    def __len__(self):
        return len(self.objects)

    def __getitem__(self, idx):
        return self._read([self.objects[operator.index(idx)]])[0]

    def __getitems__(self, indices):
        """Several samples, read at once."""
        return self._read([self.objects[index] for index in indices])


class IterableDataset(_Samples, TorchIterableDataset):
    """An iterable data set: as Dataset, read batch by batch. Each worker of a DataLoader yields its share."""

    def __init__(
        self,
        pool=None,
        cont=None,
        path=None,
        transform_fn=transform_fn_default,
        readdir_batch_size=READDIR_BATCH_SIZE,
        batch_size=ITER_BATCH_SIZE,
        dir_cache_size=DIR_CACHE_SIZE,
        readdir_workers=PARALLEL_SCAN_WORKERS,
    ):
        super().__init__()
        if batch_size < 1:
            raise ValueError(f"batch_size must be at least 1, not {batch_size}")
        self._batch_size = batch_size
        self._scan(pool, cont, path, transform_fn, readdir_workers, dir_cache_size)

    def __iter__(self):
        self._begin_pass()
        worker = get_worker_info()
        share = self.objects if worker is None else self.objects[worker.id :: worker.num_workers]
        for start in range(0, len(share), self._batch_size):
            yield from self._read(share[start : start + self._batch_size])


def _empty(stream):
    stream.seek(0)
    try:
        stream.truncate()
    except (AttributeError, io.UnsupportedOperation):
        pass  # its size is fixed, as that of an mmap
    except OSError as error:
        if error.errno != errno.EINVAL:  # a device
            raise


class WriteBuffer(Writer):
    """The stream that Checkpoint.writer() gives. The whole content is stored when close() returns."""


class Checkpoint:
    """Checkpoints as files of a container: torch.save() to what writer() gives, torch.load() from what reader() gives.

    Data moves in pieces of transfer_chunk_size bytes, whose parts travel at once: chunks_limit and workers are taken
    for compatibility, without effect. class_name and file_chunk_size are for new files; the container's own without.
    They get `mode` as it is given, and follow the umask without one.
    """

    def __init__(
        self,
        pool,
        cont,
        prefix=os.sep,
        mode=None,
        open_flags=os.O_CREAT | os.O_RDWR | os.O_TRUNC,
        class_name="OC_UNKNOWN",
        file_chunk_size=0,
        transfer_chunk_size=DEFAULT_CHUNK_SIZE,
        chunks_limit=DEFAULT_CHUNKS_LIMIT,
        workers=4,
    ):
        if transfer_chunk_size and operator.index(transfer_chunk_size) < 0:
            raise ValueError(f"transfer_chunk_size cannot be negative: {transfer_chunk_size}")
        self._dfs = Dfs(pool, cont)
        self._prefix = prefix
        self._file = (open_flags, mode and stat.S_IMODE(mode), class_number(class_name), file_chunk_size)
        self._piece = transfer_chunk_size or DEFAULT_CHUNK_SIZE

    def reader(self, file, stream=None):
        """The content as a BytesIO, or in place of what a stream of the caller's held. The stream is at its start."""
        stream = io.BytesIO() if stream is None else stream
        path = self._path(file)
        with self._dfs.open(path) as source:
            _empty(stream)
            piece = memoryview(bytearray(min(self._piece, max(1, source.size()))))
            while count := source.readinto(piece):
                stream.write(piece[:count])
        stream.seek(0)
        return stream

    def writer(self, file, ensure_path=True):
        """A stream that writes a checkpoint in place, as open() does; ensure_path: makes the directories above it."""
        path = self._path(file)
        if ensure_path:
            self._dfs.makedirs(os.path.dirname(path))
        return WriteBuffer(DfsFile(self._dfs, path, *self._file), self._piece)

    def _path(self, file):
        if self._dfs is None:
            raise ValueError("this Checkpoint is closed; make a new one")
        if not file:
            raise ValueError("a checkpoint needs a name")
        return os.path.join(self._prefix, file)

    def close(self):
        """Gives the connection back."""
        self._dfs = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
