"""The applications on a test host. Each observation is a line of JSON: the time, the subject and the value.

Usage: clients.py web | heartbeats | lookups | writer | catalogs | registration | call PORT METHOD PATH [BODY]
"""

import functools
import http.client
import json
import os
import socket
import ssl
import struct
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any


@functools.cache
def connection(port: int) -> http.client.HTTPSConnection:
    context = ssl.create_default_context(cafile=os.environ["CONSUL_CACERT"])
    if certificate := os.environ["CONSUL_CLIENT_CERT"]:
        context.load_cert_chain(certificate, os.environ["CONSUL_CLIENT_KEY"])
    return http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=10)


def call(port: int, method: str, path: str, body: str = "") -> Any:
    try:
        connection(port).request(method, f"/v1/{path}", body or None, {"X-Consul-Token": os.environ["CONSUL_HTTP_TOKEN"]})
        response = connection(port).getresponse()
        text = response.read().decode()
    except OSError:
        connection(port).close()
        raise
    assert response.status == 200, f"{response.status} {text}"
    return json.loads(text or "null")


def dns_port() -> int:
    """Stands in for dnsmasq, by following its configuration."""
    return int(Path("/etc/dnsmasq.d/consul").read_text().split("#")[1])


def resolve(name: str) -> list[str]:
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.consul.".split("."))
    query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1)
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(10)
        udp.connect(("127.0.0.1", dns_port()))
        udp.send(query)
        response = udp.recv(4096)
    # An A record with a compressed name has 16 bytes, and ends with the address.
    return sorted(socket.inet_ntoa(response[len(query) + 16 * n + 12:][:4]) for n in range(response[7]))


def passing(port: int, service: str, parameters: str = "") -> list[str]:
    entries = call(port, "GET", f"health/service/{service}?passing{parameters}")
    return sorted(it["Service"]["Address"] or it["Node"]["Address"] for it in entries)


def observe(subject: str, read: Callable[..., object], *arguments: object) -> None:
    try:
        value = read(*arguments)
    except Exception as error:
        value = f"{type(error).__name__}: {error}"
    print(json.dumps([time.monotonic(), subject, value]), flush=True)


def lookups() -> None:
    for name in ["web", "cache", "worker", "mail", "billing", "checked", "unchecked"]:
        observe(f"{name}.service", resolve, f"{name}.service")
    observe("frontend.query", resolve, "frontend.query")
    # The host's HTTP lookups move together with its DNS. Like a restarted program, they keep no connection to the old port.
    port, other = (8501, 18501) if dns_port() == 8600 else (18501, 8501)
    connection(other).close()
    observe("web.service", passing, port, "web")


def write_row() -> str:
    import psycopg

    (primary,) = resolve("primary.db.service")
    with psycopg.connect(host=primary, user="postgres", connect_timeout=10, autocommit=True) as database:
        database.execute("CREATE TABLE IF NOT EXISTS rows (n int); INSERT INTO rows VALUES (1)")
    return "written"


def catalogs() -> None:
    for system, port in [("Consul", 8501), ("Tidings", 18501)]:
        observe(system, passing, port, "db", "&tag=primary")


def is_registered_as_primary() -> bool:
    return any("primary" in it["Tags"] for it in call(8501, "GET", "agent/services").values())


def repeat(interval: float, action: Callable[[], object]) -> None:
    while True:
        action()
        time.sleep(interval)


def own_port() -> int:
    return int(os.environ["CONSUL_HTTP_ADDR"].rsplit(":", 1)[1])


def web() -> None:
    """Registers itself without an initial status, and does not deregister when it stops."""
    checks = [{"TTL": "30s", "DeregisterCriticalServiceAfter": "1m"}, {"TCP": "127.0.0.1:6379", "Interval": "5s"}]
    call(own_port(), "PUT", "agent/service/register", json.dumps({"Name": "web", "Port": 80, "Checks": checks}))
    repeat(2, lambda: observe("heartbeat", call, own_port(), "PUT", "agent/check/pass/service:web:1"))


def heartbeats() -> None:
    """Feeds the TTL checks in Consul's files."""
    for check in ["service:worker", "backup"]:
        observe(check, call, own_port(), "PUT", f"agent/check/pass/{check}")


if __name__ == "__main__":
    {
        "web": web,
        "heartbeats": lambda: repeat(2, heartbeats),
        "lookups": lambda: repeat(0.2, lookups),
        "writer": lambda: repeat(0.2, lambda: observe("write", write_row)),
        "catalogs": lambda: repeat(0.05, catalogs),
        "registration": lambda: repeat(0.05, lambda: observe("primary", is_registered_as_primary)),
        "call": lambda: print(json.dumps(call(int(sys.argv[2]), *sys.argv[3:]))),
    }[sys.argv[1]]()
