"""numpy's functions on stored arrays (NEP 13 and NEP 18).

A function runs on copies in memory. Those that it is known to write are stored again. All others are read-only, so a
write that would be lost raises ValueError, also through a view that the function returns.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy

#: Functions that write into their first parameter, and its name.
_IN_PLACE: dict[Any, str] = {
    numpy.copyto: "dst",
    numpy.fill_diagonal: "a",
    numpy.place: "arr",
    numpy.put: "a",
    numpy.put_along_axis: "arr",
    numpy.putmask: "a",
}


def call_function(kind: type, function: Callable[..., Any], args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    """__array_function__ of the class `kind`."""
    if "overwrite_input" in kwargs:
        # For median() and its like this is a permission to write, not a request.
        kwargs = {**kwargs, "overwrite_input": False}
    outputs = [kwargs.get("out")]
    if function in _IN_PLACE:
        outputs.append(args[0] if args else kwargs.get(_IN_PLACE[function]))
    return _Call(kind, outputs).run(function, args, kwargs)


def call_ufunc(kind: type, ufunc: numpy.ufunc, method: str, inputs: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    """__array_ufunc__ of the class `kind`."""
    outputs = inputs[:1] if method == "at" else kwargs.get("out", ())
    if method == "reduce" and any(isinstance(output, kind) for output in outputs):
        # ndarray.mean() would leave the sum there: it divides in place only in numpy's own arrays.
        raise TypeError("a reduction cannot write into a stored array; assign its result: array[...] = result")
    return _Call(kind, outputs).run(getattr(ufunc, method), inputs, kwargs)


class _Call:
    """The copies that one call works on."""

    def __init__(self, kind: type, outputs: Sequence[Any]) -> None:
        self._kind = kind
        self._outputs: dict[int, Any] = {id(output): output for output in outputs if isinstance(output, kind)}
        self._copies = {key: numpy.asarray(output) for key, output in self._outputs.items()}

    def run(self, function: Callable[..., Any], args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
        before = {key: self._copies[key].copy() for key in self._outputs}
        result = function(*self._load(args), **{name: self._load(value) for name, value in kwargs.items()})
        for key, output in self._outputs.items():
            output._store_changes(before[key], self._copies[key])
        stored = {id(self._copies[key]): output for key, output in self._outputs.items()}
        if stored and isinstance(result, tuple):
            return tuple(stored.get(id(part), part) for part in result)
        return stored.get(id(result), result)

    def _load(self, value: Any) -> Any:
        if isinstance(value, self._kind):
            if id(value) not in self._copies:
                self._copies[id(value)] = numpy.asarray(value)
                self._copies[id(value)].flags.writeable = False
            return self._copies[id(value)]
        if isinstance(value, tuple):
            return tuple(map(self._load, value))
        if isinstance(value, list):
            return list(map(self._load, value))
        return value
