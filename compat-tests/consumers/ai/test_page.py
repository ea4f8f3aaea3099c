"""The commands of docs/ai.md, with our places for the page's."""

import json
import re
import shlex
import subprocess
import urllib.request
from pathlib import Path

from launcher import LIMIT_S, Daemon, dev_system, reserve_port, run, wait_for

PAGE = Path(__file__).resolve().parents[3] / "docs/ai.md"


def test_page(tmp_path, monkeypatch):
    """Aim: the examples work, and a server that is started again serves what its predecessor stored."""
    text = "".join(re.findall(r"(?ms)^```sh\n(.*?)^```", PAGE.read_text())).replace("/mnt/box", f"{tmp_path}/box")
    # The last command runs until it is stopped.
    script, _, server = text.strip().rpartition("\n")
    (tmp_path / "page.sh").write_text(f"{script}\nprintf '%s\\0' {server} >server\n")
    options = shlex.split("--engines 3 --targets 1 --pool tank --cont box --size 512M --data-size 0")
    with dev_system(tmp_path / "system", *options) as system:
        for name, value in system.environment.items():
            monkeypatch.setenv(name, value)
        try:
            subprocess.run(["bash", "-euxo", "pipefail", "page.sh"], cwd=tmp_path, check=True, timeout=3 * LIMIT_S)
        finally:
            subprocess.run(["fusermount3", "-quz", tmp_path / "box"], check=False)
        command = (tmp_path / "server").read_text().split("\0")[:-1]
        first, second = (serve(command, tmp_path / name) for name in ("first.log", "second.log"))
    assert first.count("cold] LOOKUP: 0/2 chunks hit") == second.count("cold] LOOKUP: 2/2 chunks hit") == 2, first + second
    computed, retrieved = re.findall(r"cold] CHECKSUM: (\w+)", first), re.findall(r"warm] CHECKSUM: (\w+)", second)
    assert len(computed) == 2 and computed == retrieved


def serve(command, log):
    """What LMCache's client prints of two requests to a new server."""
    port, http_port = reserve_port(), reserve_port()
    url = f"http://127.0.0.1:{http_port}"
    ports = f"--host 127.0.0.1 --port {port} --http-port {http_port} --disable-metrics --supported-transfer-mode auto"
    server = Daemon([*command, *ports.split()], log)

    def status():
        assert server.is_running(), log.read_text()
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{url}/status") as reply:
                return json.load(reply)["storage_manager"]
        except OSError:
            return None

    def is_idle():
        stores = status()["store_controller"]
        return stores["pending_keys_count"] == stores["in_flight_task_count"] == 0

    server.start()
    try:
        wait_for("the server answers", status)
        shape = "--kvcache-shape-spec (2,128,16,2,64):float16:4 --num-blocks 128 --transfer-timeout 100"
        output = run(f"lmcache bench server --mode cpu --rpc-url tcp://127.0.0.1:{port} --url {url} --end 2 {shape}")
        wait_for("the chunks are stored", is_idle)
        assert [(each["type"], each["last_error"]) for each in status()["l2_adapters"]] == [("DaosL2Adapter", "")]
    finally:
        server.stop()
    return output
