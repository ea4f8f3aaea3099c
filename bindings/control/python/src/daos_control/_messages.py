"""Protobuf messages, made from their descriptors in a pool of their own, and their conversion to results."""

from __future__ import annotations

import pkgutil
import re
from typing import Any, TypeVar, get_args, get_origin, get_type_hints

from google.protobuf import descriptor_pb2, message_factory

from ._errors import failure
from ._tables import Code

Result = TypeVar("Result")

_FILES = descriptor_pb2.FileDescriptorSet.FromString(pkgutil.get_data(__name__, "messages.binpb") or b"")
#: By full name, such as "mgmt.PoolCreateReq".
MESSAGES: dict[str, Any] = message_factory.GetMessages(list(_FILES.file))


def encode(name: str, fields: dict[str, Any]) -> bytes:
    try:
        return bytes(MESSAGES[name](**fields).SerializeToString())
    except (TypeError, ValueError) as error:
        raise failure(Code.INVAL, f"{name}: an argument has the wrong type or is out of range ({error})") from None


def convert(message: Any, result: type[Result], **given: Any) -> Result:
    """The dataclass `result`, with the fields of `message` that aren't `given`."""
    for name, kind in get_type_hints(result).items():
        if name not in given:
            given[name] = _convert_field(getattr(message, name), message.DESCRIPTOR.fields_by_name[name], kind)
    return result(**given)


def _convert_field(value: Any, field: Any, kind: Any) -> Any:
    if get_origin(kind) is list:
        if isinstance(value, str):
            ranges = re.findall(r"(\d+)(?:-(\d+))?", value)
            return [rank for low, high in ranges for rank in range(int(low), int(high or low) + 1)]
        return [_convert_field(item, field, get_args(kind)[0]) for item in value]
    if field.message_type:
        return convert(value, kind)
    if field.enum_type:
        known = field.enum_type.values_by_number.get(value)
        return known.name.lower() if known else str(value)
    return value.lower() if field.name == "state" else value
