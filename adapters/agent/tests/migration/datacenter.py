"""A Consul datacenter before its migration: three servers, and two clients with a web application and Patroni.

The first client also runs Nomad. Every host has watches, a rotated gossip key, and a default token that is in no file.
"""

import json
import shlex
import uuid
from pathlib import Path
from typing import Any

from machine import Machine, shell, until

CLIENTS = Path(__file__).resolve().with_name("clients.py")
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"))
TOKENS = {name: str(uuid.uuid4()) for name in ["operator", "agent", "lookup", "web", "patroni", "nomad", "remote"]}
TLS = "/etc/consul.d/tls"
POLICIES = {
    "agent": 'node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }',
    "lookup": 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } key_prefix "config/" { policy = "read" }',
    "nomad": 'agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" } service_prefix "" { policy = "write" }',
    "patroni": 'key_prefix "service/db/" { policy = "write" } session_prefix "" { policy = "write" } service "db" { policy = "write" }',
    "elsewhere": 'key_prefix "" { policy = "write" }',
}
# Appends its input to a file of the agent's user, and to one of root.
HANDLER = "tee -a /var/spool/$0.json | sudo tee -a /var/log/$0.log"
WATCHES = [
    {"type": "service", "service": "web", "passingonly": True, "args": ["sh", "-c", HANDLER, "web-watch"]},
    {"type": "keyprefix", "prefix": "config/", "args": ["sh", "-c", HANDLER, "key-watch"]},
]
NOMAD = """
data_dir             = "/var/lib/nomad/data"
bind_addr            = "127.0.0.1"
disable_update_check = true
advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }
server { enabled = true, bootstrap_expect = 1 }
client {
  enabled           = true
  network_interface = "eth0"
  cpu_total_compute = 1000
  options           = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault", "driver.allowlist" = "raw_exec" }
}
plugin "raw_exec" {
  config { enabled = true }
}
consul {
  address   = "127.0.0.1:8501"
  ssl       = true
  ca_file   = "TLS/ca.pem"
  cert_file = "TLS/cert.pem"
  key_file  = "TLS/key.pem"
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
"""
JOB = """
job "batch" {
  group "batch" {
    network {
      port "tcp" { static = 7000 }
    }
    task "listen" {
      driver = "raw_exec"
      config {
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "7000"]
      }
      service {
        name = "unchecked"
        port = "tcp"
      }
      service {
        name = "checked"
        port = "tcp"
        check {
          type     = "tcp"
          interval = "5s"
          timeout  = "5s"
        }
      }
    }
  }
}
"""


def variables(token: str) -> str:
    return (f"CONSUL_HTTP_ADDR=https://127.0.0.1:8501\nCONSUL_HTTP_TOKEN={TOKENS[token]}\nCONSUL_CACERT={TLS}/ca.pem\n"
            f"CONSUL_CLIENT_CERT={TLS}/cert.pem\nCONSUL_CLIENT_KEY={TLS}/key.pem\n")


class Host(Machine):
    def __init__(self, number: int, gossip_key: str, python: Path) -> None:
        super().__init__(number)
        self.is_server, self.python = number <= 3, python
        self.write("etc/dnsmasq.d/consul", "server=/consul/127.0.0.1#8600\n")
        self.write("etc/sudoers", "consul ALL = NOPASSWD: /usr/bin/tee\n")
        certificate = f"dc1-{'server' if self.is_server else 'client'}-consul-0"
        self.run(f"""
            mkdir -p /etc/tidings /var/spool {TLS}
            cp consul-agent-ca.pem {TLS}/ca.pem; cp {certificate}.pem {TLS}/cert.pem; cp {certificate}-key.pem {TLS}/key.pem
            chown -R consul /var/spool {TLS}; chmod a+r {TLS}/*
        """)
        self.configure_consul(gossip_key)
        self.start("dnsmasq", "sleep infinity")
        self.start("consul", "consul agent -config-dir=/etc/consul.d", "User=consul")

    def configure_consul(self, gossip_key: str) -> None:
        tokens = {"agent": TOKENS["agent"]}
        config: dict[str, object] = {
            "data_dir": "/var/lib/consul", "bind_addr": self.ip, "encrypt": gossip_key, "disable_update_check": True,
            "retry_join": ["10.0.0.1:8301", "10.0.0.2", "10.0.0.3"], "retry_interval": "1s",
            "ports": {"https": 8501},
            "ca_file": f"{TLS}/ca.pem", "cert_file": f"{TLS}/cert.pem", "key_file": f"{TLS}/key.pem",
            "verify_incoming": True, "verify_outgoing": True, "verify_server_hostname": True,
            "acl": {"enabled": True, "default_policy": "deny", "enable_token_persistence": True, "tokens": tokens},
        }
        if self.is_server:
            tokens["master"] = TOKENS["operator"]
            config |= {"server": True, "bootstrap_expect": 3, "performance": {"raft_multiplier": 3}}
        else:
            config["services"] = [
                {"name": "cache", "port": 6379, "token": TOKENS["agent"], "check": {"tcp": f"{self.ip}:6379", "interval": "1s"}},
                {"name": "worker", "token": TOKENS["agent"], "check": {"ttl": "15s"}},
            ]
            config["check"] = {"name": "backup", "ttl": "15s", "token": TOKENS["agent"]}
            self.start("cache", f"{self.python} -m http.server -d /var/lib/cache 6379")
        self.write("etc/consul.d/consul.json", json.dumps(config))
        self.write("etc/consul.d/watches.json", json.dumps({"watches": WATCHES}))

    def reset_watches(self) -> None:
        """Forgets what the handlers saw while the datacenter was starting."""
        self.run("rm -f /var/spool/* /var/log/*-watch.log; consul reload")
        until("the watches run", lambda: self.log("web-watch") and self.log("key-watch"))

    def start_nomad(self) -> None:
        self.write("etc/nomad.d/nomad.hcl", NOMAD.replace("TLS", TLS))
        self.start("nomad", "nomad agent -config=/etc/nomad.d/nomad.hcl", "User=nomad", "KillMode=process",
                   f"Environment=CONSUL_HTTP_TOKEN={TOKENS['nomad']}")
        self.write("etc/nomad.d/batch.job", JOB)
        until("Nomad accepts the job", lambda: self.run("nomad job run -detach /etc/nomad.d/batch.job"))

    def start_patroni(self) -> None:
        self.write("etc/patroni/config.yml", json.dumps({
            "scope": "db", "name": self.name,
            "consul": {"url": "https://127.0.0.1:8501", "token": TOKENS["patroni"], "cacert": f"{TLS}/ca.pem", "verify": True,
                       "cert": f"{TLS}/cert.pem", "key": f"{TLS}/key.pem", "register_service": True, "service_check_interval": "1s"},
            "restapi": {"listen": f"{self.ip}:8008", "connect_address": f"{self.ip}:8008"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9}, "initdb": [{"locale": "C"}, {"encoding": "UTF8"}, "no-sync"]},
            "postgresql": {
                "listen": f"{self.ip}:5432", "connect_address": f"{self.ip}:5432",
                "pgpass": "/var/lib/patroni/pgpass", "data_dir": "/var/lib/patroni/data", "bin_dir": str(POSTGRES), "basebackup": {"checkpoint": "fast"},
                "pg_hba": ["host all,replication all 10.0.0.0/24 trust"],
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replica"}},
                "parameters": {"unix_socket_directories": "/var/lib/patroni", "fsync": "off", "shared_buffers": "16MB"},
            },
        }))
        self.start("patroni", f"env {self.python} -m patroni /etc/patroni/config.yml", "User=postgres", "KillMode=process",
                   # Python and its packages may be where only root can read them.
                   "AmbientCapabilities=CAP_DAC_READ_SEARCH")

    def run(self, script: str, token: str = "operator") -> str:
        return shell(script, *self.enter, "env", *variables(token).split())

    def start_client(self, name: str, token: str = "lookup") -> None:
        self.write(f"etc/default/{name}", variables(token))
        self.start(name, f"{self.python} -B {CLIENTS} {name}", f"EnvironmentFile=/etc/default/{name}")

    def observations(self, client: str) -> list[tuple[float, str, Any]]:
        return [tuple(json.loads(line)) for line in self.log(client)]

    def call(self, method: str, path: str, body: object = None, token: str = "operator", assign: str = "") -> Any:
        """Calls the agent that has Consul's port. `assign` overrides a variable."""
        words = shlex.join([str(CLIENTS), "call", "8501", method, path, "" if body is None else json.dumps(body)])
        return json.loads(self.run(f"{assign} python3 -BS {words}", token))

    def get_from_tidings(self, path: str) -> Any:
        return json.loads(self.run(f"python3 -BS {CLIENTS} call 18501 GET {path}"))


def create_acls(host: Host) -> None:
    for name, rules in POLICIES.items():
        host.call("PUT", "acl/policy", {"Name": name, "Rules": rules, "Datacenters": ["dc2"] if name == "elsewhere" else []})
    host.call("PUT", "acl/role", {"Name": "database", "Policies": [{"Name": "patroni"}]})
    for name, grants in {
        "agent": {"Policies": [{"Name": "agent"}]},
        "lookup": {"Policies": [{"Name": "lookup"}]},
        "web": {"ServiceIdentities": [{"ServiceName": "web"}, {"ServiceName": "db", "Datacenters": ["dc2"]}], "ExpirationTTL": "1h"},
        "nomad": {"Policies": [{"Name": "nomad"}]},
        "patroni": {"Roles": [{"Name": "database"}]},
        "remote": {"Policies": [{"Name": "lookup"}, {"Name": "elsewhere"}]},
    }.items():
        host.call("PUT", "acl/token", {"Description": name, "SecretID": TOKENS[name], **grants})


def start(python: Path) -> list[Host]:
    """Returns the servers, followed by the clients. `python` has Patroni."""
    shell("consul tls ca create; consul tls cert create -server; consul tls cert create -client")
    key = shell("consul keygen").strip()
    servers = [Host(number, key, python) for number in (1, 2, 3)]
    until("Consul has ACLs", lambda: all(host.call("GET", "acl/policies") for host in servers))
    create_acls(servers[0])
    clients = [Host(number, key, python) for number in (4, 5)]
    servers[0].call("POST", "query", {"Name": "frontend", "Service": {"Service": "web", "OnlyPassing": True}})
    check = {"Name": "up", "ServiceID": "billing", "Status": "passing", "Definition": {"TCP": "10.0.0.99:443", "Interval": "10s"}}
    servers[0].call("PUT", "catalog/register",
                    {"Node": "mainframe", "Address": "10.0.0.99", "Service": {"Service": "billing", "Port": 443}, "Check": check})
    servers[0].call("PUT", "kv/config/greeting", "hello")
    for host in servers + clients:
        until("the host has joined", lambda: host.call("GET", "acl/token/self") and host.call("GET", f"catalog/node/{host.name}"))
        host.run(f"consul acl set-agent-token default {TOKENS['lookup']}")
    new_key = shell("consul keygen").strip()
    for change in [f"-install={new_key}", f"-use={new_key}", f"-remove={key}"]:
        until("the gossip key is rotated", lambda: servers[0].run(f"consul keyring {change}"))
    for host in clients:
        probe = {"TCP": f"{host.ip}:6379", "Interval": "5s"}
        host.call("PUT", "agent/service/register", {"Name": "mail", "Port": 25, "Check": probe})
        host.call("PUT", "agent/check/register", {"Name": "uplink", **probe})
        host.start_client("web", "web")
        host.start_client("heartbeats", "agent")
        host.start_patroni()
    clients[0].start_nomad()
    for service, count in {"web": 2, "cache": 2, "worker": 2, "mail": 2, "db": 2, "checked": 1, "unchecked": 1}.items():
        until(f"{service} is up", lambda: len(servers[0].call("GET", f"health/service/{service}?passing")) == count)
    for host in servers + clients:
        host.reset_watches()
    return servers + clients
