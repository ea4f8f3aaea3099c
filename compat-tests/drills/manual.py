"""The runbooks of docs/runbooks.md, whose commands the drills run as they are printed."""

import functools
import os
import re
from collections import namedtuple
from pathlib import Path

import launcher

Drill = namedtuple("Drill", "event outage play")
DRILLS = {}
#: The commands that were run, each with its output.
TRANSCRIPT = []


def drill(event, outage=False):
    """Registers a drill of a runbook. In an outage the load may get errors, though never wrong data."""
    return lambda play: DRILLS.setdefault(play.__name__, Drill(event, outage, play))


def recorded(line):
    done = launcher.attempt(line)
    TRANSCRIPT.append(f"$ {line}\n{done.stderr}{done.stdout}")
    return done


class Runbook:
    def __init__(self, text):
        steps = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
        self.commands = re.findall(r"`((?:dmg|daos|daos_server|prlimit) [^`]+)`", steps)
        self.unused = set(self.commands)

    def line(self, words, **values):
        """The one command that has these words, with values for its placeholders."""
        (command,) = {command for command in self.commands if words in command}
        self.unused.discard(command)
        values = {"pool": "tank", "cont": "files", "posix": "POSIX", **values}
        return re.sub(r"\b[A-Z]{3,}\b", lambda name: str(values[name[0].lower()]), command)

    def run(self, words, **values):
        done = self.attempt(words, **values)
        assert done.returncode == 0, TRANSCRIPT[-1]
        return done.stdout

    def attempt(self, words, **values):
        return recorded(self.line(words, **values))

    def repeat(self, words, **values):
        """Runs a command until it succeeds."""
        launcher.wait_for(f"{words} succeeds", lambda: self.attempt(words, **values).returncode == 0)


@functools.cache
def runbooks():
    """By heading, which begins with a small letter here."""
    sections = re.findall(r"^### (.+?)\n(.*?)(?=^##|\Z)", Path(os.environ["RUNBOOKS"]).read_text(), re.MULTILINE | re.DOTALL)
    return {heading[0].lower() + heading[1:]: Runbook(text) for heading, text in sections}
