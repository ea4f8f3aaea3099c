"""The table "What to do" of docs/failures.md, whose commands the drills run as they are printed."""

import re
from pathlib import Path

import launcher

PAGE = Path(__file__).resolve().parents[2] / "docs/failures.md"


class Row:
    def __init__(self, text):
        self.commands = re.findall(r"`((?:dmg|daos|daos_server) [^`]+)`", text)
        self.unused = set(self.commands)

    def line(self, words, **values):
        """The one command that has these words, with values for its placeholders."""
        (command,) = {command for command in self.commands if words in command}
        self.unused.discard(command)
        values = {"pool": "tank", "cont": "files", **values}
        return re.sub(r"\b[A-Z]{3,}\b", lambda name: str(values[name[0].lower()]), command)

    def run(self, words, **values):
        return launcher.run(self.line(words, **values))

    def attempt(self, words, **values):
        return launcher.attempt(self.line(words, **values))


def rows():
    section = PAGE.read_text().split("\n## What to do\n")[1].split("\n## ")[0]
    return {event: Row(text) for event, text in re.findall(r"^\| (.+?) \| (.+) \|$", section, re.MULTILINE)[1:]}
