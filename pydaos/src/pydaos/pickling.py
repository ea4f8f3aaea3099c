"""Refusal to pickle. A handle is a number that means another object in another process, so none is ever pickled."""

from typing import NoReturn


def refuse(thing: object, remedy: str) -> NoReturn:
    """For the __reduce__ of what cannot be opened again by name."""
    raise TypeError(f"cannot pickle or copy this {type(thing).__name__}: it belongs to this process; {remedy}")
