"""memory.py SYSTEM DIRECTORY: one round of libdfs, dfuse and libpil4dfs on one engine in memory.

Its operations per second go to DIRECTORY/figures.json. `compare.py` runs this in new namespaces.
"""

import json
import sys
from pathlib import Path

from clients import Clients

FILE_BYTES = 256 << 20


def main(system: str, directory: Path) -> None:
    clients = Clients(system, directory, 1, on_ssd=False)
    # Overwrites come last, since they leave work for aggregation.
    ways = {
        "dfuse": clients.small_files_on_mount(None),
        "libpil4dfs": clients.small_files_on_mount("libpil4dfs.so"),
        "libpil4dfs without a mount": clients.small_files_without_mount(),
        "libdfs": clients.small_files("dev") | clients.transfers("dev", FILE_BYTES),
    }
    (directory / "figures.json").write_text(json.dumps({f"{way}: {row}": rate for way, rows in ways.items() for row, rate in rows.items()}))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
