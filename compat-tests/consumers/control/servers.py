"""The system under test, certificates with flaws, and servers that misbehave."""

import contextlib
import datetime
import json
import os
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from launcher import Cluster, Host, ask, run, wait_for

#: A pool that is quick to make.
SMALL = {"tier_bytes": [64 << 20, 0]}


class Authority:
    """What `daos_server certs generate` makes in a directory."""

    def __init__(self, directory: Path) -> None:
        run(f"daos_server certs generate {directory}")
        self.certs = directory / "daosCA/certs"
        self.file = self.certs / "daosCA.crt"

    def transport(self, component: str) -> dict[str, Any]:
        return {"ca_cert": self.file, "cert": self.certs / f"{component}.crt", "key": self.certs / f"{component}.key"}

    def issue(self, name: str, days: tuple[int, int] = (-1, 100), host: str = "") -> dict[str, Any]:
        """The transport_config of a new certificate, which is valid between these days from now."""
        signer = serialization.load_pem_private_key((self.certs.parent / "private/daosCA.key").read_bytes(), None)
        key = ec.generate_private_key(ec.SECP256R1())
        begins, ends = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(count) for count in days)
        issuer = x509.load_pem_x509_certificate(self.file.read_bytes()).subject
        subject = x509.Name.from_rfc4514_string(f"CN={name}")
        builder = x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number(), begins, ends)
        if host:
            builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(host)]), critical=False)
        directory, pem = Path(tempfile.mkdtemp(dir=self.certs)), serialization.Encoding.PEM
        (directory / "cert").write_bytes(builder.sign(signer, hashes.SHA256()).public_bytes(pem))
        (directory / "key").write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
        (directory / "key").chmod(0o400)
        return {"ca_cert": self.file, "cert": directory / "cert", "key": directory / "key"}


class System(Cluster):
    """Three replicas of the management service, with certificates."""

    def __init__(self, top: Path) -> None:
        super().__init__(top)
        self.authority = Authority(top)
        self.agent.config["transport_config"] = self.authority.transport("agent")

    def new_host(self, name: str) -> Host:
        host = Host(self.top / name)
        host.engine.update(targets=1, env_vars=["DAOS_MD_CAP=16"])
        host.config["transport_config"] = {**self.authority.transport("server"), "client_cert_dir": self.authority.certs / "clients"}
        return host

    def write_hostlist(self) -> None:
        os.replace(self.config(), self.top / "control.yml")

    def config(self, hosts: list[str] | None = None, name: str = "daos_server", **transport: Any) -> Path:
        """A new daos_control.yml, with these differences from the right one."""
        hostlist = hosts or [host.address for host in self.hosts]
        content = {"name": name, "hostlist": hostlist, "transport_config": {**self.authority.transport("admin"), **transport}}
        with tempfile.NamedTemporaryFile("w", dir=self.top, suffix=".yml", delete=False) as file:
            json.dump(content, file, default=str)
        return Path(file.name)

    def leader(self) -> Host:
        running = {host.address: host for host in self.hosts if host.is_running()}
        return wait_for("a leader", lambda: running.get(ask("system leader-query").get("current_leader")))

    def forward(self, method: str, request: bytes) -> bytes:
        """The leader's reply to a request. A refusal is raised."""
        files = self.authority.transport("admin")
        credentials = grpc.ssl_channel_credentials(*(files[name].read_bytes() for name in ("ca_cert", "key", "cert")))
        options = [("grpc.ssl_target_name_override", "server"), ("grpc.enable_http_proxy", 0)]
        with grpc.secure_channel(self.leader().address, credentials, options) as channel:
            return channel.unary_unary(method)(request)


#: Gets the path of the method, the request and gRPC's context; returns the reply.
Answer = Callable[[str, bytes, grpc.ServicerContext], bytes]


@contextlib.contextmanager
def mock_server(answer: Answer, transport: dict[str, Any] | None = None, ping_s: float = 0) -> Iterator[str]:
    """The address of a server that answers pings by itself, after `ping_s`. A refusal that `answer` raises is passed on."""

    def serve(method: str, request: bytes, context: grpc.ServicerContext) -> bytes:
        if method.endswith("/Ping"):
            time.sleep(ping_s)
            return b""
        try:
            return answer(method, request, context)
        except grpc.RpcError as refusal:
            context.set_trailing_metadata(refusal.trailing_metadata())
            context.abort(refusal.code(), refusal.details())
            raise

    class Handler(grpc.GenericRpcHandler):
        def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
            return grpc.unary_unary_rpc_method_handler(lambda request, context: serve(details.method, request, context))

    server = grpc.server(ThreadPoolExecutor(64), [Handler()], options=[("grpc.so_reuseport", 0)])
    if transport:
        pair = (transport["key"].read_bytes(), transport["cert"].read_bytes())
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
    else:
        port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None).wait()
