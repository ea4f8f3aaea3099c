"""links.py BOOK: every link and image of the built book leads to a file in it, and to a heading where it names one."""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

#: Pages that repeat others, or whose links are relative to the server's root.
GENERATED = {"print.html", "404.html"}


class Page(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: list[str] = []
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and (tag, name) in [("a", "href"), ("img", "src")]:
                self.links.append(value)


def main() -> None:
    book = Path(sys.argv[1]).resolve()
    pages = {path: Page(path) for path in sorted(book.rglob("*.html")) if path.name not in GENERATED}
    checked, broken = 0, []
    for path, page in pages.items():
        for link in map(urlsplit, page.links):
            if link.scheme or link.netloc:
                continue
            checked += 1
            target = (path.parent / unquote(link.path)).resolve() if link.path else path
            is_there = target.is_relative_to(book) and target.exists()
            if not is_there or (link.fragment and target in pages and unquote(link.fragment) not in pages[target].anchors):
                broken.append(f"{path.name}: {link.geturl()} leads nowhere")
    if broken or not checked:
        sys.exit("\n".join(broken) or f"no links in {book}")
    print(f"book: {len(pages)} pages, {checked} links")


if __name__ == "__main__":
    main()
