"""A Consul datacenter before its migration: three servers, and two clients with a web application and Patroni.

Each host is a set of namespaces with its own /etc and /var. All hosts share the working directory.
"""

import json
import shlex
import subprocess
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

CLIENTS = Path(__file__).resolve().with_name("clients.py")
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"))
TOKENS = {name: str(uuid.uuid4()) for name in ["operator", "agent", "lookup", "web", "patroni", "remote"]}
TLS = "/etc/consul.d/tls"
POLICIES = {
    "agent": 'node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }',
    "lookup": 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }',
    "patroni": 'key_prefix "service/db/" { policy = "write" } session_prefix "" { policy = "write" } service "db" { policy = "write" }',
    "elsewhere": 'key_prefix "" { policy = "write" }',
}


def shell(script: str, *prefix: str) -> str:
    done = subprocess.run([*prefix, "bash", "-eo", "pipefail", "-c", script], text=True, capture_output=True, timeout=180)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def until(what: str, holds: Callable[[], object]) -> None:
    end, last = time.monotonic() + 120, None
    while time.monotonic() < end:
        try:
            if holds():
                return
        except AssertionError as error:
            last = error
        time.sleep(0.5)
    raise TimeoutError(f"{what} (last error: {last})")


def variables(token: str) -> str:
    return (f"CONSUL_HTTP_ADDR=https://127.0.0.1:8501\nCONSUL_HTTP_TOKEN={TOKENS[token]}\nCONSUL_CACERT={TLS}/ca.pem\n"
            f"CONSUL_CLIENT_CERT={TLS}/cert.pem\nCONSUL_CLIENT_KEY={TLS}/key.pem\n")


class Host:
    def __init__(self, number: int, gossip_key: str, python: Path) -> None:
        self.name, self.ip, self.is_server, self.python = f"host{number}", f"10.0.0.{number}", number <= 3, python
        holder = subprocess.Popen(["unshare", "--net", "--mount", "--uts", "sh", "-c", "echo; exec sleep infinity"],
                                  stdout=subprocess.PIPE)
        assert holder.stdout and holder.stdout.readline()
        self.enter = ["nsenter", f"--target={holder.pid}", "--net", "--mount", "--uts", "--wd"]
        shell(f"ip link add {self.name} up master hosts type veth peer name eth0 netns {holder.pid}")
        users = {"root": 0, "consul": 900, "postgres": 901}
        self.write("etc/passwd", "".join(f"{name}:x:{n}:{n}::/var/lib/patroni:\n" for name, n in users.items()))
        self.write("etc/group", "".join(f"{name}:x:{n}:\n" for name, n in users.items()))
        self.write("etc/hosts", f"127.0.0.1 localhost {self.name}\n")
        self.write("etc/dnsmasq.d/consul", "server=/consul/127.0.0.1#8600\n")
        certificate = f"dc1-{'server' if self.is_server else 'client'}-consul-0"
        self.run(f"""
            hostname {self.name}
            ip address add {self.ip}/24 dev eth0; ip link set eth0 up; ip link set lo up
            mkdir -p {self.name}/{{etc/tidings,var/log,var/lib,{TLS}}}
            cp -a /etc/alternatives {self.name}/etc
            mount --bind {self.name}/etc /etc; mount --bind {self.name}/var /var; mount -t tmpfs none /var/lib
            cp consul-agent-ca.pem {TLS}/ca.pem; cp {certificate}.pem {TLS}/cert.pem; cp {certificate}-key.pem {TLS}/key.pem
            chown -R consul {TLS}
        """)
        self.configure_consul(gossip_key)
        self.write("etc/systemd/system/tidings.service", "")
        self.start("dnsmasq", "sleep infinity")
        self.start("consul", "consul agent -config-dir=/etc/consul.d", "User=consul")

    def configure_consul(self, gossip_key: str) -> None:
        tokens = {"agent": TOKENS["agent"], "default": TOKENS["lookup"]}
        config: dict[str, object] = {
            "data_dir": "/var/lib/consul", "bind_addr": self.ip, "encrypt": gossip_key, "disable_update_check": True,
            "retry_join": ["10.0.0.1:8301", "10.0.0.2", "10.0.0.3"], "retry_interval": "1s",
            "ports": {"http": -1, "https": 8501},
            "ca_file": f"{TLS}/ca.pem", "cert_file": f"{TLS}/cert.pem", "key_file": f"{TLS}/key.pem",
            "verify_incoming": True, "verify_outgoing": True, "verify_server_hostname": True,
            "acl": {"enabled": True, "default_policy": "deny", "tokens": tokens},
        }
        if self.is_server:
            tokens["master"] = TOKENS["operator"]
            config |= {"server": True, "bootstrap_expect": 3, "performance": {"raft_multiplier": 3}}
        else:
            check = {"tcp": f"{self.ip}:6379", "interval": "1s"}
            config["service"] = {"name": "cache", "port": 6379, "token": TOKENS["agent"], "check": check}
            self.start("cache", f"{self.python} -m http.server -d /var/lib/cache 6379")
        self.write("etc/consul.d/consul.json", json.dumps(config))

    def start_patroni(self) -> None:
        self.write("etc/patroni/config.yml", json.dumps({
            "scope": "db", "name": self.name,
            "consul": {"url": "https://127.0.0.1:8501", "token": TOKENS["patroni"], "cacert": f"{TLS}/ca.pem", "verify": True,
                       "cert": f"{TLS}/cert.pem", "key": f"{TLS}/key.pem", "register_service": True, "service_check_interval": "1s"},
            "restapi": {"listen": f"{self.ip}:8008", "connect_address": f"{self.ip}:8008"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9}, "initdb": [{"locale": "C"}, {"encoding": "UTF8"}, "no-sync"]},
            "postgresql": {
                "listen": f"{self.ip}:5432", "connect_address": f"{self.ip}:5432",
                "data_dir": "/var/lib/patroni/data", "bin_dir": str(POSTGRES), "basebackup": {"checkpoint": "fast"},
                "pg_hba": ["host all,replication all 10.0.0.0/24 trust"],
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replica"}},
                "parameters": {"unix_socket_directories": "/var/lib/patroni", "fsync": "off", "shared_buffers": "16MB"},
            },
        }))
        self.start("patroni", f"{self.python} -m patroni /etc/patroni/config.yml", "User=postgres")

    def write(self, path: str, text: str) -> None:
        Path(self.name, path).parent.mkdir(parents=True, exist_ok=True)
        Path(self.name, path).write_text(text)

    def run(self, script: str, token: str = "operator") -> str:
        return shell(script, *self.enter, "env", *variables(token).split())

    def start(self, unit: str, command: str, setting: str = "") -> None:
        self.write(f"etc/systemd/system/{unit}.service", f"ExecStart={command}\n{setting}\n")
        self.run(f"systemctl start {unit}")

    def start_client(self, name: str, token: str = "lookup") -> None:
        self.write(f"etc/default/{name}", variables(token))
        self.start(name, f"{self.python} -B {CLIENTS} {name}", f"EnvironmentFile=/etc/default/{name}")

    def observations(self, client: str) -> list[tuple[float, str, Any]]:
        return [tuple(json.loads(line)) for line in Path(self.name, f"var/log/{client}.log").read_text().split("\n")[:-1]]

    def call(self, method: str, path: str, body: object = None, token: str = "operator", assign: str = "") -> Any:
        """Calls the agent that has Consul's port. `assign` overrides a variable."""
        words = shlex.join([str(CLIENTS), "call", "8501", method, path, "" if body is None else json.dumps(body)])
        return json.loads(self.run(f"{assign} python3 -BS {words}", token))


def create_acls(host: Host) -> None:
    for name, rules in POLICIES.items():
        host.call("PUT", "acl/policy", {"Name": name, "Rules": rules, "Datacenters": ["dc2"] if name == "elsewhere" else []})
    host.call("PUT", "acl/role", {"Name": "database", "Policies": [{"Name": "patroni"}]})
    for name, grants in {
        "agent": {"Policies": [{"Name": "agent"}]},
        "lookup": {"Policies": [{"Name": "lookup"}]},
        "web": {"ServiceIdentities": [{"ServiceName": "web"}, {"ServiceName": "db", "Datacenters": ["dc2"]}], "ExpirationTTL": "1h"},
        "patroni": {"Roles": [{"Name": "database"}]},
        "remote": {"Policies": [{"Name": "lookup"}, {"Name": "elsewhere"}]},
    }.items():
        host.call("PUT", "acl/token", {"Description": name, "SecretID": TOKENS[name], **grants})


def start(python: Path) -> list[Host]:
    """Returns the servers, followed by the clients. `python` has Patroni."""
    shell("ip link add hosts up type bridge; consul tls ca create; consul tls cert create -server; consul tls cert create -client")
    key = shell("consul keygen").strip()
    servers = [Host(number, key, python) for number in (1, 2, 3)]
    until("Consul has ACLs", lambda: all(host.call("GET", "acl/policies") for host in servers))
    create_acls(servers[0])
    clients = [Host(number, key, python) for number in (4, 5)]
    servers[0].call("POST", "query", {"Name": "frontend", "Service": {"Service": "web", "OnlyPassing": True}})
    check = {"Name": "up", "ServiceID": "billing", "Status": "passing", "Definition": {"TCP": "10.0.0.99:443", "Interval": "10s"}}
    servers[0].call("PUT", "catalog/register",
                    {"Node": "mainframe", "Address": "10.0.0.99", "Service": {"Service": "billing", "Port": 443}, "Check": check})
    for host in clients:
        until("the client has joined", lambda: host.call("GET", "acl/token/self") and host.call("GET", f"catalog/node/{host.name}"))
        host.start_client("web", "web")
        host.start_patroni()
    for service in ["web", "cache", "db"]:
        until(f"{service} is up", lambda: len(servers[0].call("GET", f"health/service/{service}?passing")) == 2)
    return servers + clients
