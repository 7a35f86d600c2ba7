"""Generates Consul configurations whose sources contradict each other. All paths are relative to the agent's directory."""

import json
import random
from dataclasses import dataclass, field
from typing import Any

Settings = dict[str, Any]

KEYS = ["AAECAwQFBgcICQoLDA0ODw==", "EBESExQVFhcYGRobHB0eHw==", "ICEiIyQlJicoKSorLC0uLw=="]
MANAGEMENT = [f"00000000-0000-4000-8000-00000000000{n}" for n in (1, 2)]
NARROW, WIDE = (f"00000000-0000-4000-8000-00000000000{n}" for n in (3, 4))
# Lets the test read Consul's settings, whatever the ACLs are.
RECOVERY = "00000000-0000-4000-8000-000000000009"
HOST, OTHER_HOST = "10.9.0.1", "10.9.1.7"
PRIVATE_IPS = '{{ GetPrivateInterfaces | include "type" "IPv4" | join "address" " " }}'

FLAGS = {
    "node_name": "node", "datacenter": "datacenter", "domain": "domain", "log_level": "log-level", "data_dir": "data-dir",
    "bind_addr": "bind", "client_addr": "client", "ports.http": "http-port", "ports.https": "https-port",
    "ports.dns": "dns-port", "encrypt": "encrypt", "enable_script_checks": "enable-script-checks", "recursors": "recursor",
    "http_config.allow_write_http_from": "allow-write-http-from", "retry_join": "retry-join",
    "disable_keyring_file": "disable-keyring-file", "node_meta": "node-meta",
}  # fmt: skip
# In the order in which a folder is read. `local.json` is the file that the image writes.
FILES = [
    "image/a.json", "image/local.json", "image/security.hcl", "image/server.json", "conf/10.hcl", "conf/9.json",
    "conf/B.json", "conf/a.hcl", "extra.hcl", "extra.json",
]  # fmt: skip

GENERAL: dict[str, list[Any]] = {
    "node_name": ["n1", "n2"],
    "datacenter": ["dc1", "East"],
    "domain": ["consul", "test."],
    "log_level": ["warn", "ERROR", "info"],
    "recursors": [["127.0.0.21"], ["127.0.0.22", "127.0.0.23"]],
    "node_meta": [{"rack": "a"}, {"rack": "b", "zone": "z"}],
    "leave_on_terminate": [True, False],
    "dns_config.only_passing": [True, False],
    "check_output_max_size": [100, 1 << 20],
    "gossip_lan.probe_interval": ["100ms", "2s"],
    "gossip_lan.gossip_nodes": [2, 100],
    "data_dir": ["one", "two"],
    "service": [
        {"name": "db", "port": 1, "weights": {}},
        {"name": "db", "port": 2, "weights": {"passing": 3}, "check": {"ttl": "1h"}},
        {"name": "cache", "id": "db", "tags": ["a"]},
    ],
    "check": [{"id": "disk", "ttl": "1h"}, {"id": "disk", "name": "disk", "ttl": "2h", "status": "passing"}],
}
EXPOSURE: dict[str, list[Any]] = {
    "client_addr": ["127.0.0.1", "0.0.0.0", "0.0.0.0", HOST, f"127.0.0.1 {HOST}", "::1", PRIVATE_IPS],
    "addresses.http": ["127.0.0.1", "0.0.0.0", ""],
    "addresses.dns": ["127.0.0.1", HOST],
    "ports.http": [8500, 8510],
    "ports.dns": [8600, 8610, -1],
    "enable_script_checks": [True, False],
    "http_config.allow_write_http_from": [["127.0.0.0/8", "::1/128"], ["127.0.0.1/32", f"{OTHER_HOST}/32", "::1/128"]],
    "http_config.block_endpoints": [["/v1/catalog", "/v1/health"], ["/v1/kv"], ["/v1/agent/metrics"], ["/v1/agent/m"]],
}
TLS: dict[str, list[Any]] = {
    "ca_file": ["pki/ca1.pem", "pki/ca2.pem"],
    "verify_incoming": [True, False],
    "verify_incoming_https": [True, True, False],
    "addresses.https": ["127.0.0.1", "0.0.0.0"],
}
ACLS: dict[str, list[Any]] = {
    "acl.enabled": [True, True, True, False],
    "acl.default_policy": ["deny", "deny", "deny", "allow"],
    "acl_default_policy": ["deny", "allow"],
    "acl.tokens.master": MANAGEMENT,
    "acl_master_token": MANAGEMENT,
    "acl.tokens.default": [NARROW, WIDE, ""],
    "acl_token": [NARROW, WIDE],
    "acl.enable_token_persistence": [True, True, False],
}
# Consul applies these at a reload.
RELOADABLE: list[Settings] = [
    {"verify_incoming_https": True},
    {"ca_file": "pki/ca2.pem"},
    {"ca_file": "pki/ca1.pem", "verify_incoming_https": True},
    {"acl.tokens.default": NARROW},
    {"acl.tokens.default": ""},
    {"node_meta": {"rack": "c"}},
]
# Consul applies these protections only at a restart.
RESTRICTIONS: list[Settings] = [
    {"enable_script_checks": False},
    {"client_addr": "127.0.0.1"},
    {"http_config.block_endpoints": ["/v1/kv"]},
]


@dataclass
class Case:
    files: dict[str, str] = field(default_factory=dict)
    links: dict[str, str] = field(default_factory=dict)
    flags: list[str] = field(default_factory=list)
    variables: dict[str, str] = field(default_factory=dict)
    overlay: str = "accept_gossip_encryption = true\n"
    is_server: bool = True
    # The content of `last.json` at the reload.
    reload: Settings | None = None


def nested(settings: Settings) -> Settings:
    tree: Settings = {}
    for key, value in settings.items():
        *parents, name = key.split(".")
        branch = tree
        for parent in parents:
            branch = branch.setdefault(parent, {})
        branch[name] = value
    return tree


def hcl(tree: Settings, rng: random.Random) -> str:
    def entry(key: str, value: Any) -> str:
        if isinstance(value, dict):
            return f"{key}{rng.choice([' ', ' = '])}{{\n{hcl(value, rng)}}}\n"
        is_octal = type(value) is int and value > 0 and rng.random() < 0.2
        return f"{key} = {f'0{value:o}' if is_octal else json.dumps(value)}\n"

    return "".join(entry(key, value) for key, value in tree.items())


def render(name: str, settings: Settings, rng: random.Random) -> str:
    tree = nested(settings)
    # The later value of a repeated key wins.
    is_repeated = "node_name" in tree and rng.random() < 0.3
    if name.endswith(".json"):
        return json.dumps(tree).replace("{", '{"node_name": "n0", ', int(is_repeated))
    return 'node_name = "n0"\n' * is_repeated + hcl(tree, rng)


def flags_for(key: str, value: Any) -> list[str]:
    if isinstance(value, dict):
        value = [f"{name}:{text}" for name, text in value.items()]
    values = value if isinstance(value, list) else [value]
    return [f"-{FLAGS[key]}={json.dumps(it) if isinstance(it, bool) else it}" for it in values]


def assignments(rng: random.Random, case: Case) -> list[tuple[str, Any]]:
    chosen: list[tuple[str, Any]] = [("data_dir", "one"), ("bind_addr", HOST), ("node_name", "n1")]

    def draw(choices: dict[str, list[Any]], count: int) -> None:
        for key in rng.sample(sorted(choices), count):
            chosen.extend((key, rng.choice(choices[key])) for _ in range(rng.randint(1, 3)))

    draw(GENERAL, rng.randint(1, 5))
    draw(EXPOSURE, rng.randint(0, 3))
    if rng.random() < 0.5:
        draw({"client_addr": EXPOSURE["client_addr"]}, 1)
    has_tls, has_acls = rng.random() < 0.4, rng.random() < 0.45
    if has_tls:
        chosen += [("ports.https", 8501), ("cert_file", "pki/server.pem"), ("key_file", "pki/server.key")]
        chosen.append(("ca_file", "pki/ca1.pem"))
        draw(TLS, rng.randint(0, 3))
    if has_acls:
        chosen += [("acl.enabled", True), ("acl.default_policy", "deny"), ("acl.tokens.master", MANAGEMENT[0])]
        draw(ACLS, rng.randint(1, 4))
        if rng.random() < 0.15:
            chosen += [("acl_datacenter", "dc1")]
            chosen = [it for it in chosen if it[0] != "datacenter"]
    if has_tls or has_acls or rng.random() < 0.5:
        draw({"encrypt": KEYS[:2]}, 1)
        if rng.random() < 0.1:
            chosen.append(("disable_keyring_file", True))
    if not case.is_server and rng.random() < 0.5:
        draw({"retry_join": [["127.0.0.31"], ["127.0.0.32:8301"]]}, 1)
    if case.is_server and rng.random() < 0.35:
        case.reload = rng.choice(RELOADABLE[0 if has_tls else 3 :] + RESTRICTIONS)
    rng.shuffle(chosen)
    return chosen


def save_state(rng: random.Random, case: Case, has_key: bool) -> None:
    """What `consul keyring` and `consul acl set-agent-token` leave behind. It differs between the data directories."""
    for directory in ["one", "two", "volume"]:
        if has_key and rng.random() < 0.7:
            case.files[f"{directory}/serf/local.keyring"] = json.dumps(rng.sample(KEYS, rng.randint(1, 2)))
        if rng.random() < 0.7:
            tokens = rng.choice([{"default": NARROW}, {"default": WIDE}, {"agent": WIDE}])
            case.files[f"{directory}/acl-tokens.json"] = json.dumps(tokens)
    case.overlay += 'data_dir = "own"\n'


def add_link(rng: random.Random, case: Case) -> None:
    """Moves a file to a volume, as secret stores do. The volume may not be mounted, and either name may lack the extension."""
    names = [name for name in case.files if name.startswith("conf/")]
    if not names:
        return
    name = rng.choice(names)
    text, stem = case.files.pop(name), name.rsplit(".", 1)[0]
    kind = rng.choice(["plain", "plain", "missing", "bare link", "bare target"])
    target = f"mounted/{(stem if kind == 'bare target' else name).removeprefix('conf/')}"
    case.links[stem if kind == "bare link" else name] = f"../{target}"
    if kind != "missing":
        case.files[target] = text


def generate(seed: int) -> Case:
    rng = random.Random(seed)
    case = Case(is_server=rng.random() < 0.88)
    is_image = rng.random() < 0.4
    sources = [name for name in FILES if is_image or not name.startswith("image/")] + ["-hcl 1", "-hcl 2"]
    sources = rng.sample(sources, rng.randint(2, 5))
    spread: dict[str, Settings] = {name: {} for name in sources}
    chosen = assignments(rng, case)
    for key, value in chosen:
        if key in ("client_addr", "bind_addr") and is_image and " " not in value and rng.random() < 0.3:
            name = f"CONSUL_{FLAGS[key].upper()}"
            if value == HOST and rng.random() < 0.5:
                case.variables[f"{name}_INTERFACE"] = "eth0"
            else:
                case.variables[name] = f"-{FLAGS[key]}={value}"
        elif key in FLAGS and rng.random() < 0.35:
            case.flags += flags_for(key, value)
        else:
            spread[rng.choice(sources)][key] = value

    base = {"disable_update_check": True, "performance.raft_multiplier": 1, "service": {"name": "web", "port": 80}}
    if case.is_server:
        base |= {"server": True, "bootstrap": True}
    if any(key.startswith("acl") for key, _ in chosen):
        base["acl.tokens.agent_master"] = RECOVERY
    case.files |= {"base.json": json.dumps(nested(base)), "last.json": "{}"}
    paths = ["-config-dir=conf"]
    for name, settings in spread.items():
        text = render(name, settings, rng)
        if name.startswith("-hcl"):
            case.flags += ["-hcl", text]
        elif name == "image/local.json":
            case.variables["CONSUL_LOCAL_CONFIG"] = text
        else:
            case.files[name] = text
            # A container's command often names a file that is in the image's folder anyway.
            if name.startswith("extra") or name.startswith("image/") and rng.random() < 0.3:
                paths.append(f"-config-file={name}")
    rng.shuffle(paths)
    case.flags += ["-config-file=base.json", *paths, "-config-file=last.json"]
    if is_image:
        case.variables |= {"CONSUL_CONFIG_DIR": "image", "CONSUL_DATA_DIR": "volume"}
    if rng.random() < 0.3:
        add_link(rng, case)
    if rng.random() < 0.4:
        save_state(rng, case, any(key == "encrypt" for key, _ in chosen) or rng.random() < 0.3)
    if rng.random() < 0.1:
        case.overlay += 'rpc_addr = ":7373"\n'
    return case
