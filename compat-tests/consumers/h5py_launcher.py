"""daos_hdf5 itself: a program gets the connector or doesn't run, and never writes a local file in its place.

Run by h5py.sh in a system with the pool `tank`, with DAOS_HDF5_CONNECTOR set and a Python that has h5py.
"""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

WRITE = [sys.executable, "-c", "import h5py; h5py.File('out.h5', 'w')['x'] = 1"]
SHRINK_TOGETHER = """
import time, h5py
from mpi4py import MPI

rank = MPI.COMM_WORLD.rank
with h5py.File("shrunk.h5", "w", driver="mpio", comm=MPI.COMM_WORLD) as file:
    rows = file.create_dataset("rows", (4, 1 << 20), "i8", maxshape=(None, 1 << 20), fillvalue=7)
    time.sleep(rank)
    rows[2 * rank : 2 * rank + 2] = 1
    rows.resize(1, axis=0)
    rows.resize(4, axis=0)
    rows[2 + rank, 0] = 5
    MPI.COMM_WORLD.Barrier()
    assert rows[:, 0].tolist() == [1, 7, 5, 5] and (rows[0] == 1).all() and (rows[1:, 1:] == 7).all()
"""


class Launcher(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def launch(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.start("daos_hdf5", *arguments)

    def start(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=300, check=False)

    def assert_refused(self, result: subprocess.CompletedProcess[str], *words: str) -> None:
        self.assertIn(result.returncode, (1, 2), result.stderr)
        for word in words:
            self.assertIn(word, result.stderr)
        self.assertFalse((self.directory / "out.h5").exists())

    def library(self, source: str, name: str) -> str:
        path = self.directory / name
        subprocess.run(["cc", "-shared", "-fPIC", "-o", path, "-xc", "-"], input=source, text=True, check=True)
        return str(path)

    def test_check_alone(self) -> None:
        result = self.launch()
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertRegex(result.stdout, r"libhdf5_vol_daos.* starts with HDF5 1\.14\.\d+, and reaches pool tank\n")

    def test_arguments_and_exit_code(self) -> None:
        result = self.launch("sh", "-c", 'echo "$1 $2"; exit 7', "-", "--pool", "a b")
        self.assertEqual((result.returncode, result.stdout, result.stderr), (7, "--pool a b\n", ""))

    def test_pool_option(self) -> None:
        result = self.start("env", "DAOS_POOL=none", "daos_hdf5", "--pool", "tank", *WRITE)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        self.assertTrue(os.getxattr(self.directory / "out.h5", "user.daos").startswith(b"DAOS.HDF5://"))

    def test_missing_program(self) -> None:
        self.assert_refused(self.launch("./none"), "can't run ./none")

    def test_missing_connector(self) -> None:
        self.assert_refused(self.start("env", "-u", "DAOS_HDF5_CONNECTOR", "daos_hdf5", *WRITE), "--connector")
        self.assert_refused(self.launch("-c", "none", *WRITE), "the connector none", "No such file")
        self.assert_refused(self.launch("-c", ".", *WRITE), "has no libhdf5_vol_daos.so")

    def test_wrong_connector(self) -> None:
        self.assert_refused(self.launch("-c", __file__, *WRITE), "doesn't load", "invalid ELF header")
        self.assert_refused(self.launch("-c", self.library("int x;", "libx.so"), *WRITE), "is not HDF5's DAOS connector")
        incomplete = self.library("void missing(void); void f(void) { missing(); }", "liby.so")
        self.assert_refused(self.launch("-c", incomplete, *WRITE), "doesn't load", "missing")

    def test_no_agent(self) -> None:
        elsewhere = f"DAOS_AGENT_DRPC_DIR={self.directory}"
        self.assert_refused(self.start("env", elsewhere, "daos_hdf5", *WRITE), "DER_AGENT_COMM", "daos_agent")

    def test_agent_lost_after_the_check(self) -> None:
        self.assert_refused(self.launch("env", f"DAOS_AGENT_DRPC_DIR={self.directory}", *WRITE), "DER_AGENT_COMM")

    def test_bad_setting(self) -> None:
        result = self.start("env", "HDF5_DAOS_CHUNK_TARGET_SIZE=-1", "daos_hdf5", *WRITE)
        self.assert_refused(result, "HDF5_DAOS_CHUNK_TARGET_SIZE")

    def test_plugins_off(self) -> None:
        self.assert_refused(self.start("env", "HDF5_PLUGIN_PRELOAD=::", "daos_hdf5", *WRITE), "HDF5_PLUGIN_PRELOAD")
        self.assert_refused(self.launch("env", f"HDF5_PLUGIN_PATH={self.directory}", *WRITE), "HDF5_PLUGIN_PATH")

    def test_missing_pool(self) -> None:
        self.assert_refused(self.launch("--pool", "none", *WRITE), 'pool "none"', "DER_NONEXIST")
        self.assert_refused(self.start("env", "-u", "DAOS_POOL", "daos_hdf5", *WRITE), "--pool")

    def test_shrinking_under_mpi(self) -> None:
        """What is cut off stays away, also what a slow rank has written just before."""
        result = self.launch("mpiexec", "-n", "2", sys.executable, "-c", SHRINK_TOGETHER)
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_wheel_with_its_own_hdf5(self) -> None:
        wheel = self.directory / "wheel"
        install = ["install", "--quiet", "--no-deps", "--only-binary", "h5py", "--target", wheel, "h5py==3.16.0"]
        subprocess.run([sys.executable, "-m", "pip", *install], check=True, capture_output=True)
        self.assert_refused(self.launch("env", f"PYTHONPATH={wheel}", *WRITE), "two HDF5 libraries", "h5py.libs")

    def test_hdf5_without_connectors(self) -> None:
        old = self.library(
            "long H5Fcreate(const char *, unsigned, long, long); int H5open(void) { return 0; }"
            'void run(void) { H5Fcreate("out.h5", 2, 0, 0); }',
            "libhdf5_old.so",
        )
        result = self.launch(sys.executable, "-c", f"import ctypes; ctypes.CDLL({old!r}).run()")
        self.assert_refused(result, "libhdf5_old.so", "older than HDF5 1.14")


if __name__ == "__main__":
    unittest.main()
