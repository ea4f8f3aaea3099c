"""Object model that outlives its clients: values, extents, holes and punches, through `contents.c` of the backup tests.

`api-models object` and `array` cover more calls, but only on objects that they make themselves.
"""

import io
import subprocess
from pathlib import Path
from random import Random

from content import DATA, expect, written
from launcher import LIMIT_S
from mount import KIB, Mount

CLASSES = ["RP_2G1", "RP_2G2", "EC_2P1G1", "EC_2P1G2"]
#: Keys are hexadecimal.
DKEYS = ["d0", "d1", "d2"]
#: The record size of each akey; None for a single value.
AKEYS = {"a0": None, "a1": 1, "a2": 8}
DER_DATA_LOSS = -2026

#: By object ID, dkey and akey. None is empty or ends with a hole.
Akeys = dict[tuple[str, ...], bytes]


class Objects:
    """One object of each class. `data` is a file with `DATA`."""

    def __init__(self, mount: Mount, random: Random, log: list[str], data: Path) -> None:
        self.random = random
        self.log = log
        self.data = data
        self.oids = [mount.new_oid(oclass) for oclass in CLASSES]
        self.akeys: Akeys = {}

    def attempt(self, mount: Mount, commands: list[tuple[str, str]]) -> subprocess.CompletedProcess[bytes]:
        script = "".join(f"object {oid.replace('.', ' ')}\n{command}\n" for oid, command in commands)
        words = ["contents", mount.pool, mount.label, str(self.data)]
        return subprocess.run(words, input=script.encode(), capture_output=True, timeout=LIMIT_S, check=False)

    def carry_out(self, mount: Mount, commands: list[tuple[str, str]]) -> bytes:
        self.log.extend(f"{oid}: {command}" for oid, command in commands)
        done = self.attempt(mount, commands)
        assert done.returncode == 0, f"objects of {mount.label}: {done.stderr.decode()}"
        return done.stdout

    def run(self, mount: Mount, steps: int) -> None:
        self.carry_out(mount, [(oid, self.change(oid)) for oid in self.random.choices(self.oids, k=steps)])

    def change(self, oid: str) -> str:
        """Changes the model; the command that does the same."""
        dkey = self.random.choice(DKEYS)
        akey = self.random.choice(list(AKEYS))
        key = (oid, dkey, akey)
        if self.random.randrange(8) == 0:
            return self.punch(key[: self.random.choice([1, 2, 2, 3, 3, 3])])
        length = self.random.randint(8, self.random.choice([100, 8 * KIB, 8 * KIB, 300 * KIB]))
        source = self.random.randrange(len(DATA) - length)
        record_bytes = AKEYS[akey]
        if record_bytes is None:
            self.akeys[key] = DATA[source : source + length]
            return f"value {dkey} {akey} {length} {source}"
        first = self.random.randrange(self.random.choice([1, 8 * KIB, 100 * KIB])) // record_bytes
        count = length // record_bytes
        is_hole = key in self.akeys and self.random.randrange(3) == 0
        data = bytes(count * record_bytes) if is_hole else DATA[source : source + count * record_bytes]
        if content := written(self.akeys.pop(key, b""), first * record_bytes, data).rstrip(b"\0"):
            self.akeys[key] = content
        return f"extent {dkey} {akey} {0 if is_hole else record_bytes} {source} {first} {count}"

    def punch(self, prefix: tuple[str, ...]) -> str:
        self.akeys = {key: content for key, content in self.akeys.items() if key[: len(prefix)] != prefix}
        return " ".join(["punch", *prefix[1:]])

    def remove(self, mount: Mount, oids: list[str]) -> None:
        self.carry_out(mount, [(oid, self.punch((oid,))) for oid in oids])

    def repair(self, mount: Mount) -> None:
        """Punches the objects that report a loss. `list-lost` can't name those of which no shard is left."""
        is_lost = {oid: f": {DER_DATA_LOSS}\n".encode() in self.attempt(mount, [(oid, "show 0")]).stderr for oid in self.oids}
        self.remove(mount, [oid for oid in self.oids if is_lost[oid]])

    def compare(self, mount: Mount, wanted: Akeys, epoch: int | None = None) -> None:
        shown = io.BytesIO(self.carry_out(mount, [(oid, f"show {epoch or 0}") for oid in self.oids]))
        found: Akeys = {}
        for line in shown:
            high, low, dkey, akey, _, size, first, count = line.decode().split()
            key = (f"{high}.{low}", dkey, akey)
            data = shown.read(int(size) * int(count))
            assert 0 not in data, f"{key} in {mount.label}: zeros in the {count} records listed from {first}"
            found[key] = written(found.get(key, b""), int(size) * int(first), data)
        for key in sorted(found.keys() | wanted.keys()):
            expect(f"{key} in {mount.label}", found.get(key, b""), wanted.get(key, b""))
