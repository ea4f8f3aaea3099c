"""A load for drills: two mounts with leases and write-back, which take turns at the same files."""

import contextlib
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from launcher import run, wait_for

#: Enough to have some on each target.
FILES = 12
#: After this, what the other mount has used can be leased again.
QUIET_S = 0.4


def take_turn(writer, reader, turn, expected):
    """Appends to each file in small writes. The other mount has the old pages, and must see the new ones before any close."""
    for number in range(FILES):
        with open(writer / f"log{number}", "ab", buffering=0) as log:
            for line in range(20):
                text = f"turn {turn}, file {number}, line {line}\n".encode()
                log.write(text)
                expected[number] += text
            assert (reader / f"log{number}").read_bytes() == expected[number], f"turn {turn}, file {number}"
    (writer / f"turn{turn}").touch()
    assert (reader / f"turn{turn}").exists() and not (reader / f"turn{turn + 1}").exists(), f"names in turn {turn}"


@contextlib.contextmanager
def taking_turns(top):
    """Runs the load in a container of `tank`, and gives a function that waits for a turn of each mount. No call of it may fail."""
    run("daos container create tank mounted --type POSIX")
    mounts, expected, turns, end = [top / "one", top / "two"], [b""] * FILES, [0], threading.Event()

    def work():
        while not end.is_set():
            take_turn(mounts[turns[0] // 2 % 2], mounts[1 - turns[0] // 2 % 2], turns[0], expected)
            turns[0] += 1
            time.sleep(QUIET_S)

    def await_turns():
        wanted = turns[0] + 4
        wait_for("the mounts go on", lambda: (load.done() and load.result()) or turns[0] >= wanted)

    for mount in mounts:
        os.mkdir(mount)
        run(f"dfuse --enable-wb-cache {mount} tank mounted")
    with ThreadPoolExecutor(1) as worker:
        load = worker.submit(work)
        try:
            await_turns()
            yield await_turns
        finally:
            end.set()
        load.result()
    for mount in mounts:
        run(f"umount {mount}")
    run(f"dfuse --disable-caching {mounts[0]} tank mounted")
    assert [(mounts[0] / f"log{number}").read_bytes() for number in range(FILES)] == expected, "what is stored differs"
    run(f"umount {mounts[0]}")
    run("daos container check tank mounted")
