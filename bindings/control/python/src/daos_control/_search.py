"""The search for the leader: sends one request to one host after another until one carries it out.

A round asks the last leader first, then the host list, and follows redirects. While replicas answer but none leads, rounds are repeated.
So they are while a host that may lead is silent, with more time for each probe: a timeout is no proof that it is dead.
A request whose reply is lost is sent again, so callers pass only requests that are safe to repeat.
"""

from __future__ import annotations

import contextlib
import math
import time
from dataclasses import dataclass

from ._certificates import Certificates
from ._connections import PROBE_TIMEOUT_MAX_S, PROBE_TIMEOUT_S, Connection, Probes, Refusal
from ._errors import ControlError, failure
from ._tables import Code

#: How long replicas may take to elect a leader, and the pause between rounds meanwhile.
ELECTION_S = 20.0
PAUSE_S = 0.25
#: Most hosts that a message names.
REASONS_MAX = 8
#: Answers of a host that has been wiped or given to another system. They are final only from the leader.
_RETIRED = (Code.NO_SERVICE, Code.CONTROL_INCOMPAT)
#: Failures that leave open whether a change was made. A pool that is destroyed while its engines are stopped goes when they return.
_UNDECIDED = (Code.TIMEDOUT, Code.UNREACH, Code.NOTLEADER, Code.CANCELED, Code.AGAIN, Code.NO_SERVICE, Code.OOG, Code.INPROGRESS)


@dataclass(frozen=True)
class Method:
    """An RPC, its messages, and how it is to be sent."""

    path: str
    request: str
    reply: str
    changes: bool = False
    #: Others than the leader answer, too.
    any_host: bool = False
    #: DER_AGAIN says that an earlier attempt is still being undone.
    waits_for_undo: bool = False
    attempt_timeout_s: float = math.inf


class Search:
    """The state of one request."""

    def __init__(self, method: Method, request: bytes, hosts: list[str], certificates: Certificates | None) -> None:
        self._method = method
        self._request = request
        self._certificates = certificates
        #: With the replicas that redirects have named.
        self.hosts = dict.fromkeys(hosts)
        #: Who has replied.
        self.host = ""
        #: Before the run, one to try first. Afterwards, that of the reply, which the caller closes.
        self.connection: Connection | None = None
        #: Attempts so far, and whether the reply to one was lost.
        self.attempts = 0
        self.was_cut_off = False
        self._election_ends_s = math.inf
        # Of the current round:
        self._leaders: set[str] = set()
        self._failures: list[ControlError] = []
        self._reason_to_wait: Code | None = None

    def run(self, deadline_s: float) -> bytes:
        """The reply."""
        try:
            return self._rounds(deadline_s)
        except ControlError as error:
            is_open = self.was_cut_off or (self.attempts > 0 and error.code in _UNDECIDED)
            raise failure(error.code, error.message, uncertain=self._method.changes and is_open) from None

    def _rounds(self, deadline_s: float) -> bytes:
        self._election_ends_s = time.monotonic() + ELECTION_S
        probe_timeout_s = PROBE_TIMEOUT_S
        while True:
            earlier, self._failures, self._reason_to_wait = self._failures, [], None
            self._leaders.clear()
            with contextlib.closing(Probes(self.hosts, self._certificates, probe_timeout_s)) as probes:
                if self.connection:
                    probes.adopt(self.connection)
                    self.connection = None
                reply = self._round(probes, deadline_s)
            if reply is not None:
                return reply
            if time.monotonic() >= deadline_s:
                reasons = _reasons(self._failures or earlier) or "no host has answered"
                raise failure(Code.TIMEDOUT, f"{self._method.path}: timed out ({reasons}); check the servers, or allow more time")
            if self._awaits_slow_host(probes.silent):
                probe_timeout_s = min(2 * probe_timeout_s, PROBE_TIMEOUT_MAX_S)
                self._election_ends_s = time.monotonic() + ELECTION_S
            elif (self._reason_to_wait is None and not probes.silent) or time.monotonic() >= self._election_ends_s:
                raise self._give_up()
            else:
                # A round lasts as long as its slowest probe, and the end of an election should be noticed soon.
                probe_timeout_s = PROBE_TIMEOUT_S
            time.sleep(max(0, min(PAUSE_S, deadline_s - time.monotonic())))

    def _awaits_slow_host(self, silent: set[str]) -> bool:
        """Whether the leader that a replica has named is silent, or some host is and no other has answered."""
        return bool(silent & self._leaders) or (bool(silent) and all(it.code == Code.UNREACH for it in self._failures))

    def _round(self, probes: Probes, deadline_s: float) -> bytes | None:
        retired: dict[str, ControlError] = {}
        while (found := probes.next(deadline_s)) is not None:
            if isinstance(found, ControlError):
                self._failures.append(found)
                continue
            answer = self._attempt(found, deadline_s)
            if isinstance(answer, bytes):
                self.host = found.host
                return answer
            self._failures.append(answer.error)
            if answer.replicas is not None:
                self._reason_to_wait = Code.NOTLEADER
                self._leaders.add(answer.leader)
                for host in filter(None, [*answer.replicas, answer.leader]):
                    self.hosts[host] = None
                    probes.prefer(host)
            elif answer.is_cut_off:
                self.was_cut_off = True
                self._reason_to_wait = self._reason_to_wait or Code.UNREACH
            elif answer.error.code == Code.AGAIN and self._method.waits_for_undo:
                self._reason_to_wait = Code.AGAIN
                break
            elif answer.error.code in _RETIRED:
                retired[found.host] = answer.error
            else:
                raise answer.error
            for host in self._leaders & retired.keys():
                raise retired[host]
        return None

    def _attempt(self, connection: Connection, deadline_s: float) -> bytes | Refusal:
        began_s = time.monotonic()
        self.attempts += 1
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(connection.close)
            answer = connection.send(self._method.path, self._request, min(deadline_s - began_s, self._method.attempt_timeout_s))
            if isinstance(answer, bytes):
                self.connection = connection
                cleanup.pop_all()
        # A leader may fail after long work, and only then does the election begin.
        if not self._method.any_host:
            self._election_ends_s += time.monotonic() - began_s
        return answer

    def _give_up(self) -> ControlError:
        reasons = _reasons(self._failures)
        telling = next((it.code for it in self._failures if it.code != Code.UNREACH), Code.UNREACH)
        code = self._reason_to_wait or telling
        if code == Code.NOTLEADER:
            return failure(code, f"the management service has no leader ({reasons}): are most of its replicas running?")
        if code == Code.UNREACH:
            return failure(code, f"no management service answered ({reasons}): is daos_server running, and is the host list right?")
        return failure(code, reasons)


def _reasons(failures: list[ControlError]) -> str:
    messages = [it.message for it in sorted(failures, key=lambda it: it.code == Code.UNREACH)]
    more = [f"and {len(messages) - REASONS_MAX} more hosts"] if len(messages) > REASONS_MAX else []
    return "; ".join(messages[:REASONS_MAX] + more)
