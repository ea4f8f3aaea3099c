#!/usr/bin/env python3
"""Checks the layers inside the crates; `make lint` runs it.

A layer is a top-level module, or a submodule that is listed by itself. The rules:

- every crate of more than LARGE_LINES lines is in LAYERS, with all its top-level modules;
- there, a module uses only its own layer and those listed before it, by path or by calling a method of `self`;
- no import cycle in any crate has more than CYCLE_MAX modules;
- no module in the repository has one of the project's former private names.

A crate is a directory in or below a `src` with a `lib.rs` or `main.rs`.

Paths are resolved from the source text, through re-exports. Tests are left out. A method call on anything but `self` is not
seen, since that needs types.
"""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

# Lowest first.
LAYERS = {
    "common/src": "types security data_format props crc32c checksum layout pipeline telemetry uns wire",
    "common/cli/src": "table progress advice property_help help manual acl pools rdma hardware generate support",
    "engine/vos/src": "types media index store ops dtx maintenance api",
    "engine/datapath/src": "runtime telemetry storage shard xstream io background::claims repair files background dtx object rebuild dispatch",
    "engine/src": "node membership process shards rsvc pool_db pool_map container pool service mgmt dispatch engine",
    "client/src": (
        "runtime rpc frame pool cache container object lease tx object::file::place read object::file::read commit write "
        "object::file::unused_body object::file::promotion object::file::change object::file::repair object::file::stream api"
    ),
    "hdf5/layer/src": (
        "types vol loader random hdf5 errors libdaos fork entry_lock ranks encodings selections datasets references store connector "
        "handles beside_native callbacks objects links contents copy mounts entries drafts files file_ids lookups maps scales plugin"
    ),
    "libdfs/core/src": "errno direct layout cache mount inode ops admin uns",
    "server/src": "base config log cli system engine storage node access certs health ctl mgmt supervisor page daemon dev commands",
    "common/wire/src": (
        "body claims history lease named_bytes object peers rights diff entries failure mgmt pipeline tx direct "
        "file_locks refusal place quota shards stream pool rebuild lost"
    ),
    "fabric/src": (
        "random spin timers wake launched buffer wire message types transport ofi state rpc rpc::batching "
        "rpc::send rpc::incoming rpc::deliver rpc::rma rpc::liveness rpc::receive rpc::progress endpoint "
        "runtime memory bench"
    ),
    "engine/wal/src": "media stats superblock data log replay checkpoint keeper",
    "engine/blob/src": (
        "command emulated health ioctl smart table format label spdk_settings spdk memory medium header shared discard ring "
        "blob device copy"
    ),
    "libdaos/src": (
        "c log failure anchor akeys props event queue beside handles call attrs api_library api_event "
        "api_mgmt api_perms api_class api_object list_object api_object_info api_array api_kv api_tx "
        "api_pipeline api_files api_cache api_snapshot api_backup api_lost api_pool_filter api_pool "
        "api_container task api_task"
    ),
    "libdaos/gurt/src": (
        "alloc errors facilities fault_config hash_functions hlc list environment heap miscellany slab "
        "telemetry log fault hash_table ranks signals fork handle_hash rank_ranges uuid_hash"
    ),
    "libdaos/common/src": (
        "memory arrays debug fail handles rpc_options tse ace identifiers iov principals profile acl sgl text "
        "prop_entry prop_valid props proc prop_text"
    ),
    "bindings/src": (
        "failure host akey_values prop servers together dfuse descriptors pool container info acl attrs "
        "object snapshot transaction array backup dfs filter kv object_table temporary_snapshot "
        "records values aio cache files "
        "lost transfer layout serving"
    ),
    "libdfs/interception/src": (
        "hook settings process teardown report memory transfer program own library work mounted standalone "
        "exec exit dispatch gate"
    ),
    "proto/src": "text_file yaml health connections drpc control",
    "tools/daos/src": (
        "help options view interrupt latency files faults object_table attrs autotest default_classes backup check "
        "copy dfuse pool snapshots cli health lost mounted cont objects repair preserve transfer clone filesystem unlinked"
    ),
    "tools/dfuse/src": "base launch file container cache ops requests",
    "tools/dmg/src": "config log metrics size help context cmd cli",
    "tools/s3/src": "base auth store api server",
    "sim/src": (
        "device disk files ledger management register service_store ssd enclosure host os world admin client "
        "observe growth verdict fault_matrix run disk_faults leases losses service_faults skew background "
        "backups returns lives promotions"
    ),
    "compat-tests/src/models": "random c array kv object pipeline posix",
}
LARGE_LINES = 3000
CYCLE_MAX = 4
# docs/glossary.md has the terms to use.
FORMER_NAMES = re.compile(
    "fill|restore|leftovers|share|premise|presume|expected|survey|ahead|series|onward|tending|packs|face|far|journal|image|seal|"
    "sums|after|orphans|contact|spread|successors|turn|patience|merge|cells|pieces|moments|story|crossing|room|folder"
)

NOT_CODE = re.compile(r"""//[^\n]*|/\*.*?\*/|b?r(#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])'""", re.DOTALL)
TEST_MODULE = re.compile(r"^#\[cfg\(test\)\]\n(?:#\[.*\n)*(?:pub\S* )?mod \w+ \{", re.MULTILINE)
USE = re.compile(r"(#\[cfg\((?:doc|test)\)\]\s*)?\b(pub\S* +)?use +([^;<]+);")
INLINE_PATH = re.compile(r"(?<![\w:])[a-z_]\w*(?:::\w+)+")
IMPL = re.compile(r"^impl(?:<[^>]*>)? (\w+)(?:<[^>]*>)? \{\n(.*?)^\}", re.MULTILINE | re.DOTALL)

Module = tuple[str, ...]


def expand(tree: str) -> Iterator[tuple[str, Module]]:
    """The names that the tree of a `use` brings in, with their paths."""
    head, brace, body = tree.strip().partition("{")
    if not brace:
        path, _, alias = head.partition(" as ")
        parts = tuple(part.strip() for part in path.split("::"))
        if path:
            yield alias.strip() or parts[-1], parts
        return
    prefix, depth, start = tuple(re.findall(r"\w+", head)), 0, 0
    body = body[: body.rindex("}")] + ","
    for at, char in enumerate(body):
        depth += (char == "{") - (char == "}")
        if char == "," and depth == 0:
            for name, rest in expand(body[start:at]):
                yield (prefix[-1], prefix) if rest == ("self",) else (name, prefix + rest)
            start = at + 1


class Crate:
    """The modules of a crate, without comments, strings and tests, and the lines of all its files."""

    def __init__(self, root: Path) -> None:
        self.code: dict[Module, str] = {}
        self.lines = 0
        top = "lib" if (root / "lib.rs").exists() else "main"
        programs = {main.parent for main in root.glob("*/main.rs")}
        for file in sorted(root.rglob("*.rs")):
            if programs.intersection(file.parents):
                continue
            text = file.read_text()
            self.lines += text.count("\n")
            module = tuple(part for part in file.relative_to(root).with_suffix("").parts if part not in ("mod", top))
            if module != ("main",) and not any(part.endswith(("tests", "_model")) for part in module):
                self.code[module] = TEST_MODULE.split(NOT_CODE.sub(" ", text))[0]
        self.names = {
            module: dict(named for use in USE.finditer(code) for named in expand(use[3])) for module, code in self.code.items()
        }

    def resolve(self, module: Module, path: Module, followed: tuple[Module, ...] = ()) -> Module | None:
        """The module that defines the item at `path`; None if that is in another crate, or is a module itself."""
        is_local = False
        for at, part in enumerate(path):
            imported = self.names[module].get(part)
            if part in ("crate", "super", "self"):
                module = {"crate": (), "super": module[:-1], "self": module}[part]
            elif (*module, part) in self.code:
                module = (*module, part)
            elif imported and (*module, part) not in followed:
                return self.resolve(module, imported + path[at + 1 :], (*followed, (*module, part)))
            else:
                return module if is_local else None
            is_local = True
        return None

    def imports(self, module: Module) -> set[Module]:
        """The other modules whose items a module names. Re-exports don't count."""
        code = self.code[module]
        paths = [path for use in USE.finditer(code) if not use[1] and not use[2] for _, path in expand(use[3])]
        paths += [tuple(path.split("::")) for path in INLINE_PATH.findall(USE.sub("", code))]
        found = {self.resolve(module, path) for path in paths}
        return {other for other in found if other and other != module}

    def method_calls(self) -> Iterator[tuple[Module, Module]]:
        """Callers and definers of the methods that are called on `self`, for types with `impl` blocks in several modules."""
        blocks = [(module, name, body) for module, code in self.code.items() for name, body in IMPL.findall(code)]
        homes: dict[tuple[str, str], list[Module]] = {}
        for module, name, body in blocks:
            for method in re.findall(r"\bfn (\w+)", body):
                homes.setdefault((name, method), []).append(module)
        for module, name, body in blocks:
            for method in re.findall(r"\bself\s*\.(\w+)\(", body):
                found = homes.get((name, method), [])
                if len(found) == 1:
                    yield module, found[0]


def cycles(graph: dict[Module, set[Module]]) -> set[tuple[Module, ...]]:
    """The strongly connected components."""
    reach: dict[Module, set[Module]] = {}
    for start, imports in graph.items():
        reach[start], pending = set(), list(imports)
        while pending:
            module = pending.pop()
            if module not in reach[start]:
                reach[start].add(module)
                pending += graph[module]
    return {tuple(sorted(other for other in reach[module] if module in reach[other])) for module in graph}


def layer_violations(crate: Crate, graph: dict[Module, set[Module]], layers: list[Module]) -> Iterator[str]:
    """The uses of a higher layer, or what keeps the list of layers from fitting the crate."""
    top_level = {module[:1] for module in graph}
    odd = (top_level - set(layers)) | (set(layers) - top_level - set(graph))
    if odd:
        yield f"these layers are not both in the crate and in LAYERS: {sorted('::'.join(layer) for layer in odd)}"
        return

    def height(module: Module) -> int:
        return layers.index(module) if module in layers else height(module[:-1])

    uses = {(module, other) for module, others in graph.items() for other in others} | set(crate.method_calls())
    for module, other in sorted(uses):
        if module and other and height(other) > height(module):
            yield f"{'::'.join(module)} uses {'::'.join(other)}, which is in a higher layer"


def violations(root: Path, layers: str | None) -> Iterator[str]:
    """What breaks the rules in one crate."""
    crate = Crate(root)
    graph = {module: crate.imports(module) for module in crate.code if module}
    if layers is not None:
        yield from layer_violations(crate, graph, [tuple(layer.split("::")) for layer in layers.split()])
    elif crate.lines > LARGE_LINES:
        yield f"a crate of {crate.lines} lines needs an entry in LAYERS"
    for cycle in sorted(cycles(graph)):
        if len(cycle) > CYCLE_MAX:
            yield f"an import cycle of {len(cycle)} modules: {', '.join('::'.join(module) for module in cycle)}"


def main() -> int:
    """Prints what breaks the rules; 1 if anything does."""
    top = Path(__file__).resolve().parent.parent
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "*.rs"]
    listed = subprocess.run(listing, cwd=top, check=True, capture_output=True, text=True).stdout
    files = [Path(line) for line in listed.splitlines()]
    roots = {str(file.parent) for file in files if file.name in ("lib.rs", "main.rs") and "src" in file.parts}
    found = [f"{root}: it is in LAYERS, but is no crate" for root in sorted(LAYERS.keys() - roots)]
    found += [f"{root}: {line}" for root in sorted(roots) for line in violations(top / root, LAYERS.get(root))]
    for file in files:
        if any(FORMER_NAMES.fullmatch(part) for part in file.with_suffix("").parts):
            found.append(f"{file}: name it by the field's term (docs/glossary.md)")
    print("\n".join(found) or f"layers: {len(roots)} crates are in order, {len(LAYERS)} of them by layers")
    return int(bool(found))


if __name__ == "__main__":
    sys.exit(main())
