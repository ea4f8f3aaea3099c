"""`pydaos.dev()` and the fixtures. Each runs in a process of its own, which knows nothing of this run's system."""

import os
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import pytest

import pydaos
from pydaos.dfs import Dfs

#: Without a data tier, whose file is reserved at once.
PRELUDE = "import functools, os, fsspec, pydaos, pytest\ndev = functools.partial(pydaos.dev, data_size=0)\n"


@pytest.fixture
def python(tmp_path):
    """Runs Python in `tmp_path`, with its temporary files in `tmp` there; the finished process."""
    ours = ("DAOS_", "PYDAOS_", "LD_LIBRARY_PATH")
    environment = {name: value for name, value in os.environ.items() if not name.startswith(ours)}
    (tmp_path / "tmp").mkdir()
    environment["TMPDIR"] = str(tmp_path / "tmp")

    def run(*arguments, code=0, **variables):
        options = {"cwd": tmp_path, "env": {**environment, **variables}, "capture_output": True, "text": True}
        done = subprocess.run([sys.executable, *arguments], check=False, timeout=100, **options)
        assert done.returncode == code, done.stdout + done.stderr
        return done

    return run


@pytest.fixture
def script(python):
    """Runs a program, which must not complain."""

    def run(text, **options):
        assert python("-c", PRELUDE + textwrap.dedent(text), **options).stderr == ""

    return run


def systems(tmp_path):
    return list((tmp_path / "tmp").glob("daos-dev-*"))


def test_a_system_serves_this_process_and_its_children_and_leaves_nothing(script):
    script("""
        import subprocess, sys
        before = dict(os.environ)
        with dev(pool="tank") as system:
            assert system.url == "daos://tank/dev"
            fsspec.filesystem("daos").pipe(system.url + "/a", b"one")
            child = "import fsspec; print(fsspec.filesystem('daos').cat('tank/dev/a'))"
            assert subprocess.check_output([sys.executable, "-c", child]) == b"b'one'\\n"
            # A forked child neither ends the system nor keeps it alive.
            if os.fork() == 0:
                system.stop()
                os._exit(0)
            os.wait()
            reader, writer = os.pipe()
            if os.fork() == 0:
                os.close(writer)
                os.read(reader, 1)
                os._exit(0)
            assert fsspec.filesystem("daos").cat(system.url + "/a") == b"one"
            assert any(name.startswith("daos-dev-") for name in os.listdir("tmp"))
        assert dict(os.environ) == before
        assert os.listdir("tmp") == []
    """)


def test_nothing_of_one_system_reaches_the_next(script):
    script("""
        import gc
        fs = fsspec.filesystem("daos")
        with dev() as first:
            fs.pipe("dev/dev/a", b"one")
            file = fs.open("dev/dev/a")
            words = pydaos.DCont("dev", first.create_container("box", "PYTHON")).dict("words", {"a": "one"})
            with pytest.raises(RuntimeError, match="only one at a time"):
                dev()
        with dev() as second:
            assert fs.ls("dev/dev") == []
            fs.pipe("dev/dev/a", b"two")
            others = pydaos.DCont("dev", second.create_container("box", "PYTHON")).dict("words", {"a": "two"})
            with pytest.raises(OSError, match="was stopped"):
                file.read()
            with pytest.raises(pydaos.PyDError, match="DER_NO_HDL"):
                words["a"] = "three"
            del file, words
            gc.collect()
            assert (fs.cat("dev/dev/a"), others.dump()) == (b"two", {"a": b"two"})
    """)


def test_a_folder_keeps_what_was_written_also_to_open_files(script):
    script("""
        system = dev(dir="kept")
        file = fsspec.filesystem("daos").open(system.url + "/a", "wb")
        file.write(b"one")
        system.stop()
        with pytest.warns(UserWarning, match="it stays so"):
            dev(dir="kept", targets=1)
        assert fsspec.filesystem("daos").cat(system.url + "/a") == b"one"
    """)


def test_a_secure_system_serves_this_process_and_wants_certificates_of_others(script):
    script("""
        import subprocess
        with dev(secure=True) as system:
            fsspec.filesystem("daos").pipe(system.url + "/a", b"one")
            assert fsspec.filesystem("daos").cat(system.url + "/a") == b"one"
            subprocess.run(["dmg", "pool", "list"], check=True, capture_output=True)
            refused = subprocess.run(["dmg", "--insecure", "pool", "list"], capture_output=True, text=True)
            assert refused.returncode != 0 and "wants certificates" in refused.stderr, refused
    """)


def test_the_system_ends_with_a_process_that_is_killed(script, tmp_path):
    script("dev(); assert os.listdir('tmp'); os.kill(os.getpid(), 9)", code=-9)
    deadline = time.monotonic() + 60
    while systems(tmp_path):
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_the_system_does_not_wait_for_the_workers_of_a_killed_process(script, tmp_path):
    source = """
        import time
        dev()
        if os.fork() == 0:
            os.closerange(0, 3)
            while not os.path.exists("done"):
                time.sleep(0.05)
            os._exit(0)
        os.kill(os.getpid(), 9)
        """
    try:
        script(source, code=-9)
        deadline = time.monotonic() + 60
        while systems(tmp_path):
            assert time.monotonic() < deadline
            time.sleep(0.05)
    finally:
        (tmp_path / "done").touch()


def test_errors_name_their_cause(script):
    script("""
        with pytest.raises(RuntimeError, match="unexpected argument '--no-such"):
            dev(no_such=1)
        with pytest.raises(RuntimeError, match="--size: 2 targets need at least"):
            dev(size="1M")
        with dev() as system, pytest.raises(RuntimeError, match="DER_EXIST"):
            system.create_container("dev")
    """)
    if not (Path(pydaos.__file__).parent / "system").exists():
        script("pytest.raises(FileNotFoundError, dev).match('not on the PATH')", PATH="/nowhere")
        script("pytest.raises(FileNotFoundError, pydaos.prefix).match('manylinux wheel')")


def test_a_process_that_uses_another_system_is_refused(pool, posix):
    mount = Dfs(pool, posix)
    with pytest.raises(RuntimeError, match="only one at a time"):
        pydaos.dev()
    assert mount.kind("/")


def test_fixtures_give_each_test_new_containers(python, tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\ndaos_dev_options = --pool tank --data-size 0\n")
    (tmp_path / "test_theirs.py").write_text(
        textwrap.dedent("""
            import fsspec, pytest

            @pytest.mark.parametrize("turn", range(2))
            def test_new(daos_url, daos_cont, turn):
                fs = fsspec.filesystem("daos")
                assert daos_url.startswith("daos://tank/") and fs.ls(daos_url) == []
                fs.pipe(daos_url + "/a", b"one")
                assert daos_cont.dict("words", {"a": "one"})["a"] == b"one"

            def test_destroyed(daos_system):
                assert fsspec.filesystem("daos").ls(daos_system.pool, detail=False) == ["tank/dev"]
        """)
    )
    assert "3 passed" in python("-m", "pytest", "-q", "-W", "error").stdout
    assert systems(tmp_path) == []
