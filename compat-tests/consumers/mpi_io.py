"""Seeded MPI-IO against a model: run it under mpiexec, on two or more ranks.

All ranks draw the same steps from a seed, and each keeps the whole file in memory. After every change come sync, barrier and sync;
then the ranks read other pieces than they wrote, with other calls. The file stays open throughout, so caches hold its old contents.
At the end of a seed, rank 0 compares the closed file with the model without MPI.

Ranks work in the given directories in turn, and open a relative name: so they are on different mounts as ranks of different hosts
are, and so are the files in which an MPI keeps its shared file pointers.
"""

import argparse
import os
import random
import sys
import traceback
from collections import Counter
from itertools import chain, pairwise
from pathlib import Path

from mpi4py import MPI

WORLD = MPI.COMM_WORLD
RANK, RANKS = WORLD.rank, WORLD.size
CHUNK_BYTES = 1 << 20
PAGE_BYTES = 4096
STEPS_PER_SEED = 12
CALLS = ["independent", "collective", "split", "nonblocking", "nonblocking_collective"]
STEPS = ["contiguous", "view", "size", "preallocate", "ordered", "shared", "atomic", "reopen"]

# A piece is a range of the file's bytes. A layout has a list of pieces for each rank, in ascending order.


def expect(what, found, expected):
    if found != expected:
        raise AssertionError(f"{what}: {found}, not {expected}")


def expect_bytes(what, found, expected):
    expect(f"length of {what}", len(found), len(expected))
    if found != expected:
        wrong = [at for at, (left, right) in enumerate(zip(found, expected)) if left != right]
        first = slice(wrong[0], wrong[0] + 8)
        raise AssertionError(
            f"{what}: {len(wrong)} of {len(found)} bytes differ, from {wrong[0]} to {wrong[-1]}: "
            f"{found[first].hex()}, not {expected[first].hex()}"
        )


def total_bytes(pieces):
    return sum(map(len, pieces))


class Run:
    """One seed: an open file and its model. Every rank must draw the same numbers from `random`."""

    def __init__(self, name, seed, calls):
        self.name = name
        self.random = random.Random(seed)
        self.calls = calls
        self.model = bytearray()
        self.history = []
        self.file = self.open(MPI.MODE_CREATE | MPI.MODE_EXCL)

    def step_contiguous(self):
        """Neighbours write adjacent pieces, which share pages; they may begin behind the end of the file."""
        self.write(self.adjacent_layout(self.draw_offset()))

    def step_view(self):
        """The ranks write interleaved pieces through file views. The gaps between them must keep their bytes."""
        layout = self.interleaved_layout(self.draw_offset())
        self.extend_to(max(pieces[-1].stop for pieces in layout))
        self.write(layout)

    def step_size(self):
        """Bytes that were cut off must not come back when the file grows again."""
        self.set_size(self.random.choice([0, self.draw_offset(), self.random.randint(0, len(self.model))]))

    def step_preallocate(self):
        """The old bytes stay. MPI leaves the new ones undefined, so they are read as they are."""
        added = range(len(self.model), self.draw_offset())
        self.file.Preallocate(added.stop)
        self.synchronise()
        if added:
            self.store(added, WORLD.bcast(self.transfer_in("independent", [added])))

    def step_ordered(self):
        """The shared file pointer in rank order."""
        start = self.draw_offset()
        pieces = [pieces[0] for pieces in sorted(self.adjacent_layout(start), key=lambda pieces: pieces[0].start)]
        for piece in pieces:
            self.store(piece, self.random.randbytes(len(piece)))
        self.seek_shared(start)
        self.file.Write_ordered(self.load([pieces[RANK]]))
        self.synchronise()
        expect("shared pointer", self.file.Get_position_shared(), pieces[-1].stop)

        self.seek_shared(start)
        found = bytearray(len(pieces[RANK]))
        self.file.Read_ordered(found)
        expect_bytes("ordered read", found, self.load([pieces[RANK]]))

    def step_shared(self):
        """The ranks race for the shared file pointer: each record is written once and read once, whole."""
        start = self.draw_offset()
        record_bytes = self.random.randint(8, 2 * PAGE_BYTES)
        records = [[self.random.randbytes(record_bytes) for _ in range(4)] for _ in range(RANKS)]
        region = range(start, start + 4 * RANKS * record_bytes)
        is_blocking = self.random.random() < 0.5
        self.seek_shared(start)
        for record in records[RANK]:
            if is_blocking:
                self.file.Write_shared(record)
            else:
                self.file.Iwrite_shared(record).Wait()
        self.synchronise()
        expect("shared pointer", self.file.Get_position_shared(), region.stop)

        self.seek_shared(start)
        found = [bytearray(record_bytes) for _ in range(4)]
        for record in found:
            self.file.Read_shared(record)
        everybody = sorted(chain(*WORLD.allgather(found)))
        expect_bytes("sorted records", b"".join(everybody), b"".join(sorted(chain(*records))))

        # Only the file knows the order.
        stored = self.transfer_in("independent", [region])
        in_order = [bytes(stored[at : at + record_bytes]) for at in range(0, len(stored), record_bytes)]
        for own in records:
            expect_bytes("a rank's records", b"".join(record for record in in_order if record in own), b"".join(own))
        self.store(region, stored)

    def step_atomic(self):
        """In atomic mode all ranks write and read the same pieces at once, without a sync: each read finds one whole write."""
        start = self.draw_offset()
        layout = self.interleaved_layout(start) if self.random.random() < 0.5 else [[range(start, start + self.draw_length())]]
        pieces = layout[0]
        versions = [self.random.randbytes(total_bytes(pieces)) for _ in range(RANKS)]
        self.extend_to(pieces[-1].stop)
        self.file.Set_atomicity(True)
        offset = self.set_view(pieces)
        found = bytearray(total_bytes(pieces))
        for _ in range(3):
            self.file.Write_at(offset, versions[RANK])
            self.file.Read_at(offset, found)
            expect("an atomic read finds one write", found in versions, True)
        WORLD.Barrier()
        self.file.Read_at(offset, found)
        winner = WORLD.bcast(versions.index(found) if found in versions else None)
        expect("the last write is whole", winner is not None, True)
        expect_bytes("the last write", found, versions[winner])
        self.file.Set_view()
        self.file.Set_atomicity(False)
        self.scatter(pieces, versions[winner])

    def step_reopen(self):
        self.file.Close()
        WORLD.Barrier()
        self.file = self.open(0)

    def verify(self):
        """The size, a short read at the end, and all of the file or interleaved pieces of it."""
        self.synchronise()
        size = len(self.model)
        expect("size", self.file.Get_size(), size)
        call = self.random.choice(self.calls)
        layout = self.interleaved_layout(self.random.randint(0, size))
        if self.random.random() < 0.5 or any(pieces[-1].stop > size for pieces in layout):
            layout = [[range(size)]] * RANKS
        self.history.append(f"  read {call}: {layout[RANK][:3]}, {len(layout[RANK])} in all")
        expect_bytes("read", self.transfer_in(call, layout[RANK]), self.load(layout[RANK]))
        if "independent" in self.calls:
            status = MPI.Status()
            self.file.Read_at(max(size - 100, 0), bytearray(200), status)
            expect("bytes read at the end", status.Get_count(), min(size, 100))
        self.synchronise()

    def open(self, mode):
        # By default a host has one aggregator, and collective calls would use one mount only.
        hints = {
            "cb_config_list": "*:*",
            "cb_nodes": str(self.random.randint(1, RANKS)),
            "cb_buffer_size": str(self.random.choice([100_000, 4 * CHUNK_BYTES])),
            "romio_cb_write": self.random.choice(["automatic", "enable"]),
            "romio_ds_write": self.random.choice(["automatic", "disable"]),
        }
        self.history.append(f"  open: {hints}")
        info = MPI.Info.Create(hints)
        file = MPI.File.Open(WORLD, self.name, mode | MPI.MODE_RDWR, info)
        info.Free()
        if self.name.startswith("daos:"):
            # An MPI may drop the prefix without a word.
            expect("driver", file.Get_info()["romio_filesystem_type"].split(":")[0], "DAOS")
        return file

    def draw_offset(self):
        """Mostly near the beginning or the end of the first chunk, so that steps meet."""
        near = self.random.choice([0, CHUNK_BYTES - 5 * PAGE_BYTES, min(len(self.model), 2 * CHUNK_BYTES)])
        return near + self.random.randrange(5 * PAGE_BYTES)

    def draw_length(self):
        return self.random.randint(1, self.random.choice([100, 3 * PAGE_BYTES, 200_000, CHUNK_BYTES + 200_000]))

    def adjacent_layout(self, start):
        layout = []
        for _ in range(RANKS):
            layout.append([range(start, start + self.draw_length())])
            start = layout[-1][0].stop
        self.random.shuffle(layout)
        return layout

    def interleaved_layout(self, start):
        """Each rank has several pieces, none of them adjacent."""
        layout = [[] for _ in range(RANKS)]
        longest = self.random.choice([30, PAGE_BYTES, 50_000])
        gap_share = self.random.choice([0, 0.3])
        order = self.random.sample(range(RANKS), RANKS)
        for rank in order * self.random.randint(2, 12):
            layout[rank].append(range(start, start + self.random.randint(1, longest)))
            start = layout[rank][-1].stop
            if self.random.random() < gap_share:
                start += self.random.randint(1, longest)
        return layout

    def write(self, layout):
        call = self.random.choice(self.calls)
        self.history.append(f"  write {call}: {layout[RANK][:3]}, {len(layout[RANK])} in all")
        for pieces in layout:
            self.scatter(pieces, self.random.randbytes(total_bytes(pieces)))
        self.transfer("write", call, layout[RANK], self.load(layout[RANK]))

    def transfer_in(self, call, pieces):
        # Not zeros: a hole that the read leaves out must show.
        found = bytearray(b"\xa5" * total_bytes(pieces))
        self.transfer("read", call, pieces, found)
        return found

    def transfer(self, verb, call, pieces, buffer):
        offset = self.set_view(pieces)
        blocking, nonblocking = f"{verb.title()}_at", f"I{verb}_at"
        if call == "independent":
            getattr(self.file, blocking)(offset, buffer)
        elif call == "collective":
            getattr(self.file, f"{blocking}_all")(offset, buffer)
        elif call == "split":
            getattr(self.file, f"{blocking}_all_begin")(offset, buffer)
            getattr(self.file, f"{blocking}_all_end")(buffer)
        elif call == "nonblocking_collective":
            getattr(self.file, f"{nonblocking}_all")(offset, buffer).Wait()
        else:
            # Three requests are in flight at once. With a view there is one: a part of it could be contiguous, and ROMIO writes
            # that without the lock that protects it from another rank's data sieving.
            parts = 3 if len(pieces) == 1 and len(buffer) >= 3 else 1
            cuts = [len(buffer) * part // parts for part in range(parts + 1)]
            start, memory = getattr(self.file, nonblocking), memoryview(buffer)
            MPI.Request.Waitall([start(offset + low, memory[low:high]) for low, high in pairwise(cuts)])
        self.file.Set_view()

    def set_view(self, pieces):
        """Makes the pieces consecutive; returns the offset of the first."""
        if len(pieces) == 1:
            return pieces[0].start
        origin = pieces[0].start
        filetype = MPI.BYTE.Create_hindexed([len(piece) for piece in pieces], [piece.start - origin for piece in pieces]).Commit()
        self.file.Set_view(origin, MPI.BYTE, filetype)
        filetype.Free()
        return 0

    def seek_shared(self, offset):
        WORLD.Barrier()
        self.file.Seek_shared(offset)
        WORLD.Barrier()

    def synchronise(self):
        self.file.Sync()
        WORLD.Barrier()
        self.file.Sync()

    def extend_to(self, size):
        """Data sieving fills the gaps behind the end of a file with whatever its buffer holds, so views stay within the file."""
        if size > len(self.model):
            self.set_size(size)
            self.synchronise()

    def set_size(self, size):
        self.history.append(f"  set_size {size}")
        self.file.Set_size(size)
        del self.model[size:]
        self.store(range(size, size), b"")

    def store(self, piece, data):
        self.model.extend(bytes(max(piece.stop - len(self.model), 0)))
        self.model[piece.start : piece.stop] = data

    def scatter(self, pieces, data):
        at = 0
        for piece in pieces:
            self.store(piece, data[at : at + len(piece)])
            at += len(piece)

    def load(self, pieces):
        return b"".join(self.model[piece.start : piece.stop] for piece in pieces)


def run_seed(seed, options, done):
    name = f"seed{seed}"
    run = Run(options.prefix + name, seed, options.calls)
    # Every kind of step is in every seed; the rest are writes, which come first in STEPS.
    steps = options.steps + run.random.choices(options.steps[:2], k=STEPS_PER_SEED - len(options.steps))
    run.random.shuffle(steps)
    try:
        for step in steps:
            run.history.append(step)
            getattr(run, f"step_{step}")()
            run.verify()
            done[step] += 1
    except Exception:
        print("\n".join(run.history), file=sys.stderr)
        raise
    run.file.Close()
    WORLD.Barrier()
    if RANK == 0:
        expect_bytes("the closed file", Path(name).read_bytes(), run.model)
        MPI.File.Delete(options.prefix + name)
        expect("the deleted file exists", Path(name).exists(), False)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directories", nargs="+", help="the same directory, by each mount")
    parser.add_argument("--prefix", default="", help="what MPI-IO gets before a file's name, such as daos:/")
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--without", nargs="*", default=[], choices=CALLS + STEPS, help="calls and steps to leave out")
    parser.add_argument("--only", nargs="+", default=CALLS + STEPS, choices=CALLS + STEPS, help="calls and steps to keep")
    options = parser.parse_args()
    wanted = set(options.only) - set(options.without)
    options.calls = [call for call in CALLS if call in wanted]
    options.steps = [step for step in STEPS if step in wanted]
    if RANKS < max(2, len(options.directories)):
        parser.error(f"{RANKS} ranks are too few; mpi4py may have loaded another MPI than that of mpiexec")

    os.chdir(options.directories[RANK % len(options.directories)])
    done = Counter()
    for seed in range(options.first_seed, options.first_seed + options.seeds):
        try:
            run_seed(seed, options, done)
        except Exception:  # noqa: BLE001 (the other ranks would wait for ever)
            print(f"seed {seed}, rank {RANK}: {traceback.format_exc()}", file=sys.stderr, flush=True)
            WORLD.Abort(1)
    if RANK == 0:
        print(f"{done.total()} steps agree with the model")


if __name__ == "__main__":
    main()
