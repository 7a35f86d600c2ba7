"""Follows docs/from-consul.md on five hosts, while clients look up services and write to a database.

Usage: guide.py TIDINGS CONSUL PATRONI_VIRTUALENV. `.ci/long migration` runs this.
"""

import itertools
import os
import re
import shutil
import sys
import tempfile
import time
from pathlib import Path

import datacenter
from datacenter import POSTGRES, TOKENS, Host, shell, until

HERE = Path(__file__).resolve().parent
INTRODUCTION, *STEPS = re.split(r"^### ", (HERE.parents[1] / "docs/from-consul.md").read_text(), flags=re.M)
BOTH = ["10.0.0.4", "10.0.0.5"]
EXPECTED = {"web.service": BOTH, "cache.service": BOTH, "frontend.query": BOTH, "billing.service": ["10.0.0.99"]}
# The longest time between two writes that is not a pause, in seconds.
SLOW_WRITE = 5


def commands(text: str) -> str:
    return "".join(re.findall(r"```sh\n(.*?)```", text, re.S))


class Migration:
    def __init__(self, hosts: list[Host]) -> None:
        self.hosts, self.servers, self.clients = hosts, hosts[:3], hosts[3:]
        self.operator, self.writer, self.observer = self.servers
        (leader,) = self.operator.call("GET", "health/service/db?tag=primary")
        self.replica, self.primary = sorted(self.clients, key=lambda host: host.name == leader["Node"]["Node"])

    def follow(self, number: int) -> None:
        """Runs the commands of a step on the hosts that its comments name."""
        places = {
            "one server": [self.operator],
            "every server": self.servers,
            "every host": self.hosts,
            "every host, the servers last": self.clients + self.servers,
            "every web host": self.clients,
            "every database host, the primary last": [self.replica, self.primary],
            "every database host, the primary first": [self.primary, self.replica],
        }
        print(STEPS[number - 1].splitlines()[0])
        unplaced, *parts = re.split(r"^# On (.*):\n", commands(STEPS[number - 1]), flags=re.M)
        assert parts and not unplaced, unplaced
        for place, script in zip(parts[::2], parts[1::2]):
            for host in places[place]:
                printed = host.run(commands(INTRODUCTION) + script)
                if place == "one server":
                    print("   ", printed.strip().rsplit("\n", 1)[-1])

    def wait_for_writes(self) -> float:
        """Returns the time at which writes have been succeeding for a while."""
        since = time.monotonic()
        until("writes succeed", lambda: [it for at, _, it in self.writer.observations("writer") if at > since][-10:] == ["written"] * 10)
        return time.monotonic()

    def switch_over(self) -> None:
        self.observer.start_client("catalogs")
        self.replica.start_client("registration")
        until("the observers run", lambda: self.observer.observations("catalogs") and self.replica.observations("registration"))
        self.primary.run(f"{self.primary.python} {self.primary.python.with_name('patronictl')} -c /etc/patroni/config.yml "
                         f"switchover --force --candidate {self.replica.name}")
        self.primary, self.replica = self.replica, self.primary
        until("the old primary follows", lambda: [self.replica.name] == [
            it["Node"]["Node"] for it in self.operator.call("GET", "health/service/db?passing&tag=replica")])
        self.wait_for_writes()
        self.observer.run("systemctl stop catalogs")
        self.primary.run("systemctl stop registration")
        # The last moment before Patroni registered the new primary with its agent.
        registered = max(at for at, _, is_primary in self.primary.observations("registration") if is_primary is False)
        for system in ["Consul", "Tidings"]:
            seen = [(at, it) for at, subject, it in self.observer.observations("catalogs") if subject == system]
            outdated = max(at for at, it in seen if it != [self.primary.ip])
            delay = min(at for at, _ in seen if at > outdated) - registered
            print(f"The switchover shows in {system} after {delay:.2f} s")
            assert delay <= 2

    def permissions(self) -> dict[str, list[bool]]:
        """What each token may do, according to the agent that has Consul's port."""
        questions = [{"Resource": resource, "Segment": name, "Access": access}
                     for resource in ["key", "service", "node", "session", "agent", "query", "acl", "operator"]
                     for name in ["service/db/leader", "web", "db"] for access in ["read", "write"]]
        return {token: [it["Allow"] for it in self.operator.call("POST", "internal/acl/authorize", questions, token)] for token in TOKENS}

    def check_flags(self) -> None:
        """The flags for Consul work without the variables that the guide uses."""
        command = ("env -i /run/tidings migrate acls -dry-run access.hcl -consul-addr=$CONSUL_HTTP_ADDR -consul-ca-file=$CONSUL_CACERT "
                   "-consul-client-cert=$CONSUL_CLIENT_CERT -consul-client-key=$CONSUL_CLIENT_KEY "
                   "-consul-token-file=<(echo $CONSUL_HTTP_TOKEN) -consul-tls-server-name=")
        self.operator.run(command + "server.dc1.consul")
        assert "not valid for name" in self.operator.run(command + "server.dc2.consul 2>&1 || true")

    def check_ports(self) -> None:
        for host in self.hosts:
            until("Tidings has Consul's port", lambda: "TidingsVersion" in host.call("GET", "agent/self")["Config"])
            host.run("sed -i 's/#18600/#8600/' /etc/dnsmasq.d/consul")
            try:
                host.call("GET", "agent/self", assign="CONSUL_CLIENT_CERT=")
            except AssertionError as error:
                assert re.search("SSL|Connection|BrokenPipe|RemoteDisconnected", str(error)), error
            else:
                raise AssertionError(f"{host.name} accepts clients without a certificate")

    def check_lookups(self) -> None:
        assert all(time.monotonic() - host.observations("lookups")[-1][0] < 5 for host in self.hosts)
        seen = [(host.name, *it) for host in self.hosts for it in host.observations("lookups")]
        wrong = [it for it in seen if it[3] != EXPECTED[it[2]]]
        print(f"Wrong, empty or failed lookups: {len(wrong)} of {len(seen)}")
        assert not wrong, wrong[:20]

    def check_writes(self, switchover: tuple[float, float], move: tuple[float, float]) -> None:
        self.writer.run("systemctl stop writer")
        attempts = self.writer.observations("writer")
        written = [(n, at) for n, (at, _, it) in enumerate(attempts) if it == "written"]
        pauses = [(start, end) for (m, start), (n, end) in itertools.pairwise(written) if n > m + 1 or end - start > SLOW_WRITE]
        others = [(start, end) for start, end in pauses if not switchover[0] < end < switchover[1]]
        print(f"Patroni's switchover pauses writes for {sum(end - start for start, end in set(pauses) - set(others)):.1f} s")
        print("Pauses for the migration:", ", ".join(f"{end - start:.1f} s" for start, end in others))
        assert len(others) == 1 and move[0] < others[0][1] < move[1], (others, move)
        misdirected = [it for it in attempts if "ReadOnly" in it[2]]
        address = self.operator.call("GET", "health/service/db?passing&tag=primary")[0]["Service"]["Address"]
        rows = int(self.writer.run(f"{POSTGRES}/psql -h {address} -U postgres -Atc 'SELECT count(*) FROM rows'"))
        print(f"Writes: {len(written)} acknowledged, {rows} stored, {len(misdirected)} sent to a replica")
        assert rows >= len(written) and not misdirected, misdirected


def main(python: Path) -> None:
    assert len(STEPS) == 8
    migration = Migration(datacenter.start(python))
    permissions = migration.permissions()
    for host in migration.hosts:
        host.start_client("lookups")
    migration.writer.start_client("writer")
    migration.wait_for_writes()
    for number in range(1, 6):
        migration.follow(number)
    migration.check_flags()

    started = migration.wait_for_writes()
    migration.switch_over()
    switchover = (started, time.monotonic())
    printed = migration.operator.run(commands(INTRODUCTION) + "tidings migrate keys service/db/ 2>&1 || tidings migrate verify -final || true")
    assert "are locked in Consul" in printed and len(re.findall("Problem: .* only as a copy", printed)) == 4, printed
    migration.primary.run("systemctl restart tidings-mirror")
    migration.follow(6)

    started = time.monotonic()
    migration.follow(7)
    move = (started, migration.wait_for_writes())
    migration.follow(8)
    migration.check_ports()
    assert migration.permissions() == permissions
    print(f"All {sum(map(len, permissions.values()))} ACL decisions are Consul's, and HTTPS still requires a certificate")
    migration.wait_for_writes()
    migration.check_lookups()
    migration.check_writes(switchover, move)


def become_init() -> None:
    """Returns in a child, while process 1 reaps orphans. Patroni waits until PostgreSQL's process is gone."""
    if child := os.fork():
        while (ended := os.wait())[0] != child:
            pass
        sys.exit(os.waitstatus_to_exitcode(ended[1]))


if __name__ == "__main__":
    assert os.getpid() == 1, "run this with `.ci/long migration`"
    become_init()
    tidings, consul, virtualenv = (Path(word).absolute() for word in sys.argv[1:])
    # The services' users may not be able to reach the build directory.
    shell("mount -t tmpfs none /run; mount -t tmpfs none /dev/shm")
    for name, program in {"tidings": tidings, "consul": consul, "systemctl": HERE / "systemctl.py"}.items():
        shutil.copy(program, f"/run/{name}")
    os.environ.clear()
    os.environ.update(PATH="/run:/usr/sbin:/usr/bin:/sbin:/bin", CHECKPOINT_DISABLE="1")
    os.chdir(tempfile.mkdtemp(prefix="tidings-migration-"))
    print(f"The logs are in {os.getcwd()}", flush=True)
    main(virtualenv / "bin/python")
