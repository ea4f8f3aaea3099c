"""A file that is made on a mount is as redundant as the files beside it. Runs under daos_hdf5, in a system with three engines."""

import json
import os
import subprocess
import tempfile

import h5py


def run(*words):
    return subprocess.check_output(words, text=True)


def factor_of(path):
    with h5py.File(path, "w") as file:
        file["x"] = [1]
    (factor,) = json.loads(run("daos", "--json", "container", "get-prop", "--path", path, "rd_fac"))["response"]
    return factor["value"]


pool = os.environ["DAOS_POOL"]
home = tempfile.TemporaryDirectory()
os.chdir(home.name)
for name, properties in (("plain", "rd_lvl:rank"), ("safe", "rd_lvl:rank,rd_fac:1")):
    run("daos", "container", "create", pool, name, "--type", "POSIX", "--properties", properties)
    os.mkdir(name)
    run("dfuse", name, pool, name)
try:
    os.makedirs("plain/replicated")
    os.makedirs("safe/a/b")
    run("daos", "filesystem", "set-attr", "--path", "plain/replicated", "--oclass", "RP_3GX")
    found = [factor_of(f"{directory}/f.h5") for directory in ("plain", "plain/replicated", "safe", "safe/a/b")]
    os.environ["HDF5_DAOS_FILE_PROP"] = "compression:lz4"
    found.append(factor_of("safe/compressed.h5"))
    os.environ["HDF5_DAOS_FILE_PROP"] = "rd_fac:0"
    found.append(factor_of("safe/scratch.h5"))
    assert [str(factor).removeprefix("rd_fac") for factor in found] == list("021110"), found
    run("dmg", "system", "stop", "--force", "--ranks", "2")
    with h5py.File("safe/a/b/f.h5") as file:
        assert file["x"][0] == 1
finally:
    for name in ("plain", "safe"):
        run("fusermount3", "-uz", name)
print("files on mounts inherit their redundancy")
