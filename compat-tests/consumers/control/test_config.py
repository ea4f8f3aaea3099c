"""daos_control.yml is read as dmg reads it. Nothing here connects to a host."""

import json
from pathlib import Path

import pytest
from clients import Client, Go, Python
from daos_control import Code
from launcher import attempt

DEFAULTS = ["daos_server", ["localhost:10001"], False, *(f"/etc/daos/certs/{name}" for name in ("daosCA.crt", "admin.crt", "admin.key"))]
WINDOWS = "\ufeff# Größe\r\nname: tänk\r\n"

#: A file, and the values that differ from DEFAULTS by their index.
GOOD = [
    ("# nothing\n", {}),
    ("---\nname:\nport: ~\nhostlist: []\ntransport_config:\n", {}),
    ("name: 010\nport: '7'", {0: "010", 1: ["localhost:7"]}),
    ('name: "null"\nport:\t0x10\t# tabs', {0: "null", 1: ["localhost:16"]}),
    ("hostlist:\n- n[08-10,12]:5\n- 'a, a,b:6'\n- 10:20\nport: 7", {1: ["n08:5", "n09:5", "n10:5", "n12:5", "a:7", "b:6", "10:20"]}),
    ("port: 1\nhostlist: ['r[1-2]n[1-2]', '[::1]:9,[fe80::1]']", {1: ["r1n1:1", "r1n2:1", "r2n1:1", "r2n2:1", "[::1]:9", "[fe80::1]:1"]}),
    ("name: &it x\nhostlist: [*it]\n<<: {port: 2, name: y}", {0: "x", 1: ["x:2"]}),
    ("transport_config: {allow_insecure: Yes, client_cert_dir: d}", {2: True}),
    ("transport_config: {allow_insecure: 'false', ca_cert: a, cert: b, key: c}", {3: "a", 4: "b", 5: "c"}),
    (b"# M\xfcller\rname: x # \xe4\r", {0: "x"}),
    *((WINDOWS.encode(encoding), {0: "tänk"}) for encoding in ("utf-8", "utf-16-le", "utf-16-be")),
]

#: A file, and a part of the message.
BAD = [
    (" \n", "is empty"),
    ("- a", "line 1: expected a mapping"),
    ("name: a\nports: 1", 'line 2: unknown key "ports"'),
    ("cert: a", 'unknown key "cert"'),
    ("port: 1\nport: 2", "twice"),
    ("port: 1\n---\nport: 2", "document"),
    ("name: ''", "1 to 15 bytes"),
    ("name: ääääääää", "1 to 15 bytes"),
    ("name: [a]", "a single value"),
    *((f"port: {port}", 'line 1: key "port"') for port in ("0", "65536", "-1", "010", "7.0", "many")),
    ("hostlist: a", "expected a list"),
    ("hostlist: [n[1-2]]", "expected ',' or ']'"),
    ("hostlist:\n- a\n-\n", 'key "hostlist"'),
    *(
        (f"hostlist:\n- a\n- '{host}'", 'line 3: key "hostlist"')
        for host in ("a:b", "a:0", ":5", "n[1-", "n[3-1]", "n[x]", "a b", "a:1:2", "n[0-4294967295]", "r[0-9999]n[0-9999]")
    ),
    ("transport_config:\n  allow_insecure: 1", "line 2: key \"allow_insecure\": expected true or false"),
    ("name: a\nport:\u00a01", "line 2: it has the invisible character U+00A0"),
    (b"name: t\xe4nk", "line 1: it isn't UTF-8"),
]


def write(file: Path, content: str | bytes) -> Path:
    file.write_bytes(content.encode() if isinstance(content, str) else content)
    return file


def test_files(unopened: Client, tmp_path: Path) -> None:
    for content, differences in GOOD:
        expected = [differences.get(index, default) for index, default in enumerate(DEFAULTS)]
        assert unopened("load_config", path=write(tmp_path / "c.yml", content)) == expected, content
    for content, text in BAD:
        assert "c.yml" in unopened.fails(Code.INVAL, text, "load_config", path=write(tmp_path / "c.yml", content)).message
    unopened.fails(Code.NONEXIST, "none.yml", "load_config", path=tmp_path / "none.yml")


def test_dmg_takes_the_same_files(tmp_path: Path) -> None:
    """The wrong ranks end the command once it has read the file."""
    for cases, is_refused in [(GOOD, False), (BAD, True)]:
        for content, _ in cases:
            said = json.loads(attempt(f"dmg -j -o {write(tmp_path / 'c.yml', content)} system query --ranks x").stdout)
            assert ("c.yml" in said["error"]) == is_refused, (content, said)


@pytest.mark.parametrize("language", [Python, Go])
def test_search_path(language: type, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path / ".daos_control.yml", "name: home")
    monkeypatch.setenv("HOME", str(tmp_path))
    for variable, expected in [("", "home"), (write(tmp_path / "a.yml", "name: variable"), "variable")]:
        monkeypatch.setenv("DAOS_CONTROL_CONFIG", str(variable))
        client = language()
        assert client("load_config")[0] == expected
        assert client("load_config", path=write(tmp_path / "b.yml", "name: argument"))[0] == "argument"
        client.close()
