"""A cluster of three agents for `vault.py` and `nomad.py`, in namespaces that have only a loopback interface.

The caller creates the network and PID namespaces, so nothing can reach another host and every process ends with the script.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")

PATIENCE = 120
# Turns off update checks and the probing of cloud metadata services.
OFFLINE = {
    "CHECKPOINT_DISABLE": "1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "SNOWFLAKE_DISABLE_PLATFORM_DETECTION": "true",
    "DBUS_SESSION_BUS_ADDRESS": "disabled:",
}
# The HTTP addresses of the agents. The first agent hosts the store, unless there are replicas.
AGENTS = ["127.0.0.1:8500", "127.0.0.1:8501", "127.0.0.1:8502"]


def until(what: str, read: Callable[[], T | None]) -> T:
    """Calls `read` until it returns a true value."""
    end, last = time.monotonic() + PATIENCE, None
    while time.monotonic() < end:
        try:
            if found := read():
                return found
        except OSError as error:
            last = error
        time.sleep(0.2)
    raise AssertionError(f"not within {PATIENCE} s: {what} (last error: {last})")


def call(method: str, url: str, body: object = None, headers: dict[str, str] | None = None) -> tuple[int, Any]:
    """Returns the status of a request, and its body as JSON or else as text."""
    data = None if body is None else body.encode() if isinstance(body, str) else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{url}", data, headers or {}, method=method)
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        text = response.read().decode()
        is_json = response.headers.get_content_type() == "application/json"
        return response.status, json.loads(text) if text and is_json else text


def documented(page: str, start: str) -> str:
    """The HCL block of the manual that starts with this text, so that the tests run what the manual recommends."""
    text = (Path(__file__).parents[2] / "docs" / page).read_text()
    return start + text.split(f"```hcl\n{start}")[1].split("```")[0]


class Cluster:
    def __init__(self, tidings: str, folder: Path, access: str | None) -> None:
        """`access` defines policies, and turns on ACLs."""
        self.tidings, self.folder, self.has_acls = tidings, folder, access is not None
        (folder / "tidings.hcl").write_text(access or "")
        self.key = subprocess.check_output([tidings, "keygen"], text=True).strip()
        self.replicas: dict[str, subprocess.Popen[bytes]] = {}
        self.operator = self.create_token("operator", "global-management")

    def create_token(self, name: str, policy: str) -> str:
        """Returns the secret, which is empty without ACLs. Call it before `start`."""
        if not self.has_acls:
            return ""
        secret = self.folder / f"{name}.token"
        with open(self.folder / "tidings.hcl", "a", encoding="utf-8") as config:
            command = [self.tidings, "token", "create", name, f"-policy={policy}", f"-secret-file={secret}"]
            subprocess.run(command, stdout=config, stderr=subprocess.DEVNULL, check=True)
        return secret.read_text().strip()

    def start(self) -> None:
        for number in range(len(AGENTS)):
            self.start_agent(number)

    def start_agent(self, n: int) -> None:
        flags = [f"-node=n{n}", f"-bind=127.0.0.1:{7946 + n}", f"-rpc-addr=127.0.0.1:{7373 + n}", f"-encrypt={self.key}",
                 f"-http-addr={AGENTS[n]}", f"-dns-addr=127.0.0.1:{8600 + n}", f"-data-dir=n{n}", "-log-level=debug",
                 "-config-file=tidings.hcl", "-retry-join=127.0.0.1:7946" if n or self.replicas else "-store"]
        process = self.spawn(f"n{n}", [self.tidings, "agent", *flags, f"-snapshot=n{n}.snapshot"])
        if n == 0:
            self.store_host = process
        until(f"agent n{n} reaches the store", lambda: self.call("GET", "kv/none", agent=AGENTS[n])[0] == 404)

    def start_replica(self, n: int) -> None:
        """Starts an additional agent with a replica of the store. Start the first three before `start`."""
        flags = [f"-node=r{n}", f"-bind=127.0.0.1:{7956 + n}", f"-rpc-addr=127.0.0.1:{7383 + n}", f"-encrypt={self.key}",
                 f"-data-dir=r{n}", "-store=3", "-retry-join=127.0.0.1:7946", "-retry-interval=1s"]
        self.replicas[f"r{n}"] = self.spawn(f"r{n}", [self.tidings, "agent", *flags])

    def healthy_leader(self) -> str | None:
        """The leader of the replicated store, if all voters are up to date."""
        status = self.call("GET", "control/store-status")[1]
        return status["replication"]["leader"] if status["state"] == "available" else None

    def spawn(self, name: str, command: list[str], variables: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), **OFFLINE, **(variables or {})}
        with open(self.folder / f"{name}.log", "ab") as log:
            return subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=subprocess.STDOUT)

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")

    def call(self, method: str, path: str, body: object = None, agent: str = AGENTS[0]) -> tuple[int, Any]:
        """Calls the HTTP API with the operator's token."""
        return call(method, f"{agent}/v1/{path}", body, {"X-Consul-Token": self.operator})

    def passing(self, service: str, tag: str) -> list[Any]:
        return self.call("GET", f"health/service/{service}?passing&tag={tag}")[1]

    def rejected_requests(self) -> list[str]:
        """The metrics of requests that an agent did not understand or did not allow."""
        lines = [line for agent in AGENTS
                 for line in self.call("GET", "agent/metrics?format=prometheus", agent=agent)[1].splitlines()]
        return [line for line in lines if any(f'status="{status}"' in line for status in (400, 403, 405, 501))]


@contextlib.contextmanager
def cluster(tidings: str, access: str | None) -> Iterator[Cluster]:
    """Prints the end of every log if the block fails."""
    assert os.getpid() == 1 and [name for _, name in socket.if_nameindex()] == ["lo"], "run this in namespaces"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as name:
        folder = Path(name)
        try:
            yield Cluster(tidings, folder, access)
        except BaseException:
            for log in sorted(folder.glob("*.log")):
                sys.stderr.write(f"--- {log.name}\n{log.read_text(errors='replace')[-5000:]}\n")
            raise
    print("done")
