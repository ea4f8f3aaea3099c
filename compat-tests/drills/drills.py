"""A drill for each runbook of docs/runbooks.md: real daemons, a load that verifies, and the runbook's own commands.

drills.py lists them; drills.py DRILL DIRECTORY runs one, inside of the namespaces of run.sh.
"""

import importlib
import sys
import time
from pathlib import Path

from cluster import Site
from manual import DRILLS, runbooks


def play(name, top):
    began, site, runbook = time.monotonic(), Site(top), runbooks()[DRILLS[name].event]
    with site:
        DRILLS[name].play(site, runbook)
        assert not runbook.unused, f"the manual also has {runbook.unused}"
        pause = site.finish(DRILLS[name].outage)
    print(f"{name}: {len(site.history())} operations, the longest {pause:.1f} s; {time.monotonic() - began:.0f} s in all;", *site.faults)


for module in ["failures", "gray_failures", "changes", "accounting"]:
    importlib.import_module(module)
if len(sys.argv) > 1:
    play(sys.argv[1], Path(sys.argv[2]))
else:
    assert set(runbooks()) == {it.event for it in DRILLS.values()}, "each runbook has a drill"
    print(*DRILLS)
