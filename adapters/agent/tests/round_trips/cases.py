"""Each case creates an object, reads it, writes it back as a client would, and reads it again."""

import json
import random
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import objects
from hosts import JWT_CONFIG, Agent, until
from objects import Fields, Object, generate

# The node of the agent that owns the registrations.
OWNER = "owner"
EXTERNAL = "external"


@dataclass
class Outcome:
    """`name` is PLACE/KIND/ROUTE/FIELD: where the object lives, what it is, how it was read and written, and what changed."""

    name: str
    sent: Any
    status: int
    response: Any
    before: Any
    after: Any


def without_indexes(value: Any) -> Any:
    if isinstance(value, list):
        return [without_indexes(item) for item in value]
    if isinstance(value, dict):
        return {key: without_indexes(item) for key, item in value.items() if key not in ("CreateIndex", "ModifyIndex")}
    return value


@dataclass
class System:
    """`client` receives the writes of a case. In Tidings, it may have to forward them to `owner`."""

    owner: Agent
    client: Agent
    probes_at_once: bool = False

    def prepare(self) -> None:
        """Creates what sessions and ACL objects refer to."""
        passing = {"TTL": "24h", "Status": "passing"}
        self.owner.ok("PUT", "agent/check/register", {"Name": "disk", **passing})
        self.owner.ok("PUT", "agent/service/register", {"Name": "locker", "Check": passing})
        self.owner.ok("PUT", "acl/policy", {"Name": "linked"})
        self.owner.ok("PUT", "acl/role", {"Name": "linked"})
        config = json.loads(JWT_CONFIG) | {"ClaimMappings": {"sub": "name"}}
        self.owner.ok("PUT", "acl/auth-method", {"Name": "linked", "Type": "jwt", "Config": config})

    def agreed(self, read: Callable[[Agent], Any]) -> Any:
        """Waits until both agents return the same, and returns the client's version."""
        end = time.monotonic() + 60
        while True:
            ours, theirs = read(self.client), read(self.owner)
            if without_indexes(ours) == without_indexes(theirs):
                return ours
            assert time.monotonic() < end, f"the agents disagree:\n{ours}\n{theirs}"
            time.sleep(0.01)

    def entry(self, node: str) -> Object:
        def read(agent: Agent) -> Object:
            found = agent.ok("GET", f"catalog/node/{node}") or {}
            checks = {it["CheckID"]: it for it in agent.ok("GET", f"health/node/{node}")}
            return {"Node": found.get("Node"), "Service": found.get("Services", {}).get("db1"), "Checks": checks}
        return self.agreed(read)


def draw_change(rng: random.Random, fields: Fields) -> tuple[str, Object]:
    changed = objects.change(rng, fields) if rng.random() < 0.6 else {}
    return next(iter(changed), "unchanged"), changed


def registration(node: Object, **more: Any) -> Object:
    """A node in the form that `/v1/catalog/register` takes."""
    fields = {name: node[name] for name in ("ID", "Node", "Address", "Datacenter", "TaggedAddresses")}
    return {**fields, "NodeMeta": node.get("Meta", node.get("NodeMeta")), **more}


def create_entry(system: System, rng: random.Random) -> str:
    """Registers the instance `db1` with the check `c1`, and returns its node."""
    service = {"ID": "db1", **generate(rng, objects.SERVICE)}
    if rng.random() < 0.5:
        check = {"CheckID": "c1", **objects.agent_check(rng)}
        system.owner.ok("PUT", "agent/service/register", {"Name": "db", **service, "Check": check})
        if rng.random() < 0.2:
            system.owner.ok("PUT", "agent/service/maintenance/db1?enable=true&reason=deploy")
        return OWNER
    node = generate(rng, objects.NODE, "Address")
    check = {"CheckID": "c1", "ServiceID": rng.choice(["", "db1"]), **generate(rng, objects.CHECK, "Name")}
    body = {"ID": rng.choice(["", str(uuid.UUID(int=1 << 100))]), "Node": EXTERNAL, "NodeMeta": node.pop("Meta", None), **node}
    system.owner.ok("PUT", "catalog/register", {**body, "Service": {"Service": "db", **service}, "Check": check})
    return EXTERNAL


def write_back(system: System, rng: random.Random, node: str, entry: Object) -> tuple[str, Agent, str, Any]:
    """Chooses a request. Returns its name, and the agent, path and body to send."""
    kind = rng.choice(["node", "service", "service", "check"])
    field, changed = draw_change(rng, {"node": objects.NODE, "service": objects.SERVICE, "check": objects.CHECK}[kind])
    agent, path = system.client, "catalog/register"
    skip = {"SkipNodeUpdate": True}
    routes = ["register", "set", "cas"] + {
        "node": ["list"],
        "service": ["skip", "flat", "health", "health"] + ["agent", "agent-list"] * (node == OWNER),
        "check": ["skip"] + ["update", "agent"] * (node == OWNER),
    }[kind]
    route = rng.choice(routes)
    read = {"node": entry["Node"], "service": entry["Service"], "check": entry["Checks"]["c1"]}[kind]
    title = kind.title()
    body: Any
    if route in ("set", "cas"):
        of_node = {"Node": node} if kind == "service" else {}
        if kind == "check" and node == OWNER and read["Type"] != "ttl" and system.probes_at_once:
            # The first result changes the check's index.
            until("the check has run", lambda: system.entry(node)["Checks"]["c1"]["Output"])
            read = system.entry(node)["Checks"]["c1"]
        if rng.random() < 0.5:
            read = agent.ok("PUT", "txn", [{title: {"Verb": "get", **of_node, title: read}}])["Results"][0][title]
        path, body = "txn", [{title: {"Verb": route, **of_node, title: read | changed}}]
    elif kind == "node":
        if route == "list":
            read = next(it for it in agent.ok("GET", "catalog/nodes") if it["Node"] == node)
        body = registration(read | changed)
    elif route in ("register", "skip"):
        body = registration(entry["Node"], **{title: read | changed}, **(skip if route == "skip" else {}))
    elif route == "flat":
        [flat] = agent.ok("GET", "catalog/service/db")
        service = {name: flat.get(f"Service{name}") for name in ("ID", *objects.SERVICE)}
        body = registration(flat, Service={"Service": flat["ServiceName"], **service, **changed})
    elif route == "health":
        [found] = agent.ok("GET", "health/service/db")
        body = registration(found["Node"], Service=found["Service"] | changed, Checks=found["Checks"])
    elif kind == "service":
        agent, path = system.owner, "agent/service/register"
        read = agent.ok("GET", "agent/service/db1") if route == "agent" else agent.ok("GET", "agent/services")["db1"]
        body = {"Name": read["Service"], **{name: read.get(name) for name in ("ID", *objects.SERVICE)}, **changed}
    else:
        agent, read = system.owner, system.owner.ok("GET", "agent/checks")["c1"] | changed
        path, body = "agent/check/update/c1", {name: read[name] for name in ("Status", "Output")}
        if route == "agent":
            kept = {name: read[name] for name in ("Name", "Notes", "Status", "ServiceID")}
            path, body = "agent/check/register", {"ID": read["CheckID"], **kept, "TTL": "1h"}
    if kind == "check" and node == OWNER:
        kind = "ttl-check" if entry["Checks"]["c1"]["Type"] == "ttl" else "probed-check"
    if kind == "service" and node == OWNER and entry["Service"]["EnableTagOverride"] and not path.startswith("agent/"):
        kind = "override-service"
    return f"{node}/{kind}/{route}/{field}", agent, path, body


def catalog(system: System, rng: random.Random) -> Outcome:
    try:
        node = create_entry(system, rng)
        before = system.entry(node)
        name, agent, path, body = write_back(system, rng, node, before)
        status, response = agent.call("PUT", path, body)
        after = system.entry(node)
        if node == OWNER and before["Checks"]["c1"]["Type"] != "ttl":
            # Only Tidings probes a new check at once.
            results = response["Results"] if path == "txn" and status == 200 else []
            for check in [before["Checks"]["c1"], after["Checks"]["c1"], *(it["Check"] for it in results if "Check" in it)]:
                check["Output"] = ""
        return Outcome(name, body, status, response, before, after)
    finally:
        system.owner.call("PUT", "agent/service/deregister/db1")
        system.owner.ok("PUT", "catalog/deregister", {"Node": EXTERNAL})
        system.entry(OWNER)
        system.entry(EXTERNAL)


def query(system: System, rng: random.Random) -> Outcome:
    agent, name = system.client, rng.choice(["q", "Q-1"])
    path = "query/" + agent.ok("POST", "query", {"Name": name, **generate(rng, objects.QUERY, "Service")})["ID"]
    [before] = agent.ok("GET", path)
    source = rng.choice(["id", "list", "explain"])
    read = {"id": lambda: before, "list": lambda: agent.ok("GET", "query")[0],
            "explain": lambda: agent.ok("GET", f"query/{name}/explain")["Query"]}[source]()
    field, changed = draw_change(rng, objects.QUERY)
    status, response = agent.call("PUT", path, read | changed)
    [after] = agent.ok("GET", path)
    agent.ok("DELETE", path)
    return Outcome(f"store/query/{source}/{field}", read | changed, status, response, before, after)


def session(system: System, rng: random.Random) -> Outcome:
    """A session cannot change, so a client creates another one from it."""
    kind, checks = rng.choice([("session", {})] * 4 + [
        ("unchecked-session", {"NodeChecks": [], "Checks": []}), ("legacy-session", {"Checks": ["serfHealth"]})])
    agent = system.client
    first = agent.ok("PUT", "session/create", {"Node": OWNER, **generate(rng, objects.SESSION), **checks})["ID"]
    source, method, path = rng.choice([("id", "GET", f"info/{first}"), ("list", "GET", "list"),
                                       ("node", "GET", f"node/{OWNER}"), ("renew", "PUT", f"renew/{first}")])
    [before] = agent.ok(method, f"session/{path}")
    field, changed = draw_change(rng, objects.SESSION)
    status, response = agent.call("PUT", "session/create", before | changed)
    second = response["ID"] if status == 200 else first
    [after] = agent.ok("GET", f"session/info/{second}")
    for it in {first, second}:
        agent.ok("PUT", f"session/destroy/{it}")
    return Outcome(f"store/{kind}/{source}/{field}", before | changed, status, response, before, after)


def acl(system: System, rng: random.Random) -> Outcome:
    kind, plural, key, fields, base, required = rng.choice([
        ("policy", "policies", "ID", objects.POLICY, {"Name": "p"}, []),
        ("role", "roles", "ID", objects.ROLE, {"Name": "r"}, []),
        ("token", "tokens", "AccessorID", objects.TOKEN, {}, []),
        ("auth-method", "auth-methods", "Name", objects.AUTH_METHOD, {"Name": "m", "Type": "jwt"}, ["Config"]),
        ("binding-rule", "binding-rules", "ID", objects.BINDING_RULE, {"AuthMethod": "linked"}, ["BindType", "BindName"]),
    ])
    agent, body = system.client, base | generate(rng, fields, *required)
    if body.get("Local"):
        body.pop("ServiceIdentities", None)
    builtin = rng.random() < 0.15 and {"policy": 1, "token": 2}.get(kind)
    identifier = str(uuid.UUID(int=builtin)) if builtin else agent.ok("PUT", f"acl/{kind}", body)[key]
    path = f"acl/{kind}/{identifier}"
    read = before = agent.ok("GET", path)
    source = rng.choice(["id", "id", "list"])
    if source == "list":
        read = next(it for it in agent.ok("GET", f"acl/{plural}") if it[key] == identifier)
    field, changed = draw_change(rng, fields)
    status, response = agent.call("PUT", path, read | changed)
    after = agent.ok("GET", path)
    if not builtin:
        agent.ok("DELETE", path)
    elif status == 200:
        agent.ok("PUT", path, before)
    return Outcome(f"{'builtin' if builtin else 'store'}/{kind}/{source}/{field}", read | changed, status, response, before, after)


CASES = [catalog] * 6 + [query, session, acl, acl]
