"""The public items of a Rust crate, one on each line, from rustdoc's JSON.

Items are listed by the paths that a program can name them by, and types in signatures by their last segment, so that moving code
between modules changes no line. The tools that do this (cargo-public-api, cargo-semver-checks) each accept only a few versions of
the JSON format, which would tie the tests to one compiler.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

#: Keys whose values are numbers of this one run, or don't matter to a caller.
IGNORED = {"id", "lifetime", "has_body", "abi", "is_c_variadic", "is_const", "value", "is_literal", "is_synthetic"}
#: Keys that only say which kind of node their value is.
TRANSPARENT = {"resolved_path", "primitive", "generic", "type", "args", "angle_bracketed", "inputs", "sig", "header"}
#: Auto traits that programs rely on; the others are unstable.
AUTO_TRAITS = {"Send", "Sync", "Unpin"}


def render(node: Any) -> str:
    """A type, signature or bound in a short form of its own."""
    if isinstance(node, list):
        return ", ".join(filter(None, map(render, node)))
    if not isinstance(node, dict):
        return "" if node is None else str(node)
    if "path" in node:
        arguments = render(node.get("args"))
        return node["path"].split("::")[-1] + (f"<{arguments}>" if arguments else "")
    parts = []
    for key, value in node.items():
        if key in IGNORED or value is False:
            continue
        text = "" if value is True else render(value)
        if value is True:
            parts.append(key)
        elif text:
            parts.append(text if key in TRANSPARENT else f"{key}({text})")
    return " ".join(parts)


class Crate:
    """The documentation of one crate."""

    def __init__(self, path: Path) -> None:
        document = json.loads(path.read_text())
        self.index = document["index"]
        self.root = self.index[str(document["root"])]

    def lines(self) -> Iterator[str]:
        return self.item(self.root["name"], self.root)

    def members(self, path: str, ids: list[int | None]) -> Iterator[str]:
        for item in (self.index[str(number)] for number in ids if str(number) in self.index):
            if "use" not in item["inner"]:
                yield from self.item(f"{path}::{item['name']}", item)
                continue
            use = item["inner"]["use"]
            target = self.index.get(str(use["id"]))
            if target is None:
                yield f"{path}::{use['name']}"
            else:
                yield from self.item(path if use["is_glob"] else f"{path}::{use['name']}", target)

    def item(self, path: str, item: dict[str, Any]) -> Iterator[str]:
        [(kind, inner)] = item["inner"].items()
        if kind == "function":
            signature = inner["sig"]
            inputs = render([shape for _name, shape in signature["inputs"]])
            rest = render([inner["header"], inner["generics"]])
            yield f"{path}({inputs}) -> {render(signature['output']) or '()'} {rest}".rstrip()
        elif kind == "struct_field":
            yield f"{path}: {render(inner)}"
        elif kind in ("constant", "assoc_const", "static", "type_alias"):
            yield f"{path}: {render(inner['type'])}"
        else:
            yield path
        if kind in ("module", "trait"):
            yield from self.members(path, inner["items"])
        elif kind == "enum":
            yield from self.members(path, inner["variants"])
        elif kind in ("struct", "variant") and isinstance(inner["kind"], dict):
            [fields] = inner["kind"].values()
            yield from self.members(path, fields["fields"] if isinstance(fields, dict) else fields)
        if kind in ("struct", "enum"):
            for number in inner["impls"]:
                yield from self.implementation(path, self.index[str(number)]["inner"]["impl"])

    def implementation(self, path: str, block: dict[str, Any]) -> Iterator[str]:
        if block["trait"] is None:
            yield from self.members(path, block["items"])
            return
        name = render(block["trait"])
        is_own = not block["blanket_impl"] and not block["is_negative"] and name != "StructuralPartialEq"
        if is_own and (not block["is_synthetic"] or name in AUTO_TRAITS):
            yield f"{path} implements {name}"
