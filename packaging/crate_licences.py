"""Reads the output of `cargo metadata`, and prints the licences of the crates that the workspace depends on.

A text that several crates have is printed once. It runs with EL8's Python 3.6, too.
"""

import json
import os
import re
import sys
from pathlib import Path

LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.rs$)", re.IGNORECASE)
LICENCE_DIRECTORY = re.compile(r"\.?licen[cs]es$", re.IGNORECASE)


def dependencies(metadata: dict) -> list:
    """The packages of others that the workspace's members need, except for their tests and build scripts."""
    edges = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    reached, pending = set(), list(metadata["workspace_members"])
    while pending:
        package = pending.pop()
        if package not in reached:
            reached.add(package)
            pending += [edge["pkg"] for edge in edges[package] if any(not use["kind"] for use in edge["dep_kinds"])]
    return [package for package in metadata["packages"] if package["id"] in reached and package["source"]]


def standard_text(package: dict) -> str:
    """The licence of a crate that is published without its text. All of those offer MIT's."""
    if "MIT" not in re.split(r" OR |/", package["license"] or ""):
        sys.exit(f"{package['name']} has no licence file, and {__file__} has no text for {package['license']}: add one")
    holders = ", ".join(package["authors"]) or f"the authors of {package['name']}"
    return f"Copyright (c) {holders}\n\n" + Path(__file__).with_name("MIT.txt").read_text("utf-8").strip()


def texts(package: dict) -> list:
    """Its licence files, also those of code that it bundles."""
    folders = os.walk(Path(package["manifest_path"]).parent)
    files = sorted(Path(folder, name) for folder, _, names in folders for name in names)
    licences = [file for file in files if LICENCE_FILE.match(file.name) or LICENCE_DIRECTORY.match(file.parent.name)]
    return [file.read_text("utf-8", "replace").strip() for file in licences]


def shared_texts(package: dict, packages: list) -> list:
    """The licence files of another crate that has the same repository and licence."""
    origin = (package["repository"], package["license"])
    siblings = (texts(other) for other in packages if all(origin) and (other["repository"], other["license"]) == origin)
    return next(filter(None, siblings), [])


def main() -> None:
    crates: dict = {}
    packages = dependencies(json.loads(sys.stdin.buffer.read()))
    for package in packages:
        # The MPL asks that recipients are told where the source is.
        heading = f"{package['name']} {package['version']} ({package['license']}) {package['repository'] or ''}"
        for text in texts(package) or shared_texts(package, packages) or [standard_text(package)]:
            crates.setdefault(text, []).append(heading.strip())
    for text, names in crates.items():
        sys.stdout.buffer.write("\n".join(["=" * 80, *names, "", text, "", ""]).encode())


if __name__ == "__main__":
    main()
