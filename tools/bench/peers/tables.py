"""tables.py: puts the last figures of `compare.py` into docs/performance.md, as medians with their ranges."""

import json
import re
import statistics
import sys
from pathlib import Path
from typing import NamedTuple

TOP = Path(__file__).resolve().parents[3]
RESULTS = TOP / "target/bench"
HEADINGS = {"daos": "here", "write-back": "with write-back", "cephfs": "CephFS", "moosefs": "MooseFS", "fio": "fio", "upstream": "upstream"}
HEADINGS |= {"100000": "100,000 files", "1000000": "1,000,000 files", "fs": "`fs`", "fs_native": "`fs_native`"}

#: By system and row.
Round = dict[str, dict[str, float]]


class Part(NamedTuple):
    ours: list[str]
    peers: list[str]
    #: The peers to which ratios are given.
    yardsticks: list[str]
    #: Otherwise rates.
    has_times: bool
    rounds: int = 5


PARTS = {
    "mounts": Part(["daos", "write-back"], ["cephfs", "moosefs"], ["cephfs"], has_times=True),
    "disk": Part(["daos"], ["upstream", "fio"], ["upstream", "fio"], has_times=False),
    "memory": Part(["daos"], ["upstream"], ["upstream"], has_times=False),
    "redundant": Part(["daos"], ["upstream"], ["upstream"], has_times=False),
    "kvcache": Part(["daos"], ["fs", "fs_native"], ["fs", "fs_native"], has_times=False),
    "maintenance": Part(["100000", "1000000"], [], [], has_times=True, rounds=1),
}


def spread(values: list[float]) -> str:
    median = statistics.median(values)
    form = ",.0f" if median >= 20 else ".1f" if median >= 1 else ".2f"
    return f"{median:{form}}" + (f" ({min(values):{form}} to {max(values):{form}})" if len(values) > 1 else "")


def markdown(rows: list[list[str]]) -> str:
    head, *body = rows
    return "\n".join(f"| {' | '.join(row)} |" for row in [head, ["---", *["--:"] * (len(head) - 1)], *body])


def table_of_jobs(rounds: list[Round]) -> str:
    """For figures that are named "job: measure": a row for each job, and a column for each measure and system."""
    systems = list(rounds[0])
    names = [name.split(": ") for name in rounds[0][systems[0]]]
    jobs, measures = (list(dict.fromkeys(words)) for words in zip(*names, strict=True))
    columns = [(measure, system) for measure in measures for system in systems]
    head = ["", *(f"{measure}, {HEADINGS[system]}" for measure, system in columns)]
    rows = [[job, *(spread([each[system][f"{job}: {measure}"] for each in rounds]) for measure, system in columns)] for job in jobs]
    return markdown([head, *rows])


def table(part: Part, rounds: list[Round]) -> str:
    """A ratio is taken within each round."""
    if not part.peers:
        return table_of_jobs(rounds)
    systems = list(rounds[0])
    compared = [(system, peer) for system in systems for peer in systems if system in part.ours and peer in part.yardsticks]
    head = [HEADINGS[system] for system in systems] + [f"speed {HEADINGS[system]}, to {HEADINGS[peer]}'s" for system, peer in compared]
    rows = [["", *head]]
    for row in rounds[0][systems[0]]:
        figures = [[each[system][row] for each in rounds] for system in systems]
        ratios = [[(each[system][row] / each[peer][row]) ** (-1 if part.has_times else 1) for each in rounds] for system, peer in compared]
        rows.append([row, *map(spread, figures + ratios)])
    return markdown(rows)


def main() -> None:
    file = TOP / "docs/performance.md"
    page = file.read_text("utf-8")
    for name, part in PARTS.items():
        results = RESULTS / f"{name}.json"
        mark = f"<!-- {name} -->"
        if mark not in page or not results.exists():
            continue
        rounds = json.loads(results.read_text())
        before, shown, after = page.split(mark)
        if missing := [system for system, heading in HEADINGS.items() if re.search(rf"[|,] {heading} \|", shown) and system not in rounds[0]]:
            sys.exit(f"{results} lacks {', '.join(missing)}, which the manual shows: run `make bench PARTS={name}` with all its systems")
        page = f"{before}{mark}\n\n{table(part, rounds)}\n\n{mark}{after}"
    file.write_text(page, "utf-8")


if __name__ == "__main__":
    main()
