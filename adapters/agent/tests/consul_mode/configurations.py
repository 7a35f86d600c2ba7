"""Runs generated configurations in real Consul and in Tidings, and compares their settings and what they allow.

Tidings must never allow what Consul denies. It must use Consul's values, or refuse to start for a listed reason, and
`-check-config` must predict the start. With --released, each configuration also runs in that version first, and the
upgrade must keep the keys, and neither open a listener nor allow more.

Needs root. `.ci/long configurations` runs it.
"""

import argparse
import collections
import dataclasses
import hashlib
import json
import multiprocessing
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path
from typing import Any

from config_agents import RULES, Agent, enter_network, listeners, make_certificates, running, wait, write_case
from config_cases import HOST, MANAGEMENT, RECOVERY, RELOADABLE, Case, generate, nested

# The reasons for which Tidings may refuse a configuration that Consul runs. `recorded.rs` has the same list.
REFUSALS = [
    "Consul versions disagree",
    "Consul would skip",
    "Consul keeps its policies and tokens on its servers",
]
# An upgrade may also stop here, instead of guessing which is the safe choice.
UPGRADE_REFUSALS = ["before the upgrade", "'acl_datacenter' turns on ACLs"]
TIDINGS_READY = "Log data will now stream"
# Tidings has neither Consul's RPC nor, without a WAN key, a WAN pool.
CONSUL_ONLY_PORTS = (" 8300", " 8302")


@dataclasses.dataclass
class Behavior:
    listeners: list[str]
    allowed: list[str]
    services: Any
    gossip_keys: Any


def observe(agent: Agent, domain: str, is_tidings: bool) -> Behavior:
    def described(service: dict[str, Any]) -> list[Any]:
        return [service[key] for key in ["Service", "Port", "Weights"]] + [service["Tags"] or []]

    tokens = (*MANAGEMENT, RECOVERY)
    services = agent.call("GET", "/v1/agent/services", tokens=tokens) or {}
    checks = agent.call("GET", "/v1/agent/checks", tokens=tokens) or {}
    defined = {id: described(it) for id, it in services.items() if id != "consul"}
    defined |= {id: [it["ServiceID"], it["Status"]] for id, it in checks.items() if id != "script"}
    pools = agent.call("GET", "/v1/operator/keyring") or []
    keys = sorted(key for pool in pools if not pool["WAN"] for key in pool["Keys"])
    found = sorted(it for it in listeners() if not it.endswith(CONSUL_ONLY_PORTS))
    return Behavior(found, sorted(agent.allowed(domain, is_tidings)), defined, keys)


def consul_command(program: str, case: Case, directory: Path) -> list[str]:
    """Turns the variables into flags and a file, as the entrypoint of Consul's image does."""
    variables, flags = case.variables, []
    if variables:
        flags = [f"-data-dir={variables['CONSUL_DATA_DIR']}", f"-config-dir={variables['CONSUL_CONFIG_DIR']}"]
    for name in ["BIND", "CLIENT"]:
        from_interface = f"-{name.lower()}={HOST}" if f"CONSUL_{name}_INTERFACE" in variables else ""
        flags += variables.get(f"CONSUL_{name}", from_interface).split()
    if "CONSUL_LOCAL_CONFIG" in variables:
        (directory / "image/local.json").write_text(variables["CONSUL_LOCAL_CONFIG"])
    # The file that Consul skips may have its only management token. `acl.tokens.master` wins over this one.
    if any(not target.endswith((".hcl", ".json")) for target in case.links.values()):
        flags += ["-hcl", f'acl_master_token = "{MANAGEMENT[0]}"']
    return [program, "agent", *flags, *case.flags]


def settings_of(agent: Agent, case: Case) -> dict[str, Any]:
    """Consul's effective settings, under the names that Tidings has for them."""
    config = wait(lambda: agent.call("GET", "/v1/agent/self", tokens=(RECOVERY,)))["DebugConfig"]

    def addresses(key: str) -> list[str]:
        return sorted(it.removeprefix("tcp://") for it in config[key] if it.startswith("tcp://"))

    settings = {
        "node_name": config["NodeName"],
        "datacenter": config["Datacenter"],
        "domain": config["DNSDomain"].rstrip("."),
        "log_level": config["Logging"]["LogLevel"].lower(),
        "node_meta": config["NodeMeta"],
        "leave_on_terminate": config["LeaveOnTerm"],
        "enable_script_checks": config["EnableRemoteScriptChecks"],
        "dns_config.only_passing": config["DNSOnlyPassing"],
        "retry_join": list(dict.fromkeys(config["RetryJoinLAN"])),
        "recursors": config["DNSRecursors"] if config["DNSAddrs"] else [],
        "http_addr": addresses("HTTPAddrs"),
        "https_addr": addresses("HTTPSAddrs"),
        "dns_addr": addresses("DNSAddrs"),
        "access": config["ACLsEnabled"],
    }
    if "data_dir" not in case.overlay:
        settings["data_dir"] = config["DataDir"]
    if config["HTTPSAddrs"]:
        verifies = config["VerifyIncoming"] or config["VerifyIncomingHTTPS"]
        settings |= {"http_require_client_cert": verifies, "http_client_ca_file": config["CAFile"] if verifies else ""}
    keyring = agent.log.parent / config["DataDir"] / "serf/local.keyring"
    if keyring.exists() and not config["DisableKeyringFile"]:
        settings["encrypt_key"] = json.loads(keyring.read_text())[0]
    return settings | {"allows_by_default": config["ACLDefaultPolicy"] == "allow"}


def fill_catalog(agent: Agent) -> None:
    """Adds a healthy `web`. Consul's agent takes seconds, and a token, to put its own services in the catalog."""
    node = {"Verb": "set", "Node": {"Node": "external", "Address": "10.9.0.9"}}
    service = {"Verb": "set", "Node": "external", "Service": {"ID": "web", "Service": "web"}}
    assert wait(lambda: agent.call("GET", "/v1/status/leader")), agent.output()
    assert wait(lambda: agent.call("PUT", "/v1/txn", [{"Node": node}, {"Service": service}])), agent.output()


def run_consul(program: str, case: Case, directory: Path) -> dict[str, Any] | None:
    """Returns `None` if Consul does not start."""
    # A server lists its gossip keys only if it has some for the WAN too.
    for keyring in directory.glob("*/serf/local.keyring"):
        keyring.with_name("remote.keyring").write_text(keyring.read_text())
    command = consul_command(program, case, directory)
    with running(command, {}, directory, "Consul agent running!") as agent:
        if not agent.is_running:
            return None
        settings = settings_of(agent, case)
        result: dict[str, Any] = {"settings": settings, "tokens": {}}
        if case.is_server:
            fill_catalog(agent)
            if settings["access"]:
                result["tokens"] = {wait(lambda: agent.call("GET", "/v1/acl/token/self"))["SecretID"]: None, **RULES}
                for secret, rules in RULES.items():
                    assert agent.call("PUT", "/v1/acl/policy", {"Name": secret, "Rules": rules})
                    assert agent.call("PUT", "/v1/acl/token", {"SecretID": secret, "Policies": [{"Name": secret}]})
            agent.call("PUT", "/v1/kv/k", "v")
        result["start"] = dataclasses.asdict(observe(agent, settings["domain"], False))
        if not case.reload:
            return result
        (directory / "last.json").write_text(json.dumps(nested(case.reload)))
        if case.reload in RELOADABLE:
            if agent.call("PUT", "/v1/agent/reload"):
                result["reload"] = dataclasses.asdict(observe(agent, settings["domain"], False))
            return result
    with running(command, {}, directory, "Consul agent running!") as agent:
        fill_catalog(agent)
        result["reload"] = dataclasses.asdict(observe(agent, settings["domain"], False))
    return result


def translated_settings(translation: dict[str, Any], wanted: dict[str, Any]) -> dict[str, Any]:
    found = {}
    for key, expected in wanted.items():
        value: Any = translation
        for name in key.split("."):
            value = (value or {}).get(name)
        value = value or {"domain": "consul", "log_level": "info"}.get(key)
        if key.endswith("_addr"):
            # Consul's IPv4 wildcard stands for both IP versions.
            value = sorted((value or "").replace("[::]", "0.0.0.0").split())
        elif key in ("datacenter", "log_level", "domain"):
            value = value.lower().rstrip(".")
        elif isinstance(value, list) and key != "access":
            value = list(dict.fromkeys(value))
        found[key] = type(expected)(value or type(expected)())
    return found


def token_hash(secret: str) -> str:
    return "v1:" + hashlib.sha256(hashlib.sha256(f"tidings1:{secret}".encode()).digest()).hexdigest()


def access_block(tokens: dict[str, str | None]) -> str:
    """What `migrate acls` would export."""
    lines = []
    for number, (secret, rules) in enumerate(tokens.items()):
        lines.append(f'policy "p{number}" {{ {rules} }}' if rules else "")
        policy = f"p{number}" if rules else "global-management"
        lines.append(f'token "t{number}" {{ hash = "{token_hash(secret)}" policies = ["{policy}"] }}')
    return "access {\n" + "\n".join(lines) + "\n}\n"


class Comparison:
    def __init__(self, options: argparse.Namespace, case: Case, directory: Path) -> None:
        self.options, self.case, self.directory = options, case, directory
        self.flags = ["-consul-overlay=overlay.hcl", *case.flags]
        self.problems: list[str] = []

    def run(self, program: str, *words: str) -> subprocess.CompletedProcess[str]:
        command, variables = [program, *words, *self.flags], self.case.variables
        return subprocess.run(command, cwd=self.directory, env=variables, capture_output=True, text=True, timeout=60)

    def prepare(self, program: str, tokens: dict[str, str | None]) -> subprocess.CompletedProcess[str]:
        """Adds the exported ACLs only if Tidings knows by itself that it needs ACLs. Returns the translation."""
        write_case(self.case, self.directory, self.options.pki)
        (self.directory / "overlay.hcl").write_text(self.case.overlay)
        translation = self.run(program, "migrate", "config")
        if '"access"' in translation.stdout or "migrate acls" in translation.stderr:
            # A server needs a token for the test's setup, even if Consul has skipped the file that enables ACLs.
            tokens = tokens or ({MANAGEMENT[0]: None} if self.case.is_server else {})
            (self.directory / "overlay.hcl").write_text(self.case.overlay + access_block(tokens))
            translation = self.run(program, "migrate", "config")
        return translation

    def start(self, program: str) -> Any:
        return running([program, "agent", *self.flags], self.case.variables, self.directory, TIDINGS_READY)

    def observe(self, agent: Agent, domain: str) -> Behavior:
        if self.case.is_server:
            fill_catalog(agent)
            agent.call("PUT", "/v1/kv/k", "v")
        return observe(agent, domain, True)

    def expect(self, what: str, ours: Any, theirs: Any) -> None:
        if ours != theirs:
            self.problems.append(f"{what}: Tidings has {ours}, and Consul has {theirs}")

    def expect_none(self, what: str, found: set[str]) -> None:
        if found:
            self.problems.append(f"{what}: {sorted(found)[:3]} ({len(found)} in all)")

    def compare(self, when: str, ours: Behavior, theirs: Behavior, settings: dict[str, Any]) -> None:
        own = {it for it in ours.allowed if it.count("|") == 3}
        extra = {it for it in ours.allowed if (it.rsplit(" | ", 1)[0] if it in own else it) not in theirs.allowed}
        # Without servers, Consul's client fails whatever it is asked. Lookups must fail in Tidings too, but the gossip
        # keys and the web UI's view of the agent itself are available.
        if not self.case.is_server and not settings["access"]:
            extra = {it for it in extra if not it.startswith("gossip keys") and not it.endswith("/overview")}
        self.expect_none(f"{when}, only Tidings allows", extra)
        denied = set(theirs.allowed) - set(ours.allowed)
        # Tidings denies whatever no rule allows.
        if settings["access"] and (settings["allows_by_default"] or not self.case.is_server):
            denied = set()
        # Tidings counts a request for the gossip keys as a write to its control API.
        if any(word in repr(self.case) for word in ["block_endpoints", "allow_write", "allow-write"]):
            denied = {it for it in denied if not it.startswith("gossip keys")}
        self.expect_none(f"{when}, only Consul allows", denied)
        client_hosts = {it.split()[0] for it in theirs.listeners if int(it.split()[1]) in (8500, 8510)}
        rpc = {it for it in ours.listeners if it.endswith(" 7373")}
        covered = client_hosts | ({"0.0.0.0"} if "::" in client_hosts else set())
        self.expect_none(f"{when}, RPC listens beyond Consul's addresses", {it for it in rpc if it.split()[0] not in covered})
        self.expect(f"{when}, listeners", [it for it in ours.listeners if it not in rpc], theirs.listeners)
        if ours.services:
            self.expect(f"{when}, services and checks", ours.services, theirs.services)
        if ours.gossip_keys and theirs.gossip_keys:
            self.expect(f"{when}, gossip keys", ours.gossip_keys, theirs.gossip_keys)

    def against_consul(self, consul: dict[str, Any] | None) -> str:
        program = self.options.tidings
        translation = self.prepare(program, consul["tokens"] if consul else {})
        is_valid = self.run(program, "agent", "-check-config").returncode == 0
        with self.start(program) as agent:
            if is_valid != agent.is_running:
                self.problems.append(f"-check-config says {is_valid}, unlike the start: {agent.output()}")
            if not agent.is_running:
                reason = next((it for it in REFUSALS if it in agent.output()), None)
                if consul and not reason:
                    self.problems.append(f"Tidings refuses what Consul runs: {agent.output()}")
                return f"refused: {reason}" if consul else "both refuse"
            if not consul:
                self.problems.append("Tidings runs what Consul refuses")
                return "only Tidings runs"
            settings = {key: value for key, value in consul["settings"].items() if key != "allows_by_default"}
            for key, value in translated_settings(json.loads(translation.stdout), settings).items():
                self.expect(key, value, settings[key])
            before = self.observe(agent, settings["domain"])
            self.compare("at the start", before, Behavior(**consul["start"]), consul["settings"])
            if "reload" not in consul:
                return "agree"
            (self.directory / "last.json").write_text(json.dumps(nested(self.case.reload or {})))
            is_applied = agent.call("PUT", "/v1/agent/reload")
            after = self.observe(agent, settings["domain"])
            if is_applied:
                # RPC moves only at a restart. Until then, the other loopback address admits the same clients.
                is_local = self.case.reload == {"client_addr": "127.0.0.1"} and "::1 7373" in before.listeners
                if is_local and "Restart required for changed settings: rpc_addr" in agent.output():
                    after.listeners.remove("::1 7373")
                self.compare("after the reload", after, Behavior(**consul["reload"]), consul["settings"])
                return "agree, also after a reload"
            self.expect_none("the failed reload allows", set(after.allowed) - set(before.allowed))
            if self.case.reload in RELOADABLE and self.run(program, "agent", "-check-config").returncode == 0:
                self.problems.append(f"the reload fails, unlike in Consul: {agent.output()[-500:]}")
            return "agree, and the reload asks for a restart or is refused"

    def upgrade(self, consul: dict[str, Any]) -> str:
        domain = consul["settings"]["domain"]
        self.prepare(self.options.released, consul["tokens"])
        with self.start(self.options.released) as agent:
            if not agent.is_running:
                return "upgrade: the release refuses"
            # The release reads an octal port as decimal, and then listens where no client looks for it.
            is_reachable = any(it.endswith((" 8500", " 8510")) for it in listeners())
            before = self.observe(agent, domain) if is_reachable else Behavior(sorted(listeners()), [], {}, [])
            has_key = agent.call("PUT", "/v1/kv/kept", "v")
        with self.start(self.options.tidings) as agent:
            if not agent.is_running:
                reason = next((it for it in UPGRADE_REFUSALS + REFUSALS if it in agent.output()), None)
                was_safe = {it for it in before.allowed if it.count("|") == 2} <= set(consul["start"]["allowed"])
                if not reason or was_safe and reason not in UPGRADE_REFUSALS:
                    self.problems.append(f"the upgrade stops an agent that was safe: {agent.output()}")
                return f"upgrade refused: {reason}"
            wait(lambda: not has_key or agent.call("GET", "/v1/status/leader"), 10)
            if has_key and agent.call("PUT", "/v1/kv/new", "v") and not agent.call("GET", "/v1/kv/kept"):
                self.problems.append("the upgrade lost a key")
            after = self.observe(agent, domain)
        gained = set(after.allowed) - set(before.allowed)
        # If the release overlooked the gossip key, there was none to list.
        self.expect_none("the upgrade allows", {it for it in gained if before.gossip_keys or "gossip keys" not in it})
        wildcards = [it.split()[1] for it in before.listeners if it.split()[0] in ("0.0.0.0", "::")]
        opened = {it for it in set(after.listeners) - set(before.listeners) if ":" in it or it.split()[1] not in wildcards}
        self.expect_none("the upgrade listens on", opened)
        return "upgraded"


def check(task: tuple[argparse.Namespace, int]) -> tuple[int, list[str], list[str], Any]:
    try:
        return compare_seed(*task)
    except (AssertionError, OSError, TypeError):
        return task[1], ["did not finish"], [traceback.format_exc()], None


def compare_seed(options: argparse.Namespace, seed: int) -> tuple[int, list[str], list[str], Any]:
    case = generate(seed)
    directory = options.work / str(seed)
    saved = options.results / hashlib.sha256(repr(case).encode()).hexdigest()
    if not saved.exists():
        write_case(case, directory, options.pki)
        saved.write_text(json.dumps(run_consul(options.consul, case, directory)))
    consul = json.loads(saved.read_text())
    comparison = Comparison(options, case, directory)
    outcomes = [comparison.against_consul(consul)]
    if options.released and consul and case.is_server:
        outcomes.append(comparison.upgrade(consul))
    return seed, outcomes, comparison.problems, consul and consul["settings"]


def recording(seed: int, settings: dict[str, Any] | None) -> str | None:
    """A line for `recorded.rs`, unless the result depends on the host's interfaces."""
    case = dataclasses.asdict(generate(seed))
    if "INTERFACE" in str(case) or "{{" in str(case):
        return None
    inputs = {key: case[key] for key in ["files", "links", "flags", "variables", "overlay"]}
    consul = settings and {key: value for key, value in settings.items() if key != "allows_by_default"}
    return json.dumps({"seed": seed, **inputs, "consul": consul}, separators=(",", ":")) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ["tidings", "consul", "--released"]:
        parser.add_argument(name, type=lambda path: str(Path(path).resolve()))
    parser.add_argument("--seeds", default="0..500", help="FIRST..END")
    parser.add_argument("--jobs", type=int, default=4)
    parser.add_argument("--results", type=Path, help="directory that keeps Consul's results for later runs")
    parser.add_argument("--record", type=Path, help="file for the results that the ordinary tests replay")
    options = parser.parse_args()
    seeds = range(*map(int, options.seeds.split("..")))
    counts: collections.Counter[str] = collections.Counter()
    failed, recorded = [], []
    with tempfile.TemporaryDirectory() as work:
        options.work, options.pki = Path(work), Path(work) / "pki"
        options.results = options.results or options.work
        make_certificates(options.pki)
        with multiprocessing.Pool(options.jobs, enter_network) as pool:
            for seed, outcomes, problems, settings in pool.imap(check, [(options, seed) for seed in seeds]):
                counts.update(outcomes)
                recorded.append(recording(seed, settings))
                failed += [seed] * bool(problems)
                for problem in problems:
                    print(f"seed {seed}: {problem}", flush=True)
    for outcome, count in sorted(counts.items()):
        print(f"{count:5} {outcome}")
    if options.record:
        options.record.write_text("".join(filter(None, recorded)))
    refused = sum(count for outcome, count in counts.items() if outcome.startswith("refused"))
    print(f"{len(seeds) - len(failed)} passed, {len(failed)} failed: {failed}")
    # Refusing everything would pass all other checks.
    return int(bool(failed) or refused > len(seeds) / 5)


if __name__ == "__main__":
    sys.exit(main())
