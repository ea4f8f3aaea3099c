"""Connections to servers, and hedged probes that find one that is alive.

The kernel accepts connections for a server that hangs, so a request goes only to one that has just answered a ping.
"""

from __future__ import annotations

import json
import queue
import socket
import threading
import time
import urllib.parse
from collections import deque
from collections.abc import Iterable
from concurrent.futures import Future
from dataclasses import dataclass

import grpc

from ._certificates import Certificates
from ._errors import ControlError, failure
from ._messages import MESSAGES
from ._tables import VERSION, Code

#: How long a host has for a handshake, and for the answer to a ping: at first, and at most.
PROBE_TIMEOUT_S = 3.0
PROBE_TIMEOUT_MAX_S = 20.0
#: A probe that fails after this part of its time has timed out. The server's timer may end a ping just before ours does.
SILENT_FRACTION = 0.9
#: After each such time without a result, twice as many hosts are probed at once.
HEDGE_S = 0.25
PROBES_MAX = 64
#: How often a host that works on a request has to show that it is alive, and how long it may take for that.
KEEPALIVE_MS = 10_000
_METADATA = (("x-daos-component", "admin"), ("x-daos-version", VERSION))
_OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    # Or a channel would inherit another's backoff from a host that is up again.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.keepalive_time_ms", KEEPALIVE_MS),
    ("grpc.keepalive_timeout_ms", KEEPALIVE_MS),
    ("grpc.http2.ping_timeout_ms", KEEPALIVE_MS),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.max_metadata_size", 64 << 10),
    ("grpc.max_receive_message_length", 256 << 20),
)
#: For a status without a DER_ number, by its gRPC code.
_NEAREST = {
    "UNAVAILABLE": Code.UNREACH,
    "CANCELLED": Code.UNREACH,
    "DEADLINE_EXCEEDED": Code.TIMEDOUT,
    "INVALID_ARGUMENT": Code.INVAL,
    "FAILED_PRECONDITION": Code.CONTROL_INCOMPAT,
    "PERMISSION_DENIED": Code.NO_PERM,
    "UNAUTHENTICATED": Code.NO_PERM,
    "UNIMPLEMENTED": Code.NOSYS,
}


@dataclass
class Refusal:
    """Why a request has no reply."""

    error: ControlError
    #: The connection broke or timed out: the server may have carried the request out.
    is_cut_off: bool = False
    #: From a server that doesn't lead: who does, if it knows, and the replicas.
    leader: str = ""
    replicas: list[str] | None = None


class Connection:
    """A channel to a server that has answered a ping."""

    def __init__(self, host: str, certificates: Certificates | None, timeout_s: float) -> None:
        self.host = host
        ip, port = _reach(host, timeout_s)
        target = f"ipv6:[{urllib.parse.quote(ip, ':')}]:{port}" if ":" in ip else f"ipv4:{ip}:{port}"
        if certificates:
            credentials, name = certificates.credentials(host, (ip, port), timeout_s)
            self._channel = grpc.secure_channel(target, credentials, [*_OPTIONS, ("grpc.ssl_target_name_override", name)])
        else:
            self._channel = grpc.insecure_channel(target, _OPTIONS)
        pong = self.send("/ctl.CtlSvc/Ping", b"", timeout_s)
        if isinstance(pong, Refusal):
            self.close()
            # The server says so itself, in a GOAWAY frame whose text not all versions of gRPC pass on.
            is_dropped = not certificates and pong.error.code == Code.UNREACH
            hint = " (if it wants certificates, set `allow_insecure: false`)" if is_dropped else ""
            raise failure(Code.UNREACH if pong.is_cut_off else pong.error.code, pong.error.message + hint)

    def send(self, method: str, request: bytes, timeout_s: float) -> bytes | Refusal:
        try:
            return bytes(self._channel.unary_unary(method)(request, timeout=timeout_s, metadata=_METADATA))
        except grpc.RpcError as status:
            return self._refusal(status)

    def close(self) -> None:
        self._channel.close()

    def _refusal(self, status: grpc.RpcError) -> Refusal:
        metadata = dict(status.trailing_metadata() or ())
        message = f"{self.host}: {status.details() or status.code().name}"
        if "x-daos-status" not in metadata:
            code = _NEAREST.get(status.code().name, Code.MISC)
            return Refusal(failure(code, message), is_cut_off=code in (Code.UNREACH, Code.TIMEDOUT, Code.MISC))
        error = failure(int(metadata["x-daos-status"]), message)
        for detail in MESSAGES["refusal.Status"].FromString(metadata.get("grpc-status-details-bin", b"")).details:
            if detail.type_url.endswith("/google.rpc.ErrorInfo"):
                info = MESSAGES["refusal.ErrorInfo"].FromString(detail.value)
                if info.reason in ("proto.system.ErrNotLeader", "proto.system.ErrNotReplica"):
                    return Refusal(error, leader=info.metadata["LeaderHint"], replicas=json.loads(info.metadata["Replicas"]))
        return Refusal(error)


def _reach(host: str, timeout_s: float) -> tuple[str, int]:
    """An address of `host` that accepts connections. grpcio's own resolver would pass over the system's name service switch."""
    name, _, port = host.rpartition(":")
    try:
        with socket.create_connection((name.strip("[]"), int(port)), timeout_s) as connection:
            return socket.getnameinfo(connection.getpeername(), socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)[0], int(port)
    except (OSError, UnicodeError) as error:
        raise failure(Code.UNREACH, f"cannot connect to {host}: {error}") from None


class Probes:
    """One pass over hosts, each probed once: one at a time, and more while those keep silent."""

    def __init__(self, hosts: Iterable[str], certificates: Certificates | None, timeout_s: float) -> None:
        #: Hosts whose probe has timed out: they may be slow rather than dead.
        self.silent: set[str] = set()
        self._timeout_s = timeout_s
        self._certificates = certificates
        self._waiting = deque(hosts)
        self._started: set[str] = set()
        self._running: set[Future[Connection]] = set()
        self._finished: queue.SimpleQueue[Future[Connection]] = queue.SimpleQueue()
        self._width = 1

    def adopt(self, connection: Connection) -> None:
        """Takes a connection that has just had a reply for the first probe."""
        self._begin(connection.host).set_result(connection)

    def prefer(self, host: str) -> None:
        self._waiting.appendleft(host)

    def next(self, deadline_s: float) -> Connection | ControlError | None:
        """The outcome of the next probe to end; None when all have, or at the deadline. The caller closes a connection."""
        while (left_s := deadline_s - time.monotonic()) > 0:
            while self._waiting and len(self._running) < self._width:
                self._start(self._waiting.popleft())
            if not self._running:
                break
            try:
                probe = self._finished.get(timeout=min(HEDGE_S, left_s))
            except queue.Empty:
                self._width = min(2 * self._width, PROBES_MAX)
                continue
            self._running.remove(probe)
            try:
                return probe.result()
            except ControlError as error:
                return error
        return None

    def close(self) -> None:
        def discard(probe: Future[Connection]) -> None:
            if not probe.exception():
                probe.result().close()

        for probe in self._running:
            probe.add_done_callback(discard)

    def _start(self, host: str) -> None:
        def run() -> None:
            began_s = time.monotonic()
            try:
                probe.set_result(Connection(host, self._certificates, self._timeout_s))
            except Exception as error:  # noqa: BLE001 - raised in the caller's thread
                if time.monotonic() - began_s >= SILENT_FRACTION * self._timeout_s:
                    self.silent.add(host)
                probe.set_exception(error)

        if host not in self._started:
            probe = self._begin(host)
            threading.Thread(target=run, name=f"daos_control probe of {host}", daemon=True).start()

    def _begin(self, host: str) -> Future[Connection]:
        probe: Future[Connection] = Future()
        probe.add_done_callback(self._finished.put)
        self._started.add(host)
        self._running.add(probe)
        return probe
