"""The installation of DAOS that the manylinux wheel has inside this package. The plain package has none."""

from __future__ import annotations

from pathlib import Path

_FOLDER = Path(__file__).resolve().parent / "system"

PREFIX: Path | None = _FOLDER if _FOLDER.is_dir() else None


def prefix() -> Path:
    """The folder with `bin`, `include`, `lib` and `lib/pkgconfig` of the DAOS that came with this package.

    Raises FileNotFoundError in the plain package.
    """
    if PREFIX is None:
        raise FileNotFoundError("this pydaos came without DAOS: install its manylinux wheel, which `make wheel` builds")
    return PREFIX
