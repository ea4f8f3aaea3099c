"""Exceptions, by DER_ code."""

from __future__ import annotations

from ._tables import Code


class ControlError(Exception):
    """A call has failed. `message` is the server's, if one has answered.

    `uncertain` is set if the call asked for a change that may have been made, or may yet be.
    """

    def __init__(self, code: Code, message: str, uncertain: bool = False) -> None:
        super().__init__(code, message, uncertain)
        self.code = code
        self.message = message
        self.uncertain = uncertain

    def __str__(self) -> str:
        doubt = "; the change may have been made: look, or repeat the call" if self.uncertain else ""
        return f"{self.message}{doubt} [DER_{self.code.name}({self.code.value})]"


class InvalidError(ControlError):
    """An argument or the configuration is wrong."""


class NotFoundError(ControlError):
    """There is no such pool, rank, entry or configuration file."""


class ExistsError(ControlError):
    """The label is in use."""


class BusyError(ControlError):
    """The pool has containers or connections, or is being created or destroyed."""


class NoSpaceError(ControlError):
    """The ranks haven't that much free storage."""


class NoPermissionError(ControlError):
    """The call isn't allowed, or a file has the wrong permissions."""


class CertificateError(ControlError):
    """A certificate is missing, or one side refuses the other's."""


class UnavailableError(ControlError):
    """No server answers, or the management service has no leader."""


class DeadlineError(ControlError):
    """The call has timed out."""


_CLASSES: dict[Code, type[ControlError]] = {
    Code.INVAL: InvalidError,
    Code.NONEXIST: NotFoundError,
    Code.EXIST: ExistsError,
    Code.BUSY: BusyError,
    Code.AGAIN: BusyError,
    Code.NOSPACE: NoSpaceError,
    Code.NO_PERM: NoPermissionError,
    Code.NO_CERT: CertificateError,
    Code.BAD_CERT: CertificateError,
    Code.UNREACH: UnavailableError,
    Code.NOTLEADER: UnavailableError,
    Code.NO_SERVICE: UnavailableError,
    Code.TIMEDOUT: DeadlineError,
}


def failure(number: int, message: str, *, uncertain: bool = False) -> ControlError:
    """The exception for a DER_ number. That of a newer server becomes UNKNOWN, and stands in the message."""
    try:
        code = Code(number)
    except ValueError:
        code, message = Code.UNKNOWN, f"{message} (status {number})"
    return _CLASSES.get(code, ControlError)(code, message, uncertain)
