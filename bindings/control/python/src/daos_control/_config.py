"""daos_control.yml, read as dmg reads it.

Values are taken from YAML's nodes by the type of their key: a loader's guesses would make numbers of `name: 010` and `- 10:20`.
"""

from __future__ import annotations

import codecs
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import yaml

from ._errors import ControlError, failure
from ._hosts import expand_hosts
from ._tables import Code

FILE_BYTES_MAX = 16 << 20
MERGES_MAX = 8
_KEYS = ("name", "port", "hostlist", "transport_config")
# Sites copy the block from the server's file, with client_cert_dir.
_TRANSPORT_KEYS = ("allow_insecure", "ca_cert", "cert", "key", "client_cert_dir")
_BOOLEANS = {**dict.fromkeys(("true", "yes", "y", "on"), True), **dict.fromkeys(("false", "no", "n", "off"), False)}


@dataclass(frozen=True)
class Config:
    """Where a system is. The fields are the keys of daos_control.yml, with their defaults."""

    name: str = "daos_server"
    #: Of hosts that name none.
    port: int = 10001
    #: Each is `host`, `host:port` or a range such as `node[1-4]`.
    hostlist: Sequence[str] = ("localhost",)
    allow_insecure: bool = False
    ca_cert: str = "/etc/daos/certs/daosCA.crt"
    cert: str = "/etc/daos/certs/admin.crt"
    key: str = "/etc/daos/certs/admin.key"

    def hosts(self) -> list[str]:
        """`host:port` of each host, once."""
        items = [self.hostlist] if isinstance(self.hostlist, str) else self.hostlist
        hosts = [host for item in items for host in expand_hosts(item, self.port)]
        return list(dict.fromkeys(hosts)) or expand_hosts("localhost", self.port)


def load_config(path: str | os.PathLike[str] | None = None) -> Config:
    """Reads `path`, else $DAOS_CONTROL_CONFIG, ~/.daos_control.yml or /etc/daos/daos_control.yml. Without any: the defaults."""
    home = os.environ.get("HOME")
    usual = ([f"{home}/.daos_control.yml"] if home else []) + ["/etc/daos/daos_control.yml"]
    path = path or os.environ.get("DAOS_CONTROL_CONFIG") or next(filter(os.path.exists, usual), None)
    if path is None:
        return Config()
    try:
        with open(path, "rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        code = {FileNotFoundError: Code.NONEXIST, PermissionError: Code.NO_PERM}.get(type(error), Code.IO)
        raise failure(code, f"configuration file {path}: {error.strerror}; name a readable daos_control.yml") from None
    try:
        return _resolve(_parse(_decode(content)))
    except ControlError as error:
        raise failure(error.code, f"{path} {error.message}") from None


def _decode(content: bytes) -> str:
    if len(content) > FILE_BYTES_MAX:
        raise failure(Code.INVAL, f"is larger than {FILE_BYTES_MAX >> 20} MiB, and so no configuration")
    is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    text = content.decode("utf-16" if is_wide else "utf-8-sig", "replace").replace("\r\n", "\n").replace("\r", "\n")
    if not text.strip():
        raise failure(Code.INVAL, "is empty: fill it in or remove it")
    for number, line in enumerate(text.split("\n"), 1):
        # Comments may be in any encoding.
        code = "" if line.lstrip().startswith("#") else line.partition(" #")[0]
        if re.search("[\0\ufffd]", code):
            raise failure(Code.INVAL, f"line {number}: it isn't UTF-8; save the file as that")
        if invisible := re.search("[\xa0\u200b\ufeff]", code):
            raise failure(Code.INVAL, f"line {number}: it has the invisible character U+{ord(invisible[0]):04X}; type it anew")
    return text.replace("\0", "")


def _parse(text: str) -> yaml.Node | None:
    try:
        # Only libyaml takes a tab behind a key.
        return yaml.compose(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise failure(Code.INVAL, f"line {line}: {', '.join(filter(None, [error.context, error.problem]))}") from None
    except yaml.YAMLError as error:
        raise failure(Code.INVAL, f"is not YAML: {error}") from None


def _resolve(root: yaml.Node | None) -> Config:
    nodes = _mapping(root, _KEYS)
    nodes.update(_mapping(nodes.pop("transport_config", None), _TRANSPORT_KEYS))
    nodes = {key: node for key, node in nodes.items() if not _is_null(node)}
    hostlist = nodes.pop("hostlist", None)
    values: dict[str, Any] = {key: _text(key, node) for key, node in nodes.items()}
    values.pop("client_cert_dir", None)
    if "name" in values and not 0 < len(values["name"].encode()) < 16:
        raise _mistake(nodes["name"], f'key "name": a system name has 1 to 15 bytes, not "{values["name"]}"')
    if "port" in values:
        values["port"] = _port(nodes["port"])
    if "allow_insecure" in values:
        values["allow_insecure"] = _BOOLEANS.get(values["allow_insecure"].strip().lower())
        if values["allow_insecure"] is None:
            raise _mistake(nodes["allow_insecure"], 'key "allow_insecure": expected true or false')
    if hostlist is not None:
        values["hostlist"] = _hostlist(hostlist)
    return Config(**values)


def _mapping(node: yaml.Node | None, keys: Sequence[str], merges: int = 0) -> dict[str, yaml.Node]:
    if node is None or _is_null(node):
        return {}
    if not isinstance(node, yaml.MappingNode) or merges > MERGES_MAX:
        raise _mistake(node, f"expected a mapping of the keys {', '.join(keys)}")
    own: dict[str, yaml.Node] = {}
    merged: dict[str, yaml.Node] = {}
    for key, value in node.value:
        if key.value == "<<":
            for other in value.value if isinstance(value, yaml.SequenceNode) else [value]:
                merged = {**_mapping(other, keys, merges + 1), **merged}
        elif key.value not in keys:
            raise _mistake(key, f'unknown key "{key.value}" (keys allowed here: {", ".join(keys)})')
        elif key.value in own:
            raise _mistake(key, f'key "{key.value}" is given twice; remove one')
        else:
            own[key.value] = value
    return {**merged, **own}


def _port(node: yaml.Node) -> int:
    try:
        port = int(node.value, 0) if node.value.isascii() else 0
    except ValueError:
        port = 0
    if not 0 < port < 65536:
        raise _mistake(node, 'key "port": expected a port from 1 to 65535')
    return port


def _hostlist(node: yaml.Node) -> tuple[str, ...]:
    if not isinstance(node, yaml.SequenceNode):
        raise _mistake(node, 'key "hostlist": expected a list, such as [a, b]')
    for item in node.value:
        text = _text("hostlist", item)
        try:
            expand_hosts(text, Config.port)
        except ControlError as error:
            raise _mistake(item, f'key "hostlist": {error.message}') from None
    return tuple(item.value for item in node.value)


def _text(key: str, node: yaml.Node) -> str:
    if not isinstance(node, yaml.ScalarNode) or _is_null(node):
        raise _mistake(node, f'key "{key}": expected a single value')
    return str(node.value)


def _is_null(node: yaml.Node) -> bool:
    return isinstance(node, yaml.ScalarNode) and not node.style and node.value.lower() in ("", "~", "null")


def _mistake(node: yaml.Node, message: str) -> ControlError:
    return failure(Code.INVAL, f"line {node.start_mark.line + 1}: {message}")
