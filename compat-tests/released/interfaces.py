"""interfaces.py check|record STAGE: all that a release has offered to programs is still offered by the tree and by STAGE.

`interfaces/KIND.txt` has a line for each name, with its signature where it has one. Lines are only ever added, by `record`.
"""

import contextlib
import enum
import http.client
import importlib
import inspect
import json
import os
import pkgutil
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from launcher import dev_system, reserve_port
from rust_api import Crate

HERE = Path(__file__).resolve().parent
#: The sources whose interfaces are listed.
TREE = Path(os.environ.get("DAOS_TREE", HERE.parent.parent))
LIBRARIES = ["libdaos", "libdaos_common", "libdfs", "libduns", "libgurt"]
PROGRAMS = ["daos_server", "daos_agent", "dmg", "daos", "dfuse", "ddb"]
#: daos-sys is generated from the headers, which `make abi` checks.
CRATES = ["daos-api", "daos-common", "daos-object-store"]
#: Commands that read a configuration file, which is put behind them, before they do anything else.
CONFIGURATIONS = {
    "daos_server.yml": ["daos_server", "ms", "status", "-o"],
    "daos_agent.yml": ["daos_agent", "start", "-o"],
    "daos_control.yml": ["dmg", "system", "query", "-o"],
}


def output(*command: str, cwd: Path = TREE) -> str:
    return subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, text=True, check=True).stdout


def symbols(stage: Path) -> Iterator[str]:
    for library in LIBRARIES:
        for line in output("nm", "-D", "--defined-only", str(stage / f"lib/{library}.so")).splitlines():
            yield f"{library} {line.split()[-1]}"


def commands(_stage: Path) -> Iterator[str]:
    pending = list(PROGRAMS)
    while pending:
        command = pending.pop()
        text = output(*command.split(), "--help")
        yield command
        for short, long in re.findall(r"^ {2,6}(?:(-\w),? ?)?(--[\w-]+)?", text, re.MULTILINE):
            yield from (f"{command} {flag}" for flag in (short, long) if flag and long != "--help")
        listed = re.search(r"^Commands:\n((?: .*\n)+)", text, re.MULTILINE)
        names = re.findall(r"^  (\S+)", listed[1], re.MULTILINE) if listed else []
        pending.extend(f"{command} {name}" for name in names if name != "help")


def configuration_keys(_stage: Path) -> Iterator[str]:
    """Found from the error about an unknown key, which lists the keys that are allowed in its place."""

    def allowed(command: list[str], place: str) -> list[str]:
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            # The second unknown key sees to it that no program gets past reading the file.
            file.write(f"{{{place.replace('HERE', 'probe: 0')}, never_valid: 0}}")
            file.flush()
            said = subprocess.run([*command, file.name], capture_output=True, text=True, check=False).stderr
        found = re.search(r'unknown key "probe".*keys allowed here: ([^)]*)\)', said)
        return found[1].split(", ") if found else []

    for name, command in CONFIGURATIONS.items():
        pending = [(f"{name} ", "HERE")]
        while pending:
            path, place = pending.pop()
            for key in allowed(command, place):
                yield path + key
                pending.append((f"{path}{key}.", place.replace("HERE", f"{key}: {{HERE}}")))
                pending.append((f"{path}{key}[].", place.replace("HERE", f"{key}: [{{HERE}}]")))


def metrics(_stage: Path) -> Iterator[str]:
    """Those of an engine that has served some files, each with its labels."""
    text = ""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory, dev_system(Path(directory), f"--web-port={reserve_port()}") as system:
        copy = ["daos", "filesystem", "copy", "--src", __file__, "--dst", "daos://dev/dev"]
        subprocess.run(copy, env=system.environment, capture_output=True, check=True)
        # With a page, the server has a telemetry port too, of its own choice: it is among those that it listens on.
        for own in re.findall(rf"127\.0\.0\.1:(\d+) .*pid={system.process.pid},", output("ss", "-Hltnp")):
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection = http.client.HTTPConnection("127.0.0.1", int(own), timeout=60)
                connection.request("GET", "/metrics")
                text += connection.getresponse().read().decode()
    for name, labels in re.findall(r"^(engine_\w+)(?:\{(.*)\})? ", text, re.MULTILINE):
        yield name
        yield from (f"{name} {label}" for label in re.findall(r'(\w+)="', labels))


def python_api(_stage: Path) -> Iterator[str]:
    """A parameter has its position, and a function its required parameters: optional ones can be added at the end."""

    def describe(path: str, thing: object) -> Iterator[str]:
        yield path
        if inspect.isclass(thing):
            own = [base for base in thing.__mro__ if base.__module__.startswith("pydaos")]
            names = {name for base in own for name in vars(base)}
            if issubclass(thing, enum.Enum):
                names = set(thing.__members__)
            for name in names:
                member = inspect.getattr_static(thing, name, None)
                if not name.startswith("_") or (name.endswith("__") and inspect.isfunction(member)):
                    yield from describe(f"{path}.{name}", getattr(member, "__func__", member))
        elif inspect.isfunction(thing):
            parameters = inspect.signature(thing).parameters.values()
            required = [it.name for it in parameters if it.default is it.empty and "VAR" not in it.kind.name]
            yield f"{path} requires ({', '.join(required)})"
            for position, it in enumerate(parameters):
                if it.name not in required:
                    yield f"{path} takes {it.name}" + (f" at {position}" if "POSITIONAL_OR" in it.kind.name else "")

    sys.path.insert(0, str(TREE / "pydaos/src"))
    package = importlib.import_module("pydaos")
    for name in ["pydaos", *(found.name for found in pkgutil.walk_packages(package.__path__, "pydaos."))]:
        module = importlib.import_module(name)
        # Modules without __all__ are internal, except those that the documentation names.
        if not hasattr(module, "__all__") and name not in ("pydaos.fs", "pydaos.dfs"):
            continue
        defined = [key for key, value in vars(module).items() if getattr(value, "__module__", None) == name]
        for member in getattr(module, "__all__", [key for key in defined if not key.startswith("_")]):
            yield from describe(f"{name}.{member}", getattr(module, member))


def go_api(_stage: Path) -> Iterator[str]:
    """The declarations of `go doc`; members of a type or group stand behind its first line."""
    group = ""
    text = output("go", "doc", "-all", ".", cwd=TREE / "bindings/go")
    # Long signatures are wrapped.
    for line in re.sub(r"(?m)^func .*\(\n(?:\t.*\n)+", lambda lines: " ".join(lines[0].split()) + " ", text).splitlines():
        code = " ".join(line.split("//")[0].split())
        if re.match(r"(func|type|const|var) ", line):
            group = code if code.endswith(("{", "(")) else ""
            yield code
        elif line.startswith((")", "}")):
            group = ""
        elif group and code:
            yield f"{group} {code}"


def rust_api(_stage: Path) -> Iterator[str]:
    packages = [word for crate in CRATES for word in ("-p", crate)]
    output("env", f"RUSTDOC={HERE / 'rustdoc.sh'}", "cargo", "doc", "--quiet", "--no-deps", "--lib", *packages)
    built = Path(json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))["target_directory"])
    for crate in CRATES:
        yield from Crate(built / f"doc/{crate.replace('-', '_')}.json").lines()


KINDS: dict[str, Callable[[Path], Iterator[str]]] = {
    "symbols": symbols,
    "commands": commands,
    "configuration": configuration_keys,
    "metrics": metrics,
    "python": python_api,
    "go": go_api,
    "rust": rust_api,
}


def main() -> None:
    action, stage = sys.argv[1], Path(sys.argv[2]).resolve()
    gone = []
    for kind, lister in KINDS.items():
        path = HERE / f"interfaces/{kind}.txt"
        present = set(lister(stage))
        released = set(path.read_text().splitlines()) if path.exists() or action != "record" else set()
        gone.extend(f"{kind}: {line}" for line in sorted(released - present))
        print(f"released: {kind}: {len(released & present)} of {len(released)} kept, {len(present - released)} new")
        if action == "record":
            path.write_text("".join(f"{line}\n" for line in sorted(released | present)))
    if gone:
        sys.exit("\n".join(["Released programs may use these, which are gone or have changed:", *gone]))


if __name__ == "__main__":
    main()
