"""Certificates that dmg refuses are refused, with the cause."""

import json
import shutil
from pathlib import Path

from clients import Client
from daos_control import Code
from launcher import ask, attempt
from servers import Authority, System, mock_server


def assert_refused(client: Client, config: Path, code: Code, text: str) -> None:
    assert json.loads(attempt(f"dmg -j -o {config} pool list").stdout)["status"] == code
    client("open", path=config)
    client.fails(code, text, "list_pools")


def test_own_files(system: System, unopened: Client, tmp_path: Path) -> None:
    authority, other = system.authority, Authority(tmp_path)
    readable = authority.issue("admin")
    readable["key"].chmod(0o644)
    for transport, code, text in [
        ({"cert": tmp_path / "none"}, Code.NO_CERT, "none isn't there"),
        (readable, Code.NO_PERM, "chmod 440"),
        ({"ca_cert": readable["key"]}, Code.BAD_CERT, "no certificate"),
        ({"cert": readable["key"]}, Code.BAD_CERT, "no certificate"),
        ({"key": authority.certs / "agent.key"}, Code.BAD_CERT, "isn't the key of"),
        ({"ca_cert": other.file}, Code.BAD_CERT, "admin.crt: another authority"),
        (authority.transport("agent"), Code.BAD_CERT, 'CommonName is "agent"'),
        (authority.issue("admin", (-9, -1)), Code.BAD_CERT, "expired"),
        (authority.issue("admin", (1, 9)), Code.BAD_CERT, "isn't valid yet"),
    ]:
        config = system.config(**transport)
        assert json.loads(attempt(f"dmg -j -o {config} pool list").stdout)["status"] == code
        unopened.fails(code, text, "open", path=config)


def test_servers(system: System, unopened: Client, tmp_path: Path) -> None:
    """Host names in certificates count for nothing."""
    authority = system.authority
    for transport, text in [
        (Authority(tmp_path).transport("server"), "another authority"),
        (authority.issue("server", (-9, -1)), "expired"),
        (authority.issue("agent", host="server"), "CommonName"),
        (None, "without encryption"),
    ]:
        with mock_server(lambda *_: b"", transport) as address:
            assert_refused(unopened, system.config([address]), Code.BAD_CERT, text)
    with mock_server(lambda *_: b"", authority.issue("server", host="*.storage.test")) as address:
        unopened("open", path=system.config([address]))
        assert unopened("list_pools") == []
    assert_refused(unopened, system.config(allow_insecure=True), Code.UNREACH, "wants certificates")


def test_renewal(system: System, unopened: Client, tmp_path: Path) -> None:
    """With two authorities of one name, in either order; new files are taken up by a client that exists, once they fit together."""
    other, trusted = Authority(tmp_path), tmp_path / "both.crt"
    for files in [(other.file, system.authority.file), (system.authority.file, other.file)]:
        trusted.write_text("".join(file.read_text() for file in files))
        unopened("open", path=system.config(ca_cert=trusted))
        assert unopened("query_system")
        config = system.config(**{**other.transport("admin"), "ca_cert": trusted})
        assert_refused(unopened, config, Code.BAD_CERT, "admin.crt: another authority")

    old = system.authority.issue("admin", (-1, 5))
    config = system.config(**old)
    unopened("open", path=config)
    for name in ("cert", "key"):
        health = unopened("health")
        assert health["status"] != "healthy"
        assert ("certificate", "warning", str(old["cert"])) in [(it["kind"], it["severity"], it["subject"]) for it in health["conditions"]]
        shutil.copy(system.authority.transport("admin")[name], old[name])
    for health in (unopened("health"), ask(f"-o {config} system health")):
        assert "certificate" not in [it["kind"] for it in health["conditions"]]
