"""redundant.py SYSTEM DIRECTORY: one round of libdfs on three engines in memory, with `rd_fac` 1 and the default classes.

Its operations per second go to DIRECTORY/figures.json. `compare.py` runs this in new namespaces.
"""

import json
import sys
from pathlib import Path

from clients import Clients
from memory import FILE_BYTES
from systems import SERVERS, create_redundant_container


def main(system: str, directory: Path) -> None:
    clients = Clients(system, directory, SERVERS, on_ssd=False)
    container = create_redundant_container()
    (directory / "figures.json").write_text(json.dumps(clients.small_files(container) | clients.transfers(container, FILE_BYTES)))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
