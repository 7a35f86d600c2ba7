"""Follows docs/production.md and docs/recovery.md from the Debian package, on hosts with real systemd.

Usage: guide.py PATH_TO_PACKAGE

`.ci/long production` runs this. Applications run throughout. No lookup may fail, and store requests only in a declared outage.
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


def documented(text: str, page: str = "production.md", language: str = "sh") -> str:
    """The code block on the page that contains this text."""
    source = (HERE.parents[1] / "docs" / page).read_text()
    (block,) = (it for it in re.findall(rf"```{language}\n(.*?)```", source, re.S) if text in it)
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

    def setup(self, directory: str = "cluster", flags: str = "") -> str:
        server, client = documented("setup client.bundle").replace("setup ", f"setup {flags} ").splitlines()
        is_server = Path(directory, f"{self.ip}.bundle").exists()
        printed = self.run(f"cd {directory}\n{server.replace('10.0.0.1', self.ip) if is_server else client}")
        with open("setup.log", "a") as log:
            log.write(f"--- {self.name}\n{printed}")
        return printed

    def restore(self, backup: str) -> None:
        assert "Restored" in self.run(documented("restore -data-dir", "recovery.md").replace("FILE", backup))
        self.setup()

    def rejects(self, token_file: str) -> None:
        self.fails(f"tidings kv get -token-file={token_file} hello", "ACL not found")

    def lose(self) -> None:
        shell(f"ip link delete {self.name}")
        self.destroy()


class Guide:
    def __init__(self) -> None:
        self.laptop = Host(100)
        self.hosts = {number: Host(number) for number in (11, 1, 2, 3, 12)}
        self.applications: list[Host] = []
        self.has_outage = False

    @property
    def servers(self) -> list[Host]:
        return [it for it in self.hosts.values() if Path(f"cluster/{it.ip}.bundle").exists()]

    def leader(self) -> Host:
        status = self.servers[0].run("tidings store status")
        (leader,) = (it for it in self.servers if re.search(f"^{it.name} +leader", status, re.M))
        return leader

    def operate(self, script: str) -> str:
        return self.laptop.run(f"source cluster/operator.env\n{script}")

    def deploy(self, hosts: list[Host] | None = None) -> None:
        for host in hosts or self.hosts.values():
            printed = host.setup()
            expected = "\nNothing has changed" if printed.startswith("Already installed") else "Reloaded"
            assert expected in printed and "Warning" not in printed, printed
        until("no host lags", lambda: self.operate(documented("-require-installed")))

    def prune(self) -> None:
        """A host that has left counts as lagging when tokens or the CA are replaced."""
        for line in self.operate("tidings members -status=left").splitlines():
            self.operate(f"tidings force-leave -prune {line.split()[0]}")

    def add(self, number: int, flags: str = "") -> str:
        self.hosts[number] = Host(number)
        return self.hosts[number].setup(flags=flags)

    def start_application(self, host: Host) -> None:
        """Starts a client with an empty log, and a lock holder."""
        host.run("systemctl stop clients lock || true; rm -f /var/log/clients.log")
        until("web is known", lambda: "host11" in host.run("tidings service web"))
        host.start("clients", f"/usr/bin/python3 -B {HERE}/clients.py {Path.cwd()}/web.token")
        self.start_lock(host)

    def start_lock(self, host: Host) -> None:
        host.start("lock", f"/usr/bin/tidings lock -token-file={Path.cwd()}/web.token web/lock-{host.name} sleep infinity")
        until("the lock is held", lambda: host.run("pgrep -x sleep"))

    def stop_applications(self) -> None:
        for host in self.applications:
            host.run("systemctl stop clients lock")
        self.applications = []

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
            self.start_application(host)

    def permissions(self) -> None:
        host = self.hosts[2]
        files = "/etc/tidings/{00-cluster.hcl,setup,setup/cert-and-key.pem} /var/lib/tidings/keyring /var/backups/tidings"
        modes = host.run(f"stat -c %U:%G:%a {files}").split()
        assert modes == [f"root:tidings:{it}" for it in (640, 750, 640)] + [f"tidings:tidings:{it}" for it in (600, 700)], modes
        host.run("sudo tidings members; sudo tidings store status; systemctl reload tidings; systemctl is-enabled tidings")
        for command in ["sudo -u nomad tidings members", "tidings members -rpc-addr=127.0.0.1:7373", "TIDINGS_HTTP_ADDR=127.0.0.1:1 tidings members"]:
            host.fails(command, "refused")
        host.fails("tidings keys -list -token-file=web.token", "Permission denied")
        host.fails("CONSUL_HTTP_TOKEN=a tidings members", "$CONSUL_HTTP_TOKEN")
        host.fails("tidings members -rpc-auth=a", "takes no RPC key")
        host.start("second", "/usr/bin/tidings agent -node=second -bind=127.0.0.1:7000", "User=nomad")
        until("its owner reaches it", lambda: host.run("sudo -u nomad tidings members").startswith("second"))
        assert "host11" in host.run("tidings members")
        host.run("systemctl stop second")
        host.fails("tidings kv put a b", "Permission denied")
        host.fails("tidings acl bootstrap", "no longer allowed")
        host.fails("tidings setup cluster/10.0.0.1.bundle", "for another server")
        self.hosts[12].fails("tidings setup cluster/10.0.0.1.bundle", "does not have that address")
        host.fails("sudo -u nomad tidings setup - < cluster/10.0.0.2.bundle", "needs root")
        assert host.setup().startswith("Already installed")
        self.laptop.run("sudo -u nomad tidings setup -dir=/var/tmp/agent - < cluster/client.bundle")

    def repeat_setup(self) -> None:
        """A reload drops what was set at run time, so a repeated `setup` must not cause one."""
        host, write = self.hosts[12], "tidings kv put web/without-token value"
        host.run("""
            tidings acl set-agent-token -token-file=cluster/operator.token default "$(cat web.token)"
            tidings tags -set role=canary
        """)
        printed = host.setup(flags="-wait=1m")
        host.run(write)
        for observer in host, self.hosts[2]:
            until("the tag is known", lambda it=observer: "host12" in it.run("tidings members -tag role=canary"))
        assert printed.startswith("Already installed") and "\nNothing has changed" in printed, printed
        host.run("systemctl reload tidings")
        host.fails(write, "Permission denied")
        assert "canary" not in host.run("tidings members -name=host12")

    def duplicate_hostname(self) -> None:
        """`doctor` reports the conflict for minutes afterward, so this step is the last."""
        twin = Host(16)
        twin.run(f"hostname {self.servers[0].name}")
        twin.fails("tidings setup -wait=30s cluster/client.bundle", "hostname is unique")
        twin.lose()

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
        self.add(4, "-wait=1m")
        for host in self.hosts.values():
            host.setup()
        old.run(documented("tidings leave"))
        self.deploy()
        until("doctor finds nothing", lambda: self.operate("tidings doctor"))

        # Nobody has wiped the old server's disk.
        old.run("systemctl start tidings")
        until("the old server is back", lambda: "host3" in self.operate("tidings members -status=alive"))
        until("doctor names it", lambda: "host3 (unlisted-server)" in self.hosts[12].run("! tidings doctor"))
        old.run(documented("tidings leave"))
        old.lose()

    def move_server(self) -> None:
        """Gives a follower another address, and then its old one."""
        leader = self.leader()
        host = next(it for it in self.servers if it != leader and it not in self.applications)
        for ip in "10.0.0.6", host.ip:
            self.operate(documented("-add-server").replace("=10.0.0.4", f"={ip}").replace("=10.0.0.3", f"={host.ip}"))
            host.run(f"ip address delete {host.ip}/24 dev eth0; ip address add {ip}/24 dev eth0")
            host.ip = ip
            printed = host.setup(flags="-wait=1m")
            assert "Warning" not in printed, printed
            assert host.run("tidings kv get -token-file=cluster/operator.token hello") == "world\n"
            self.deploy()
            until("clients know the address", lambda ip=ip: f"{ip}:7946" in self.hosts[12].run(f"tidings members -name={host.name}"))
            assert self.operate(f"tidings kv get -http-addr=https://{ip}:8501 hello") == "world\n"
            self.await_voters(3)

    def renew(self) -> None:
        served = "openssl s_client -connect 10.0.0.1:8501 < /dev/null 2> /dev/null | openssl x509"
        for flag, hosts in ("-renew-https", self.servers), ("-renew", list(self.hosts.values())):
            before = self.operate(served)
            self.operate(documented(f"init {flag} cluster"))
            self.laptop.fails(documented("-require-installed"), "host1")
            self.deploy(hosts)
            assert before != self.operate(served)

    def replace_ca(self) -> None:
        self.prune()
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
        self.hosts[5] = Host(5)
        self.hosts[5].run("rm -rf /var/backups; umask 027; tidings setup cluster/10.0.0.5.bundle")
        self.hosts[5].run("sudo -u tidings test -w /var/backups/tidings")
        promoted = self.hosts[12]
        session = promoted.run("tidings session create -token-file=web.token").strip()
        promoted.run(f"tidings kv put -token-file=web.token -acquire -session={session} web/promoted value")
        self.start_lock(promoted)
        # The first run dies between its files and its restart.
        promoted.run("""printf '%s\\n' '#!/bin/sh' '[ "$1" != restart ] && exec /usr/bin/systemctl "$@"' > /var/tmp/systemctl""")
        promoted.run("chmod +x /var/tmp/systemctl")
        command = "tidings setup cluster/10.0.0.12.bundle"
        assert "because it becomes a server" in promoted.run(command.replace("setup", "setup -dry-run"))
        promoted.fails(f"PATH=/var/tmp:$PATH {command}", "`systemctl restart tidings` failed")
        assert "Restarted the agent" in promoted.setup()
        self.deploy()
        self.await_voters(5)
        assert session in self.operate("tidings kv get -detailed web/promoted")
        promoted.run("systemctl is-active lock; systemctl stop lock")
        self.operate("tidings init -remove-server=10.0.0.5 -remove-server=10.0.0.12 cluster")
        removed = [self.hosts.pop(5), self.hosts.pop(12)]
        for host in self.hosts.values():
            host.setup()
        for host in removed:
            host.run(documented("tidings leave"))
            host.lose()
        self.deploy()

    def recover_directory(self, copy: str) -> None:
        """Loses the directory, and continues with an older copy. No token from before may work afterward."""
        self.laptop.run(f"""
            cp {copy}/operator.token older.token; cp cluster/operator.token lost.token
            rm -r cluster; mkdir cluster; cp {copy}/cluster.json cluster
        """)
        self.hosts[2].run("cp /etc/tidings/setup/installed.json /var/lib/tidings/keyring .")
        self.laptop.run(documented("-recover-from", "recovery.md") + "rm installed.json keyring")
        assert [it.name for it in self.servers] == ["host1", "host2", "host4"]
        for host in self.hosts.values():
            host.setup()
        for host in self.hosts.values():
            host.setup(flags="-wait=1m")
            assert host.run("tidings kv get -token-file=cluster/operator.token hello") == "world\n"
            host.rejects("older.token")
            host.rejects("lost.token")
            # A host that got a new CA before a server did tries that server again within 10 s.
            until("all servers are verified", lambda host=host: "store-tls" not in host.run("tidings doctor || true"))
        self.deploy()

    def older_copy(self) -> None:
        self.prune()
        self.operate("cp -a cluster older; tidings init -replace-tokens cluster")
        self.deploy()
        # A launch template still has the previous bundle.
        late = Host(15)
        # The first attempt ends before the agent can join.
        shell("ip link set host15 nomaster")
        late.fails("tidings setup -wait=1s older/client.bundle", "It reaches no server")
        shell("ip link set host15 master hosts")
        # It joins on its own and may have clients by now, so a later run leaves it running.
        late.fails("tidings setup -wait=1m older/client.bundle", "lacks a replacement of the tokens")
        late.run("systemctl is-active tidings && systemctl disable --now tidings")
        for flags in "-wait=1m", "":
            late.fails(f"tidings setup {flags} older/client.bundle", "stopped and disabled")
            late.run("! systemctl is-active tidings && ! systemctl is-enabled tidings")
        # Configuration management may enable the service before each run.
        late.run("systemctl enable tidings")
        late.fails("tidings setup -wait=1m older/client.bundle", "stopped and disabled")
        late.setup(flags="-wait=1m")
        late.rejects("older/operator.token")
        late.run("tidings leave")
        late.lose()
        self.prune()
        # The copy overtakes the hosts' generation, and still has the replaced token.
        for _ in range(3):
            self.laptop.run("tidings init -offline -renew older")
            for host in self.hosts.values():
                host.fails(f"tidings setup older/{host.ip if host in self.servers else 'client'}.bundle", "copy")
                host.rejects("older/operator.token")
        self.recover_directory("older")

    def oldest_copy(self) -> None:
        """The first copy has another CA, another gossip key and other servers."""
        self.has_outage = True
        self.recover_directory("first")
        self.laptop.fails("tidings nodes -http-addr=https://10.0.0.1:8501 -http-ca-file=first/ca.pem", "certificate")
        self.add(14, "-wait=1m")
        joined = self.hosts.pop(14)
        joined.run("tidings leave")
        joined.lose()

    def lose_servers(self) -> None:
        self.has_outage = True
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
        until("the data is back", lambda: self.operate("tidings kv get hello") == "world\n")

    def lose_directory(self) -> None:
        self.stop_applications()
        servers, leader = self.servers, self.leader()
        self.operate("tidings kv put latest write; rm -r cluster")
        leader.run(documented("token create rescue", "recovery.md"))
        self.laptop.run(documented("init -servers").replace("10.0.0.3", "10.0.0.4"))
        reset = documented("tidings.old", "recovery.md")
        for host in servers:
            host.run(reset)
        leader.restore("last.snap")
        for host in servers:
            if host != leader:
                host.setup()
        for host in self.hosts[11], self.hosts[13]:
            host.run(reset)
            host.setup()
        self.hosts[11].run("tidings register -token-file=web.token -name=web -port=80")
        until("web is known", lambda: "host11" in self.hosts[13].run("tidings service web"))
        assert self.operate("tidings kv get latest") == "write\n"

    def empty_store(self) -> None:
        """Loses all data, and rebuilds the servers at other addresses."""
        old, list_keys = [1, 2, 4], "tidings kv get -token-file=cluster/operator.token -recurse"
        for number in old:
            self.hosts.pop(number).lose()
        change = documented("-add-server=NEW", "recovery.md")
        self.laptop.run(change.replace("NEW", "10.0.0.7,10.0.0.8,10.0.0.9").replace("OLD", "10.0.0.1,10.0.0.2,10.0.0.4"))
        for host in self.hosts.values():
            host.setup()
        for number in 7, 8, 9:
            self.add(number)
        first = self.hosts[7]
        until("the client is listed", lambda: "host11" in first.run("tidings members"))
        for number in old:
            first.run(documented("force-leave NAME", "recovery.md").replace("NAME", f"-prune host{number}"))
        for host in self.servers:
            host.run(documented("allow-new-store", "recovery.md"))
        self.await_voters(3)
        self.operate("tidings kv put only key")
        for host in self.hosts.values():
            until("the host uses the new store", lambda host=host: host.run(list_keys) == "only:key\n")
        self.hosts[11].rejects("web.token")

    def check_applications(self, step: str) -> None:
        for host in self.applications:
            if self.has_outage:
                until("the application has its store", lambda host=host: host.log("clients")[-6:].count("store ok") == 3)
            else:
                host.run("systemctl is-active lock")
            done = len(host.log("clients"))
            until("the application makes progress", lambda host=host, done=done: len(host.log("clients")) > done + 2)
        lines = [line for host in self.applications for line in host.log("clients")]
        failed = [line for line in lines if ("lookup failed" if self.has_outage else "failed") in line]
        assert not failed, f"{step}: {failed}"
        print(f"{step}: {2 * sum(it.endswith(' ok') for it in lines)} successful requests so far", flush=True)
        if self.has_outage:
            self.has_outage = False
            for host in self.applications:
                self.start_application(host)

    def follow(self) -> None:
        for step in [self.create, self.permissions, self.repeat_setup, self.monitoring, self.replace_server, self.move_server,
                     self.renew, self.replace_ca, self.grow_and_shrink, self.rotate, self.older_copy, self.oldest_copy,
                     self.lose_servers, self.lose_directory, self.empty_store]:
            step()
            self.await_voters(3)
            until("doctor finds nothing", lambda: self.operate("tidings doctor"))
            self.check_applications(step.__name__)
        self.duplicate_hostname()


if __name__ == "__main__":
    assert os.getpid() == 1, "run this with `.ci/long production`"
    package = Path(sys.argv[1]).resolve()
    os.chdir(tempfile.mkdtemp(prefix="tidings-production-", dir="/tmp"))
    shutil.copy(package, "tidings.deb")
    os.environ["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
    print(f"The logs are in {os.getcwd()}", flush=True)
    install({}, None)
    Guide().follow()
