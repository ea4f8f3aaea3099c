"""The pasts that a container can have. Each follows the manual's page on it."""

import errno
import hashlib
import json
from collections.abc import Callable
from functools import partial
from pathlib import Path

from content import DATA
from files import TOP, sizes_below
from history import History, containers
from launcher import ask, attempt, run, wait_for
from mount import KIB, MIB, Mount, Node
from subject import POOL, Loss, Subject, ask_daos, snapshots
from tree import TREE

TARGETS_PER_RANK = 2


def await_rebuild(ranks_out: int) -> None:
    def is_done() -> bool:
        pool = ask(f"pool query {POOL}")
        return bool(pool) and pool["rebuild"]["state"] == "done" and pool["disabled_targets"] == ranks_out * TARGETS_PER_RANK

    wait_for(f"the pool is rebuilt with {ranks_out} ranks out", is_done)


def upgrade_status() -> str:
    return run(f"dmg pool get-prop {POOL} upgrade_status")


def await_upgrade() -> None:
    wait_for("the upgrade has ended", lambda: "in progress" not in upgrade_status())
    assert "completed" in upgrade_status(), upgrade_status()


class RecordedLoss(History):
    """Two ranks are lost at once, the loss is accepted and what it damaged is rewritten. The ranks return halfway."""

    name = "loss-recorded"
    engines = 5
    #: Directories survive, so that the models keep their names.
    directory_class = "RP_3G1"

    def happen(self) -> None:
        self.ranks = ",".join(map(str, self.random.sample(range(self.engines), 2)))
        self.damaged_files = 0
        files = sum(len(subject.files.contents) for subject in self.subjects)
        self.each("before the loss", Subject.close)
        run(f"dmg pool exclude {POOL} --force --ranks {self.ranks}")
        await_rebuild(2)
        self.each("accepting the loss", self.accept)
        self.each("recording the loss", self.await_record)
        await_rebuild(2)
        self.each("after the loss", self.repair)
        self.say(f"the loss of ranks {self.ranks} damaged {self.damaged_files} of {files} files")
        assert 0 < self.damaged_files < files, "the models need both damaged and sound files"

    def accept(self, subject: Subject) -> None:
        run(f"daos container set-prop {POOL} {subject.label} status:healthy")

    def await_record(self, subject: Subject) -> None:
        wait_for("the loss is recorded", lambda: "Lost data" in attempt(f"daos container query {POOL} {subject.label}").stdout)
        subject.loss = Loss.RECORDED

    def repair(self, subject: Subject) -> None:
        lost = {damaged["oid"] for damaged in ask_daos(f"container list-lost {POOL} {subject.label}")["objects"]}
        subject.open()
        self.damaged_files += subject.files.repair(lost)
        subject.tree.repair(subject.mount, lost)
        subject.objects.repair(subject.mount)
        run(f"daos container list-lost {POOL} {subject.label}")

    def halfway(self) -> None:
        run(f"dmg pool reintegrate {POOL} --ranks {self.ranks}")
        await_rebuild(0)


class ForgottenLoss(RecordedLoss):
    """The same, and the record is dropped. The backups go on as if nothing had happened, until they are refused."""

    name = "loss-forgotten"
    #: With backups and without.
    containers_min = 2

    def repair(self, subject: Subject) -> None:
        super().repair(subject)
        subject.forget_loss()


class Rollback(History):
    """Changes are rolled back at first and halfway. The mount and its files stay open on the handle that rolls back."""

    name = "rollback"

    def happen(self) -> None:
        self.each("first rollback", self.roll_back)

    def halfway(self) -> None:
        self.each("second rollback", self.roll_back)

    def roll_back(self, subject: Subject) -> None:
        snapshot = subject.snapshot()
        kept = self.work / f"{subject.label}-{snapshot.epoch}"
        run(f"cp -a {subject.tree.root} {kept}")
        subject.change(30)
        subject.files.close(*(subject.files.contents.keys() - snapshot.files.keys()))
        subject.log.append("rolled back")
        subject.mount.rollback(snapshot.epoch)
        subject.mount.destroy_snapshot(snapshot.epoch)
        subject.files.contents = snapshot.files
        subject.objects.akeys = snapshot.akeys
        subject.tree.root = kept


class Upgrade(History):
    """The pool's upgrade is in progress for the first half of the seeds, and ends beside the second, as does a reintegration.

    An upgrade waits until the homes of all files are in service. Those of a container without redundancy hold it up.
    """

    name = "upgrade"
    engines = 4
    pool_properties = "rd_fac:0,global_version:4"

    def happen(self) -> None:
        self.rank = self.random.randrange(self.engines)
        run(f"daos container create {POOL} obstacle --type POSIX --properties rd_fac:0,rd_lvl:rank --file-oclass SX --chunk-size 4KiB")
        with Mount(POOL, "obstacle") as mount:
            for number in range(24):
                with mount.create(str(number)) as file:
                    file.write(0, DATA[: 32 * KIB])
        run(f"dmg pool exclude {POOL} --force --ranks {self.rank}")
        await_rebuild(1)
        run(f"dmg pool upgrade {POOL}")

    def halfway(self) -> None:
        assert "in progress" in upgrade_status(), f"the upgrade was not held up: {upgrade_status()}"
        run(f"daos container destroy --force {POOL} obstacle")
        run(f"dmg pool reintegrate {POOL} --ranks {self.rank}")

    def after_rounds(self) -> None:
        await_upgrade()
        await_rebuild(0)


class Received(History):
    """The container is destroyed, and restored from a whole and an incremental stream. Its backups then go on."""

    name = "received"

    def happen(self) -> None:
        self.each("restoring", self.restore)

    def restore(self, subject: Subject) -> None:
        if not subject.base:
            subject.transfer()
        streams = [self.work / f"{subject.label}.{kind}" for kind in ("whole", "incremental")]
        run(f"daos container send {POOL} {subject.label} --epc {subject.base.epoch} --output {streams[0]}")
        subject.change(10)
        subject.transfer()
        subject.stream.rename(streams[1])
        subject.close()
        run(f"daos container destroy {POOL} {subject.label}")
        for stream in streams:
            run(f"daos container receive {POOL} {subject.label} --input {stream}")
            stream.unlink()
        subject.open()
        subject.base.epoch = snapshots(subject.mount)[-1]


def is_refused(call: Callable[[], None]) -> bool:
    """Whether a call fails for lack of space."""
    try:
        call()
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        return True
    return False


class Full(History):
    """The pool is filled, the files of each container are changed until a call is refused, and the space is given back."""

    name = "full"

    def happen(self) -> None:
        run(f"daos container create {POOL} ballast --type POSIX --properties rd_fac:0 --file-oclass SX --chunk-size 64KiB")
        with Mount(POOL, "ballast") as mount, mount.create("ballast") as ballast:
            self.each("in the full pool", partial(self.change_until_refused, ballast))
        run(f"daos container destroy {POOL} ballast")
        third = self.pool_mib * MIB // TARGETS_PER_RANK // 3
        wait_for("the space is back", lambda: ask(f"pool query {POOL}")["tier_stats"][0]["min"] > third)

    def change_until_refused(self, ballast: Node, subject: Subject) -> None:
        """Changes may free space, so the ballast grows again between them."""
        for _ in range(50):
            while not is_refused(partial(ballast.write, ballast.size(), DATA[:MIB])):
                pass
            if is_refused(partial(subject.files.run, 20)):
                subject.log.append("refused")
                return
        raise AssertionError("no call was refused")


class Released(History):
    """The redundant containers of a stored system. Successive runs take the releases in turn."""

    name = "released"
    backup_pool = POOL
    #: Releases 0.3, 0.2 and 0.1. The pools of the last two are upgraded halfway.
    FIXTURES = ("0.3", "pool-service-9", "acb0200")
    #: What their pools use without containers. The last check of a run confirms it.
    EMPTY_BYTES = 23_420_928

    def prepare_system(self) -> list[str]:
        fixture = self.FIXTURES[(self.seeds[0] - 1) % len(self.FIXTURES)]
        self.say(f"the stored system is {fixture}")
        (self.work / "system").mkdir()
        run(f"tar -xf '{Path(__file__).parents[1]}/released/systems/{fixture}/three-on-ssd.tar.xz' -C {self.work}/system")
        return []

    def prepare_containers(self) -> None:
        self.space.empty_bytes[POOL] = self.EMPTY_BYTES
        self.manifest = json.loads((self.work / "system/manifest.json").read_text())["files"]
        labels = [label for label in reversed(self.manifest["containers"]) if label != "plain"][: self.container_count]
        for label in set(containers(POOL)) - set(labels):
            run(f"daos container destroy {POOL} {label}")
        self.subjects = [Subject(label, self.work, POOL) for label in labels]

    def populate(self, subject: Subject) -> None:
        """Takes the stored files into the model, once they match the manifest."""
        mount = subject.mount
        # The file model knows no second names, and it keeps holes in memory.
        for path in ["hardlink", "sparse"]:
            mount.remove(path)
        # Of the 150 similar files, a few for each seed: every comparison reads all.
        for number in subject.random.sample(range(150), 140 - len(self.seeds) // 2):
            mount.remove(f"a/b/{number}")
        stored = sorted(mount.listing("").keys() - {TREE.parts[0]})
        mount.mkdir(TOP)
        for name in stored:
            mount.rename(name, f"{TOP}/{name}")
        for path, size in sorted(sizes_below(mount, TOP).items()):
            content = subject.files.handle(path).read(0, size + KIB)
            assert hashlib.sha256(content).hexdigest()[:16] in self.manifest["live"][path.removeprefix(f"{TOP}/")], f"{path} differs"
            subject.files.contents[path] = content

    def halfway(self) -> None:
        pool = ask(f"pool query {POOL}")
        self.is_upgrading = pool["pool_layout_ver"] < pool["upgrade_layout_ver"]
        if self.is_upgrading:
            run(f"dmg pool upgrade {POOL}")

    def after_rounds(self) -> None:
        if self.is_upgrading:
            await_upgrade()

    def check_records(self) -> None:
        """With metadata on SSD the stores are no files that `ddb` could open, so only their bytes are bounded."""


PASTS: list[type[History]] = [Released, RecordedLoss, ForgottenLoss, Upgrade, Full, Rollback, Received]
