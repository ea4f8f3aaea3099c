"""acls.py change|access DIRECTORY: prints what seeded operations with POSIX ACLs give, for a comparison between file systems.

`change` makes the directory and a tree in it. `access` tries each file as several users, and needs root.
"""

import errno
import os
import random
import struct
import sys

ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
USER_OBJ, USER, GROUP_OBJ, GROUP, MASK, OTHER = 1, 2, 4, 8, 16, 32
NO_ID = 0xFFFFFFFF
IDS = (1001, 1002, 1003)
STEPS = 400


def random_acl(rng):
    users, groups = (sorted(rng.sample(IDS, rng.randrange(3))) for _ in range(2))
    mask = [(MASK, NO_ID)] if users or groups or rng.random() < 0.3 else []
    entries = [(USER_OBJ, NO_ID), *((USER, user) for user in users), (GROUP_OBJ, NO_ID)]
    entries += [*((GROUP, group) for group in groups), *mask, (OTHER, NO_ID)]
    packed = (struct.pack("<HHI", tag, rng.choice((0, 1, 4, 5, 5, 6, 7, 7)), who) for tag, who in entries)
    return struct.pack("<I", 2) + b"".join(packed)


def attempt(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def create(path, mode):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL, mode))


def describe(path):
    found = os.stat(path)
    acls = [(name, attempt(os.getxattr, path, name)) for name in (ACCESS, DEFAULT)]
    return path, oct(found.st_mode), found.st_uid, found.st_gid, acls, sorted(os.listxattr(path))


def change():
    rng, directories, paths = random.Random(1), ["."], []
    for number in range(STEPS):
        os.umask(rng.choice((0, 0o022, 0o077)))
        mode, kind = rng.choice((0o777, 0o755, 0o750, 0o666, 0o640, 0o604)), rng.randrange(10) if paths else 0
        if kind < 4:
            path = f"{rng.choice(directories)}/{number}"
            outcome = attempt(create if kind > 1 else os.mkdir, path, mode)
            paths.append(path)
            directories += [path] * (kind <= 1)
        else:
            path = rng.choice(directories[1:] if kind in (4, 5) else paths)
            name = DEFAULT if kind == 4 or rng.random() < 0.2 else ACCESS
            if kind < 7:
                outcome = attempt(os.setxattr, path, name, random_acl(rng))
            elif kind == 7:
                outcome = attempt(os.removexattr, path, name)
            elif kind == 8:
                outcome = attempt(os.chmod, path, mode)
            else:
                outcome = attempt(os.chown, path, rng.choice(IDS), rng.choice(IDS))
        print(number, kind, outcome, describe(path))


def access():
    paths = sorted(f"{top}/{name}" for top, directories, files in os.walk(".") for name in directories + files)
    print(*map(describe, paths), sep="\n")
    for user, group in zip(IDS, IDS[1:] + IDS[:1]):
        os.setgroups([user])
        os.setegid(group)
        os.seteuid(user)
        for path in paths:
            print(user, path, [os.access(path, wanted, effective_ids=True) for wanted in range(1, 8)])
        os.seteuid(0)


if __name__ == "__main__":
    if sys.argv[1] == "change":
        os.mkdir(sys.argv[2])
    os.chdir(sys.argv[2])
    {"change": change, "access": access}[sys.argv[1]]()
