"""The scripts behind `make demo` and `make test`, on hosts that are set up in different ways.

Each test has a copy of scripts/ and an apt configuration of its own, whose proxy is a server in this process: nothing leaves the host.
"""

import hashlib
import http.server
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
DEBIAN = "http://deb.debian.org/debian"
SITE = "http://mirror.invalid/debian"
ARCHIVE = "main/f/fio/fio.tar.gz"
DVD = "deb cdrom:[Debian GNU/Linux 12.5.0 _Bookworm_ - Official amd64 DVD Binary-1]/ bookworm main\n"
UBUNTU = "Types: deb\nURIs: http://mirror.invalid/ubuntu/\nSuites: noble noble-updates\nComponents: main universe\n"

#: The files in /etc/apt, and where a source has to come from.
LAYOUTS = {
    "container image": (
        {"sources.list.d/debian.sources": f"Types: deb\nURIs: {SITE}\nSuites: bookworm\nComponents: main\n"},
        SITE,
    ),
    "installer": (
        {"sources.list": f"{DVD}deb {SITE}-security bookworm-security main\ndeb {SITE}/ bookworm main contrib\n"},
        SITE,
    ),
    "a list with options": ({"sources.list.d/site.list": f"deb [trusted=yes] {SITE} trixie main\n"}, SITE),
    "a vendor's archive first": (
        {"sources.list": f"deb http://vendor.invalid/apt stable main\ndeb {SITE} stable main\n"},
        SITE,
    ),
    "cloud image": ({"sources.list": "deb mirror+file://@ETC@/mirrors trixie main\n", "mirrors": f"{SITE}\n"}, SITE),
    "Ubuntu 24.04": ({"sources.list": "# moved\n", "sources.list.d/ubuntu.sources": UBUNTU}, DEBIAN),
    "no sources": ({}, DEBIAN),
}


class Proxy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        content = self.server.files.get(self.path, b"")
        self.send_response(200 if content else 404)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


class Host(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(TREE / "scripts", self.top / "scripts")
        shutil.copy(TREE / "Cargo.toml", self.top)
        self.proxy = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Proxy))
        self.proxy.files = {}
        threading.Thread(target=self.proxy.serve_forever, args=[0.01]).start()
        self.addCleanup(self.proxy.shutdown)
        self.write("apt.conf", f'Dir::Etc "{self.top}/etc"; Dir::State "{self.top}"; Dir::Cache "{self.top}";\n')
        self.environment = {
            "PATH": f"{self.top}/bin:{os.environ['PATH']}",
            "APT_CONFIG": str(self.top / "apt.conf"),
            "http_proxy": f"http://127.0.0.1:{self.proxy.server_port}",
        }

    def write(self, name, text):
        path = self.top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def stub(self, program, script):
        self.write(f"bin/{program}", f"#!/bin/bash\n{script}\n")

    def said(self, *command, code=0, **variables):
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "timeout": 300}
        done = subprocess.run(command, cwd=self.top, env=self.environment | variables, check=False, **options)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout


class Apt(Host):
    def setUp(self):
        if not shutil.which("apt-get"):
            subprocess.run([TREE / "scripts/cannot-run.sh", self.id(), "this host has no apt"], check=True)
            self.skipTest("this host has no apt")
        super().setUp()
        with tarfile.open(self.top / "release.tar.gz", "w:gz") as archive:
            archive.add(self.top / "Cargo.toml", "fio-1/README")
        self.release = (self.top / "release.tar.gz").read_bytes()
        self.write("scripts/sources.tsv", f"fio\t{ARCHIVE}\t{hashlib.sha256(self.release).hexdigest()}\n")

    def test_sources_arrive_in_every_layout(self):
        for name, (files, mirror) in LAYOUTS.items():
            with self.subTest(name):
                for old in ("etc", "fio", "target"):
                    shutil.rmtree(self.top / old, ignore_errors=True)
                for file, text in files.items():
                    self.write(f"etc/{file}", text.replace("@ETC@", f"{self.top}/etc"))
                self.proxy.files = {f"{mirror}/pool/{ARCHIVE}": self.release}
                self.said("scripts/debian-source.sh", "fio", "fio")
                self.assertTrue((self.top / "fio/README").exists())

    def test_a_source_that_nobody_has_is_named(self):
        self.assertRegex(self.said("scripts/debian-source.sh", "fio", "fio", code=1), f"{ARCHIVE}.*FIO_SOURCES")
        self.assertFalse((self.top / "fio").exists())

    def test_packages_are_installed_despite_a_dvd_and_a_broken_source(self):
        self.write("etc/sources.list", f"{DVD}deb {SITE} bookworm main\n")
        self.stub("id", "echo 1000")
        self.stub("sudo", 'exec env -i PATH="$PATH" "$@"')
        self.stub(
            "apt-get",
            '[[ $* == *install* && $* =~ sourcelist=([^ ]*) ]] || exit 100\n'
            '{ echo "$DEBIAN_FRONTEND"; cat "${BASH_REMATCH[1]}"; } >asked',
        )
        self.said("scripts/install.sh", "not-installed")
        self.assertEqual((self.top / "asked").read_text(), f"noninteractive\ndeb {SITE} bookworm main\n")
        self.stub("sudo", "exit 1")
        self.assertIn("apt-get install not-installed", self.said("scripts/install.sh", "not-installed", code=1))


class Failures(Host):
    def test_all_that_is_wrong_is_named_before_the_build(self):
        self.stub("cargo", "true")
        self.stub("rustc", "echo rustc 1.85.0")
        said = self.said("scripts/setup.sh", "demo", code=1, TMPDIR="/nowhere")
        self.assertRegex(said, "is Rust 1.85.0: install.*\n.*/nowhere is no directory")

    def test_no_script_ends_silently(self):
        self.write("quiet.sh", "#!/bin/bash\n. scripts/strict.sh\nx=$(false) || true\nf() { y=$(false | cat); }\nf\n")
        self.assertEqual(self.said("./quiet.sh", code=1), "./quiet.sh, line 4: status 1 from: y=$(false | cat)\n")
        for script in (path for name in ("scripts", "demo", "compat-tests/consumers") for path in TREE.glob(f"{name}/*.sh")):
            self.assertFalse("\nset -euo" in script.read_text(), f"{script}: source strict.sh")

    def test_no_check_is_negated(self):
        """`set -e` ignores the status of a command that begins with `!`."""
        for script in TREE.glob("compat-tests/**/*.sh"):
            self.assertEqual(re.findall(r"(?m)^\s*! (?!.*(?:\|\||&&|; then)).*", script.read_text()), [], script)


class Steps(Host):
    def setUp(self):
        super().setUp()
        rules = "build:;echo >>built\ngood: build;true\nbad: build;false\nskips:;scripts/cannot-run.sh mounts 'no FUSE'\n"
        self.write("Makefile", rules)

    def last_line(self, *phases, **options):
        return self.said("scripts/steps.py", "test", *phases, **options).splitlines()[-1]

    def test_skipped_tests_are_in_the_last_line_and_fail_ci(self):
        self.assertEqual(self.last_line("good | skips"), "test: 2 passed, 0 failed, 1 skipped")
        self.assertEqual(self.last_line("skips", code=1, CI="true"), "test: 0 passed, 1 failed, 1 skipped")
        self.assertEqual(self.last_line("good"), "test: 1 passed, 0 failed")

    def test_a_failure_ends_the_run_after_its_phase(self):
        self.assertEqual(self.last_line("build", "| bad good", "skips", code=1), "test: 2 passed, 1 failed, 1 skipped")
        self.assertEqual((self.top / "built").read_text(), "\n")
        self.assertRegex((self.top / "target/test/times.txt").read_text(), r"bad +\d+ +\d+  FAILED")
