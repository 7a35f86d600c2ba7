"""Two unchanged Vault servers keep their data in Tidings. The active one is killed, and the standby takes over.

Usage: vault.py TIDINGS VAULT open|acl|replicated

With a replicated store, each replica is first killed in turn, and the active server must stay active.
"""

import sys
import time

from sandbox import AGENTS, Cluster, call, cluster, documented, until


class Vault:
    def __init__(self, agents: Cluster, program: str, number: int, token: str) -> None:
        self.name, self.port = f"vault{number}", 8200 + 10 * number
        self.addr = f"127.0.0.1:{self.port}"
        (agents.folder / f"{self.name}.hcl").write_text(f"""
            storage "consul" {{
              address        = "{AGENTS[number]}"
              token          = "{token}"
              session_ttl    = "10s"
              lock_wait_time = "5s"
            }}
            listener "tcp" {{
              address     = "{self.addr}"
              tls_disable = true
            }}
            api_addr      = "http://{self.addr}"
            disable_mlock = true
        """)
        self.process = agents.spawn(self.name, [program, "server", f"-config={self.name}.hcl"])
        until(f"{self.name} listens", lambda: call("GET", f"{self.addr}/v1/sys/seal-status")[0] == 200)

    def unseal(self, key: str, health: int) -> None:
        assert call("PUT", f"{self.addr}/v1/sys/unseal", {"key": key})[0] == 200
        self.wait_for_health(health)

    def wait_for_health(self, status: int) -> None:
        """200 means active, and 429 means standby."""
        until(f"{self.name} has status {status}", lambda: call("GET", f"{self.addr}/v1/sys/health")[0] == status)


def kill_each_replica(agents: Cluster, active: Vault, root: dict[str, str]) -> None:
    remaining = list(agents.replicas)
    while remaining:
        leader = until("the store is healthy", agents.healthy_leader)
        name = leader if leader in remaining else remaining[0]
        remaining.remove(name)
        agents.replicas[name].kill()
        # Longer than Vault's session can last without a renewal.
        end = time.monotonic() + 22
        while time.monotonic() < end:
            time.sleep(0.5)
            assert call("GET", f"{active.addr}/v1/sys/health")[0] == 200
            assert call("PUT", f"{active.addr}/v1/kv/{name}", {"n": 1}, root)[0] == 204
        agents.start_replica(int(name[1:]))
    assert agents.log(active.name).count("acquired lock, enabling active operation") == 1


def main(tidings: str, program: str, mode: str) -> None:
    access = documented("vault-and-nomad.md", 'access {\n  policy "vault"') if mode == "acl" else None
    with cluster(tidings, access) as agents:
        token = agents.create_token("vault", "vault")
        for number in range(3 if mode == "replicated" else 0):
            agents.start_replica(number)
        agents.start()

        def ports(tag: str) -> list[int]:
            return [instance["Service"]["Port"] for instance in agents.passing("vault", tag)]

        first, second = Vault(agents, program, 1, token), Vault(agents, program, 2, token)
        status, keys = call("PUT", f"{first.addr}/v1/sys/init", {"secret_shares": 1, "secret_threshold": 1})
        assert status == 200, keys
        root = {"X-Vault-Token": keys["root_token"]}
        first.unseal(keys["keys"][0], 200)
        second.unseal(keys["keys"][0], 429)
        assert call("POST", f"{first.addr}/v1/sys/mounts/kv", {"type": "kv"}, root)[0] == 204
        assert call("PUT", f"{first.addr}/v1/kv/before", {"n": 1}, root)[0] == 204
        until("both servers are registered", lambda: (ports("active"), ports("standby")) == ([first.port], [second.port]))

        kill_each_replica(agents, first, root)
        first.process.kill()
        second.wait_for_health(200)
        until("the standby serves", lambda: call("PUT", f"{second.addr}/v1/kv/after", {"n": 2}, root)[0] == 204)
        assert call("GET", f"{second.addr}/v1/kv/before", None, root)[1]["data"] == {"n": 1}
        until("the service follows the failover", lambda: ports("active") == [second.port])
        assert agents.rejected_requests() == [], agents.rejected_requests()
        expected = 403 if agents.has_acls else 200
        assert call("GET", f"{AGENTS[1]}/v1/kv/vault/core/lock")[0] == expected


if __name__ == "__main__":
    main(*sys.argv[1:])
