"""A cluster with encrypted gossip, required TLS, default deny and tokens only in the store.

Each host has a loopback address and a directory. Shell functions stand in for systemd and the `tidings` group.

In the mode `bundles`, `tidings init` and `tidings setup` write the configuration, which also has their two tokens.
Prometheus then watches the cluster, and `monitor.py` compares its alerts with what the clients see.
"""

import contextlib
import json
import os
import re
import shutil
import sys
import textwrap
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hosts import Cluster, call, instances, run, until
from monitor import Monitor

IS_CONSUL = sys.argv[2] == "consul"
HAS_BUNDLES = sys.argv[2] == "bundles"
DNS_TOKEN = "d0500000-1111-4222-8333-444455556666"
LOOKUP = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
SHELL = r"""
install() { command install "${@/#tidings/root}"; }
sudo() { env -u TIDINGS_HTTP_TOKEN_FILE "$@"; }
systemctl() {
  case $1 in
    start) (flock 9; echo $BASHPID > $HOST/pid; exec tidings agent $FLAGS) 9> $HOST/lock >> $HOST.log 2>&1 & ;;
    stop) kill -INT "$(cat $HOST/pid)"; flock $HOST/lock true ;;
    kill) kill -KILL "$(cat $HOST/pid)"; flock $HOST/lock true ;;
    reload) eval "$RELOAD" ;;
  esac
}
"""


def documented(page: str, text: str, **placeholders: str) -> str:
    """The first shell block, prompt or quoted command on a page of the manual that contains this text."""
    source = (Path(__file__).resolve().parents[2] / "docs" / page).read_text()
    patterns = [r"(?s)```sh\n(.*?)```", r"(?m)^\$ (.*\n)", r"`(tidings [^`]*)`"]
    script = next(textwrap.dedent(it) for pattern in patterns for it in re.findall(pattern, source) if text in it)
    for name, value in placeholders.items():
        assert name in script, script
        script = script.replace(name, value)
    return script


def create_ca(site: Cluster) -> None:
    if HAS_BUNDLES:
        run(site, site.tidings, "init", "-servers=127.0.0.1,127.0.0.2,127.0.0.3", "cluster")
        for link, target in [("consul-agent-ca.pem", "ca.pem"), ("consul-agent-ca-key.pem", "ca-key.pem")]:
            (site.folder / link).symlink_to(f"cluster/{target}")
        return
    run(site, "sh", "-ec", 'rm -f consul-agent-ca*; "$0" tls ca create; cp consul-agent-ca.pem ca.pem', site.tidings)


class Host:
    def __init__(self, site: Cluster, number: int, is_server: bool) -> None:
        self.site, self.name, self.ip, self.is_server = site, f"n{number}", f"127.0.0.{number}", is_server
        self.root = site.folder / self.name
        self.etc, self.data = self.root / "config", self.root / "data"
        (self.etc / "tls").mkdir(parents=True)
        self.data.mkdir()

    def provision(self, dns_token: str) -> None:
        self.configure(dns_token)
        if HAS_BUNDLES:
            self.setup()
            return
        self.issue_certificate()
        self.run("cp ca.pem server.pem server.key /etc/tidings/tls/")
        self.replace_rpc_key()
        (self.data / "keyring").write_text(json.dumps([self.site.key]))

    def setup(self) -> None:
        self.run(f"tidings setup -dir=$HOST cluster/{self.ip if self.is_server else 'client'}.bundle")

    def first_token(self) -> str:
        """The command that prints the store's first management token."""
        if not HAS_BUNDLES:
            return "tidings acl bootstrap"
        assert "no longer allowed" in self.run("! tidings acl bootstrap")
        return "tidings acl token create -token-file=cluster/operator.token -policy-name=global-management"

    def configure(self, dns_token: str) -> None:
        ca, cert, key = (str(self.etc / "tls" / it) for it in ["ca.pem", "server.pem", "server.key"])
        config: dict[str, Any] = {"node_name": self.name, "data_dir": str(self.data), "rejoin_after_leave": True,
                                  "retry_join": [f"127.0.0.{it}" for it in range(1, 6)], "retry_interval": "1s"}
        if HAS_BUNDLES:
            # Lookups must depend on the store's tokens, as in the other modes.
            config = {"node_name": self.name, "bind": self.ip, "dns_token": dns_token, "access": {"token": {"anonymous": {}}}}
        elif IS_CONSUL:
            config |= {"bind_addr": self.ip, "client_addr": self.ip, "encrypt": self.site.key,
                       "ca_file": ca, "cert_file": cert, "key_file": key,
                       "verify_incoming": True, "verify_outgoing": True, "verify_server_hostname": True,
                       "acl": {"enabled": True, "default_policy": "deny", "tokens": {"dns": dns_token}}}
            config |= {"server": True, "bootstrap_expect": 3} if self.is_server else {}
            (self.etc / "overlay.hcl").write_text(f'accept_gossip_encryption = true\ndata_dir = "{self.data}"')
        else:
            config |= {"bind": self.ip, "http_addr": self.ip, "dns_addr": self.ip, "rpc_addr": f"{self.ip}:7373",
                       "keyring_file": str(self.data / "keyring"), "snapshot_path": str(self.data / "snapshot"),
                       "store_tls": "require", "store_tls_ca_file": ca, "store_tls_cert_file": cert,
                       "store_tls_key_file": key, "store_tls_require_client_cert": True,
                       "access": {"api": True}, "dns_token": dns_token}
            if self.is_server:
                (self.etc / "store.hcl").write_text("store = 3")
        (self.etc / "agent.json").write_text(json.dumps(config))

    def run(self, script: str, check: bool = True) -> str:
        """Runs a script as the operator, in a working directory that all hosts share."""
        for path, own in [("/etc/tidings", self.etc), ("/var/lib/tidings", self.data), ("/var/backups/tidings", ".")]:
            script = script.replace(path, str(own))
        variables = {"HOST": str(self.root), "CONSUL_HTTP_ADDR": f"{self.ip}:8500",
                     "PATH": f"{Path(self.site.tidings).parent}:{os.environ['PATH']}"}
        variables |= {"TIDINGS_HTTP_TOKEN_FILE": "root.token"} if (self.site.folder / "root.token").exists() else {}
        if IS_CONSUL:
            variables |= {"FLAGS": f"-consul-overlay={self.etc}/overlay.hcl -config-file={self.etc}/agent.json",
                          "RELOAD": 'kill -HUP "$(cat $HOST/pid)"; sleep 0.5'}
        elif HAS_BUNDLES:
            variables |= {"FLAGS": f"-config-dir={self.etc} -data-dir={self.data}", "TIDINGS_RPC_ADDR": f"{self.data}/rpc.sock",
                          "RELOAD": "sudo tidings reload"}
        else:
            variables |= {"FLAGS": f"-config-dir={self.etc}", "TIDINGS_RPC_ADDR": f"{self.ip}:7373",
                          "RELOAD": "env -u TIDINGS_HTTP_TOKEN_FILE tidings reload $FLAGS"}
        done = run(self.site, "bash", "-ec", SHELL + script, check=check, **variables)
        return done.stdout + done.stderr

    def start(self) -> None:
        self.run("systemctl start")
        until(f"{self.name} listens", lambda: self.call("GET", "status/leader", ""))

    def call(self, method: str, path: str, token: str, body: object = None) -> tuple[int, Any]:
        return call(method, f"{self.ip}:8500/v1/{path}", body, {"X-Consul-Token": token})

    def doctor(self) -> Any:
        return json.loads(self.run("tidings doctor -format=json 2> /dev/null", check=False))

    def issue_certificate(self) -> None:
        """Puts `server.pem` and `server.key` into the working directory."""
        role = "server" if self.is_server else "client"
        self.run(f"tidings tls cert create -{role}; mv *-0.pem server.pem; mv *-0-key.pem server.key")

    def replace_rpc_key(self) -> None:
        self.run(documented("access.md", "> conf/rpc.hcl\n", **{"conf/": "/etc/tidings/"}))


class SecuredCluster:
    """Three servers and three clients. The first client looks up `web`, which runs on the other two."""

    def __init__(self, site: Cluster) -> None:
        self.site, self.dns_token, self.count = site, DNS_TOKEN, 0
        self.hosts: list[Host] = []
        self.monitor: Monitor | None = None
        create_ca(site)
        for is_server in [True] * 3 + [False] * 3:
            self.add_host(is_server).start()
        self.reader, self.owner, self.restarted = self.hosts[3:]
        self.await_redundancy()
        (bootstrap,) = (it for it in documented("acl-api.md", "bootstrap | awk").splitlines() if "awk" in it)
        bootstrap = bootstrap.replace("tidings acl bootstrap", self.reader.first_token())
        self.reader.run(f"{bootstrap}; mv operator.token root.token")
        self.acl("policy", {"Name": "lookup", "Rules": LOOKUP})
        self.acl("token", {"SecretID": DNS_TOKEN, "Policies": [{"Name": "lookup"}]})
        self.web_token = self.acl("token", {"ServiceIdentities": [{"ServiceName": "web"}]})["SecretID"]
        for host in self.owner, self.restarted:
            assert host.call("PUT", "agent/service/register", self.web_token, {"Name": "web"})[0] == 200
        self.reader.run("tidings kv put hello world")
        self.await_health()
        self.lookups: list[tuple[int, int]] = []
        self.may_fail = False
        threading.Thread(target=self.look_up, daemon=True).start()
        if HAS_BUNDLES:
            self.monitor = Monitor(site, self.reader.ip)
            self.monitor.watch("lookups", lambda: -1 not in instances(self.reader.ip, self.web_token))

    @property
    def servers(self) -> list[Host]:
        return [it for it in self.hosts if it.is_server]

    def secret(self, name: str = "root") -> str:
        return (self.site.folder / f"{name}.token").read_text().strip()

    def acl(self, kind: str, body: object) -> Any:
        status, created = self.reader.call("PUT", f"acl/{kind}", self.secret(), body)
        assert status == 200, created
        return created

    def add_host(self, is_server: bool) -> Host:
        self.count += 1
        host = Host(self.site, self.count, is_server)
        if HAS_BUNDLES and is_server and self.count > 3:
            listed = {it.stem for it in self.site.folder.glob("cluster/127.*.bundle")}
            host.run(f"tidings init -offline -add-server={host.ip} -remove-server={min(listed - {it.ip for it in self.servers})} cluster")
            self.deploy_bundles()
        host.provision(self.dns_token)
        if self.hosts and not HAS_BUNDLES:
            shutil.copy(self.hosts[0].data / "keyring", host.data)
        self.hosts.append(host)
        return host

    def deploy_bundles(self, command: str = "") -> None:
        """Runs a command that changes the bundles, and installs them."""
        self.reader.run(command)
        for host in self.hosts:
            host.setup()
        if self.monitor:
            self.monitor.prometheus.update()

    def lose(self, *hosts: Host) -> None:
        if self.monitor:
            self.monitor.has_fault = True
        for host in hosts:
            host.run("systemctl kill")
            self.hosts.remove(host)

    def restart_client(self, is_cold: bool = True) -> None:
        self.restarted.run("systemctl stop" + "; rm -f /var/lib/tidings/token-cache" * is_cold)
        self.restarted.start()
        self.await_lookups(self.restarted)

    def await_lookups(self, host: Host) -> None:
        until(f"lookups work on {host.name}", lambda: instances(host.ip, self.web_token) == (2, 2))

    def await_redundancy(self) -> None:
        until("the store has three voters", lambda: self.reader.call("GET", "status/redundancy", "")[0] == 200)

    def await_health(self) -> None:
        """Waits until every host serves its clients, and `doctor` on every host has checked that."""
        def is_healthy(host: Host) -> bool:
            report = host.doctor()
            if report["unchecked"] or any(not it["past"] for it in report["findings"]):
                raise OSError(report)
            return True

        self.await_redundancy()
        for host in self.hosts:
            self.await_lookups(host)
            until("the data is there", lambda host=host: host.call("GET", "kv/hello?raw", self.secret()) == (200, "world"))
            until(f"doctor on {host.name} finds nothing", lambda host=host: is_healthy(host))
        if self.monitor:
            self.monitor.await_quiet()

    def assert_reported(self, trouble: str, member: Host | None = None) -> None:
        """Checks that `doctor` on every other host reports a problem that has already begun."""
        for host in set(self.hosts) - {member}:
            findings = host.doctor()["findings"]
            matches = (it for it in findings if re.fullmatch(trouble, it["trouble"]))
            assert any(not member or member.name in it["members"] for it in matches), (host.name, trouble, findings)
        if self.monitor and (not member or member.is_server):
            self.monitor.hold_outage()
        elif self.monitor and trouble in ("dns", "store-requests"):
            # The job from `init` scrapes only servers, so they must report the client.
            self.monitor.has_outage = True
            self.monitor.await_alerts("TidingsMembersFailing", minutes=3)

    def look_up(self) -> None:
        while not threading.Event().wait(0.1):
            may_fail = self.may_fail
            try:
                found = instances(self.reader.ip, self.web_token)
            except OSError:
                found = (-1, -1)
            if 0 in found or not (may_fail or self.may_fail):
                self.lookups.append(found)

    @contextlib.contextmanager
    def lookups_may_fail(self) -> Iterator[None]:
        """Allows errors, but no wrong result."""
        self.may_fail = True
        yield
        self.await_lookups(self.reader)
        self.may_fail = False
