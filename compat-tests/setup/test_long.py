"""The runner of the long tier, on a small repository whose targets write what they do to target/done."""

import os
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from contextlib import suppress
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
MAKEFILE = """
.PHONY: built first second hanging absent hidden editing
built:
\t@echo built >>target/done; test ! -e target/break-built
first second: built
\t@echo $@$(SEEDS)$(DIVISOR) >>target/done; test ! -e target/break-$@
hanging:
\t@setsid sleep 600 & echo $$! >target/new; mv target/new target/sleeper; wait
absent:
\t@echo "NOT RUN: absent: it needs root"
hidden:
\t@./cannot-run.sh hidden "it needs root" 2>/dev/null
editing:
\t@echo >>Makefile
"""
STEPS = ["built 0 1 -", "first 2 1 built SEEDS=3*", "second 1 1 built DIVISOR=100/"]


def manual_table():
    return (TREE / "docs/contributing.md").read_text().split("| target | what | settings |")[1].split("\n\n")[0]


class LongTier(unittest.TestCase):
    def set_up(self, steps):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.top / "target").mkdir()
        shutil.copy(TREE / "scripts/long.py", self.top)
        script = (TREE / "scripts/cannot-run.sh").read_text()
        (self.top / "cannot-run.sh").write_text(script.replace("/../target", "/target"))
        (self.top / "cannot-run.sh").chmod(0o755)
        (self.top / "long.tsv").write_text("".join("\t".join(step.split()) + "\n" for step in steps))
        (self.top / "Makefile").write_text(MAKEFILE)
        (self.top / ".gitignore").write_text("target\n")
        self.git("init", "-q")
        self.commit()

    def git(self, *arguments):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@daos.invalid", *arguments], cwd=self.top, check=True)

    def commit(self):
        self.git("add", ".")
        self.git("commit", "-q", "--no-gpg-sign", "--allow-empty", "-m", "More")

    def start(self, *steps, **variables):
        environment = {"PATH": os.environ["PATH"], **variables}
        return subprocess.Popen(["./long.py", *steps], cwd=self.top, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def check(self, done, status, ending, *steps, **variables):
        (self.top / "target/done").write_text("")
        process = self.start(*steps, **variables)
        said = process.communicate()[0]
        self.assertEqual(((self.top / "target/done").read_text().split(), process.returncode), (done.split(), status), said)
        self.assertIn(ending, said.splitlines()[-1])
        return said

    def assert_sleeper_has_ended(self):
        stat = Path(f"/proc/{(self.top / 'target/sleeper').read_text().strip()}/stat")
        deadline = time.monotonic() + 60
        with suppress(FileNotFoundError, ProcessLookupError):
            while ") Z " not in stat.read_text():
                self.assertLess(time.monotonic(), deadline)
                time.sleep(0.01)

    def test_a_run_goes_on_where_the_last_one_failed(self):
        self.set_up(STEPS)
        (self.top / "target/break-first").touch()
        self.check("built first3 second100", 1, "2 passed, 1 failed, 0 not run")
        (self.top / "target/break-first").unlink()
        self.check("built first3", 0, "3 passed, 0 failed, 0 not run")
        self.check("", 0, "3 passed, 0 failed, 0 not run")

    def test_a_record_is_of_one_tree_and_its_settings(self):
        self.set_up(STEPS)
        self.check("built second100", 0, "2 passed, 0 failed, 1 not run", "second")
        for text in ["one", "two"]:
            (self.top / "new").write_text(text)
            self.check("built first3 second100", 0, "-changed-")
        self.commit()
        self.check("built first3 second100", 0, "3 passed")
        self.check("built first30 second10", 0, "3 passed", SOAK="10")

    def test_nothing_runs_on_a_failed_build(self):
        self.set_up(STEPS)
        (self.top / "target/break-built").touch()
        self.check("built", 1, "0 passed, 1 failed, 2 not run")
        self.check("built", 1, "0 passed, 1 failed, 2 not run", MAKEFLAGS="i")

    def test_what_was_not_tested_does_not_pass(self):
        self.set_up(["absent 1 1 -", "hidden 1 1 -", "hanging 1 0.01 -", "editing 2 1 -"])
        self.assertIn("timed out", self.check("", 1, "0 passed, 1 failed, 3 not run", "absent", "hidden", "hanging"))
        self.assert_sleeper_has_ended()
        self.check("", 1, "changed during editing", "editing")

    def test_an_interrupt_ends_the_step_and_keeps_the_record(self):
        self.set_up([*STEPS, "hanging 2 10 -"])
        process = self.start()
        while not (self.top / "target/sleeper").exists():
            self.assertIsNone(process.poll())
            time.sleep(0.1)
        process.terminate()
        self.assertIn("interrupted", process.communicate()[0])
        self.assert_sleeper_has_ended()
        self.check("", 0, "3 passed, 0 failed, 1 not run", "first", "second")

    def test_mistakes_are_refused(self):
        self.set_up(STEPS)
        self.check("", 1, "there is no step third", "third")
        self.check("", 1, "SOAK=0.5 is no factor", SOAK="0.5")
        for name in set(re.findall(r"`([A-Z_]+)(?==|`)", manual_table())) - {"KEEP", "VOL_DAOS"}:
            self.check("", 1, f"{name} would change", **{name: "1"})
        self.set_up(["first 2 361 -"])
        self.check("", 1, "exceed 360 minutes")

    def test_steps_side_by_side_count_half(self):
        self.set_up(["first 1 300 -", "second 1 300 -"])
        output, _ = self.start().communicate(timeout=60)
        self.assertRegex(output, r"\nall +[0-9.]+ +300\n")

    def test_the_table_has_the_steps_of_the_manual_within_six_hours(self):
        rows = [line.split("\t") for line in (TREE / "scripts/long.tsv").read_text().splitlines() if line and not line.startswith("#")]
        listed = {name for cell in re.findall(r"^\| (`.*?) \|", manual_table(), re.MULTILINE) for name in re.findall(r"`(.*?)`", cell)}
        self.assertEqual({row[0] for row in rows if row[1] != "0"}, listed)
        self.assertLessEqual(sum(float(row[2]) / (2 if row[1] == "1" else 1) for row in rows), 360)
