"""Lookups and recovery without servers, with encrypted gossip, required TLS, default deny and tokens only in the store.

Usage: outages.py PATH_TO_TIDINGS native|consul|bundles
"""

import contextlib
import json
import socket
import sys
import threading
import time

import secured
from hosts import Cluster, cluster, instances, until
from monitor import Monitor
from secured import DNS_TOKEN, HAS_BUNDLES, LOOKUP


class Host(secured.Host):
    def __init__(self, site: Cluster, number: int, is_server: bool) -> None:
        super().__init__(site, number, is_server)
        self.provision(DNS_TOKEN)
        self.start()

    def kill(self) -> None:
        self.run("systemctl kill")

    def wipe(self) -> None:
        """Keeps only the gossip key."""
        self.run("systemctl kill || true; find /var/lib/tidings -mindepth 1 ! -name keyring -delete")

    def command(self, line: str, check: bool = True) -> str:
        return self.run(f"tidings {line}", check)

    def instances(self, token: str) -> tuple[int, int]:
        return instances(self.ip, token)


class Drill:
    def __init__(self, site: Cluster) -> None:
        secured.create_ca(site)
        self.servers = [Host(site, 1, is_server=True)]
        # These addresses are not in `retry_join`, so the clients must find each other without a seed.
        self.clients = [Host(site, it, is_server=False) for it in (6, 7)]
        # A bootstrap whose client has left must not use up the only one.
        with socket.create_connection((self.clients[0].ip, 8500)) as abandoned:
            abandoned.sendall(b"PUT /v1/acl/bootstrap HTTP/1.1\r\nHost: a\r\n\r\n")
            time.sleep(1)
        self.servers += [Host(site, it, is_server=True) for it in (2, 3)]
        self.await_redundancy()
        host = self.servers[0]
        self.root = json.loads(host.run(host.first_token() + " -format=json"))["SecretID"]
        (site.folder / "root.token").write_text(self.root)
        host.call("PUT", "acl/policy", self.root, {"Name": "lookup", "Rules": LOOKUP})
        host.call("PUT", "acl/token", self.root, {"SecretID": DNS_TOKEN, "Policies": [{"Name": "lookup"}]})
        self.web = host.call("PUT", "acl/token", self.root, {"ServiceIdentities": [{"ServiceName": "web"}]})[1]["SecretID"]
        host.command("kv put hello world")
        self.await_redundancy()
        # Followers learn of a commit with the next heartbeat.
        time.sleep(2)
        self.monitor = Monitor(site, self.clients[1].ip) if HAS_BUNDLES else None

    def await_redundancy(self) -> None:
        until("the store has three voters", lambda: self.clients[0].call("GET", "status/redundancy", "")[0] == 200)

    def restart_clients_and_discover(self) -> None:
        for client in self.clients:
            client.run("systemctl stop")
        start = time.monotonic()
        for client in self.clients:
            client.start()
        owner, other = self.clients
        service = {"Name": "web", "Check": {"TTL": "1h"}}
        until("web is registered", lambda: owner.call("PUT", "agent/service/register", self.web, service)[0] == 200)
        for state, count in [("pass", 1), ("fail", 0), ("pass", 1)]:
            assert owner.call("PUT", f"agent/check/{state}/service:web", self.web)[0] == 200
            until(f"lookups find {count}", lambda count=count: other.instances(self.web) == (count, count))
        elapsed = time.monotonic() - start
        print(f"Discovery works {elapsed:.1f} s after the restart")
        assert elapsed < 20
        assert owner.call("PUT", "agent/service/register", self.web, {"Name": "db"})[0] == 403
        assert other.call("GET", "health/service/web", "") == (200, [])
        assert other.call("GET", "operator/keyring", self.root)[0] == 500

    def lose_quorum(self) -> None:
        for server in self.servers[1:]:
            server.kill()
        self.restart_clients_and_discover()
        if self.monitor:
            # Earlier lookups would have filled the client's token cache.
            self.monitor.watch("lookups", lambda: -1 not in self.clients[1].instances(self.web))
            self.monitor.hold_outage()
        survivor = self.servers[0]
        assert "n2" in survivor.command("members") and "n2" in survivor.command("store status", check=False)
        survivor.command("backup -stale store.snap")

    def lose_all_servers(self) -> None:
        with self.monitor.getting_worse() if self.monitor else contextlib.nullcontext():
            for server in self.servers:
                server.wipe()
            self.restart_clients_and_discover()
        if self.monitor:
            self.monitor.assert_blind()
            self.monitor.restart_prometheus()

    def restore(self) -> None:
        """Follows the messages."""
        host = self.servers[0]
        until("the error has advice", lambda: "restore -data-dir" in self.clients[0].command("restore store.snap", check=False))
        host.command(f"restore -data-dir={host.data} store.snap")
        for server in self.servers:
            server.start()
        until("doctor names the next step", lambda: "`tidings force-leave " in host.command("doctor", check=False))
        self.remove_old_servers("")
        self.await_redundancy()

    def remove_old_servers(self, flags: str) -> None:
        for server in self.servers:
            # A server that has come back under its name refutes the removal.
            print(self.servers[0].command(f"force-leave {flags} {server.name}", check=False), end="")

    def restore_into_new_store(self) -> None:
        host = self.servers[0]
        for server in self.servers:
            server.wipe()
        if self.monitor:
            # No alert about the store is firing yet when the empty servers return.
            self.monitor.hold_outage()
        for server in self.servers:
            server.start()
        # The socket would need no token.
        flags = f"-http-addr={host.ip}" if HAS_BUNDLES else ""
        until("the error names the file", lambda: "force-leave.token" in host.command(f"force-leave {flags} n1", check=False))
        self.remove_old_servers(f"-token-file={host.data}/force-leave.token")
        if HAS_BUNDLES:
            status = "sudo tidings store status"
            until("no empty store is created", lambda: all("not allowed by n1, n2, n3" in it.run(status, check=False) for it in self.servers))
            self.monitor.await_alerts("TidingsStoreUnavailable", minutes=1)
            for server in self.servers:
                server.run(secured.documented("bundles.md", "sudo touch"))
            self.await_redundancy()
            host.command("restore -token-file=cluster/operator.token store.snap")
            return
        self.await_redundancy()
        assert "tidings acl bootstrap" in host.command("restore store.snap", check=False)
        host.command(f"restore -token={host.call('PUT', 'acl/bootstrap', '')[1]['SecretID']} store.snap")

    def check_restored(self) -> None:
        for host in self.servers + self.clients:
            until("the data is back", lambda host=host: host.call("GET", "kv/hello?raw", self.root) == (200, "world"))
            until("lookups work", lambda host=host: host.instances(self.web) == (1, 1))
        if self.monitor:
            self.monitor.await_quiet()


def main(site: Cluster) -> None:
    drill = Drill(site)
    drill.lose_quorum()
    drill.lose_all_servers()

    results: list[tuple[int, int]] = []
    done = threading.Event()

    def look_up() -> None:
        while not done.wait(0.1):
            results.append(drill.clients[1].instances(drill.web))

    reader = threading.Thread(target=look_up, daemon=True)
    reader.start()
    drill.restore()
    drill.check_restored()
    assert reader.is_alive() and set(results) == {(1, 1)}, results
    done.set()
    print(f"All {len(results)} lookups were right during the restore")
    drill.restore_into_new_store()
    drill.check_restored()


with cluster(sys.argv[1], None) as running:
    main(running)
