"""Errors of the C library as exceptions that carry their DER_ code."""

import enum
import os

from .library import daos
from .reasons import explained


class Der(enum.IntEnum):
    """The error numbers that this package handles itself; functions return them negated."""

    NO_PERM = 1001
    NO_HDL = 1002
    INVAL = 1003
    EXIST = 1004
    NONEXIST = 1005
    NOSPACE = 1007
    UNINIT = 1015
    KEY2BIG = 2012
    REC2BIG = 2013
    TX_RESTART = 2025
    DATA_LOSS = 2026
    RF = 2031


class DaosErrorCode:
    """A negative error number with its name and description."""

    def __init__(self, err_num):
        self.err = err_num
        self.name = daos.d_errstr(err_num).decode()
        self.message = daos.d_errdesc(err_num).decode()

    def __str__(self):
        return f'DAOS error code {self.err} ({self.name}): "{self.message}"'


class PyDError(Exception):
    """An operation of DAOS failed; `error` is its DaosErrorCode."""

    def __init__(self, message, rc):
        super().__init__(message, rc)
        self.error = DaosErrorCode(rc)
        self.message = f"{message}: {self.error}"

    def __str__(self):
        return self.message


class DObjNotFound(Exception):
    """A container has no object of that name."""

    def __init__(self, name):
        super().__init__(name)
        self.name = name

    def __str__(self):
        return f"Failed to open '{self.name}': the container has no such object; list(container) shows the names"


class InvalidModeError(ValueError):
    """The open mode of a container is neither "RO" nor "RW"."""


def check(code, what):
    """Raises PyDError unless the code is 0; `what` says what failed."""
    if code != 0:
        raise PyDError(explained(what, code), code)


def check_errno(code: int, path: str) -> None:
    """Raises the OSError of an errno value, unless that is 0."""
    if code != 0:
        raise OSError(code, explained(os.strerror(code), code), path)
