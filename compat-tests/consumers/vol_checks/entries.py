"""The entry of a file of the connector: copies and moves of it, truncation, and what `rm` leaves."""

import json
import os
import shutil
import subprocess

import h5py

from vol_checks import expect
from vol_checks.company import command
from vol_checks.connector import container_of, daos_check, exists, refused


def write(path, value):
    with h5py.File(path, "w") as f:
        f["x"] = value


def read(path):
    with h5py.File(path) as f:
        return f["x"][()]


@daos_check
def copies_leave_the_original(path):
    write(path, 1)
    for copy in ("-a", "-b"):
        shutil.copy2(path, path + copy)
    expect(read(path + "-a"), 1)
    refused(lambda: h5py.File(path + "-a", "r+"), "is a copy of the name")
    with h5py.File(path):
        write(path + "-a", 2)
    expect((read(path), read(path + "-a")), (1, 2))
    with h5py.File(path, "r+") as f:
        f["x"][()] = 3
    refused(lambda: read(path + "-b"), "opened for writing since")
    os.rename(path, path + "-renamed")
    write(path + "-b", 4)
    expect(read(path + "-renamed"), 3)


@daos_check
def moved_and_older_entries_work(path):
    write(path, 1)
    # As `mv` does between file systems.
    shutil.copy2(path, path + "-moved")
    os.remove(path)
    write(path, 2)
    os.removexattr(path, "user.daos_hdf5")
    for name, value in ((path + "-moved", 1), (path, 2)):
        with h5py.File(name, "r+") as f:
            expect(f["x"][()], value)
        # Nothing says that this is its only entry.
        container = container_of(name)
        write(name, 5)
        expect((exists(container), read(name)), (True, 5))


@daos_check
def other_entries_keep_their_container(path):
    write(path, 1)
    os.link(path, path + "-linked")
    os.chmod(path, 0o600)
    write(path, 2)
    expect((read(path + "-linked"), os.stat(path).st_mode & 0o777), (1, 0o600))
    shutil.copy2(path, path + "-kept")
    os.remove(path)
    # It may get the inode number of the removed one.
    shutil.copy2(path + "-kept", path + "-work")
    write(path + "-work", 3)
    expect(read(path + "-kept"), 2)


@daos_check
def labelled_files_are_told_apart(path):
    pool, files = os.environ["DAOS_POOL"], []
    for size in (2, 3):
        label = f"labelled-{os.getpid()}-{size}"
        write(path, [1] * size)
        subprocess.run(["daos", "container", "set-prop", "--path", path, f"label:{label}"], capture_output=True, check=True)
        os.remove(path)
        files.append(h5py.File(f"daos://{pool}/{label}", "r+"))
    datasets = [file["x"] for file in files]
    expect(([len(dataset) for dataset in datasets], datasets[0] == datasets[1]), ([2, 3], False))
    refused(lambda: files[0].__setitem__("y", datasets[1]), "interfile")


@daos_check
def links_are_followed(path):
    write(path, 1)
    os.symlink(os.path.basename(path), path + "-link")
    container = container_of(path)
    write(path + "-link", 2)
    expect((read(path), os.path.islink(path + "-link"), exists(container)), (2, True, False))


@daos_check
def refused_truncation_loses_nothing(path):
    os.mkdir(path)
    container, native = f"{path}/container", f"{path}/native"
    write(container, 1)
    with h5py.File(native, "w", driver="stdio") as f:
        f["x"] = 2
    with h5py.File(container):
        refused(lambda: write(container, 3), "already open")
    os.environ["HDF5_DAOS_FILE_PROP"] = "no such property"
    for name in (container, native):
        refused(lambda name=name: write(name, 3), "create file")
    expect((read(container), read(native), sorted(os.listdir(path))), (1, 2, ["container", "native"]))


@daos_check
def removed_files_are_listed(path):
    os.makedirs(f"{path}/below")
    for name in ("kept", "moved", "removed"):
        write(f"{path}/{name}", 1)
    kept, moved, removed = (container_of(f"{path}/{name}").decode() for name in ("kept", "moved", "removed"))
    os.rename(f"{path}/moved", f"{path}/below/moved")
    os.remove(f"{path}/removed")
    command = ["daos", "--json", "container", "list-unlinked", os.environ["DAOS_POOL"]]
    listed = json.loads(subprocess.check_output([*command, path]))["response"]
    expect({container["uuid"] for container in listed} & {kept, moved, removed}, {removed})
    expect({container["container_type"] for container in listed}, {"HDF5"})
    missing = subprocess.run([*command, path, f"{path}/none"], capture_output=True, text=True, check=False)
    expect((missing.returncode != 0, f"{path}/none" in missing.stdout), (True, True))


@daos_check
def native_bytes_replace_a_file(path):
    with h5py.File(path + "-native", "w", driver="stdio") as f:
        f["x"] = 2
    write(path, 1)
    shutil.copyfile(path + "-native", path)
    opened = subprocess.run(command("print(h5py.File(path)['x'][()])", path), capture_output=True, text=True, check=True)
    expect((opened.stdout, "truncate -s 0" in opened.stderr), ("2\n", True))
    os.truncate(path, 0)
    expect(read(path), 1)
    shutil.copyfile(path + "-native", path)
    os.removexattr(path, "user.daos")
    opened = subprocess.run(command("print(h5py.File(path)['x'][()])", path), capture_output=True, text=True, check=True)
    expect((opened.stdout, "truncate -s 0" in opened.stderr), ("2\n", False))
    for driver in ("core", "stdio"):
        write(path, 1)
        refused(lambda driver=driver: h5py.File(path, "r+", driver=driver), "open it without a driver")
        expect(read(path), 1)
        with h5py.File(path, "w", driver=driver) as f:
            f["x"] = 3
        expect(read(path), 3)
