"""Runs seeds of the differential test under daos_hdf5, in the current directory. Ends with 1 at a difference.

A call has to give the same result on both sides, or an exception of the same class. After a refused call the file of the connector has to be
as it was before. Every fourth seed also has several writers.
"""

import argparse
import faulthandler
import functools
import random as random_module
import sys
import traceback

from vol_differential import calls, values, writers

CALLS = 60
# A seed that takes longer hangs. It is long enough for valgrind.
TIMEOUT_S = 900


def outcome(call, side):
    try:
        return ["returns", values.plain(call(side))], ""
    except Exception as error:  # noqa: BLE001  whatever it is, the other side has to raise it too
        return ["raises", type(error).__name__], str(error)


def is_broken_link(native_message):
    """At a cycle of soft links, or one into a missing group, a native file raises RuntimeError even for `in`. There, nothing is found here."""
    return "too many links" in native_message or "Unable to determine if" in native_message


def first_difference(found, wanted, place=""):
    """The innermost parts that differ."""
    if isinstance(found, dict) and isinstance(wanted, dict) and found.keys() == wanted.keys():
        return next(first_difference(found[key], wanted[key], f"{place}/{key}") for key in found if found[key] != wanted[key])
    if isinstance(found, (list, tuple)) and isinstance(wanted, (list, tuple)) and len(found) == len(wanted):
        at = next(at for at in range(len(found)) if found[at] != wanted[at])
        return first_difference(found[at], wanted[at], f"{place}/{found[0] if at and isinstance(found[0], str) else at}")
    return f"at {place}: {found!r:.600}\nnatively: {wanted!r:.600}"


def compare(seed, log):
    random = random_module.Random(seed)
    is_ordered = random.random() < 0.5
    native, daos = calls.Side("native.h5", {"driver": "stdio"}, is_ordered), calls.Side("daos.h5", {}, is_ordered)
    drawer = calls.Drawer(random, native)
    try:
        for step in range(CALLS):
            text, call = drawer.call()
            log(" ".join(text.split()))
            (wanted, native_message), (found, message) = outcome(call, native), outcome(call, daos)
            if is_broken_link(native_message) and (found[0] == "raises" or found[1] in (False, "NoneType")):
                found = wanted
            assert found == wanted, f"{first_difference(found, wanted)}\n{found} {message}\nnatively: {wanted} {native_message}"
            if wanted[0] == "raises" or step % 6 == 5:
                found, wanted = daos.described(), native.described()
                assert found == wanted, first_difference(found, wanted)
    finally:
        native.close()
        daos.close()
    if seed % 4 == 0:
        writers.compare(seed, "native.h5", "daos.h5")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument("--verbose", action="store_true", help="print each call before it is made")
    options = parser.parse_args()
    faulthandler.enable()
    failed = []
    for seed in range(options.first, options.first + options.seeds):
        faulthandler.dump_traceback_later(TIMEOUT_S, exit=True)
        print(f"seed {seed}", end="\r", file=sys.stderr, flush=True)
        made = []
        try:
            compare(seed, functools.partial(print, flush=True) if options.verbose else made.append)
        except Exception as error:  # noqa: BLE001  the other seeds go on
            cause = error if isinstance(error, AssertionError) else traceback.format_exc()
            print(f"seed {seed}:", *made[-1:], cause, sep="\n", flush=True)
            failed.append(seed)
    print(f"differential: {options.seeds} seeds from {options.first}, {len(failed)} with a difference {failed or ''}")
    sys.exit(bool(failed))


main()
