"""DAOS as an L2 adapter of LMCache, which loads it as a plugin; docs/ai.md has the settings.

The module can be imported without LMCache, as tools that walk the package do. `pydaos.chunks` does the work.
"""

from __future__ import annotations

import dataclasses
import itertools
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from .chunks.cache import ChunkCache, Settings, Stored
from .chunks.quota import Chunk

try:
    from lmcache.lmcache_native import Bitmap
    from lmcache.logging import init_logger
    from lmcache.v1.distributed.api import MemoryResidency, MemorySegment, MemoryTags, ObjectKey
    from lmcache.v1.distributed.eviction import L2EvictionPolicy
    from lmcache.v1.distributed.internal_api import L2StoreResult
    from lmcache.v1.distributed.key_codec import decode_storage_key, encode_storage_key
    from lmcache.v1.distributed.l2_adapters.base import AdapterUsage, L2AdapterInterface
    from lmcache.v1.platform import create_event_notifier
except ModuleNotFoundError as error:
    if error.name != "lmcache":
        raise
    L2AdapterInterface = object

if TYPE_CHECKING:
    from lmcache.v1.memory_management import MemoryObj

#: Errors are logged at most this often, and the adapter is unhealthy for so long after one.
ERROR_INTERVAL_S = 15.0


class _Completions:
    """The results of one kind of task that were not fetched yet, and the descriptor that announces them."""

    def __init__(self) -> None:
        self.notifier = create_event_notifier()
        self.results: dict[int, Any] = {}
        self._is_open = True

    def add(self, number: int, result: object) -> None:
        self.results[number] = result
        if self._is_open:
            self.notifier.notify()

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            self.notifier.close()


class DaosL2Adapter(L2AdapterInterface):
    """`params` are the plugin's adapter_params. Raises ValueError for those, and PyDError if it cannot connect."""

    def __init__(self, params: dict[str, Any], l1_memory_desc: object = None) -> None:
        # L1's memory is not registered with the fabric: a late reply would reach it.
        if L2AdapterInterface is object:
            raise ImportError("pydaos.lmcache: LMCache is not installed; run `pip install lmcache`")
        super().__init__()
        self._logger = init_logger(__name__)
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        self._errors = 0
        self._last_error = ""
        self._failed_at = self._logged_at = -math.inf
        self._cache = ChunkCache(_settings(params), self._on_evicted, self._on_error)
        self._stores, self._lookups, self._loads = _Completions(), _Completions(), _Completions()

    def get_store_event_fd(self) -> int:
        return self._stores.notifier.fileno()

    def get_lookup_and_lock_event_fd(self) -> int:
        return self._lookups.notifier.fileno()

    def get_load_event_fd(self) -> int:
        return self._loads.notifier.fileno()

    def submit_store_task(self, keys: list[ObjectKey], objects: list[MemoryObj]) -> int:
        buffers = [memoryview(each.byte_array) for each in objects]

        def conclude(outcomes: list[Stored]) -> L2StoreResult:
            new = [index for index, outcome in enumerate(outcomes) if outcome is Stored.NOW]
            sizes = [buffers[index].nbytes for index in new]
            if new:
                self._notify_keys_stored([keys[index] for index in new], sizes)
            return L2StoreResult(Stored.NO not in outcomes, sum(sizes))

        return self._track(self._cache.store(_encode(keys), buffers), self._stores, conclude, L2StoreResult(False, 0))

    def pop_completed_store_tasks(self) -> dict[int, L2StoreResult]:
        with self._lock:
            results, self._stores.results = self._stores.results, {}
        return results

    def submit_lookup_and_lock_task(self, keys: list[ObjectKey], group_layout_descs: object) -> int:
        """Takes no lock, which a killed process would leave: a chunk that is evicted before its load is a miss."""
        return self._track(self._cache.lookup(_encode(keys)), self._lookups, _bitmap, Bitmap(len(keys)))

    def query_lookup_and_lock_result(self, task_id: int) -> Bitmap | None:
        return self._lookups.results.pop(task_id, None)

    def submit_unlock(self, keys: list[ObjectKey]) -> None:
        """Lookups take no lock."""

    def submit_load_task(self, keys: list[ObjectKey], objects: list[MemoryObj]) -> int:
        def conclude(hits: list[bool]) -> Bitmap:
            if any(hits):
                self._notify_keys_accessed(list(itertools.compress(keys, hits)))
            return _bitmap(hits)

        future = self._cache.load(_encode(keys), [each.byte_array for each in objects])
        return self._track(future, self._loads, conclude, Bitmap(len(keys)))

    def query_load_result(self, task_id: int) -> Bitmap | None:
        return self._loads.results.pop(task_id, None)

    def submit_touch(self, keys: list[ObjectKey]) -> None:
        self._cache.touch(_encode(keys))
        super().submit_touch(keys)

    def delete(self, keys: list[ObjectKey]) -> None:
        names = _encode(keys)
        sizes = self._cache.delete(names).result()
        if deleted := [Chunk(name, size) for name, size in zip(names, sizes) if size]:
            self._on_evicted(deleted)

    def register_listener(self, listener: object) -> None:
        if isinstance(listener, L2EvictionPolicy):
            cause = "LMCache's policies see only one server's chunks"
            raise ValueError(f'pydaos.lmcache: {cause}; remove "eviction", since quota_gb evicts')  # noqa: TRY004
        super().register_listener(listener)

    def get_memory_tags(self) -> MemoryTags:
        return MemoryTags(MemorySegment.STORAGE, MemoryResidency.REMOTE)

    def get_usage(self) -> AdapterUsage:
        """Of all processes that share the cache, a second ago at most."""
        return AdapterUsage(self._cache.quota.used_bytes, self._cache.quota.quota_bytes)

    def report_status(self) -> dict[str, Any]:
        return {
            "is_healthy": time.monotonic() - self._failed_at > ERROR_INTERVAL_S,
            "type": type(self).__name__,
            **dataclasses.asdict(self._cache.settings),
            "used_bytes": self._cache.quota.used_bytes,
            "errors": self._errors,
            "last_error": self._last_error,
        }

    def close(self) -> None:
        self._cache.close()
        with self._lock:
            for completions in (self._stores, self._lookups, self._loads):
                completions.close()

    def _track(self, future: Future, completions: _Completions, conclude: Callable[[Any], Any], failure: object) -> int:
        """The number of a task, whose result is announced when the future is done."""
        number = next(self._numbers)

        def announce(_: Future) -> None:
            try:
                result = conclude(future.result())
            except Exception:  # LMCache would wait for the task for ever
                self._logger.exception("pydaos.lmcache: a task has failed")
                result = failure
            with self._lock:
                completions.add(number, result)

        future.add_done_callback(announce)
        return number

    def _on_evicted(self, chunks: list[Chunk]) -> None:
        sizes = [chunk.size for chunk in chunks]
        # The base class subtracts them from what this process has stored, and warns below 0. `get_usage` has the truth.
        with self._usage_lock:
            self._total_bytes_used += sum(sizes)
        self._notify_keys_deleted([decode_storage_key(chunk.key.decode()) for chunk in chunks], sizes)

    def _on_error(self, error: Exception) -> None:
        with self._lock:
            self._errors += 1
            self._last_error = str(error)
            self._failed_at = time.monotonic()
            if self._failed_at - self._logged_at < ERROR_INTERVAL_S:
                return
            self._logged_at = self._failed_at
        self._logger.warning("%s (error %d; chunks that it concerns are misses)", error, self._errors)


def _settings(params: dict[str, Any]) -> Settings:
    fields = {field.name: field for field in dataclasses.fields(Settings)}
    for name in params.keys() - fields.keys():
        raise ValueError(f"pydaos.lmcache: adapter_params has no {name!r}; choose from {', '.join(fields)}")
    for name, field in fields.items():
        if field.default is dataclasses.MISSING and name not in params:
            raise ValueError(f"pydaos.lmcache: {name!r} has no default; add it to adapter_params")
    return Settings(**params)


def _encode(keys: list[ObjectKey]) -> list[bytes]:
    return [encode_storage_key(key).encode() for key in keys]


def _bitmap(hits: list[bool]) -> Bitmap:
    bitmap = Bitmap(len(hits))
    for index in itertools.compress(itertools.count(), hits):
        bitmap.set(index)
    return bitmap
