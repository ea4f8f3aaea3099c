"""hdf5_api.py EXPECTED COMMAND...: runs HDF5's API tests. Each has to pass, but for those that the file EXPECTED names.

A line of that file is a test's name, or its name, " / " and the name of a part. `#` begins a comment. A test that is named and passes is
a failure too, so that the file stays true.
"""

import re
import subprocess
import sys
from pathlib import Path

RESULT = re.compile(r"PASSED|\*FAILED\*|-SKIP-")
# Where the name ends, HDF5 or the connector may have printed an error.
TEST = re.compile(r"^( *)Testing (.*?)\s*(?:PASSED|\*FAILED\*|-SKIP-|HDF5-DIAG|DAOS VOL-DIAG|$)", re.MULTILINE)


def results(output):
    """Whether each test and part has passed."""
    found, test = {}, ""
    starts = list(TEST.finditer(output))
    for start, following in zip(starts, [*starts[1:], None], strict=True):
        is_part, name = bool(start[1]), start[2]
        test = test if is_part else name
        # A test with parts has no result of its own.
        if result := RESULT.search(output, start.start(), following.start() if following else len(output)):
            name = f"{test} / {name}" if is_part else name
            found[name] = found.get(name, True) and result[0] == "PASSED"
    return found


def main():
    lines = (line.partition("#")[0].strip() for line in Path(sys.argv[1]).read_text().splitlines())
    expected = {line for line in lines if line}
    output = subprocess.run(sys.argv[2:], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", check=False).stdout
    if "API tests were skipped" not in output:
        sys.exit(f"{output[-2000:]}\nthe tests have ended early")
    found = results(output)
    others = {name for name, has_passed in found.items() if not has_passed}
    for name in sorted(others - expected):
        print(f"*FAILED* or skipped: {name}")
    for name in sorted(expected - others):
        print(f"*FAILED* to fail: {name}")
    print(f"{len(found) - len(others)}/{len(found)} named API tests passed")
    sys.exit(others != expected)


main()
