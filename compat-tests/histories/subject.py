"""A container under test, with its models and its backup."""

import enum
import json
import os
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any

from files import Contents, Files, compare_files
from launcher import attempt, run
from mount import Mount
from objects import Akeys, Objects
from sharing import Clients
from tree import Tree, run_model
from write_back import change_with_write_back

POOL = "dev"


def ask_daos(line: str) -> Any:
    """The response of a `daos` command, whatever its exit code."""
    answer = json.loads(attempt(f"daos -j {line}").stdout)
    assert answer["response"] is not None or not answer["error"], f"daos {line}: {answer['error']}"
    return answer["response"]


def snapshots(mount: Mount) -> list[int]:
    return sorted(snapshot["epoch"] for snapshot in ask_daos(f"container list-snap {mount.pool} {mount.label}") or [])


class Loss(enum.Enum):
    """What a backup has to expect."""

    NONE = enum.auto()
    #: Every stream is refused.
    RECORDED = enum.auto()
    #: The record is forgotten, but the base is older than the loss.
    SINCE_BASE = enum.auto()


@dataclass
class Snapshot:
    epoch: int
    files: Contents
    akeys: Akeys


class Subject:
    """The container `label` of `POOL`. Its backup is `copy` in `backup_pool`."""

    def __init__(self, label: str, work: Path, backup_pool: str) -> None:
        self.label = label
        #: Seeded for each step of the run.
        self.random = Random(0)
        self.backup_pool = backup_pool
        self.copy = f"{label}-copy"
        self.stream = work / "stream"
        self.log: list[str] = []
        self.files = Files(Mount(POOL, label), self.random, self.log)
        self.objects = Objects(self.mount, self.random, self.log, work / "data")
        self.tree: Tree | None = Tree(self.mount, self.random, work / label)
        self.loss = Loss.NONE
        self.is_backed_up = True
        #: The snapshot that the copy has; None if there is no copy.
        self.base: Snapshot | None = None

    @property
    def mount(self) -> Mount:
        return self.files.mount

    def close(self) -> None:
        self.files.close(*self.files.handles)
        self.mount.close()

    def open(self) -> None:
        self.files.mount = Mount(POOL, self.label)

    def change(self, steps: int) -> None:
        """Runs the models that keep their state."""
        self.files.run(steps)
        self.objects.run(self.mount, 12)
        self.tree.run(self.mount, 40)

    def run_round(self, clients: Clients) -> None:
        """Runs the models in a random order, so that each is the first to meet the past in some seed."""
        parts = [
            lambda: self.change(20),
            lambda: clients.share(self.files, 3),
            self.compare_any,
            self.random.choice([self.mount.aggregate, self.mount.aggregate, self.use_new_objects]),
        ]
        if os.access("/dev/fuse", os.W_OK):
            parts.append(lambda: change_with_write_back(self.files))
        if self.is_backed_up:
            parts.append(self.back_up)
        self.random.shuffle(parts)
        for part in parts:
            part()

    def use_new_objects(self) -> None:
        run_model(self.random.choice(["object", "array"]), self.mount, self.random, 80)

    def compare(self) -> None:
        """Compares through a new mount, which has nothing cached."""
        with Mount(POOL, self.label) as mount:
            compare_files(mount, self.files.contents)
            self.objects.compare(mount, self.objects.akeys)

    def compare_any(self) -> None:
        """Compares the present state or the base of the backup, unless a loss has damaged that."""
        if self.base and self.loss is Loss.NONE and self.random.randrange(2):
            self.compare_snapshot(self.base)
        else:
            self.compare()

    def snapshot(self) -> Snapshot:
        self.log.append("snapshot")
        return Snapshot(self.mount.snapshot(), dict(self.files.contents), dict(self.objects.akeys))

    def compare_snapshot(self, snapshot: Snapshot) -> None:
        with Mount(POOL, self.label, snapshot.epoch) as mount:
            compare_files(mount, snapshot.files)
            self.objects.compare(mount, snapshot.akeys, snapshot.epoch)

    def back_up(self) -> None:
        """Brings the copy up to date, and compares it with the models."""
        self.transfer()
        if self.loss is Loss.RECORDED:
            return
        with Mount(self.backup_pool, self.copy) as copy:
            compare_files(copy, self.files.contents)
            self.objects.compare(copy, self.objects.akeys)
            if self.tree:
                self.tree.run(copy, 0)

    def transfer(self) -> None:
        """Sends a new snapshot, which becomes the only one on both sides. After a loss it begins anew if it is told to."""
        snapshot = self.snapshot()
        self.stream.unlink(missing_ok=True)
        whole = f"daos container send {POOL} {self.label} --epc {snapshot.epoch} --output {self.stream}"
        sent = attempt(f"{whole} --from-epc {self.base.epoch}" if self.base else whole)
        if sent.returncode != 0:
            assert self.loss is not Loss.NONE and "DER_DATA_LOSS" in sent.stderr, f"send: {sent.stderr}"
            self.drop_backup()
            if self.loss is Loss.RECORDED:
                self.mount.destroy_snapshot(snapshot.epoch)
                return
            self.stream.unlink(missing_ok=True)
            run(whole)
        assert self.loss is not Loss.RECORDED, "a container with a loss record was sent"
        run(f"daos container receive {self.backup_pool} {self.copy} --input {self.stream}")
        if self.base:
            self.mount.destroy_snapshot(self.base.epoch)
            with Mount(self.backup_pool, self.copy) as copy:
                copy.destroy_snapshot(snapshots(copy)[0])
        self.base = snapshot
        self.loss = Loss.NONE

    def forget_loss(self) -> None:
        run(f"daos container forget-lost {POOL} {self.label}")
        self.loss = Loss.SINCE_BASE if self.base else Loss.NONE

    def drop_backup(self) -> None:
        if self.base:
            run(f"daos container destroy {self.backup_pool} {self.copy}")
            self.mount.destroy_snapshot(self.base.epoch)
            self.base = None
