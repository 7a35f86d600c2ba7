"""Generates the objects of Consul's API, and changes single fields of them."""

import copy
import json
import random
from collections.abc import Callable
from typing import Any

from hosts import JWT_CONFIG

Object = dict[str, Any]
# The fields that a client may set, each with a function that draws a value for it.
Fields = dict[str, Callable[[random.Random], Any]]

WORDS = ["primary", "v1.2", "Blue", "a b", "é", "a=b", "<&>"]
STATUSES = ["passing", "warning", "critical"]
# Only catalog entries use these addresses. Nothing connects to them.
ADDRESSES = ["127.0.9.1", "127.0.9.2", "::1", "localhost"]
# A port of the sandbox on which nothing listens, and the HTTP port of the first agent, which always accepts connections.
CLOSED, OPEN = "127.0.0.1:9", "127.0.0.1:8500"


def one_of(*values: Any) -> Callable[[random.Random], Any]:
    return lambda rng: copy.deepcopy(rng.choice(values))


def some_of(*values: Any) -> Callable[[random.Random], list[Any]]:
    return lambda rng: copy.deepcopy(rng.sample(values, rng.randrange(len(values) + 1)))


def pairs(keys: list[str], values: list[Any]) -> Callable[[random.Random], Object]:
    return lambda rng: {key: rng.choice(values) for key in rng.sample(keys, rng.randrange(min(len(keys), 3) + 1))}


def nested(fields: Fields, *required: str) -> Callable[[random.Random], Object]:
    return lambda rng: generate(rng, fields, *required)


def generate(rng: random.Random, fields: Fields, *required: str) -> Object:
    return {name: draw(rng) for name, draw in fields.items() if name in required or rng.random() < 0.5}


def change(rng: random.Random, fields: Fields) -> Object:
    """A new value for one field."""
    name = rng.choice(list(fields))
    return {name: fields[name](rng)}


TEXT, FLAG = one_of("", *WORDS), one_of(False, True)
META = pairs(["rack", "os_version", "A-b"], ["", *WORDS])

NODE: Fields = {
    "Address": one_of(*ADDRESSES),
    "TaggedAddresses": pairs(["lan", "wan", "lan_ipv6"], ADDRESSES),
    # Consul validates the metadata of an agent's configuration, but not that of a catalog write.
    "Meta": lambda rng: rng.choice([
        META, META,
        pairs(["kubernetes.io/zone", "consul-network-segment", "consul-version", "a b", "", "k" * 200], ["", "a", "v" * 600]),
        one_of({f"k{number}": "v" for number in range(70)}),
    ])(rng),
}

SERVICE: Fields = {
    "Tags": some_of(*WORDS[:5]),
    "Address": one_of("", *ADDRESSES),
    "Port": one_of(0, 80, 65535),
    "Meta": META,
    "TaggedAddresses": pairs(["lan", "wan", "internal"], [{"Address": it, "Port": 81} for it in ADDRESSES]),
    "Weights": one_of({"Passing": 1, "Warning": 1}, {"Passing": 10, "Warning": 0}, {"Passing": 65535, "Warning": 3}),
    "EnableTagOverride": FLAG,
}

DURATION = one_of("10s", "1m30s", "1500ms", "2h")
DEFINITION: Fields = {
    "HTTP": one_of(f"http://{CLOSED}/health?a=b"),
    "Method": one_of("GET", "POST"),
    "Header": one_of({"Accept": ["a", "b"]}, {"X-Empty": [""]}),
    "Body": TEXT,
    "TLSSkipVerify": FLAG,
    "TCP": one_of(CLOSED),
    "Interval": DURATION,
    "Timeout": DURATION,
    "DeregisterCriticalServiceAfter": DURATION,
}

# A check that is only stored in the catalog.
CHECK: Fields = {
    "Name": one_of(*WORDS),
    "Status": one_of(*STATUSES),
    "Notes": TEXT,
    "Output": TEXT,
    "Definition": nested(DEFINITION),
}


def agent_check(rng: random.Random) -> Object:
    """A check that an agent runs. Its first result has the status that it starts with."""
    return {"Name": rng.choice(WORDS), "Notes": TEXT(rng), **rng.choice([
        {"TTL": "1h", "Status": rng.choice(STATUSES)},
        {"TCP": OPEN, "Interval": "24h", "Status": "passing"},
        {"TCP": CLOSED, "Interval": "24h", "Timeout": "1s"},
        {"HTTP": f"http://{CLOSED}/", "Interval": "24h", "Header": {"Accept": ["a"]}},
    ])}


QUERY: Fields = {
    "Service": nested({
        "Service": one_of("db", "Web"),
        "Tags": some_of("primary", "!v1"),
        "OnlyPassing": FLAG,
        "IgnoreCheckIDs": some_of("disk", "serfHealth"),
        "Near": one_of("", "_agent", "_ip", "owner"),
        "NodeMeta": META,
        "ServiceMeta": META,
        "Failover": nested({"NearestN": one_of(0, 2), "Datacenters": some_of("dc2", "dc3")}),
    }, "Service"),
    "DNS": nested({"TTL": DURATION}),
    "Template": one_of({}, {"Type": "name_prefix_match"},
                       {"Type": "name_prefix_match", "Regexp": "^q(.*)$", "RemoveEmptyTags": True}),
}

SESSION: Fields = {
    "Name": TEXT,
    "TTL": one_of("", "0s", "600s", "1h30m"),
    "LockDelay": one_of("0s", "1ms", "15s", "1m", 5),
    "Behavior": one_of("release", "delete"),
    "NodeChecks": one_of(["serfHealth"], ["disk"], ["serfHealth", "disk"]),
    "ServiceChecks": some_of({"ID": "service:locker"}),
    "Checks": one_of(["disk"], ["service:locker", "serfHealth"]),
}

POLICY: Fields = {
    "Description": TEXT,
    "Rules": one_of("", 'key_prefix "" { policy = "read" }', 'Service "é" {\n  Policy = "WRITE"\n} # <why>',
                    '{"node": {"a": {"policy": "deny"}}}'),
    "Datacenters": one_of(None, ["dc1"], ["dc2", "dc1"]),
}

ROLE: Fields = {
    "Description": TEXT,
    "Policies": some_of({"Name": "linked"}, {"Name": "global-management"}),
    "ServiceIdentities": some_of({"ServiceName": "db"}, {"ServiceName": "web", "Datacenters": ["dc1", "dc2"]}),
    "NodeIdentities": some_of({"NodeName": "a", "Datacenter": "dc1"}),
}

TOKEN: Fields = {**ROLE, "Roles": some_of({"Name": "linked"}), "Local": FLAG, "ExpirationTTL": one_of("1h", "90m")}

AUTH_METHOD: Fields = {
    "Description": TEXT,
    "DisplayName": TEXT,
    "MaxTokenTTL": one_of("5m", "1h30m"),
    "TokenLocality": one_of("", "local", "global"),
    "Config": lambda rng: json.loads(JWT_CONFIG) | generate(rng, {
        "BoundIssuer": one_of("ci"),
        "ClaimMappings": one_of({"sub": "name"}),
        "ListClaimMappings": one_of({"groups": "groups"}),
        "ClockSkewLeeway": one_of(30_000_000_000),
    }),
}

BINDING_RULE: Fields = {
    "Description": TEXT,
    "Selector": one_of("", 'value.name == "a"'),
    "BindType": one_of("service", "role", "node"),
    "BindName": one_of("web", "ci-${value.name}"),
}
