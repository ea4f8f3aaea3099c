"""Open files beside local ones: modes, several writers, transactions, readahead."""

import contextlib
import gc
import multiprocessing
import os
import random
import subprocess
import sys
import zipfile

import pytest
from differential import attempt, failed

from pydaos.dfs import DfsFile

MODES = [kind + plus for kind in "rwax" for plus in ("", "+")]


def random_call(dice, is_text):
    data = "".join(dice.choices("abc\n", [9, 9, 9, dice.choice([0, 1])], k=dice.choice([0, 5, 300, 3000])))
    data, size = data if is_text else data.encode(), dice.choice([0, 1, 70, 2500])
    calls = [("write", data), ("write", data), ("writelines", [data, data]), ("flush",), ("seek", size), ("seek", 0, 2)]
    calls += [("read", size), ("read",), ("readline",), ("readline", size), ("readlines",), ("truncate", size)]
    return dice.choice(calls if is_text else [*calls, ("seek", -size, 2), ("tell",), ("readlines", size)])


@pytest.mark.parametrize("mode", [mode + kind for mode in MODES for kind in "bt"])
def test_modes(ours, local, mode, seed):
    """Aim: each method gives what it gives on a local file, or both raise; flush() and close() store the same."""
    dice = random.Random(f"{seed} {mode}")
    for tree in (ours, local) if mode[0] != "x" else ():
        tree.fill({"f": b"line\n" * 700})
    size = dice.choice([100, 8192])
    with ours.fs.open(ours / "f", mode, block_size=size) as file, open(local / "f", mode, buffering=size) as model:
        for _ in range(30):
            method, *arguments = random_call(dice, "t" in mode)
            got, wanted = (attempt(getattr(one, method), *arguments) for one in (file, model))
            if arguments != [0] or method not in ("read", "readline"):
                assert isinstance(got, type(wanted)) if failed(wanted) else got == wanted, (method, arguments, got)
            if method == "flush":
                assert ours.snapshot() == local.snapshot()
    assert ours.snapshot() == local.snapshot()
    for method, *arguments in [("read",), ("write", b"x" if "b" in mode else "x"), ("seek", 0), ("flush",)]:
        assert isinstance(attempt(getattr(file, method), *arguments), ValueError), method


def test_several_writers(ours, local, seed):
    """Aim: files that are open at once, also by a link, interleave as local ones do."""

    def run(tree):
        dice, seen = random.Random(seed), []
        tree.fill({"f": b"start", "link": "f"})
        with contextlib.ExitStack() as stack:
            modes = dice.sample(["ab", "ab", "a+b", "wb", "r+b"], 5)
            files = [stack.enter_context(tree.fs.open(tree / dice.choice(["f", "link"]), mode)) for mode in modes]
            follower = stack.enter_context(tree.fs.open(tree / "f"))
            for file in dice.choices(files, k=25):
                file.write(dice.randbytes(dice.randrange(50)))
                file.flush()
                seen.append((tree.fs.cat_file(tree / "f"), follower.read()))
        return seen

    assert run(ours) == run(local)


def test_appends_of_processes(ours):
    """Aim: each write of each process is there once, whole and in order, by an inherited file or its own."""
    records = [[b"%d %d " % (writer, line) * (1 + 9 * line) + b"\n" for line in range(20)] for writer in range(4)]
    context = multiprocessing.get_context("fork")
    barrier = context.Barrier(len(records))

    def work(writer):
        with inherited if writer % 2 else ours.fs.open(ours / "log", "ab", block_size=100) as file:
            barrier.wait(60)
            file.writelines(records[writer])

    with ours.fs.open(ours / "log", "ab", block_size=100) as inherited:
        workers = [context.Process(target=work, args=(writer,)) for writer in range(len(records))]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join(100)
            assert worker.exitcode == 0
    lines = ours.fs.cat_file(ours / "log").splitlines(keepends=True)
    assert sorted(lines, key=lambda line: line[0]) == [line for own in records for line in own]


@pytest.mark.parametrize("fate", ["removed", "replaced"])
def test_append_to_a_lost_file(ours, fate):
    """Aim: an append to a file that another client took away raises."""
    ours.fill({"f": b"old", "new": b"new"})
    file = ours.fs.open(ours / "f", "ab")
    if fate == "removed":
        ours.mount.remove(f"{ours.name}/f")
    else:
        ours.mount.move(f"{ours.name}/new", f"{ours.name}/f")
    with pytest.raises(OSError), file:
        file.write(b"lost")


@pytest.mark.parametrize("commit", [True, False])
def test_transactions(ours, local, seed, commit):
    """Aim: a transaction is as if its writes were made at its end, or never; meanwhile nothing shows."""
    dice = random.Random(seed)
    for tree in (ours, local):
        os.umask(0o077)
        tree.fill({"a": b"old", "b": b"old"})
    os.umask(dice.choice([0o002, 0o027]))
    writes = [(dice.choice(["a", "b", "n" * 255]), mode) for mode in dice.sample(["wb", "w+b", "w", "ab", "a"], 5)]
    writes += [("x", dice.choice(["xb", "x+b", "x"])), ("log", "ab"), ("log", "ab")]
    writes = [(path, mode, b"%d;" % at if "b" in mode else f"{at};") for at, (path, mode) in enumerate(writes)]
    files = []
    with contextlib.suppress(InterruptedError), ours.fs.transaction:
        for path, mode, data in writes:
            files.append(ours.fs.open(ours / path, mode))
            files[-1].write(data)
            if dice.random() < 0.5:
                files[-1].close()
        assert ours.fs.cat(ours / "*") == {ours / "a": b"old", ours / "b": b"old"}
        for tree in (ours, local):
            tree.fs.pipe_file(tree / "log", b"meanwhile", autocommit=True)
        if not commit:
            raise InterruptedError
    for path, mode, data in writes if commit else ():
        with local.fs.open(local / path, mode) as file:
            file.write(data)
    assert ours.snapshot() == local.snapshot()


def test_exclusive_in_a_transaction(ours):
    """Aim: mode "x" does not replace a file that came before the commit."""
    with pytest.raises(FileExistsError), ours.fs.transaction, ours.fs.open(ours / "f", "xb") as file:
        file.write(b"second")
        ours.fs.pipe_file(ours / "f", b"first", autocommit=True)
    assert ours.snapshot() == {"f": (0o644, b"first")}


def test_files_that_are_never_closed(ours):
    """Aim: what was written is stored when the file is collected or the program ends."""
    program = f"""
import atexit
atexit.register(lambda: (late.write(b"data"), late.close()))
from pydaos.fs import DaosFileSystem
late = DaosFileSystem().open({ours / "late"!r}, "wb")
files = {{mode: DaosFileSystem().open({ours / ""!r} + mode, mode) for mode in ("wb", "ab", "w+b", "w")}}
for mode, file in files.items():
    file.write(b"data" if "b" in mode else "data")
"""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, check=False)
    assert (ended.returncode, ended.stderr) == (0, b"")
    for mode in ("xb", "x+b"):
        cycle = [type(ours.fs)(skip_instance_cache=True).open(ours / mode, mode)]
        cycle.append(cycle)
        cycle[0].write(b"data")
    del cycle
    gc.collect()
    assert ours.snapshot() == dict.fromkeys(["late", "wb", "ab", "w+b", "w", "xb", "x+b"], (0o644, b"data"))


def test_zip_files(ours):
    """Aim: a library that seeks while it writes, and before the start of a short file, works."""
    for members in ([], ["a", "b"]):
        with ours.fs.open(ours / "zip", "wb") as file, zipfile.ZipFile(file, "w") as archive:
            for member in members:
                archive.writestr(member, member)
        with ours.fs.open(ours / "zip") as file, zipfile.ZipFile(file) as archive:
            assert [archive.read(member).decode() for member in archive.namelist()] == members


def test_bytes_fetched(ours, monkeypatch):
    """Aim: 50 random reads of 4 KiB fetch at most 4 MiB; sequential ones fetch each byte once, in few requests."""
    dice, fetches, pread_into = random.Random(1), [], DfsFile.pread_into
    content = dice.randbytes(24 << 20)
    # The second write is longer than an append's transaction takes.
    with ours.fs.open(ours / "f", "ab") as file:
        file.writelines([content[:5], content[5:]])

    def counted(file, buffer, offset):
        fetches.append(len(buffer))
        return pread_into(file, buffer, offset)

    monkeypatch.setattr(DfsFile, "pread_into", counted)
    with ours.fs.open(ours / "f") as file:
        assert b"".join(iter(lambda: file.read(4000), b"")) == content
        assert sum(fetches) == len(content) and len(fetches) <= 13
        fetches.clear()
        for place in dice.sample(range(len(content)), 50):
            file.seek(place)
            assert file.read(4096) == content[place : place + 4096]
        assert 0 < sum(fetches) <= 4 << 20
        fetches.clear()
        file.seek(0)
        assert b"".join(file.readlines(1 << 20)) == content[: file.tell()] and len(fetches) <= 7
