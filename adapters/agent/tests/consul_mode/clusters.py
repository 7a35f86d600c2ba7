"""Runs generated clusters in Consul and in Tidings, side by side. It needs root, for namespaces.

    clusters.py CONSUL TIDINGS [--seeds 0..40] [--jobs 4]

A seed draws one to five servers with any mix of `bootstrap`, `bootstrap_expect` and neither, plus clients. It then adds,
renames, stops, restarts, empties, removes and replaces servers, also in groups, and starts some that crash soon. After each step:

- Tidings serves all keys through every agent if Consul serves any, and tolerates as many failures. `Exemption` lists the
  cases in which it does not, because that would risk data.
- Tidings also serves whenever a majority of its voters is running, so a cluster that Consul has lost still tests something.
- There is at most one store, none that nobody asked for, and a single store was not converted.
- /v1/status/leader and /v1/status/peers describe the store.

Every eighth seed also runs a `bootstrap` server that has ACLs but no `store_key`, and then loses its disk. Another
one in eight starts with five equal servers, and replaces them in pairs.
"""

import argparse
import enum
import http.client
import json
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

STEPS = 4
SERVERS_MAX = 7
# Longer than the minute after which a spare replaces a voter.
TIDINGS_SECONDS = 120
# Time for Consul's autopilot to add and remove voters, and for Tidings to create a store that it should not.
SETTLE_SECONDS = 25
# The pause after each old server is stopped.
REPLACE_SECONDS = 15
# The pause after a group of servers is replaced. Consul needs it to remove the old ones and to promote the new ones.
GROUP_SECONDS = 25
# The life of a server from a bad deployment.
VISIT_SECONDS = 4
FAST_TIMINGS = {
    "performance": {"raft_multiplier": 1, "leave_drain_time": "100ms"},
    "autopilot": {"server_stabilization_time": "1s"},
    "gossip_lan": {"suspicion_mult": 3},
    "retry_interval": "1s",
}


class Exemption(enum.Enum):
    """Why Tidings may serve less than Consul. Keep the list in replicated-store.md the same."""

    FAILURE = "a failure never lowers the number of voters"
    THREE_VOTERS = "a leave never takes a store of three voters below three"
    RENAME = "a renamed voter waits until enough other voters have accepted its name"
    DISAGREEMENT = "servers that disagree about bootstrap_expect create no store"
    STOPPED = "stopped servers do not count toward bootstrap_expect"
    NOT_JOINED = "a server with bootstrap and join addresses creates no store before it has joined"
    SPLIT = "several servers with bootstrap share one store, where Consul runs several"
    LOST_STORE = "a lost store is not replaced by an empty one"
    SINGLE_STORE = "an existing single store is not converted"


class Origin(enum.Enum):
    """Where the store of the first server comes from."""

    NEW = "no store"
    EXISTING = "a single store in its data directory"
    NATIVE = "plain -store, without Consul mode"


@dataclass
class Node:
    number: int
    name: str
    settings: dict[str, Any]
    is_running: bool = False
    is_removed: bool = False
    former_names: list[str] = field(default_factory=list)

    @property
    def is_server(self) -> bool:
        return "server" in self.settings

    @property
    def expects(self) -> int:
        return 1 if self.settings.get("bootstrap") else int(self.settings.get("bootstrap_expect", 0))


def eventually(seconds: float, check: Callable[[], None]) -> None:
    """Repeats `check` until it passes, and raises its last failure otherwise."""
    end = time.monotonic() + seconds
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > end:
                raise
        time.sleep(1)


class Side:
    """The agents of one program. Each node has its own loopback address."""

    def __init__(self, name: str, subnet: int, command: list[str]) -> None:
        self.dir, self.subnet, self.command = Path(name), subnet, command
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.keys: set[str] = set()
        self.writes = 0
        self.dir.mkdir()

    def ip(self, node: Node) -> str:
        return f"127.0.{self.subnet}.{node.number}"

    def data_dir(self, node: Node) -> Path:
        return self.dir / str(node.number)

    def start(self, node: Node, seeds: list[Node], *flags: str, is_native: bool = False) -> None:
        ip, file = self.ip(node), self.dir / f"{node.number}.json"
        config: dict[str, Any] = {"node_name": node.name, "data_dir": str(self.data_dir(node))}
        if is_native:
            config |= {"bind": f"{ip}:8301", "http_addr": f"{ip}:8500", "rpc_addr": "off", "cluster_name": "tidings", "store": True}
        else:
            config |= {"bind_addr": ip, "client_addr": ip, "retry_join": [self.ip(seed) for seed in seeds]}
            config |= {"ports": {"dns": -1, "serf_wan": -1}, "disable_update_check": True, **FAST_TIMINGS, **node.settings}
        file.write_text(json.dumps(config))
        command = [*(self.command[:2] if is_native else self.command), f"-config-file={file}", *flags]
        with (self.dir / f"{node.number}.log").open("ab") as log:
            self.processes[node.number] = subprocess.Popen(command, stdout=log, stderr=log, env={"CHECKPOINT_DISABLE": "1"})

    def stop(self, node: Node, how: signal.Signals) -> None:
        process = self.processes.pop(node.number)
        process.send_signal(how)
        process.wait(60)

    def call(self, node: Node, method: str, path: str, timeout: float = 3, data: str | None = None) -> tuple[int, Any]:
        """The status is 0 if there is no response."""
        connection = http.client.HTTPConnection(self.ip(node), 8500, timeout=timeout)
        try:
            connection.request(method, f"/v1/{path}", data)
            response = connection.getresponse()
            body = response.read().decode()
            return response.status, json.loads(body) if body and response.status in (200, 429) else body
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)
        finally:
            connection.close()

    def get(self, node: Node, path: str) -> Any:
        status, body = self.call(node, "GET", path)
        # Autopilot responds with 429 while a voter is down.
        assert status in (200, 429), f"{self.dir}: GET {path} at {node.name}: {status} {body}"
        return body

    def write(self, node: Node) -> None:
        self.writes += 1
        key = f"key{self.writes}"
        response = self.call(node, "PUT", f"kv/{key}?flags={self.writes}")
        assert response == (200, True), f"{self.dir}: a write at {node.name}: {response}"
        self.keys.add(key)

    def missing_keys(self, node: Node) -> set[str]:
        entries = self.get(node, "kv/?recurse&consistent")
        return self.keys - {entry["Key"] for entry in entries if entry["Key"] == f"key{entry['Flags']}"}

    def voters(self, node: Node) -> list[dict[str, Any]]:
        return [server for server in self.get(node, "operator/raft/configuration")["Servers"] if server["Voter"]]

    def tolerance(self, node: Node) -> int:
        return int(self.get(node, "operator/autopilot/health")["FailureTolerance"])


class DataLoss(Exception):
    """Unlike a failed assertion, it is never retried."""


class Cluster:
    def __init__(self, seed: int, consul: str, tidings: str) -> None:
        self.random = random.Random(seed)
        self.consul, self.tidings = Side("consul", 1, [consul, "agent"]), Side("tidings", 2, [tidings, "agent", "-consul"])
        self.origin = self.random.choices(list(Origin), [6, 1, 1])[0]
        self.nodes: list[Node] = []
        # The settings of most servers.
        self.usual: dict[str, Any] = {}
        # The names of the voters when Tidings has last served.
        self.voters: list[str] = []
        self.may_have_store = self.origin != Origin.NEW
        self.exemptions: list[Exemption] = []

    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.is_running]

    def servers(self) -> list[Node]:
        return [node for node in self.running() if node.is_server]

    def is_single_host(self, node: Node) -> bool:
        return node.number == 1 and self.origin != Origin.NEW

    def is_native(self, node: Node) -> bool:
        return node.number == 1 and self.origin == Origin.NATIVE

    def new_node(self, settings: dict[str, Any]) -> Node:
        number = len(self.nodes) + 1
        # The spare with the lowest name creates the store, so the names are in no order.
        self.nodes.append(Node(number, f"{self.random.choice('abcdefgh')}{number}", settings))
        return self.nodes[-1]

    def draw_server(self, usual: dict[str, Any]) -> dict[str, Any]:
        other = self.random.choice([{"bootstrap": True}, {"bootstrap_expect": self.random.randint(1, 5)}])
        return {"server": True, **self.random.choices([usual, {}, other], [5, 4, 1])[0]}

    def start(self, node: Node) -> None:
        print(f"start {node.name} {node.settings}", flush=True)
        seeds = [seed for seed in self.nodes if seed.is_server and not seed.is_removed]
        self.consul.start(node, seeds)
        self.tidings.start(node, seeds, is_native=self.is_native(node))
        node.is_running = True

    def stop(self, node: Node, how: signal.Signals) -> None:
        print(f"stop {node.name} with {how.name}", flush=True)
        self.consul.stop(node, how)
        self.tidings.stop(node, how)
        node.is_running = False

    def create(self) -> None:
        count = self.random.randint(1, 5)
        expect = {"bootstrap_expect": self.random.choice([count, count, self.random.randint(1, count), min(count + 1, 5)])}
        first = {"bootstrap": True} if self.origin != Origin.NEW else self.random.choice([{"bootstrap": True}, expect, expect])
        self.usual = expect if first == expect and expect["bootstrap_expect"] > 1 else {}
        self.new_node({"server": True, **first})
        if self.origin != Origin.NEW:
            self.start_single_host()
        for settings in [self.draw_server(self.usual) for _ in range(count - 1)] + [{}] * self.random.randint(1, 2):
            self.new_node(settings)
        if self.origin == Origin.NEW and self.random.random() < 0.25:
            self.start(self.nodes[0])
            self.compare()
        for node in self.nodes:
            if not node.is_running:
                self.start(node)

    def create_five(self) -> None:
        self.origin, self.usual, self.may_have_store = Origin.NEW, {"bootstrap_expect": 5}, False
        for node in [self.new_node({"server": True, **self.usual}) for _ in range(5)] + [self.new_node({})]:
            self.start(node)

    def start_single_host(self) -> None:
        host = self.nodes[0]
        print(f"{host.name} has {self.origin.value}", flush=True)
        self.tidings.start(host, [], is_native=True)
        eventually(TIDINGS_SECONDS, lambda: self.tidings.write(host))
        self.tidings.stop(host, signal.SIGTERM)
        self.start(host)
        eventually(TIDINGS_SECONDS, lambda: self.tidings.write(host))
        self.voters = [host.name]

    def step(self) -> None:
        servers = self.servers()
        stopped = [node for node in self.nodes if not node.is_running and not node.is_removed]
        steps: list[Callable[[], None]] = [lambda: self.rename(self.random.choice(servers))]
        if sum(node.is_server for node in self.nodes) < SERVERS_MAX:
            steps += [lambda: self.start(self.new_node(self.draw_server(self.usual)))] * 2
        if stopped:
            steps += [lambda: self.start(self.random.choice(stopped))]
        if len(servers) > 1:
            steps += [lambda: self.stop(self.random.choice(servers), self.random.choice([signal.SIGTERM, signal.SIGKILL]))] * 2
        # Removing the last copy removes the store on purpose, so only a working store loses servers.
        removable = [node for node in stopped + servers * (len(servers) > 1) if not self.is_single_host(node)]
        if removable and self.has_quorum():
            steps += [lambda: self.remove(self.random.choice(removable))] * 2
        if self.tolerance() > 0:
            steps += [lambda: self.empty(self.random.choice(servers))]
        if len(servers) == 3 and not stopped and self.tolerance() > 0:
            steps += [self.replace_all] * 3
        if len(servers) == len(self.voters) and self.tolerance() > 0:
            steps += [self.replace_in_groups] * 2
        if self.voters and self.has_quorum():
            steps += [self.visit] * 2
        self.random.choice(steps)()

    def replace_in_groups(self) -> None:
        """Stops as many servers as the store can lose, and at once starts empty ones, until all servers are new."""
        old, size = self.servers(), self.tolerance()
        for first in range(0, len(old), size):
            group = old[first : first + size]
            for node in group:
                self.stop(node, self.random.choice([signal.SIGTERM, signal.SIGKILL]))
                node.is_removed = True
            for _ in group:
                self.start(self.new_node({"server": True, **self.usual}))
            time.sleep(GROUP_SECONDS)
        eventually(TIDINGS_SECONDS, self.check_serving)
        assert len(self.voters) == len(old), f"{len(old)} servers were replaced, but the voters are {self.voters}"

    def visit(self) -> None:
        """Starts servers that crash before Consul would let them vote."""

        def set_stabilization_time(value: str) -> None:
            via, path = self.servers()[0], "operator/autopilot/configuration"
            # Consul may have lost its quorum in an earlier step.
            status, config = self.consul.call(via, "GET", path)
            if status == 200:
                self.consul.call(via, "PUT", path, data=json.dumps(config | {"ServerStabilizationTime": value}))

        set_stabilization_time("10s")
        before = sorted(self.voters)
        visitors = [self.new_node({"server": True, **self.usual}) for _ in range(self.random.choice([2, 4]))]
        for node in visitors:
            self.start(node)
        time.sleep(VISIT_SECONDS)
        for node in visitors:
            self.stop(node, signal.SIGKILL)
            node.is_removed = True
        eventually(TIDINGS_SECONDS, self.check_serving)
        assert sorted(self.voters) == before, f"the voters have changed from {before} to {self.voters}"
        set_stabilization_time("1s")

    def replace_all(self) -> None:
        """Starts a new server for each old one, and stops the old ones without waiting for a health check."""
        old = self.servers()
        for _ in old:
            self.start(self.new_node({"server": True, **self.usual}))
        self.compare()
        for node in old:
            self.stop(node, signal.SIGTERM)
            time.sleep(REPLACE_SECONDS)
        # No exemption applies to this procedure.
        eventually(TIDINGS_SECONDS, self.check_serving)

    def empty(self, node: Node) -> None:
        self.stop(node, signal.SIGKILL)
        print(f"empty the disk of {node.name}", flush=True)
        for side in self.consul, self.tidings:
            shutil.rmtree(side.data_dir(node))
        self.start(node)

    def rename(self, node: Node) -> None:
        self.stop(node, signal.SIGTERM)
        node.former_names.append(node.name)
        node.name += "r"
        self.start(node)

    def remove(self, node: Node) -> None:
        print(f"remove {node.name}", flush=True)
        if node.is_running:
            self.consul.call(node, "PUT", "agent/leave", 30)
            status, body = self.tidings.call(node, "PUT", "agent/leave", TIDINGS_SECONDS)
            if status == 200 and len(self.voters) == 2:
                self.voters = [name for name in self.voters if name != node.name]
            # Like a service manager, go on to stop a server that has refused to leave.
            self.stop(node, signal.SIGTERM)
            assert status == 200 or not self.has_quorum(), f"the leave has failed: {status} {body}"
        else:
            for side in self.consul, self.tidings:
                eventually(TIDINGS_SECONDS, lambda: self.force_leave(side, node))
        node.is_removed = True

    def force_leave(self, side: Side, node: Node) -> None:
        via = self.running()[-1]
        status = {member["Name"]: member["Status"] for member in side.get(via, "agent/members")}.get(node.name)
        assert status != 1, f"{side.dir}: {node.name} is still alive"
        side.call(via, "PUT", f"agent/force-leave/{node.name}" + "?prune" * (node.number % 2), 30)

    def voter_nodes(self) -> list[Node]:
        return [node for node in self.nodes if {node.name, *node.former_names} & set(self.voters)]

    def tolerance(self) -> int:
        """How many more of Tidings' voters can stop. It is negative without a majority."""
        return sum(node.is_running for node in self.voter_nodes()) - len(self.voters) // 2 - 1

    def has_majority(self) -> bool:
        return self.tolerance() >= 0

    def has_quorum(self) -> bool:
        """Whether enough voters can vote. A renamed one needs more other voters than the store can lose."""
        running = [node for node in self.voter_nodes() if node.is_running]
        accepts_names = len(self.voters) == 1 or len(running) - 1 > (len(self.voters) - 1) // 2
        return sum(accepts_names or node.name in self.voters for node in running) > len(self.voters) // 2

    def expectations(self) -> set[int]:
        return {node.expects for node in self.servers()} - {0}

    def must_create_store(self) -> bool:
        expected = self.expectations()
        return not self.is_joining() and (1 in expected or len(expected) == 1 and min(expected) <= len(self.servers()))

    def is_joining(self) -> bool:
        return len(self.running()) == 1 and sum(node.is_server for node in self.nodes) > 1

    def observe_consul(self) -> tuple[int | None, int]:
        """Consul's failure tolerance, or None if it serves no keys, and the number of its leaders."""
        servers = self.servers()

        def has_settled() -> None:
            voters = self.consul.voters(servers[0])
            assert {voter["Address"] for voter in voters} == {f"{self.consul.ip(node)}:8300" for node in servers}
            assert self.consul.tolerance(servers[0]) == (len(servers) - 1) // 2
            self.consul.write(servers[0])

        try:
            eventually(SETTLE_SECONDS, has_settled)
            return (len(servers) - 1) // 2, 1
        except AssertionError:
            tolerances = []
        for node in servers:
            try:
                self.consul.write(node)
                tolerances.append(min(self.consul.tolerance(node), (len(servers) - 1) // 2))
            except AssertionError:
                pass
        leaders = {self.consul.call(node, "GET", "status/leader") for node in servers}
        return max(tolerances, default=None), sum(status == 200 and leader != "" for status, leader in leaders)

    def check_stores(self) -> None:
        logs = "".join(log.read_text() for log in self.tidings.dir.glob("*.log"))
        stores = logs.count("Created the replicated store") + len(list(self.tidings.dir.glob("*/store-id")))
        if stores > self.may_have_store:
            raise DataLoss(f"Tidings has created {stores} stores, instead of {int(self.may_have_store)}")
        if self.origin != Origin.NEW and any(self.tidings.dir.glob("*/replica.log")):
            raise DataLoss("a single store has got replicas that nobody asked for")

    def check_serving(self) -> None:
        self.check_stores()
        tidings, servers = self.tidings, self.servers()
        for node in self.running():
            tidings.write(node)
            if missing := tidings.missing_keys(node):
                raise DataLoss(f"{node.name} lacks the keys {sorted(missing)}")
        client = max(self.running(), key=lambda node: not node.is_server)
        voters = tidings.voters(client)
        self.voters = [voter["Node"] for voter in voters]
        working = [node for node in servers if node.name in self.voters]
        assert len(working) == sum(node.is_running for node in self.voter_nodes()), f"an old name is among {self.voters}"
        if self.origin == Origin.NEW:
            # An even number of voters tolerates no more than one fewer, but two servers keep two copies.
            wanted = 2 if len(servers) == 2 else (len(servers) - 1) | 1
            assert len(working) >= wanted, f"{len(servers)} servers are running, but the voters are {self.voters}"
        tolerance, expected = tidings.tolerance(client), self.tolerance()
        assert tolerance == expected, f"FailureTolerance is {tolerance} instead of {expected}, with the voters {self.voters}"

        address = {node.name: f"{tidings.ip(node)}:8300" for node in self.nodes if node.is_server}
        leader = next((address.get(voter["Node"]) for voter in voters if voter["Leader"]), None)
        for node in self.running():
            if not self.is_native(node):
                assert (reported := tidings.get(node, "status/leader")) == leader, f"{node.name} names the leader {reported}"
                peers = tidings.get(node, "status/peers")
                assert {address[it.name] for it in working} <= set(peers) <= set(address.values()), f"the peers are {peers}"

    def check_not_serving(self) -> None:
        self.check_stores()
        for node in self.running():
            assert (leader := self.tidings.get(node, "status/leader")) == "", f"{node.name} names the leader {leader}"

    def exemption(self, consul_leaders: int) -> Exemption | None:
        down = [node for node in self.voter_nodes() if not node.is_running]
        started = sum(node.is_server and not node.is_removed for node in self.nodes)
        reasons = {
            Exemption.SINGLE_STORE: self.origin != Origin.NEW,
            Exemption.NOT_JOINED: not self.voters and self.is_joining(),
            Exemption.DISAGREEMENT: not self.voters and len({node.expects for node in self.nodes} - {0}) > 1,
            Exemption.STOPPED: not self.voters and any(len(self.servers()) < it <= started for it in self.expectations()),
            Exemption.RENAME: self.has_majority() and not self.has_quorum(),
            Exemption.SPLIT: bool(down) and (consul_leaders > 1 or sum(node.expects == 1 for node in self.nodes) > 1),
            Exemption.THREE_VOTERS: len(self.voters) == 3 and any(node.is_removed for node in down) and not self.has_majority(),
            Exemption.FAILURE: any(not node.is_removed for node in down),
        }
        return next((reason for reason, applies in reasons.items() if applies), None)

    def compare(self) -> None:
        def has_started(node: Node) -> None:
            if self.tidings.processes[node.number].poll() is not None:
                raise RuntimeError(f"Tidings has exited on {node.name}")
            self.tidings.get(node, "agent/self")

        for node in self.running():
            eventually(TIDINGS_SECONDS, lambda: has_started(node))
        self.may_have_store |= self.must_create_store()
        consul_tolerance, consul_leaders = self.observe_consul()
        serves = self.has_quorum() if self.voters else self.must_create_store()

        def agrees() -> Exemption | None:
            (self.check_serving if serves else self.check_not_serving)()
            tolerance = self.tolerance() if serves else -1
            if consul_tolerance is None or tolerance >= consul_tolerance:
                return None
            exemption = self.exemption(consul_leaders)
            assert exemption, f"Consul tolerates {consul_tolerance} failures, and Tidings {tolerance if serves else 'is down'}"
            return exemption

        found: list[Exemption | None] = []
        eventually(TIDINGS_SECONDS, lambda: found.append(agrees()))
        self.exemptions += filter(None, found)
        print(f"  Consul tolerates {consul_tolerance}; Tidings serves: {serves}, voters {self.voters}; exempt: {found[0]}", flush=True)


def lose_keyless_store(cluster: Cluster) -> None:
    """The store has no second copy without a `store_key`, so `Cluster.step` would never empty its disk."""
    acl = {"primary_datacenter": "dc1", "acl": {"enabled": True, "default_policy": "allow"}}
    client = cluster.new_node(acl)
    server = cluster.new_node({"server": True, "bootstrap": True, **acl})
    cluster.may_have_store = True
    access = {"policy": {"keys": {"key_prefix": {"": {"policy": "write"}}}}, "token": {"anonymous": {"policies": ["keys"]}}}
    Path("overlay.json").write_text(json.dumps({"access": access}))
    cluster.tidings.command.append("-consul-overlay=overlay.json")
    for side in cluster.consul, cluster.tidings:
        side.start(server, [client])
        side.start(client, [server])
        eventually(TIDINGS_SECONDS, lambda: side.write(client))
        side.stop(server, signal.SIGKILL)
        shutil.rmtree(side.data_dir(server))
        side.start(server, [client])
    eventually(TIDINGS_SECONDS, lambda: cluster.consul.write(server))
    time.sleep(SETTLE_SECONDS)
    cluster.check_stores()
    assert not (cluster.tidings.data_dir(server) / "store.log").exists(), "the server has created a second store"
    for node in server, client:
        status, body = cluster.tidings.call(node, "PUT", "kv/lost", 30)
        assert status == 500 and "its old data directory" in body, f"a write at {node.name}: {status} {body}"
    for side in cluster.consul, cluster.tidings:
        for node in server, client:
            side.stop(node, signal.SIGKILL)
        side.dir.rename(f"{side.dir}-keyless")


def run_one(seed: int, consul: str, tidings: str) -> None:
    """Runs as the first process of its namespaces, so all agents end with it."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    has_keyless_case = seed % 8 == 0
    if has_keyless_case:
        keyless = Cluster(seed, consul, tidings)
        keyless.origin = Origin.NEW
        lose_keyless_store(keyless)
    cluster = Cluster(seed, consul, tidings)
    cluster.exemptions += [Exemption.LOST_STORE] * has_keyless_case
    if seed % 8 == 4:
        cluster.create_five()
        cluster.compare()
        cluster.replace_in_groups()
    else:
        cluster.create()
    cluster.compare()
    for _ in range(STEPS):
        cluster.step()
        cluster.compare()
    Path("exemptions.json").write_text(json.dumps([exemption.name for exemption in cluster.exemptions]))


def run_isolated(seed: int, consul: str, tidings: str) -> list[str] | None:
    """Returns the exemptions that were needed, or None after a failure, whose files are kept."""
    directory = Path(tempfile.mkdtemp(prefix=f"cluster-{seed}-"))
    isolate = ["unshare", "--net", "--pid", "--fork", "--kill-child"]
    command = [*isolate, sys.executable, "-B", str(Path(__file__).resolve()), consul, tidings, f"--inside={seed}"]
    done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        print(f"Seed {seed} FAILED. Its logs are in {directory}\n{done.stdout}", flush=True)
        return None
    exemptions: list[str] = json.loads((directory / "exemptions.json").read_text())
    print(f"Seed {seed} agrees", *exemptions, flush=True)
    shutil.rmtree(directory)
    return exemptions


def main() -> int:
    parser = argparse.ArgumentParser(description="Compares generated clusters in Consul and Tidings.")
    for program in "consul", "tidings":
        parser.add_argument(program, type=lambda path: str(Path(path).absolute()))
    parser.add_argument("--seeds", default="0..40", help="FIRST..END, without END")
    parser.add_argument("--jobs", type=int, default=4, help="how many clusters run at once")
    parser.add_argument("--inside", type=int, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside is not None:
        run_one(arguments.inside, arguments.consul, arguments.tidings)
        return 0
    seeds = range(*map(int, arguments.seeds.split("..")))
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(lambda seed: run_isolated(seed, arguments.consul, arguments.tidings), seeds))
    agreed = [result for result in results if result is not None]
    counts = Counter(name for result in agreed for name in result)
    print(f"{len(agreed)} of {len(seeds)} clusters agree. This is how often each exemption has applied:")
    for exemption in Exemption:
        print(f"{counts[exemption.name]:4} {exemption.value}")
    return 0 if seeds and len(agreed) == len(seeds) else 1


if __name__ == "__main__":
    sys.exit(main())
