"""Follows docs/production.md and docs/recovery.md from the Debian package, on hosts with real systemd. `.ci/long production` runs this.

Usage: guide.py PATH_TO_PACKAGE

Applications run throughout, and none of their requests may fail until the servers are lost.
"""

import json
import os
import re
import shutil
import sys
import tempfile
import textwrap
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "migration"))
from machine import UNITS, Machine, install, shell, until  # noqa: E402


def documented(text: str, page: str = "production.md") -> str:
    """The shell block on the page that contains this text."""
    source = (HERE.parents[1] / "docs" / page).read_text()
    (block,) = (it for it in re.findall(r"```sh\n(.*?)```", source, re.S) if text in it)
    return textwrap.dedent(block)


class Host(Machine):
    def __init__(self, number: int) -> None:
        """Boots a blank host, and installs the package."""
        shutil.rmtree(f"host{number}", ignore_errors=True)
        super().__init__(number)
        self.write("etc/sudoers", "root ALL=(ALL:ALL) ALL\n")
        self.run(f"""
            sed -i /^tidings:/d /etc/passwd /etc/group
            mkdir -p /run/upper /run/work /var/lib/dpkg
            mount -t overlay -o lowerdir=/usr,upperdir=/run/upper,workdir=/run/work none /usr
            dpkg --force-depends --install tidings.deb
            cp /usr/lib/systemd/system/tidings.service {UNITS}; systemctl daemon-reload
        """)

    def run(self, script: str) -> str:
        return shell(f"exec 2>&1\n{script}", *self.enter)

    def fails(self, command: str, message: str) -> None:
        printed = self.run(f"! {command}")
        assert message in printed, printed

    def setup(self, directory: str = "cluster") -> str:
        server, client = documented("setup client.bundle").splitlines()
        is_server = Path(directory, f"{self.ip}.bundle").exists()
        printed = self.run(f"cd {directory}\n{server.replace('10.0.0.1', self.ip) if is_server else client}")
        with open("setup.log", "a") as log:
            log.write(f"--- {self.name}\n{printed}")
        return printed

    def restore(self, backup: str) -> None:
        assert "Restored" in self.run(documented("restore -data-dir", "recovery.md").replace("FILE", backup))
        self.setup()

    def lose(self) -> None:
        shell(f"ip link delete {self.name}")
        self.destroy()


class Guide:
    def __init__(self) -> None:
        self.laptop = Host(100)
        self.hosts = {number: Host(number) for number in (11, 1, 2, 3, 12)}
        self.applications: list[Host] = []

    def operate(self, script: str) -> str:
        return self.laptop.run(f"source cluster/operator.env\n{script}")

    def deploy(self) -> None:
        for host in self.hosts.values():
            printed = host.setup()
            assert "Reloaded" in printed and "Warning" not in printed, printed

    def add(self, number: int) -> str:
        self.hosts[number] = Host(number)
        return self.hosts[number].setup()

    def await_voters(self, count: int) -> None:
        until("the store is complete", lambda: f"can lose {count // 2} of its {count} voters" in self.operate("tidings store status"))

    def create(self) -> None:
        self.laptop.run(documented("init -servers") + "cp -a cluster first")
        printed = [host.setup() for host in self.hosts.values()]
        assert ["Working: the store" in it for it in printed] == [False] * 3 + [True] * 2, printed
        assert "Warning" not in "".join(printed), printed
        assert "No problems found (5 of 5" in self.laptop.run(documented("source cluster"))
        assert self.operate(documented("kv put hello")).endswith("world\n")
        self.operate(documented("acl policy create"))
        self.hosts[11].run("tidings register -token-file=web.token -name=web -port=80")
        self.applications = [self.hosts[1], self.hosts[11]]
        for host in self.applications:
            until("web is known", lambda host=host: "host11" in host.run("tidings service web"))
            host.start("clients", f"/usr/bin/python3 -B {HERE}/clients.py {Path.cwd()}/web.token")
            host.start("lock", f"/usr/bin/tidings lock -token-file={Path.cwd()}/web.token web/lock-{host.name} sleep infinity")

    def permissions(self) -> None:
        host = self.hosts[2]
        files = "/etc/tidings/{00-cluster.hcl,setup,setup/cert-and-key.pem} /var/lib/tidings/keyring /var/backups/tidings"
        modes = host.run(f"stat -c %U:%G:%a {files}").split()
        assert modes == [f"root:tidings:{it}" for it in (640, 750, 640)] + [f"tidings:tidings:{it}" for it in (600, 700)], modes
        host.run("sudo tidings members; sudo tidings store status; systemctl reload tidings; systemctl is-enabled tidings")
        for command in ["sudo -u nomad tidings members", "tidings members -token-file=web.token", "CONSUL_HTTP_TOKEN=a tidings members",
                        "tidings members -rpc-addr=127.0.0.1:7373", "tidings members -rpc-auth=a",
                        "TIDINGS_HTTP_ADDR=127.0.0.1:1 tidings members"]:
            host.fails(command, "refused")
        host.start("second", "/usr/bin/tidings agent -node=second -bind=127.0.0.1:7000")
        until("the default address wins", lambda: host.run("tidings members").startswith("second"))
        host.run("systemctl stop second")
        host.fails("tidings kv put a b", "Permission denied")
        host.fails("tidings acl bootstrap", "no longer allowed")
        host.fails("tidings setup cluster/10.0.0.1.bundle", "for another server")
        self.hosts[12].fails("tidings setup cluster/10.0.0.1.bundle", "does not have that address")
        host.fails("sudo -u nomad tidings setup - < cluster/10.0.0.2.bundle", "needs root")
        assert host.setup().startswith("Already installed")
        self.laptop.run("sudo -u nomad tidings setup -dir=/var/tmp/agent - < cluster/client.bundle")

    def monitoring(self) -> None:
        self.laptop.run("echo prometheus:x:950: >> /etc/group; mkdir /etc/prometheus; cd cluster\n" + documented("-g prometheus")
                        + "cp prometheus/tidings.yml /etc/prometheus/prometheus.yml")
        self.laptop.start("prometheus", "/usr/bin/prometheus --config.file=/etc/prometheus/prometheus.yml")

        def values() -> list[str]:
            found = self.laptop.run("promtool query instant -o json http://127.0.0.1:9090 tidings_store_backups_failing")
            return sorted(it["value"][1] for it in json.loads(found))

        self.hosts[2].run("chown root /var/backups/tidings; systemctl reload tidings")
        until("Prometheus sees the failure", lambda: values() == ["0", "0", "1"])
        self.hosts[12].fails("tidings doctor", "Scheduled backups are failing")
        self.hosts[2].setup()
        self.laptop.run("systemctl stop prometheus")

    def replace_server(self) -> None:
        self.operate(documented("-add-server"))
        old = self.hosts.pop(3)
        self.add(4)
        self.deploy()
        old.run(documented("tidings leave"))
        old.lose()

    def renew(self) -> None:
        served = "openssl s_client -connect 10.0.0.1:8501 < /dev/null 2> /dev/null | openssl x509"
        before = self.operate(served)
        self.operate(documented("init -renew"))
        self.deploy()
        assert before != self.operate(served)

    def replace_ca(self) -> None:
        for stage in documented("-replace-ca=install").splitlines():
            self.operate(stage)
            self.deploy()
        self.laptop.fails("tidings nodes -http-addr=https://10.0.0.1:8501 -http-ca-file=first/ca.pem", "certificate")
        self.hosts[12].fails("tidings setup first/client.bundle", "already has generation")

    def rotate(self) -> None:
        self.add(13)
        absent = self.hosts[13]
        absent.run("systemctl stop tidings")
        self.operate(documented("keys -rotate"))
        absent.run("systemctl start tidings")
        printed = absent.setup()
        assert "retired gossip key" in printed and "Working: the store" in printed, printed
        self.deploy()

    def grow_and_shrink(self) -> None:
        self.operate("tidings init -add-server=10.0.0.5 -add-server=10.0.0.12 cluster")
        self.add(5)
        assert "becomes a server" in self.hosts[12].setup()
        self.deploy()
        self.await_voters(5)
        self.operate("tidings init -remove-server=10.0.0.5 -remove-server=10.0.0.12 cluster")
        removed = [self.hosts.pop(5), self.hosts.pop(12)]
        self.deploy()
        for host in removed:
            host.run(documented("tidings leave"))
            host.lose()

    def lose_servers(self) -> None:
        servers = [1, 2, 4]
        for number in servers:
            self.hosts[number].write("etc/tidings/backups.hcl", 'backup_interval = "1s"')
            self.hosts[number].run("systemctl reload tidings")
        time.sleep(3)
        shutil.copy(max(Path().glob("host*/var/backups/tidings/*.snap"), key=lambda it: it.name), "latest.snap")
        self.applications = [self.hosts[11]]
        for number in servers:
            self.hosts.pop(number).lose()

        # Automation rebuilds the servers while no client can tell them of the old store.
        shell("ip link set host11 nomaster; ip link set host13 nomaster")
        assert all(["creates no empty store" in self.add(number) for number in servers])
        time.sleep(20)
        self.hosts[1].fails("tidings store status", "a new store is not allowed")
        for number in servers:
            self.hosts.pop(number).lose()
        shell("ip link set host11 master hosts; ip link set host13 master hosts")

        first = self.hosts[1] = Host(1)
        first.restore("latest.snap")
        until("the client is listed", lambda: "host11" in first.run("sudo tidings members"))
        remove = documented("force-leave NAME", "recovery.md").strip()
        for number in servers:
            printed = first.run(remove.replace("NAME", f"host{number}") + " || true" * (number == 1))
            assert number != 1 or "host1 is alive" in printed, printed
        for number in servers[1:]:
            self.add(number)
        self.laptop.run("ip neighbor flush all")
        until("the application has its store", lambda: self.hosts[11].log("clients")[-6:].count("store ok") == 3)
        assert self.operate("tidings kv get hello") == "world\n"

    def follow(self) -> None:
        for step in [self.create, self.permissions, self.monitoring, self.replace_server, self.renew, self.replace_ca,
                     self.grow_and_shrink, self.rotate, self.lose_servers]:
            step()
            self.await_voters(3)
            until("doctor finds nothing", lambda: self.operate("tidings doctor"))
            has_outage = step == self.lose_servers
            for host in self.applications:
                done = len(host.log("clients"))
                until("the application makes progress", lambda host=host, done=done: len(host.log("clients")) > done + 2)
                if not has_outage:
                    host.run("systemctl is-active lock")
            lines = [line for host in self.applications for line in host.log("clients")]
            failed = [line for line in lines if ("lookup failed" if has_outage else "failed") in line]
            assert not failed, f"{step.__name__}: {failed}"
            print(f"{step.__name__}: {2 * sum(it.endswith(' ok') for it in lines)} successful requests so far", flush=True)


if __name__ == "__main__":
    assert os.getpid() == 1, "run this with `.ci/long production`"
    package = Path(sys.argv[1]).resolve()
    os.chdir(tempfile.mkdtemp(prefix="tidings-production-", dir="/tmp"))
    shutil.copy(package, "tidings.deb")
    os.environ["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
    print(f"The logs are in {os.getcwd()}", flush=True)
    install({}, None)
    Guide().follow()
