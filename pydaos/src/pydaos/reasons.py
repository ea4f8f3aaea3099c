"""The messages behind return codes, which libdaos keeps for the last failure of each thread.

Other builds of libdaos lack these functions. Exceptions then have only their codes.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator

from .library import daos


def reason(code: int) -> str:
    """Why the last call of this thread returned `code`, a negative DER_ number or an errno value; empty if unknown."""
    told = daos.daos_failure_reason(code) if hasattr(daos, "daos_failure_reason") else None
    return re.sub(r" \[DER_\w+\(-\d+\)\]$", "", (told or b"").decode(errors="replace"))


def explained(what: str, code: int) -> str:
    """What failed, followed by the reason. A thing that both name stands once."""
    why = reason(code)
    thing, _, rest = why.partition(": ")
    if rest and what.endswith(f" {thing}"):
        why = rest
    return f"{what}: {why}" if why else what


@contextlib.contextmanager
def reported() -> Iterator[None]:
    """Keeps libdaos from printing the failures of this block, since they become exceptions."""
    announce = getattr(daos, "daos_failure_set_reported", lambda _: None)
    announce(True)
    try:
        yield
    finally:
        announce(False)
