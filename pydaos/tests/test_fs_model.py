"""The name space of the file system beside that of fsspec's local one."""

import os
import random
import shutil

import pytest
from differential import DaosTree, attempt, daos, failed

# No link has "..": once moved, it could lead out of the test's directory.
START = {"a/a": b"one", "a/b/c": b"two", "b": b"three", "c": "a", "a/c": "a", "d": "a/d"}


def names(tree, paths):
    return sorted(path[len(tree.root) :] for path in paths)


def write(tree, path, mode, data):
    with tree.fs.open(tree / path, mode) as file:
        return file.write(data)


def describe(tree, path):
    if not tree.fs.exists(tree / path):
        return None
    info = tree.fs.info(tree / path)
    return info["type"], info["islink"], info["mode"] & 0o777, info["type"] == "file" and info["size"]


def random_path(dice, snapshot):
    path = dice.choice([*sorted(snapshot), *"abcd"])
    if dice.random() < 0.1 and snapshot.get(path, (0, 0))[1] is None:
        return f"{path}/{dice.choice(['.', '..'])}/{dice.choice('abcd')}"
    return "/".join([path, *dice.choices("abcd", k=dice.choice([0, 0, 0, 1, 1, 2]))])


def operations(dice, one, other):
    """(changes, queries), each by name."""
    flag, data, slash = dice.random() < 0.5, dice.randbytes(dice.randrange(9)), dice.choice(["", "", "/"])
    mode, target = dice.choice(["wb", "ab", "xb", "r+b", "wb+", "a+b", "x+b"]), dice.choice(["a", "b", "d", "a/b", "."])
    changes = {
        f"open {mode}": lambda t: write(t, one, mode, data),
        "pipe": lambda t: t.fs.pipe_file(t / one, data, mode="overwrite"),
        f"touch {flag}": lambda t: t.fs.touch(t / one, truncate=flag),
        f"mkdir {flag}": lambda t: t.fs.mkdir(t / one, create_parents=flag),
        f"makedirs {flag}": lambda t: t.fs.makedirs(t / one, exist_ok=flag),
        f"symlink {target}": lambda t: t.symlink(target, one),
        "rmdir": lambda t: t.fs.rmdir(t / one),
        "rm_file": lambda t: t.fs.rm_file(t / one),
        f"rm {flag}": lambda t: t.fs.rm(t / one, recursive=flag),
        "mv": lambda t: t.fs.mv(t / one, t / other),
        "mv with slashes": lambda t: t.fs.mv(t / one + slash, t / other + "/", recursive=True),
        "cp_file": lambda t: t.fs.cp_file(t / one, t / other),
        f"copy {flag} {slash}": lambda t: t.fs.cp(t / one + slash, t / other, recursive=flag, on_error="raise"),
    }
    queries = {
        "kind": lambda t: [ask(t / one) for ask in (t.fs.exists, t.fs.lexists, t.fs.isdir, t.fs.isfile)],
        "info": lambda t: describe(t, one),
        "cat": lambda t: t.fs.cat_file(t / one, -2 if flag else 1),
        "ls": lambda t: names(t, t.fs.ls(t / one, detail=False)),
        "find": lambda t: names(t, t.fs.find(t / one, withdirs=flag, maxdepth=5)),
        "glob": lambda t: names(t, t.fs.glob(t / one + "/**/[ab]", maxdepth=5)),
    }
    return changes, queries


def test_random_operations(ours, local, seed, monkeypatch):
    """Aim: with links, overlapping paths and any umask, a call has the local result, or fails and changes nothing."""
    # When rename(2) refuses, shutil.move() copies and deletes, and so loses a directory that is moved into itself.
    def rename_only(source, target):
        if os.path.isdir(target):
            if source == target or (not os.path.islink(source) and os.path.samefile(source, target)):
                return
            target = os.path.join(target, os.path.basename(source))
            if os.path.exists(target):
                raise FileExistsError(target)
        os.rename(source, target)

    monkeypatch.setattr(shutil, "move", rename_only)
    dice = random.Random(seed)
    for tree in (ours, local):
        tree.fill(START)
    state = local.snapshot()
    for _ in range(70):
        os.umask(dice.choice([0o022, 0o077, 0o002]))
        one, other = random_path(dice, state), random_path(dice, state)
        changes, queries = operations(dice, one, other)
        what, query = dice.choice(list(queries.items()))
        wanted, got = attempt(query, local), attempt(query, ours)
        assert type(got) is type(wanted) and (failed(got) or got == wanted), (what, one, got, wanted, state)

        what, change = dice.choice(list(changes.items()))
        wanted, got = attempt(change, local), attempt(change, ours)
        before, state = state, ours.snapshot()
        step = f"{what} {one} {other}: {got!r}, locally {wanted!r}, in {before}"
        if not failed(got):
            assert (got, state) == (wanted, local.snapshot()), step
            continue
        assert isinstance(got, OSError), step
        # Locally a link replaces the file that it leads to; and a missing source is made as its target's parent.
        assert failed(wanted) or isinstance(got, shutil.SameFileError) or other.startswith(f"{one}/"), step
        if what.startswith("copy True"):
            assert state.items() <= local.snapshot().items() and state.keys() >= before.keys(), step
        else:
            assert state == before, step
        local.restore(state)


def test_calls_that_must_change_nothing(ours, pool, posix, tmp_path):
    """Aim: a copy onto itself under any name, and each wrong argument, is refused before anything is touched."""
    ours.fill({"runs/one/a": b"1", "runs/f": b"2", "f": b"3", "latest": "f", "alias": "runs", "through": "f/x"})
    fs, before = ours.fs, ours.snapshot()
    calls = [
        lambda: fs.cp(ours / "runs/one", ours / "runs", recursive=True),
        lambda: fs.cp(ours / "latest", ours / "f"),
        lambda: fs.cp(ours / "f", ours / "runs/../f"),
        lambda: fs.cp(ours / "none", ours / "new/f"),
        lambda: fs.mv(ours / "latest", ours / "f"),
        lambda: fs.mv(ours / "f", ours / "runs"),
        lambda: fs.mv(ours / "none", ours / "new/f"),
        lambda: fs.mv(ours / "runs", ours / "alias/new/runs"),
        lambda: fs.mv(ours / "runs", ours / "new", recursive=True, maxdepth=1),
        lambda: fs.mv([ours / "f", ours / "runs/f"], ours / "new"),
        lambda: fs.mv([ours / "f", ours / "runs/f"], [ours / "runs/f", ours / "f"]),
        lambda: fs.mv([ours / "f", ours / "none"], ours / "new"),
        lambda: fs.rm([ours / "f", ours / "none", ours / "runs/f"]),
        lambda: fs.rm(ours / "*"),
        lambda: fs.rm(ours / "runs", recursive=True, maxdepth=1),
        lambda: fs.rm(ours / "runs/one/..", recursive=True),
        lambda: fs.rm(ours / "f\0.tmp"),
        lambda: fs.pipe(ours / "f", "text"),
        lambda: fs.pipe(ours / "f", b"x", mode="create"),
        lambda: fs.pipe(ours / "f", b"x", mode="append"),
        lambda: fs.pipe(ours / "new/" + "n" * 256, b"x"),
        lambda: fs.put_file(tmp_path / "none", ours / "f"),
        lambda: fs.write_text(ours / "f", "ü", encoding="ascii"),
        lambda: fs.open(ours / "f", "w", encoding="none"),
        lambda: fs.open(ours / "f", "wb", compression="none"),
        lambda: fs.open(ours / "f", "w+b", block_size=-1),
        lambda: fs.open(ours / "f", "wrb"),
        lambda: fs.open(ours / "f", "r+b").truncate(-1),
        lambda: fs.ls(ours / "through"),
        lambda: fs.makedirs(ours / "f", exist_ok=True),
    ]
    for number, call in enumerate(calls):
        assert isinstance(attempt(call), (OSError, ValueError, TypeError, LookupError)), number
        assert ours.snapshot() == before, number
    by_uuid = f"{pool}/{ours.mount.uuid()}/{ours.name}"
    with pytest.raises(shutil.SameFileError):
        fs.cp(ours / "f", f"{by_uuid}/f")
    fs.mv(ours / "f", f"{by_uuid}/f")
    fs.mv(ours / "runs", f"{by_uuid}/runs")
    fs.mv(ours / "alias", ours / "alias")
    assert ours.snapshot() == before


@pytest.mark.parametrize("path, options", [("d", {}), ("d", {"maxdepth": 5}), ("d/**", {}), ("d/*", {})])
def test_rm_follows_no_link(ours, path, options):
    """Aim: what a link in a removed tree leads to stays."""
    ours.fill({"kept/f": b"1", "d/e/f": b"2", "d/link": "../kept"})
    ours.fs.rm(ours / path, recursive=True, **options)
    assert ours.snapshot().keys() - {"d"} == {"kept", "kept/f"}


def test_patterns(ours):
    """Aim: rm and mv take patterns and lists, but a name with brackets means that file."""
    ours.fill({"f[1]": b"0", "f1": b"1", "f2": b"2", "d/a": b"3", "link": "d", "d/z": "."})
    ours.fs.rm(ours / "f[1]")
    ours.fs.mv(ours / "f?", ours / "new")
    ours.fs.mv([ours / "new/f1"], [ours / "g"])
    ours.fs.rm([ours / "link", ours / "link/z/a", ours / "d/z", ours / "d/a"])
    assert sorted(ours.snapshot()) == ["d", "g", "new", "new/f2"]


def test_move_between_containers(ours, pool, second_posix, name):
    """Aim: links, modes, times and empty directories arrive, as between local file systems."""
    other = DaosTree(pool, second_posix, name)
    os.umask(0o077)
    ours.fill({"d/e/f": b"1", "d/link": "e", "d/dangling": "none"})
    ours.fs.mkdir(ours / "d/empty")
    ours.mount.utime(f"{name}/d/e/f", 1000)
    os.umask(0o022)
    before = ours.snapshot()
    ours.fs.mv(ours / "d", other.root, recursive=True)
    assert (ours.snapshot(), other.snapshot()) == ({}, before)
    assert other.fs.info(other / "d/e/f")["mtime"] == 1000


def test_put_and_get(ours, local):
    """Aim: files are replaced whole, but an equal one, which may be the source in a mount, is never opened to write."""
    for old in (b"", b"neW", b"longer"):
        ours.fill({"put": old, "got": b"new"})
        local.fill({"put": b"new", "got": old})
        ours.fs.put(local / "put", ours / "put")
        ours.fs.get(ours / "got", local / "got")
        assert ours.snapshot() == local.snapshot() == dict.fromkeys(["put", "got"], (0o644, b"new"))
    ours.fs.open = lambda *_, **__: pytest.fail("the file is copied")
    ours.fs.put(local / "put", ours / "put")
    ours.fs.get(ours / "got", local / "got")


def test_container_made_again(ours, pool, name):
    """Aim: paths lead to the container that has the label now; a file that was open in the old one raises."""
    fs, path = ours.fs, f"{pool}/{name}/f"
    daos(f"container create {pool} {name} --type POSIX")
    old = fs.open(path, "wb")
    daos(f"container destroy --force {pool} {name}")
    with pytest.raises(FileNotFoundError):
        fs.cat_file(path)
    daos(f"container create {pool} {name} --type POSIX")
    fs.pipe(path, b"new")
    with pytest.raises(OSError), old:
        old.write(b"old")
    daos(f"container evict --all {pool} {name}")
    assert fs.cat_file(path) == b"new"
    daos(f"container set-prop {pool} {name} label:{name}-renamed")
    fs.invalidate_cache()
    assert not fs.exists(path)
