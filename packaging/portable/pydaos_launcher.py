"""The commands of the manylinux wheel: each becomes the program of its name in pydaos/system/bin.

This is outside the package because importing that loads numpy.
"""

import os
import signal
import sys


def main() -> None:
    name = os.path.basename(os.path.realpath(sys.argv[0]))
    program = os.path.join(os.path.dirname(__file__), "pydaos", "system", "bin", name)
    # Python ignores these, and a program inherits that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execv(program, sys.argv)
    except OSError as error:
        sys.exit(f"{program}: {error.strerror}; install pydaos again, on a file system that allows programs")
