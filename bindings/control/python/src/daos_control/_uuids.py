"""UUIDs, in the forms that the server takes for one rather than for a label."""

from __future__ import annotations

import re
from uuid import UUID

_HYPHENATED = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_FORMS = re.compile(rf"[0-9a-f]{{32}}|(urn:uuid:)?{_HYPHENATED}|\{{{_HYPHENATED}\}}")


def as_uuid(name: str | UUID) -> str:
    """The usual form of a UUID; empty for a label."""
    text = str(name).lower()
    return str(UUID(text)) if _FORMS.fullmatch(text) else ""
