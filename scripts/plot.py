#!/usr/bin/env python3
"""plot.py: draws the comparisons of docs/performance.md into docs/performance.svg. With --check, fails if that file is out of date."""

import html
import math
import sys
from pathlib import Path
from typing import NamedTuple

DOCS = Path(__file__).resolve().parent.parent / "docs"
WIDTH, ROW, LABELS = 860, 19, 440
#: Ratios on the logarithmic axis.
TICKS = [0.125, 0.25, 0.5, 1, 2, 4, 8, 16]
#: Part, peer and title.
PANELS = [
    ("mounts", "CephFS", "a default mount, durable and redundant"),
    ("disk", "upstream", "libdfs, one engine on SSD"),
    ("redundant", "upstream", "libdfs, three engines in memory, rd_fac 1"),
    ("memory", "upstream", "one engine in memory"),
]


class Bar(NamedTuple):
    label: str
    #: Our speed divided by the peer's.
    ratio: float


def ratios(page: str, part: str, peer: str) -> list[Bar]:
    """The medians of the ratios to a peer, in the table of a part of `make bench`."""
    lines = page.split(f"<!-- {part} -->")[1].strip().splitlines()
    head, _, *rows = [[cell.strip().replace("`", "") for cell in line.split("|")[1:-1]] for line in lines]
    column = head.index(f"speed here, to {peer}'s")
    return [Bar(row[0], float(row[column].split()[0])) for row in rows]


def panels(page: str) -> dict[str, list[Bar]]:
    return {f"Speed as a multiple of {peer}'s: {what}": ratios(page, part, peer) for part, peer, what in PANELS}


def x_of(ratio: float) -> int:
    return round(LABELS + (WIDTH - LABELS - 20) * math.log(ratio / TICKS[0]) / math.log(TICKS[-1] / TICKS[0]))


def panel(title: str, bars: list[Bar], top: int) -> list[str]:
    """Takes three rows more than it has bars."""
    bottom = top + ROW * (len(bars) + 1)
    parts = [f'<text x="10" y="{top + 8}" font-weight="bold">{html.escape(title)}</text>']
    for tick in TICKS:
        parts.append(f'<path d="M{x_of(tick)} {top + ROW}V{bottom}" stroke="{"#333" if tick == 1 else "#ddd"}"/>')
        parts.append(f'<text x="{x_of(tick)}" y="{bottom + 14}" text-anchor="middle">{tick:g}</text>')
    for row, (label, ratio) in enumerate(bars, 1):
        y, (left, right) = top + ROW * row, sorted([x_of(1), x_of(ratio)])
        parts.append(f'<text x="{LABELS - 10}" y="{y + 13}" text-anchor="end">{html.escape(label)}</text>')
        parts.append(f'<path d="M{left} {y + 3}H{right}v13H{left}z" fill="{"#2b7bba" if ratio >= 1 else "#d9730d"}"/>')
        parts.append(f'<text x="{right + 4}" y="{y + 13}">{ratio:g}</text>')
    return parts


def draw(page: str) -> str:
    parts, top = [], ROW
    for title, bars in panels(page).items():
        parts += panel(title, bars, top)
        top += ROW * (len(bars) + 3)
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{top}" font-family="sans-serif" font-size="12">'
    return "\n".join([head, f'<rect width="{WIDTH}" height="{top}" fill="white"/>', *parts, "</svg>\n"])


def main() -> None:
    drawn, file = draw((DOCS / "performance.md").read_text("utf-8")), DOCS / "performance.svg"
    if not sys.argv[1:]:
        file.write_text(drawn, "utf-8")
    elif sys.argv[1:] != ["--check"]:
        sys.exit(__doc__)
    elif file.read_text("utf-8") != drawn:
        sys.exit("docs/performance.svg doesn't show the figures of its page: run scripts/plot.py")


if __name__ == "__main__":
    main()
