"""Large GETs and PUTs beside libdfs, in turns, from and to the same memory: medians of MiB/s and of their ratios.

The client hashes nothing while it is timed. Each row is a fresh container; libdfs is called with 8 MiB at a time.
"""

from __future__ import annotations

import ctypes
import hashlib
import os
import socket
import statistics
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

from clients import ENDPOINT, MIB, POOL, client, gateway, run, signed

ROUNDS, TOTAL, CALL = 5, 512 * MIB, 8 * MIB
DATA = bytearray(os.urandom(CALL))
DFS = ctypes.CDLL("libdfs.so")
Size, Pointer = ctypes.c_size_t, ctypes.c_void_p


def by_libdfs(dfs: Pointer, name: str, size: int, memory: bytearray, writes: bool) -> None:
    file, got = Pointer(), Size()
    flags = os.O_RDWR | os.O_CREAT * writes
    assert DFS.dfs_open(dfs, None, name.encode(), 0o100644, flags, 0, Size(0), None, ctypes.byref(file)) == 0
    iov = (Size * 3)(ctypes.addressof(ctypes.c_char.from_buffer(memory)), CALL, CALL)
    sgl = (Size * 2)(1, ctypes.addressof(iov))
    for offset in range(0, size, CALL):
        if writes:
            assert DFS.dfs_write(dfs, file, sgl, Size(offset), None) == 0
        else:
            assert DFS.dfs_read(dfs, file, sgl, Size(offset), ctypes.byref(got), None) == 0 and got.value == CALL
    DFS.dfs_release(file)


def by_http(endpoint: str, path: str, size: int, memory: bytearray, sha256: str | None) -> None:
    """A PUT with this x-amz-content-sha256, or a GET."""
    method, headers = ("PUT", {"Content-Length": str(size), "X-Amz-Content-SHA256": sha256}) if sha256 else ("GET", {})
    lines = "".join(f"{name}: {value}\r\n" for name, value in signed(method, path, headers).items())
    with socket.create_connection(("127.0.0.1", urlsplit(endpoint).port)) as connection:
        connection.sendall(f"{method} {path} HTTP/1.1\r\nHost: {urlsplit(ENDPOINT).netloc}\r\n{lines}\r\n".encode())
        for _ in range(size // CALL if sha256 else 0):
            connection.sendall(memory)
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            head += connection.recv(1) or b"cut\r\n\r\n"
        assert head.startswith(b"HTTP/1.1 200"), head
        for _ in range(0 if sha256 else size // CALL):
            assert connection.recv_into(memory, CALL, socket.MSG_WAITALL) == CALL


def row(title: str, endpoint: str, streams: int, is_signed: bool) -> None:
    size, dfs, s3 = TOTAL // streams, Pointer(), client(endpoint=endpoint)
    sha256 = hashlib.sha256(DATA * (size // CALL)).hexdigest() if is_signed else "UNSIGNED-PAYLOAD"
    s3.create_bucket(Bucket="speed")
    assert DFS.dfs_connect(POOL.encode(), None, b"speed", os.O_RDWR, None, ctypes.byref(dfs)) == 0
    memories = [bytearray(DATA) for _ in range(streams)]
    rates: list[list[float]] = []
    with ThreadPoolExecutor(streams) as pool:

        def rate(work: Callable[[int], None]) -> float:
            begun = time.perf_counter()
            list(pool.map(work, range(streams)))
            return TOTAL / MIB / (time.perf_counter() - begun)

        for turn in range(ROUNDS):
            rates.append([
                rate(lambda n, turn=turn: by_http(endpoint, f"/speed/o{turn}.{n}", size, memories[n], sha256)),
                rate(lambda n, turn=turn: by_libdfs(dfs, f"f{turn}.{n}", size, memories[n], True)),
                rate(lambda n, turn=turn: by_http(endpoint, f"/speed/o{turn}.{n}", size, memories[n], None)),
                rate(lambda n, turn=turn: by_libdfs(dfs, f"f{turn}.{n}", size, memories[n], False)),
            ])
    assert all(memory == DATA for memory in memories)
    DFS.dfs_disconnect(dfs)
    run("daos", "container", "destroy", "--force", POOL, "speed")
    cells = []
    for at in (0, 2):
        ours, theirs = (statistics.median(turn[column] for turn in rates) for column in (at, at + 1))
        cells.append(f"{ours:,.0f} of {theirs:,.0f}: {statistics.median(turn[at] / turn[at + 1] for turn in rates):.2f}")
    print(f"| {title} | {streams} | {' | '.join(cells)} |", flush=True)


def main() -> None:
    assert DFS.dfs_init() == 0
    print("| sums of a PUT | streams | PUT, MiB/s of libdfs's | GET, MiB/s of libdfs's |\n|---|---|---|---|")
    for title, md5, is_signed in [("none", "false", False), ("MD5", "true", False), ("MD5, SHA-256", "true", True)]:
        with tempfile.TemporaryDirectory() as directory, gateway(Path(directory), f"md5_etags: {md5}") as (endpoint, _):
            for streams in (1, 4):
                row(title, endpoint, streams, is_signed)


if __name__ == "__main__":
    main()
