"""The models of `api-models`. That of POSIX keeps its state in a local directory, so one process can go on where another ended."""

import os
from pathlib import Path
from random import Random

from launcher import run
from mount import Mount

#: So deep that no `..` of the model's paths and links reaches the root, which has other entries in the container.
TREE = Path("posix/model/own/tree")


def run_model(name: str, mount: Mount, random: Random, steps: int, **variables: str) -> None:
    settings = {"DAOS_POOL": mount.pool, "DAOS_CONT": mount.label, "SEED": str(random.getrandbits(30)), "STEPS": str(steps), "COPIES": "2"}
    run(f"api-models {name}", {**os.environ, **settings, **variables})


class Tree:
    """The tree at `TREE` in a container, and below the local directory `root`."""

    def __init__(self, mount: Mount, random: Random, root: Path) -> None:
        self.random = random
        self.root = root
        (root / TREE).mkdir(parents=True)
        for directory in reversed([TREE, *TREE.parents[:-1]]):
            mount.mkdir(str(directory))

    def run(self, mount: Mount, steps: int) -> None:
        """Makes random calls, and then compares the whole tree."""
        run_model("posix-tree", mount, self.random, steps, LOCAL_ROOT=str(self.root), TREE=str(TREE))

    def repair(self, mount: Mount, lost: set[str]) -> None:
        """Empties the files with these object IDs."""
        for path in sorted(self.root.rglob("*")):
            if path.is_symlink() or not path.is_file():
                continue
            with mount.open(str(path.relative_to(self.root))) as file:
                if file.oid() in lost:
                    file.truncate(0)
                    path.write_bytes(b"")
