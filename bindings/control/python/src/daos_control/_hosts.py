"""Host lists: `node[1-4],other:10001,[::1]`."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ._errors import failure
from ._tables import Code

HOSTS_MAX = 100_000
RANGES_MAX = 8
_ADDRESS = re.compile(r"(\[[\w.:%-]*\]|[\w.%-]+)(?::(\d{1,10}))?", re.ASCII)
_RANGE = re.compile(r"(\d{1,10})(?:-(\d{1,10}))?", re.ASCII)


def expand_hosts(text: str, default_port: int) -> list[str]:
    """`host:port` of each host that `text` names, in order."""
    hosts: list[str] = []
    for item in filter(None, map(str.strip, _split_outside_brackets(text))):
        hosts += [_with_port(name, default_port) for name in _expand_ranges(item)]
        if len(hosts) > HOSTS_MAX:
            raise failure(Code.INVAL, f"the host list names more than {HOSTS_MAX} hosts")
    return hosts


def _split_outside_brackets(text: str) -> Iterator[str]:
    start = depth = 0
    for at, character in enumerate(text):
        depth = max(0, depth + (character == "[") - (character == "]"))
        if character == "," and depth == 0:
            yield text[start:at]
            start = at + 1
    yield text[start:]


def _expand_ranges(item: str) -> list[str]:
    before, opening, rest = item.partition("[")
    inside, closing, after = rest.partition("]")
    is_ipv6 = not before and ":" in inside
    if not opening or is_ipv6:
        return [item]
    wrong = failure(Code.INVAL, f'"{item}" is not a host, host:port or a range such as node[1-4]')
    if not closing or item.count("[") > RANGES_MAX:
        raise wrong
    suffixes = _expand_ranges(after)
    names: list[str] = []
    for part in inside.split(","):
        ends = _RANGE.fullmatch(part)
        if not ends:
            raise wrong
        numbers = range(int(ends[1]), int(ends[2] or ends[1]) + 1)
        if not numbers or len(names) + len(numbers) * len(suffixes) > HOSTS_MAX:
            raise wrong
        names += [f"{before}{number:0{len(ends[1])}}{suffix}" for number in numbers for suffix in suffixes]
    return names


def _with_port(name: str, default_port: int) -> str:
    parts = _ADDRESS.fullmatch(name)
    if not parts or not 0 < int(parts[2] or default_port) < 65536:
        raise failure(Code.INVAL, f'"{name}" is not a host or host:port')
    return f"{parts[1]}:{int(parts[2] or default_port)}"
