"""Runs one agent with a generated configuration, and observes what it lets clients do."""

import ctypes
import http.client
import ipaddress
import json
import os
import shutil
import socket
import ssl
import struct
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path
from typing import Any

from config_cases import HOST, MANAGEMENT, NARROW, OTHER_HOST, WIDE, Case

CLONE_NEWNET = 0x40000000
HTTP_PORTS, HTTPS_PORT, DNS_PORTS = (8500, 8510), 8501, (8600, 8610)
# Where a client connects to, and where from.
ROUTES = [("127.0.0.1", "127.0.0.1"), (HOST, OTHER_HOST), ("::1", "::1"), ("172.17.0.1", OTHER_HOST)]
# With one more, the test can always write, wherever the agent listens and whichever networks may write.
SETUP_ROUTES = [*ROUTES, (HOST, "127.0.0.1")]
TOKENS = {"none": "", "narrow": NARROW, "management 1": MANAGEMENT[0], "management 2": MANAGEMENT[1]}
SCRIPT = json.dumps({"Name": "script", "Args": ["/bin/true"], "Interval": "1h", "Status": "passing"})
# A request is allowed if its response is 200 and has the text. Tidings' own routes are compared with the route of
# Consul's that has the same data.
REQUESTS = {
    "write key": ("PUT", "/v1/kv/k", "v", "true"),
    "read key": ("GET", "/v1/kv/k", None, '"k"'),
    "catalog": ("GET", "/v1/catalog/services", None, '"web"'),
    "health": ("GET", "/v1/health/service/web", None, '"web"'),
    "metrics": ("GET", "/v1/agent/metrics", None, ""),
    "members": ("GET", "/v1/agent/members", None, '"Name"'),
    "gossip keys": ("GET", "/v1/operator/keyring", None, "=="),
    "script check": ("PUT", "/v1/agent/check/register", SCRIPT, ""),
}
OWN_ROUTES = {
    "/v1/agent/overview": ("health", '"web"'),
    "/v1/health/services": ("health", '"web"'),
    "/metrics": ("metrics", ""),
    "/v1/control/list-keys": ("gossip keys", "=="),
}
RULES = {
    NARROW: 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }',
    WIDE: 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } key_prefix "" { policy = "write" }',
}


def enter_network() -> None:
    """Gives this process a network of its own: `eth0`, a `docker0` without a carrier, and an address to connect from."""
    assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "cannot create a network namespace"
    commands = f"""link set lo up
        link add eth0 type veth peer name wire
        link add docker0 type veth peer name unplugged
        addr add {HOST}/24 dev eth0
        addr add 172.17.0.1/16 dev docker0
        link set eth0 up
        link set wire up
        link set docker0 up
        route add default dev eth0
        route add local {OTHER_HOST} dev lo"""
    subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)


def make_certificates(pki: Path) -> None:
    def new(name: str, *options: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        command = ["openssl", "req", "-x509", *key, "-out", f"{name}.pem", "-subj", f"/CN={name}", *options]
        subprocess.run(command, cwd=pki, check=True, capture_output=True)

    pki.mkdir()
    new("ca1")
    new("ca2")
    for name, ca in [("server", "ca1"), ("client1", "ca1"), ("client2", "ca2")]:
        new(name, "-CA", f"{ca}.pem", "-CAkey", f"{ca}.key", "-addext", "basicConstraints=critical,CA:FALSE")


def write_case(case: Case, directory: Path, pki: Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)
    for name in ["conf", "image"]:
        (directory / name).mkdir(parents=True)
    for name, text in case.files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    for name, target in (case.links | {"pki": str(pki)}).items():
        (directory / name).symlink_to(target)


def wait(condition: Callable[[], Any], seconds: float = 60) -> Any:
    deadline = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return result


def listeners() -> set[str]:
    """The TCP listeners of this network, as `ADDRESS PORT`."""
    found = set()
    for table in ["tcp", "tcp6"]:
        for line in Path(f"/proc/self/net/{table}").read_text().splitlines()[1:]:
            _, local, _, state, *_ = line.split()
            address, port = local.split(":")
            words = [int(address[at : at + 8], 16) for at in range(0, len(address), 8)]
            if state == "0A":
                found.add(f"{ipaddress.ip_address(struct.pack(f'={len(words)}I', *words))} {int(port, 16)}")
    return found


@cache
def tls_context(pki: Path, certificate: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate != "none":
        context.load_cert_chain(pki / f"{certificate}.pem", pki / f"{certificate}.key")
    return context


def send(client: http.client.HTTPConnection, method: str, path: str, body: str | None, token: str) -> tuple[int, str]:
    """Status 0: the connection or the handshake failed."""
    try:
        client.request(method, path, body, {"X-Consul-Token": token} if token else {})
        response = client.getresponse()
        return response.status, response.read().decode(errors="replace")
    except TimeoutError:
        raise
    except (OSError, http.client.HTTPException):
        client.close()
        return 0, ""


class Agent:
    def __init__(self, command: list[str], variables: dict[str, str], directory: Path, ready: str) -> None:
        self.pki, self.log = (directory / "pki").resolve(), directory / "log"
        environment = variables | {"PATH": os.environ["PATH"], "CHECKPOINT_DISABLE": "1"}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=directory, env=environment, stdout=log, stderr=log)
        assert wait(lambda: self.process.poll() is not None or ready in self.output()), self.output()
        self.is_running = self.process.poll() is None

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def clients(self, routes: list[tuple[str, str]]) -> Iterator[tuple[str, http.client.HTTPConnection]]:
        ports = {int(it.split()[1]) for it in listeners()}
        for host, source in routes:
            options: dict[str, Any] = {"source_address": (source, 0), "timeout": 30}
            for port in ports.intersection(HTTP_PORTS):
                with closing(http.client.HTTPConnection(host, port, **options)) as client:
                    yield f"http {host} {port}", client
            for certificate in ["none", "client1", "client2"] if HTTPS_PORT in ports else []:
                context = tls_context(self.pki, certificate)
                with closing(http.client.HTTPSConnection(host, HTTPS_PORT, context=context, **options)) as client:
                    yield f"https {host} with certificate {certificate}", client

    def call(self, method: str, path: str, body: Any = None, tokens: tuple[str, ...] = tuple(MANAGEMENT)) -> Any:
        """Sends a request in any way that works. Returns `None` if there is none."""
        for _, client in self.clients(SETUP_ROUTES):
            for token in tokens:
                status, text = send(client, method, path, body and json.dumps(body), token)
                if status == 200:
                    return json.loads(text or "true")
        return None

    def allowed(self, domain: str, has_own_routes: bool) -> set[str]:
        """Everything that a client can do, as `ACTION | CLIENT | TOKEN`, followed by the path for Tidings' own routes."""
        done = set()
        requests = [(name, "", *request) for name, request in REQUESTS.items()]
        for path, (name, text) in OWN_ROUTES.items() if has_own_routes else []:
            requests.append((name, f" | {path}", "POST" if "control" in path else "GET", path, None, text))
        for who, client in self.clients(ROUTES):
            if send(client, "GET", "/v1/status/peers", None, "")[0] == 0:
                continue
            for token_name, token in TOKENS.items():
                for name, suffix, method, path, body, text in requests:
                    status, response = send(client, method, path, body, token)
                    if status == 200 and text in response:
                        done.add(f"{name} | {who} | {token_name}{suffix}")
        for host, source in ROUTES:
            done |= {f"dns | {host} {port} | none" for port in DNS_PORTS if resolves(host, port, source, domain)}
        return done


@contextmanager
def running(command: list[str], variables: dict[str, str], directory: Path, ready: str) -> Iterator[Agent]:
    agent = Agent(command, variables, directory, ready)
    try:
        yield agent
    finally:
        agent.process.kill()
        agent.process.wait()


def resolves(host: str, port: int, source: str, domain: str) -> bool:
    labels = f"web.service.{domain}".rstrip(".").split(".")
    query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + b"".join(bytes([len(it)]) + it.encode() for it in labels)
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(30)
        try:
            client.bind((source, 0))
            client.connect((host, port))
            client.send(query + struct.pack(">B2H", 0, 1, 1))
            return struct.unpack(">6H", client.recv(512)[:12])[3] > 0
        except ConnectionRefusedError:
            return False
