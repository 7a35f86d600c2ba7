"""Follows docs/from-consul.md on five hosts, while clients look up services, watch them, and write to a database.

Usage: guide.py TIDINGS CONSUL NOMAD PATRONI_VIRTUALENV. `.ci/long migration` runs this.
"""

import base64
import itertools
import json
import os
import re
import sys
import tempfile
import time
from pathlib import Path

import datacenter
import machine
import unit
from datacenter import POSTGRES, TOKENS, Host
from machine import until

AGENT = Path(__file__).resolve().parents[2]
_, MIGRATION, ROLLBACK, _ = re.split(r"^## (?:Migrate|Roll)", (AGENT / "docs/from-consul.md").read_text(), flags=re.M)
INTRODUCTION, *STEPS = re.split(r"^### ", MIGRATION, flags=re.M)
BOTH = ["10.0.0.4", "10.0.0.5"]
JOB_SERVICES = ["checked.service", "unchecked.service"]
EXPECTED = {
    **dict.fromkeys(["web.service", "cache.service", "worker.service", "mail.service", "frontend.query"], BOTH),
    **dict.fromkeys(JOB_SERVICES, BOTH[:1]),
    "billing.service": ["10.0.0.99"],
}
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

    def step(self, number: int) -> None:
        print(STEPS[number - 1].splitlines()[0])
        self.follow(commands(STEPS[number - 1]))

    def follow(self, script: str) -> None:
        """Runs commands on the hosts that their comments name."""
        places = {
            "one server": [self.operator],
            "every server": self.servers,
            "every host": self.hosts,
            "every host, the servers last": self.clients + self.servers,
            "every web host": self.clients,
            "every Nomad host": self.clients[:1],
            "every database host, the primary last": [self.replica, self.primary],
            "every database host, the primary first": [self.primary, self.replica],
        }
        unplaced, *parts = re.split(r"^# On (.*):\n", script, flags=re.M)
        assert parts and not unplaced, unplaced
        for place, part in zip(parts[::2], parts[1::2]):
            for host in places[place]:
                printed = host.run(commands(INTRODUCTION) + part)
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

    def stop_job(self) -> tuple[float, float]:
        """Returns the period in which the job's services leave the catalogs."""
        def has_moved() -> bool:
            checks = self.clients[0].get_from_tidings("agent/checks")
            return not any(it.startswith("tidings-mirror:_nomad") for it in checks)

        def is_gone(host: Host, name: str) -> bool:
            return [it for _, subject, it in host.observations("lookups") if subject == name][-1] == []

        until("Nomad has registered with Tidings", has_moved)
        # Lookups must keep finding the job until the first probes have run.
        time.sleep(6)
        started = time.monotonic()
        self.clients[0].run("nomad job stop -detach batch")
        until("the job is gone from Tidings", lambda: all(is_gone(host, name) for host in self.hosts for name in JOB_SERVICES))
        until("the job is gone from Consul", lambda: not self.operator.call("GET", "health/service/unchecked"))
        return started, time.monotonic()

    def move_heartbeats(self) -> None:
        """The checks in Consul's files must stay passing in Consul too, for longer than their TTL."""
        for host in self.clients:
            host.run("sed -i 's/:8501/:18501/' /etc/default/heartbeats; systemctl restart heartbeats")
        end = time.monotonic() + 25
        while time.monotonic() < end:
            assert len(self.operator.call("GET", "health/service/worker?passing")) == 2

    def move_keys(self, script: str) -> tuple[float, float]:
        """Returns the period in which writes may pause."""
        started = time.monotonic()
        self.follow(script)
        until("the replica follows", lambda: len(self.operator.call("GET", "health/service/db?passing")) == 2)
        return started, self.wait_for_writes()

    def gossip_keys(self) -> set[str]:
        return {key for ring in self.operator.call("GET", "operator/keyring") for key in ring["Keys"]}

    def permissions(self) -> dict[str, list[bool]]:
        """What each token may do, according to the agent that has Consul's port."""
        questions = [{"Resource": resource, "Segment": name, "Access": access}
                     for resource in ["key", "service", "node", "session", "agent", "query", "acl", "operator"]
                     for name in ["service/db/leader", "web", "db"] for access in ["read", "write"]]
        return {token: [it["Allow"] for it in self.operator.call("POST", "internal/acl/authorize", questions, token)] for token in TOKENS}

    def check_flags(self) -> None:
        """The flags for Consul work without the variables that the guide uses."""
        command = ("env -i /usr/bin/tidings migrate acls -dry-run access.hcl -consul-addr=$CONSUL_HTTP_ADDR -consul-ca-file=$CONSUL_CACERT "
                   "-consul-client-cert=$CONSUL_CLIENT_CERT -consul-client-key=$CONSUL_CLIENT_KEY "
                   "-consul-token-file=<(echo $CONSUL_HTTP_TOKEN) -consul-tls-server-name=")
        self.operator.run(command + "server.dc1.consul")
        assert "not valid for name" in self.operator.run(command + "server.dc2.consul 2>&1 || true")

    def check_ports(self) -> None:
        for host in self.hosts:
            until("Tidings has Consul's port", lambda: "TidingsVersion" in host.call("GET", "agent/self")["Config"])
            host.run("tidings members -http-addr=http://127.0.0.1:8500")
            host.run("sed -i 's/#18600/#8600/' /etc/dnsmasq.d/consul")
            try:
                host.call("GET", "agent/self", assign="CONSUL_CLIENT_CERT=")
            except AssertionError as error:
                assert re.search("SSL|Connection|BrokenPipe|RemoteDisconnected", str(error)), error
            else:
                raise AssertionError(f"{host.name} accepts clients without a certificate")

    def check_watches(self) -> None:
        """Changes what the watches see, so that the last run of each handler is by Tidings."""
        def greetings(host: Host) -> list[object]:
            return [it and json.loads(base64.b64decode(it[0]["Value"])) for it in map(json.loads, host.log("key-watch"))]

        self.operator.call("PUT", "kv/config/greeting", "goodbye")
        self.clients[0].call("PUT", "agent/check/register", {"Name": "final-check", "TTL": "1h", "Status": "passing"})
        runs = 0
        for host in self.hosts:
            until("the handlers have run", lambda: greetings(host)[-1] == "goodbye" and "final-check" in host.log("web-watch")[-1])
            lists = [sorted(it["Node"]["Address"] for it in json.loads(line)) for line in host.log("web-watch")]
            assert all(it == BOTH for it in lists) and set(greetings(host)[:-1]) == {"hello"}, (host.name, lists, greetings(host))
            host.run("cmp /var/spool/key-watch.json /var/log/key-watch.log")
            runs += len(lists) + len(greetings(host))
        print(f"All {runs} runs of watch handlers got the right list, wrote outside the data directory, and called sudo")

    def check_lookups(self, job_stop: tuple[float, float]) -> None:
        def allowed(at: float, subject: str) -> list[list[str]]:
            if subject not in JOB_SERVICES or at < job_stop[0]:
                return [EXPECTED[subject]]
            return [EXPECTED[subject], []] if at < job_stop[1] else [[]]

        assert all(time.monotonic() - host.observations("lookups")[-1][0] < 5 for host in self.hosts)
        seen = [(host.name, *it) for host in self.hosts for it in host.observations("lookups")]
        wrong = [it for it in seen if it[3] not in allowed(it[1], it[2])]
        print(f"Wrong, empty or failed lookups: {len(wrong)} of {len(seen)}")
        assert not wrong, wrong[:20]

    def check_writes(self, switchover: tuple[float, float], moves: list[tuple[float, float]]) -> None:
        self.writer.run("systemctl stop writer")
        attempts = self.writer.observations("writer")
        written = [(n, at) for n, (at, _, it) in enumerate(attempts) if it == "written"]
        pauses = [(start, end) for (m, start), (n, end) in itertools.pairwise(written) if n > m + 1 or end - start > SLOW_WRITE]
        others = [(start, end) for start, end in pauses if not switchover[0] < end < switchover[1]]
        print(f"Patroni's switchover pauses writes for {sum(end - start for start, end in set(pauses) - set(others)):.1f} s")
        print("Pauses for moving the keys, back, and again:", ", ".join(f"{end - start:.1f} s" for start, end in others))
        assert len(others) == len(moves), (others, moves)
        assert all(start < end < limit for (_, end), (start, limit) in zip(others, moves)), (others, moves)
        misdirected = [it for it in attempts if "ReadOnly" in it[2]]
        address = self.operator.call("GET", "health/service/db?passing&tag=primary")[0]["Service"]["Address"]
        rows = int(self.writer.run(f"{POSTGRES}/psql -h {address} -U postgres -Atc 'SELECT count(*) FROM rows'"))
        print(f"Writes: {len(written)} acknowledged, {rows} stored, {len(misdirected)} sent to a replica")
        assert rows >= len(written) and not misdirected, misdirected


def main(python: Path) -> None:
    assert len(STEPS) == 8
    migration = Migration(datacenter.start(python))
    permissions, gossip_keys = migration.permissions(), migration.gossip_keys()
    for host in migration.hosts:
        host.start_client("lookups")
    migration.writer.start_client("writer")
    migration.wait_for_writes()
    for number in range(1, 4):
        migration.step(number)
    for host in migration.hosts:
        until("the mirror runs", lambda: "Mirroring services between Consul and Tidings" in host.log("tidings-mirror"))
    migration.step(4)
    migration.step(5)
    migration.check_flags()

    started = migration.wait_for_writes()
    migration.switch_over()
    switchover = (started, time.monotonic())
    printed = migration.operator.run(commands(INTRODUCTION) + "tidings migrate keys service/db/ 2>&1 || tidings migrate verify -final || true")
    assert "are locked in Consul" in printed and len(re.findall("Problem: .* only as a copy", printed)) == 8, printed
    migration.primary.run("systemctl restart tidings-mirror")
    migration.step(6)
    job_stop = migration.stop_job()
    migration.move_heartbeats()

    print("7. Move the database's keys, roll back, and follow the whole step")
    database_keys = commands("".join(STEPS[6].partition("\n```\n")[:2]))
    again = commands(STEPS[6]).replace("-wait=2m", "-force -delete -wait=2m")
    moves = [migration.move_keys(script) for script in [database_keys, commands(ROLLBACK), again]]
    migration.step(8)
    migration.check_ports()
    assert (migration.permissions(), migration.gossip_keys()) == (permissions, gossip_keys)
    print(f"All {sum(map(len, permissions.values()))} ACL decisions and the gossip key are Consul's, and HTTPS requires a certificate")
    assert all(host.call("GET", "agent/checks")["uplink"]["Status"] == "passing" for host in migration.clients)
    migration.wait_for_writes()
    migration.check_watches()
    migration.check_lookups(job_stop)
    migration.check_writes(switchover, moves)
    unit.check(migration.replica)


if __name__ == "__main__":
    assert os.getpid() == 1, "run this with `.ci/long migration`"
    tidings, consul, nomad, virtualenv = (Path(word).absolute() for word in sys.argv[1:])
    os.environ.clear()
    os.environ.update(PATH="/usr/sbin:/usr/bin:/sbin:/bin", CHECKPOINT_DISABLE="1")
    machine.install({"tidings": tidings, "consul": consul, "nomad": nomad}, AGENT / "packaging/tidings.service")
    os.chdir(tempfile.mkdtemp(prefix="tidings-migration-", dir="/tmp"))
    print(f"The logs are in {os.getcwd()}", flush=True)
    main(virtualenv / "bin/python")
