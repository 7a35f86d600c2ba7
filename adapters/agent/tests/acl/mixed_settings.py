"""A generated client gets no more out of its server in Tidings than in Consul, and no less if their settings agree.

Usage: mixed_settings.py TIDINGS CONSUL FIRST_SEED COUNT
"""

import itertools
import random
import sys
import time
from typing import Any

from hosts import ROOT, Agent, Cluster, cluster, until

WEB = "5e000000-1111-4222-8333-444455556666"
# The server's default policy, if it has ACLs, and the client's `acl` block.
SETTINGS = list(itertools.product(["deny", "allow", None], [{}, {"enabled": False}, {"enabled": True}]))[:-1]


def effects(site: Cluster, program: str, seed: int) -> set[str]:
    """What a client's files, and its callers without a token, can read or change."""
    rng, (policy, client_acl) = random.Random(seed), SETTINGS[seed % len(SETTINGS)]
    acl: dict[str, Any] = {"enabled": True, "default_policy": policy, "tokens": {"master": ROOT, "agent": ROOT}} if policy else {}
    server = Agent(site, program, acl=acl)
    external = {"Node": "db", "Address": "127.0.9.1", "Service": {"Service": "db"}}
    until("the server works", lambda: server.call("PUT", "catalog/register", external)[0] == 200)
    if policy:
        server.ready().ok("PUT", "acl/token", {"SecretID": WEB, "ServiceIdentities": [{"ServiceName": "web"}]})
    if client_acl.get("enabled"):
        # Consul denies requests before it has a server, and caches that denial for `token_ttl`.
        client_acl = {**client_acl, "default_policy": policy, "token_ttl": "1s", "tokens": {"agent": ROOT}}
    # A client without ACLs cannot check a token, and under the policy "allow" it needs none.
    tokens = [ROOT] + [WEB, "invalid"] * (policy != "allow" or "tokens" in client_acl)
    services = [{"name": name, "token": rng.choice(tokens)} for name in ["web", "mail", "queue"]]
    client = Agent(site, program, acl=client_acl, retry_join=[], services=services)
    until("the client listens", lambda: client.call("GET", "agent/self"))
    client.call("PUT", "agent/service/register", {"Name": "early"}, "")
    server.ok("PUT", f"agent/join/{client.ip}")
    until("the client has a server", lambda: client.call("GET", "kv/none")[0] == 404)
    time.sleep(2)
    client.call("PUT", "agent/service/register", {"Name": "late"}, "")
    # Consul 1.8 serves the keyring only on servers, whatever the token.
    keyring_agent = client if program == site.tidings else server
    seen = {path for agent, path, text in [(client, "catalog/services", "db"), (keyring_agent, "operator/keyring", site.key)]
            if text in str(agent.call("GET", path, token="")[1])}
    for path, body in [("event/fire/a", None), ("kv/a", "1"), ("catalog/deregister", {"Node": "db"})]:
        seen |= {path} if client.call("PUT", path, body, "")[0] == 200 else set()
    # Consul's client syncs up to 3 s after it has found a server.
    time.sleep(6)
    seen |= set(server.ok("GET", "catalog/services")) & {"web", "mail", "queue", "early", "late"}
    for agent in server, client:
        agent.process.kill()
    return seen


def main(tidings: str, consul: str, first: str, count: str) -> None:
    with cluster(tidings, None) as site:
        for seed in range(int(first), int(first) + int(count)):
            policy, client_acl = SETTINGS[seed % len(SETTINGS)]
            expected, actual = effects(site, consul, seed), effects(site, tidings, seed)
            print(f"seed {seed}, {policy}, {client_acl}: both allow {sorted(actual)}, only Consul {sorted(expected - actual)}")
            assert actual == expected if bool(policy) == client_acl.get("enabled", False) else actual <= expected, expected


if __name__ == "__main__":
    main(*sys.argv[1:])
