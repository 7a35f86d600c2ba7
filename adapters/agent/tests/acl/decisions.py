"""Random ACL writes and ordinary requests get the same decisions from Consul and Tidings, also after `migrate acls -store`.

Usage: decisions.py TIDINGS CONSUL FIRST_SEED COUNT. Names are in lowercase, because only Tidings ignores their case.
"""

import random
import sys
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from hosts import ROOT, Agent, Cluster, cluster, run, until

NAMES = ["a", "ab", "abc", "b"]
ANONYMOUS = "00000000-0000-0000-0000-000000000002"
STATUSES: Counter[int] = Counter()


def rules(rng: random.Random) -> str:
    lines = {}
    for _ in range(rng.randrange(9)):
        level = rng.choice(["read", "write", "write", "deny"])
        kind = rng.choice(["key", "key", "service", "node", "event", "agent", "query", "operator", "acl"])
        head = rng.choice([f'{kind} "{rng.choice(NAMES)}"', f'{kind}_prefix "{rng.choice(["", "", *NAMES])}"'])
        lines.update({kind: f'= "{level}"'} if kind in ("operator", "acl") else {head: f'{{ policy = "{level}" }}'})
    return "\n".join(f"{head} {rest}" for head, rest in lines.items())


def grants(rng: random.Random) -> dict[str, Any]:
    return {
        "Policies": [{"Name": name} for name in rng.choices(NAMES, k=rng.randrange(3))],
        "ServiceIdentities": [{"ServiceName": name, "Datacenters": rng.choice([None, ["dc1"], ["far"]])}
                              for name in rng.choices(NAMES, k=rng.choice([0, 0, 2]))],
        "NodeIdentities": [{"NodeName": name, "Datacenter": rng.choice(["dc1", "far"])}
                           for name in rng.sample(NAMES, rng.choice([0, 0, 1]))],
    }


def comparable(value: Any) -> Any:
    """Drops random IDs, indexes and empty fields."""
    if isinstance(value, list):
        return [comparable(item) for item in value]
    if isinstance(value, dict):
        return {key: comparable(item) for key, item in value.items()
                if item and key not in ("ID", "Hash", "Source", "CreateTime", "CreateIndex", "ModifyIndex")}
    return value


def write(agent: Agent, rng: random.Random, tokens: dict[str, str]) -> tuple[Any, ...]:
    kind, name, accessor = rng.choice(["policy", "role", "token"]), rng.choice(NAMES), rng.choice(list(tokens))
    body: dict[str, Any] = {"Name": rng.choice([name, name, *NAMES]), **grants(rng)}
    if kind == "policy":
        body = {"Name": body["Name"], "Rules": rules(rng), "Datacenters": rng.choice([None] * 5 + [["far"], ["far", "dc1"]])}
    if kind == "token":
        roles = [{"Name": it} for it in rng.sample(NAMES, rng.randrange(2))]
        body = {"AccessorID": accessor, "SecretID": tokens[accessor], "Roles": roles, **grants(rng)}
    status, old = agent.call("GET", f"acl/token/{accessor}" if kind == "token" else f"acl/{kind}/name/{name}")
    path = f"acl/{kind}/{old.get('ID', accessor)}" if status == 200 and rng.random() < 0.95 else f"acl/{kind}"
    method = "DELETE" if rng.random() < 0.2 and path.count("/") == 2 else "PUT"
    result, new = agent.call(method, path, body, rng.choice([ROOT] * 30 + list(tokens.values())))
    return 403 if result == 429 else result, method, body, status == 200 and comparable(old), result == 200 and comparable(new)


def request(agent: Agent, rng: random.Random, tokens: dict[str, str]) -> tuple[Any, ...]:
    name, secret = rng.choice(NAMES), rng.choice(list(tokens.values()))
    method, path, body = rng.choice([
        ("GET", f"kv/{name}", None), ("PUT", f"kv/{name}", "v"), ("GET", "kv/a?keys", None),
        ("DELETE", f"kv/{name}?recurse", None), ("PUT", f"event/fire/{name}", None), ("GET", "agent/metrics", None),
        ("GET", "agent/host", None), ("GET", "acl/policy/name/global-management", None),
        ("GET", f"catalog/service/{name}", None), ("GET", "acl/token/self", None),
        ("PUT", "catalog/register", {"Node": name, "Address": "127.0.9.1", "NodeMeta": {"change": str(rng.random())}}),
        ("PUT", "agent/service/register", {"Name": f"{name}-sidecar-proxy"}),
    ])
    if path == "acl/token/self" and secret == "anonymous":
        secret = ""
    status, response = agent.call(method, path, body, secret)
    if method == "DELETE":
        fill_keys(agent)
    is_list = status == 200 and ("keys" in path or "catalog/service" in path)
    # Tidings limits the rate of unknown secrets, and Consul has status 500 for one in an event.
    return 403 if "ACL not found" in str(response) else status, method, path, secret, is_list and len(response)


def fill_keys(agent: Agent) -> None:
    agent.ok("PUT", "txn", [{"KV": {"Verb": "set", "Key": name}} for name in NAMES])


def fill(agent: Agent) -> None:
    fill_keys(agent)
    for node, service in zip(NAMES, reversed(NAMES)):
        agent.ok("PUT", "catalog/register", {"Node": node, "Address": "127.0.9.1", "Service": {"Service": service}})


def compare(agents: list[Agent], step: Any, seed: str, tokens: dict[str, str]) -> None:
    expected, *others = [step(agent, random.Random(seed), tokens) for agent in agents]
    if step is request and any(it != expected for it in others):
        # When Consul 1.8.7 merges a token's service rules, it changes its cached policies, which affects other tokens.
        print(f"seed {seed}: asking Consul again with an empty cache")
        expected = step(agents[0].restart(), random.Random(seed), tokens)
    STATUSES[expected[0]] += 1
    assert all(it == expected for it in others), f"seed {seed}:\nConsul:  {expected}\nTidings: {others}"


def check_seed(site: Cluster, program: str, seed: int) -> None:
    acl = {"enabled": True, "default_policy": ["deny", "allow"][seed % 2]}
    seeded = {**acl, "tokens": {"master": ROOT}}
    etcd = {"store": {"endpoints": ["http://127.0.0.1:2379"], "prefix": f"/{seed}/"}} if seed % 3 == 0 else None
    consul, server = Agent(site, program, acl=seeded), Agent(site, site.tidings, etcd, acl=seeded).ready()
    client, imported = Agent(site, site.tidings, etcd, acl=acl, retry_join=[server.ip]), Agent(site, site.tidings, acl=acl)
    tokens = {str(uuid.UUID(int=it << 100)): str(uuid.UUID(int=it << 110)) for it in range(1, 5)} | {ANONYMOUS: "anonymous"}
    fill(consul.ready())
    fill(client.ready())
    until("the third store runs", lambda: imported.call("GET", "acl/store")[0] == 200)
    for step in range(1, 301):
        compare([consul, client], write, f"{seed} {step}", tokens)
        for number in range(4):
            compare([consul, client], request, f"{seed} {step} {number}", tokens)
        if step % 100 == 0:
            run(site, site.tidings, "migrate", "acls", "-store", f"-http-addr={imported.address}",
                CONSUL_HTTP_ADDR=consul.address, CONSUL_HTTP_TOKEN=ROOT)
            assert imported.call("PUT", "acl/bootstrap")[0] == 403
            fill(imported)
            for number in range(100):
                compare([consul, imported], request, f"{seed} {step} imported {number}", tokens)
    check_two_writers(server, client)
    for agent in (consul, server, client, imported):
        agent.process.kill()


def check_two_writers(*agents: Agent) -> None:
    with ThreadPoolExecutor(8) as pool:
        statuses = Counter(pool.map(lambda n: agents[n % 2].call("PUT", "acl/role", {"Name": f"r{n // 4}"})[0], range(80)))
    assert statuses == {200: 20, 500: 60}, statuses
    token = agents[0].ok("PUT", "acl/token", {})
    assert agents[1].call("GET", "catalog/nodes", token=token["SecretID"])[0] == 200
    agents[0].ok("DELETE", f"acl/token/{token['AccessorID']}")
    start = time.monotonic()
    until("it is revoked", lambda: agents[1].call("GET", "catalog/nodes", token=token["SecretID"])[0] != 200)
    assert time.monotonic() - start < 2


def main(tidings: str, consul: str, first: str, count: str) -> None:
    with cluster(tidings, None) as site:
        site.spawn("etcd", ["etcd"])
        for seed in range(int(first), int(first) + int(count)):
            check_seed(site, consul, seed)
        print(f"{STATUSES.total()} equal decisions: {dict(STATUSES)}")
        assert min(STATUSES[200], STATUSES[403]) > STATUSES.total() / 10


if __name__ == "__main__":
    main(*sys.argv[1:])
