"""Pool properties, between dmg's names and words and the numbers of messages. The server checks ranges."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ._errors import failure
from ._tables import PROPERTIES, READ_ONLY, Code
from ._uuids import as_uuid

_NAMES = {number: name for name, (number, _, _) in PROPERTIES.items()}


def number_of(name: str) -> int:
    if name not in PROPERTIES:
        raise failure(Code.INVAL, f'unknown pool property "{name}" (there are: {", ".join(PROPERTIES)})')
    return PROPERTIES[name][0]


def encode_properties(properties: Mapping[str, int | str]) -> list[dict[str, Any]]:
    return [{"number": number_of(name), **_encode_value(name, value)} for name, value in properties.items()]


def decode_properties(properties: Iterable[Any]) -> dict[str, int | str]:
    """Without those that aren't set, or that only a newer server knows."""
    found: dict[str, int | str] = {}
    for it in properties:
        name = _NAMES.get(it.number)
        if name and it.HasField("strval"):
            found[name] = it.strval
        elif name and it.HasField("numval"):
            found[name] = next((word for word, number in PROPERTIES[name][1].items() if number == it.numval), it.numval)
    return found


def _encode_value(name: str, value: int | str) -> dict[str, Any]:
    _, words, is_text = PROPERTIES[name]
    text = str(value)
    if name in READ_ONLY:
        remedy = "choose it with `user` and `group` of create_pool" if name in ("owner", "group") else "leave it out"
        raise failure(Code.INVAL, f"pool property {name} is read-only; {remedy}")
    if name == "label" and as_uuid(text):
        raise failure(Code.INVAL, f'label "{text}" has the form of a UUID, so it would not name its pool; choose another')
    if is_text:
        return {"strval": text}
    if text in words:
        return {"numval": words[text]}
    if not words and text.isascii() and text.isdigit():
        return {"numval": int(text)}
    expected = f"one of {', '.join(words)}" if words else "a whole number, without a unit"
    raise failure(Code.INVAL, f'pool property {name}: "{text}" is invalid; expected {expected}')
