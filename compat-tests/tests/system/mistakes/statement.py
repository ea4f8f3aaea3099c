"""Runs the statement in its argument with pydaos, and prints an exception as the last line of a traceback has it."""

import os
import sys

import pydaos.dfs

sys.excepthook = lambda kind, error, _: print(f"{kind.__name__}: {error}", file=sys.stderr)
exec(sys.argv[1], {**vars(pydaos), "Dfs": pydaos.dfs.Dfs, "NEW": os.O_CREAT | os.O_RDWR})  # noqa: S102
