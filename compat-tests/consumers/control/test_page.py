"""The examples of docs/management-api.md run as they stand."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[3]


def block(language: str, containing: str = "") -> str:
    blocks = re.findall(rf"^```{language}\n(.*?)^```", (TOP / "docs/management-api.md").read_text(), re.DOTALL | re.MULTILINE)
    return next(it for it in blocks if containing in it)


@pytest.mark.usefixtures("system")
@pytest.mark.parametrize(("language", "command"), [("python", [sys.executable]), ("go", [TOP / "bindings/control/go.sh", "run"])])
def test_program(language: str, command: list[str | Path], tmp_path: Path) -> None:
    file = tmp_path / f"example.{language}"
    file.write_text(block(language))
    lines = subprocess.check_output([*command, file], cwd=tmp_path, text=True).splitlines()
    assert lines[:3] == ["0 joined", "1 joined", "2 joined"]
    assert lines[3] in ("healthy", "warning")
    assert re.fullmatch(r"example has \d+ bytes free", lines[4])


def test_installed_proto_files(tmp_path: Path) -> None:
    command = block("sh", "protoc").replace("/usr/share", f"{os.environ['STAGE']}/share")
    subprocess.run(["sh", "-ec", command], cwd=tmp_path, check=True)
    check = "import mgmt.mgmt_pb2 as m, ctl.ctl_pb2 as c; print(*m.DESCRIPTOR.services_by_name, *c.DESCRIPTOR.services_by_name)"
    assert subprocess.check_output([sys.executable, "-c", check], cwd=tmp_path, text=True) == "MgmtSvc CtlSvc\n"
