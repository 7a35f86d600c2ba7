"""Reads generated objects, writes them back, and compares the results in Consul and Tidings.

Usage: compare.py TIDINGS CONSUL FIRST_SEED COUNT. `../DIFFERENCES.md` lists the differences that are intended.
"""

import json
import random
import re
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "acl"))
from cases import CASES, OWNER, Outcome, System, without_indexes
from hosts import ROOT, Agent, Cluster, cluster, until

NODE_ID = "0a0a0a0a-1111-4222-8333-444455556666"
VARYING = ("Hash", "CreateTime", "ExpirationTime")
CANARY = {"Node": OWNER, "SkipNodeUpdate": True, "Service": {"Service": "canary"}}


def intended_differences() -> list[str]:
    text = (Path(__file__).parents[1] / "DIFFERENCES.md").read_text().split("## Differences in round trips\n")[1]
    return re.findall(r"^  \* `(.+)`$", text.split("\n## ")[0], re.MULTILINE)


def comparable(value: Any, agent: Agent) -> Any:
    """Hides what differs between runs, and treats empty and missing fields alike, as Go does."""
    if isinstance(value, list):
        return [comparable(item, agent) for item in value]
    if isinstance(value, dict):
        fields = {key: bool(item) if key in VARYING else comparable(item, agent) for key, item in value.items()}
        return {key: item for key, item in fields.items() if item not in (None, [], {})}
    if isinstance(value, str):
        return "(agent)" if value == agent.ip else re.sub(r"^[0-9a-f-]{36}$", "(UUID)", value)
    return value


def differences(path: str, expected: Any, actual: Any) -> Iterator[tuple[str, Any, Any]]:
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key in sorted(expected.keys() | actual.keys()):
            yield from differences(f"{path}.{key}", expected.get(key), actual.get(key))
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual) == 1:
        yield from differences(path, expected[0], actual[0])
    elif expected != actual:
        yield path, expected, actual


def compare(theirs: Outcome, ours: Outcome) -> Iterator[tuple[str, Any, Any]]:
    """Yields the name of each difference, with the expected value and ours."""
    assert theirs.name == ours.name, (theirs.name, ours.name)
    yield from differences("before", theirs.before, ours.before)
    changes = list(differences("after", ours.before, ours.after))
    if ours.status != 200:
        yield from ((f"rejected, but {path}", old, new) for path, old, new in changes)
    if theirs.status != ours.status:
        yield f"status {theirs.status} {ours.status}", theirs.response, ours.response
        return
    if ours.status == 200 and isinstance(ours.response, dict) and "Results" in ours.response:
        # A transaction returns the record that it has stored.
        [[(kind, record)]] = [it.items() for it in ours.response["Results"]]
        yield from differences("result", ours.after["Checks"]["c1"] if kind == "Check" else ours.after[kind], record)
    elif ours.status == 200:
        yield from differences("response", theirs.response, ours.response)
    for path, expected, actual in differences("after", theirs.after, ours.after):
        has_changed = any(it.startswith(path) or path.startswith(it) for it, _, _ in changes)
        yield path if has_changed else path.replace("after", "kept", 1), expected, actual


def run_in_consul(system: System, seed: int) -> Outcome:
    """Every minute, a Consul agent reverts the catalog writes about its node. That also removes the canary."""
    for _ in range(5):
        system.owner.ok("PUT", "catalog/register", CANARY)
        outcome = run(system, seed)
        if system.owner.ok("GET", "catalog/service/canary"):
            return outcome
    raise AssertionError(f"seed {seed}: Consul keeps reverting the catalog")


def run(system: System, seed: int) -> Outcome:
    rng = random.Random(seed)
    outcome = rng.choice(CASES)(system, rng)
    parts = ("response", "before", "after")
    return replace(outcome, **{it: comparable(without_indexes(getattr(outcome, it)), system.owner) for it in parts})


def start(site: Cluster, program: str) -> Agent:
    acl = {"enabled": True, "default_policy": "deny", "tokens": {"master": ROOT, "agent": ROOT}}
    agent = Agent(site, program, node_name=OWNER, node_id=NODE_ID, node_meta={"rack": "r1"}, acl=acl).ready()
    until("the node is registered", lambda: (agent.ok("GET", f"catalog/node/{OWNER}") or {}).get("Node", {}).get("Meta"))
    System(agent, agent).prepare()
    return agent


def main(tidings: str, program: str, first: str, count: str) -> None:
    patterns = intended_differences()
    seen: set[str] = set()
    statuses: Counter[int] = Counter()
    unexpected: dict[str, list[str]] = {}
    with cluster(tidings, None) as site:
        consul, owner = start(site, program), start(site, tidings)
        node = consul.ok("GET", f"catalog/node/{OWNER}")["Node"]
        client = Agent(site, tidings, acl={"enabled": True, "default_policy": "deny"}, retry_join=[owner.ip]).ready()
        for seed in range(int(first), int(first) + int(count)):
            theirs = run_in_consul(System(consul, consul), seed)
            # Consul has kept any change to its node.
            consul.ok("PUT", "txn", [{"Node": {"Verb": "set", "Node": node}}])
            statuses[theirs.status] += 1
            try:
                ours = run(System(owner, client if seed % 4 == 0 else owner, probes_at_once=True), seed)
            except AssertionError as error:
                unexpected.setdefault(f"{theirs.name.split('/')[0]}: setup", []).append(f"seed {seed}: {error}")
                continue
            for aspect, expected, actual in compare(theirs, ours):
                name = f"{ours.name}: {aspect}"
                matching = [it for it in patterns if fnmatchcase(name, it)]
                seen.update(matching)
                if not matching:
                    unexpected.setdefault(name, []).append(
                        f"seed {seed}\n  Sent:     {json.dumps(ours.sent)}\n  Expected: {expected!r}\n  Tidings:  {actual!r}")
        for name, examples in sorted(unexpected.items()):
            print(f"{name} ({len(examples)} times), {examples[0]}")
        print(f"{count} round trips, {sum(map(len, unexpected.values()))} unexpected differences. Consul's statuses: {dict(statuses)}")
        # Some occur only once in thousands of cases, so this is not an error.
        print(f"Listed differences that did not occur: {sorted(set(patterns) - seen)}")
        assert not unexpected
        assert statuses[200] > 0.8 * int(count)


if __name__ == "__main__":
    main(*sys.argv[1:])
