"""The throw-away system that `daos_server dev` started, and containers on it."""

import os
import subprocess
import uuid

import pytest


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Under CI=true a test that is skipped has failed."""
    report = yield
    if report.skipped and not hasattr(report, "wasxfail") and os.environ.get("CI") == "true":
        report.outcome, report.longrepr = "failed", f"NOT RUN: {report.longrepr[2]}"
    return report


@pytest.fixture(scope="session")
def pool():
    """Label of a pool."""
    return os.environ["DAOS_POOL"]


@pytest.fixture(scope="session")
def posix(pool):
    """Label of a POSIX container."""
    return os.environ["DAOS_CONT"]


@pytest.fixture(scope="session")
def python_container(pool):
    """Label of a container of type PYTHON."""
    label = f"python-{uuid.uuid4().hex[:8]}"
    subprocess.run(["daos", "container", "create", pool, label, "--type", "PYTHON"], check=True, capture_output=True)
    return label


@pytest.fixture
def cont(pool, python_container):
    """A container of dictionaries and arrays, open."""
    import pydaos

    return pydaos.DCont(pool, python_container)


def pytest_generate_tests(metafunc):
    """A test that takes `seed` runs with two fixed seeds. SEEDS=N makes them N, and SEED=S runs that one."""
    if "seed" in metafunc.fixturenames:
        seeds = [int(os.environ["SEED"])] if "SEED" in os.environ else range(int(os.environ.get("SEEDS", "2")))
        metafunc.parametrize("seed", seeds)


@pytest.fixture
def name():
    """A name that nothing has."""
    return f"test-{uuid.uuid4().hex[:12]}"


@pytest.fixture(scope="session")
def second_posix(pool):
    """Label of another POSIX container."""
    subprocess.run(["daos", "container", "create", pool, "second", "--type", "POSIX"], check=True, capture_output=True)
    return "second"


@pytest.fixture
def ours(pool, posix, name):
    """An empty directory in a container."""
    from differential import DaosTree

    mask, tree = os.umask(0o022), DaosTree(pool, posix, name)
    yield tree
    os.umask(mask)
    tree.mount.remove(name, recursive=True)


@pytest.fixture
def local(tmp_path):
    """An empty local directory, with the interface of `ours`."""
    from differential import LocalTree

    return LocalTree(tmp_path / "tree")
