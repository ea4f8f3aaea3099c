"""Both clients behind one interface: `client(CALL, ARGUMENT=...)` has the names of the Python client, and returns plain data."""

import dataclasses
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import daos_control
import pytest
from daos_control import Code, ControlError


class Client:
    def __call__(self, call: str, **arguments: Any) -> Any:
        raise NotImplementedError

    def fails(self, code: Code, text: str, call: str, *, uncertain: bool = False, **arguments: Any) -> ControlError:
        with pytest.raises(ControlError) as raised:
            self(call, **arguments)
        assert (raised.value.code, raised.value.uncertain) == (code, uncertain), raised.value
        assert text in raised.value.message
        return raised.value

    def labels(self) -> list[str]:
        return sorted(pool["label"] for pool in self("list_pools"))


class Python(Client):
    def __call__(self, call: str, **arguments: Any) -> Any:
        if call == "at_once":
            with ThreadPoolExecutor(len(arguments["requests"])) as threads:
                return list(threads.map(lambda request: self(**request), arguments["requests"]))
        if call == "load_config":
            config = daos_control.load_config(arguments.get("path"))
            return [config.name, config.hosts(), config.allow_insecure, config.ca_cert, config.cert, config.key]
        if call == "open":
            self.client = daos_control.Client(daos_control.load_config(arguments.get("path")))
            return None
        return json.loads(json.dumps(getattr(self.client, call)(**arguments), default=dataclasses.asdict))

    def close(self) -> None:
        self.client = None


class Go(Client):
    def __init__(self) -> None:
        self.process = subprocess.Popen(["control-driver"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")

    def __call__(self, call: str, **arguments: Any) -> Any:
        print(json.dumps({"call": call, **arguments}, default=str), file=self.process.stdin, flush=True)
        result = _result(json.loads(self.process.stdout.readline()))
        return [_result(outcome) for outcome in result] if call == "at_once" else result

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()


def _result(outcome: dict[str, Any]) -> Any:
    if error := outcome["error"]:
        raise ControlError(Code(error["Code"]), error["Message"], error["Uncertain"])
    return outcome["result"]
