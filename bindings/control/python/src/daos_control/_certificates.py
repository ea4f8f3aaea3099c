"""The administrator's certificates, and the check of a server's.

A certificate names a component by its CommonName, never a host. grpcio can only compare host names, and reports every refusal alike. So
each connection is preceded by a handshake of the ssl module, which checks the CommonName, says what is wrong, and finds the name and the
authority by which grpcio then accepts that certificate.
"""

from __future__ import annotations

import contextlib
import os
import re
import socket
import ssl
import time
from datetime import datetime, timezone
from typing import Any

import grpc

from ._config import Config
from ._errors import failure
from ._results import Condition
from ._tables import Code

#: The most that the permissions of a certificate and of the key may allow. Administrators share a key by their group.
CERTIFICATE_MODE = 0o664
KEY_MODE = 0o440
EXPIRY_WARNING_S = 30 * 86_400
_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----[\w\s+/=]*-----END CERTIFICATE-----")
_FOREIGN = "another authority than that of `ca_cert` signed it: all components of a system need certificates of the same"
#: By OpenSSL's X509_V_ERR_ number. The first are a wrong signature and an unknown issuer.
_FLAWS = {
    **dict.fromkeys((2, 7, 18, 19, 20, 21), _FOREIGN),
    9: "it isn't valid yet: is the clock right?",
    10: "it has expired (or the clock is wrong): make new certificates",
    26: "it isn't for this use (extendedKeyUsage: clientAuth, and serverAuth too for a server)",
}


def stamps(config: Config) -> list[tuple[int, int]]:
    """Changes when one of the files does."""
    found = []
    for file in (config.ca_cert, config.cert, config.key):
        with contextlib.suppress(OSError):
            status = os.stat(file)
            found.append((status.st_ino, status.st_ctime_ns))
    return found


class Certificates:
    """The files of a configuration as they were when they were read and found good."""

    def __init__(self, config: Config) -> None:
        self._config = config
        authorities = self._authorities(_read(config.ca_cert, CERTIFICATE_MODE))
        self._chain = _read(config.cert, CERTIFICATE_MODE)
        self._key = _read(config.key, KEY_MODE)
        if not _PEM.search(self._chain):
            raise failure(Code.BAD_CERT, f"{config.cert}: there is no certificate in it (PEM)")
        # During a renewal the file has two authorities of one name, of which OpenSSL would only try the first.
        bundles = [
            "\n".join(pem for pem, other in authorities.items() if other is one or other["subject"] != one["subject"])
            for one in authorities.values()
        ]
        self._contexts = {bundle: self._context(ssl.PROTOCOL_TLS_CLIENT, bundle) for bundle in bundles}
        self._ends_s = {config.cert: _end_s(self._check_own()), config.ca_cert: max(map(_end_s, authorities.values()))}

    def credentials(self, host: str, address: tuple[str, int], timeout_s: float) -> tuple[grpc.ChannelCredentials, str]:
        """Checks the server `host` at `address`. Returns what grpcio needs to connect to it: credentials, and the name to expect."""
        flaw = _FOREIGN
        for bundle, context in self._contexts.items():
            try:
                peer = _shake_hands(context, address, timeout_s)
            except ssl.SSLCertVerificationError as error:
                flaw = _flaw(error)
                if flaw == _FOREIGN:
                    continue
                break
            except OSError as error:
                raise self._refusal(host, error) from None
            if _common_name(peer) != "server":
                flaw = "its CommonName is that of another component"
                break
            names = [name for kind, name in peer.get("subjectAltName", ()) if kind in ("DNS", "IP Address")]
            credentials = grpc.ssl_channel_credentials(bundle.encode(), self._key, self._chain)
            return credentials, names[0].replace("*", "server") if names else "server"
        raise failure(Code.BAD_CERT, f"the certificate of {host} is refused: {flaw}")

    def expiring(self) -> list[Condition]:
        """Health conditions of the files, which no server knows."""
        conditions = []
        for file, end_s in self._ends_s.items():
            left_s = end_s - time.time()
            if left_s < EXPIRY_WARNING_S:
                severity, age_s = ("warning", EXPIRY_WARNING_S - left_s) if left_s > 0 else ("error", -left_s)
                detail = f"it is valid until {datetime.fromtimestamp(end_s, timezone.utc):%Y-%m-%dT%H:%M:%SZ}"
                remedy = '`daos_server certs generate NEW_DIRECTORY`, then see "Renewing certificates" in the manual'
                conditions.append(Condition("certificate", severity, file, detail, remedy, int(age_s * 1000), [], ""))
        return conditions

    def _authorities(self, content: bytes) -> dict[str, Any]:
        found = {}
        for pem in map(bytes.decode, _PEM.findall(content)):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            with contextlib.suppress(ssl.SSLError):
                context.load_verify_locations(cadata=pem)
            for fields in context.get_ca_certs():
                found[pem] = fields
        if not found:
            raise failure(Code.BAD_CERT, f"{self._config.ca_cert}: there is no certificate of an authority in it (PEM)")
        return found

    def _context(self, side: int, bundle: str) -> ssl.SSLContext:
        context = ssl.SSLContext(side)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.set_alpn_protocols(["h2"])
        context.load_verify_locations(cadata=bundle)
        try:
            # Without a password, OpenSSL would ask for one on the terminal.
            context.load_cert_chain(self._config.cert, self._config.key, password=b"")
        except OSError:
            raise failure(Code.BAD_CERT, f"{self._config.key}: it isn't the key of {self._config.cert} (PEM, not encrypted)") from None
        return context

    def _check_own(self) -> Any:
        flaw = _FOREIGN
        for bundle in self._contexts:
            shower = self._context(ssl.PROTOCOL_TLS_CLIENT, bundle)
            shower.verify_mode = ssl.CERT_NONE
            try:
                own = _show(shower, self._context(ssl.PROTOCOL_TLS_SERVER, bundle))
            except ssl.SSLError as error:
                flaw = _flaw(error)
                if flaw == _FOREIGN:
                    continue
                break
            if _common_name(own) == "admin":
                return own
            flaw = f'its CommonName is "{_common_name(own)}"; that of an administrator needs "admin"'
            break
        raise failure(Code.BAD_CERT, f"{self._config.cert}: {flaw}")

    def _refusal(self, host: str, error: OSError) -> Exception:
        reason = getattr(error, "reason", None) or ""
        if "ALERT" in reason:
            flaw = _FLAWS[10] if "EXPIRED" in reason else _FOREIGN if "UNKNOWN_CA" in reason else reason
            return failure(Code.BAD_CERT, f"{host} refuses {self._config.cert}: {flaw}")
        if reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            return failure(Code.BAD_CERT, f"{host} answers without encryption: set `allow_insecure` alike on both sides")
        return failure(Code.UNREACH, f"cannot connect to {host}: {error.strerror or error}")


def _read(file: str, mode_max: int) -> bytes:
    try:
        with open(file, "rb") as opened:
            mode = os.fstat(opened.fileno()).st_mode & 0o777
            content = opened.read()
    except FileNotFoundError:
        remedy = "make certificates with `daos_server certs generate` and say where they are under `transport_config:`"
        raise failure(Code.NO_CERT, f"{file} isn't there: {remedy}") from None
    except OSError as error:
        code = Code.NO_PERM if isinstance(error, PermissionError) else Code.IO
        raise failure(code, f"{file}: {error.strerror}; name a file that this user can read") from None
    if mode & ~mode_max:
        raise failure(Code.NO_PERM, f"{file} has permissions {mode:03o}, which allow too much; chmod {mode & mode_max:03o} {file}")
    return content


def _shake_hands(context: ssl.SSLContext, address: tuple[str, int], timeout_s: float) -> Any:
    with socket.create_connection(address, timeout_s) as plain, context.wrap_socket(plain) as secured:
        peer = secured.getpeercert()
        # A server says whether it takes our certificate only after the handshake has ended for us. It speaks first.
        if not secured.recv(1):
            raise ConnectionError("it has closed the connection")
        return peer


def _show(shower: ssl.SSLContext, checker: ssl.SSLContext) -> Any:
    """The client certificate of `shower`, verified by a handshake in memory: the ssl module has no other way to verify one."""
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client, server = shower.wrap_bio(back, there), checker.wrap_bio(there, back, server_side=True)
    for side in (client, server) * 3:
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    return server.getpeercert()


def _flaw(error: ssl.SSLError) -> str:
    return _FLAWS.get(getattr(error, "verify_code", 0), str(error))


def _common_name(certificate: Any) -> str:
    return next((value for names in certificate["subject"] for kind, value in names if kind == "commonName"), "")


def _end_s(certificate: Any) -> float:
    return ssl.cert_time_to_seconds(certificate["notAfter"])
