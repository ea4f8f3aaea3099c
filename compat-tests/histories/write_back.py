"""The file model through a dfuse with write-back: batches of new files, attributes and unlinks meet the container's past."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from content import draw, expect
from files import Files
from launcher import Daemon, attempt, run, wait_for
from mount import Mount

#: So many files are removed at once, and as many made.
BATCH_FILES = 3


@contextlib.contextmanager
def mounted(container: Mount) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as directory:
        point = Path(directory, "mount")
        point.mkdir()
        dfuse = Daemon(["dfuse", "--foreground", "--enable-wb-cache", str(point), container.pool, container.label], Path(directory, "log"))
        dfuse.start()
        try:
            wait_for("dfuse has mounted", lambda: point.is_mount() or not dfuse.is_running())
            assert dfuse.is_running(), dfuse.output.read_text()
            yield point
            run(f"fusermount3 -u {point}")
            wait_for("dfuse has ended", lambda: not dfuse.is_running())
        finally:
            attempt(f"fusermount3 -uz {point}")
            dfuse.kill()
        assert "has failed" not in dfuse.output.read_text(), dfuse.output.read_text()


def change_with_write_back(files: Files) -> None:
    """Nothing is synced, so libdfs sees each change only by recalling the mount's leases."""
    with mounted(files.mount) as point:
        removed = files.random.sample(list(files.contents), BATCH_FILES)
        files.close(*removed)
        for path in removed:
            files.log.append(f"{path}: unlink with write-back")
            (point / path).unlink()
            del files.contents[path]
        for path in removed:
            assert path not in files.mount.listing(os.path.dirname(path)), f"{path} is still listed"
        for path in removed:
            create(files, point, files.random.choice([path, files.new_path()]))
            change_attributes(files, point, files.any_path())
        use_new_directory(files, point)


def create(files: Files, point: Path, path: str) -> None:
    content = draw(files.random, files.any_size())
    files.log.append(f"{path}: create {len(content)} bytes with write-back")
    (point / path).write_bytes(content)
    files.contents[path] = content
    change_attributes(files, point, path)
    files.check(path)


def change_attributes(files: Files, point: Path, path: str) -> None:
    mode = 0o600 | files.random.randrange(0o100)
    files.log.append(f"{path}: chmod with write-back")
    (point / path).chmod(mode)
    found = files.mount.listing(os.path.dirname(path))[path].st_mode & 0o777
    assert found == mode, f"{path}: mode {found:o}; the model has {mode:o}"
    expect(f"{path} on the mount", (point / path).read_bytes(), files.contents[path])


def use_new_directory(files: Files, point: Path) -> None:
    """Its removal shares a commit with those of its files, one of which has had two names."""
    directory = files.new_path()
    (point / directory).mkdir()
    for number in range(BATCH_FILES):
        (point / directory / str(number)).write_bytes(draw(files.random, files.any_size()))
    (point / directory / "link").hardlink_to(point / directory / "0")
    run(f"rm -r {point / directory}")
    assert directory not in files.mount.listing(os.path.dirname(directory)), f"{directory} is still listed"
