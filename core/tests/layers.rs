//! A crate's modules form layers: a module imports only from its own layer and those below.
//!
//! An import is a path that starts at the crate's root, by `crate::` or by enough `super::`. Comments and unit tests
//! do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

struct Rules {
    /// The modules, highest layer first. Modules in one string may import each other. A submodule may be in a lower layer
    /// than its parent.
    layers: &'static [&'static str],
    /// Upward imports that are allowed: the start of the file's path, the start of the import, and the reason.
    exceptions: &'static [(&'static str, &'static str, &'static str)],
}

const CORE: Rules = Rules {
    layers: &[
        "actor embedding released standalone testing",
        "node",
        "requests",
        "registry",
        "serf",
        "swim",
        "cluster",
        "gossip",
        "transport",
        "members",
        "context",
        "interface",
        // Released functions of `wire` take a `Config`, which is validated against the limits of `wire`.
        "wire config",
        "collections interface/error interface/holdings interface/lamport interface/metrics interface/time log rng",
    ],
    exceptions: &[
        ("config", "members::tags::Tags", DATA),
        ("config/registry.rs", "registry::node::NodeInfo", DATA),
        ("config/registry.rs", "registry::service::Text", DATA),
        ("interface/command.rs", "registry::command", DATA),
        ("interface/command.rs", "requests::Request", DATA),
        ("interface/event.rs", "members::member::Member", DATA),
        ("interface/event.rs", "registry::check::Health", DATA),
        ("interface/input.rs", "registry::check::Health", DATA),
        ("interface/output.rs", "registry::check::CheckSpec", DATA),
        ("interface/output.rs", "requests::Request", DATA),
        ("interface/trace.rs", "registry::record", DATA),
        ("interface/view.rs", "members", DATA),
        ("config/mod.rs", "serf::events::delivered", "the released field `Events::told` has this type"),
        ("registry/mod.rs", "released::registry", ALIASES),
        ("serf/mod.rs", "released::serf", ALIASES),
        ("swim/mod.rs", "released::swim", ALIASES),
        ("config", "testing", FAULTS),
        ("context/mod.rs", "testing::rare", FAULTS),
        ("transport/packets.rs", "testing::garble", FAULTS),
    ],
};
const ALIASES: &str = "a public module re-exports the aliases of its released paths";
const DATA: &str = "the types of the node's interface carry plain data of all layers";
const FAULTS: &str = "fault injection, compiled only with the feature `testing`";

/// The agent's crates that have several layers. The compiler enforces the layers between crates.
const AGENT: [(&str, &[&str]); 4] = [
    ("daemon", &["start", "agent", "joining"]),
    ("api", &["consul rpc", "member_requests", "blued control_api ui"]),
    ("member", &["lookup", "federation", "event_hub", "handlers", "checks", "control dns_status persist"]),
    ("runtime", &["counters env files log simulation task threads util version", "os"]),
];

const SIM: Rules = Rules {
    layers: &[
        "actor_test cli",
        "explain federation measure shrink",
        "paper report trace",
        "run",
        "script",
        "actor history lasting replies",
        "check expect harness",
        "report/alarm report/names",
        "world",
        "traffic",
        "rider",
        "timeline watch",
        "registry workload",
        "events selector",
        "faults",
        "machine",
        "net",
        "build decode",
        "digest invariant marks rng span streams util",
    ],
    exceptions: &[
        ("faults/plan.rs", "harness::action_log::ScriptClock", RECORDING),
        ("world/mod.rs", "harness::action_log::ScriptClock", RECORDING),
        ("harness/recorded.rs", "script", RECORDING),
        ("harness/seeds.rs", "paper::pool", "seeds run on the thread pool of the experiments"),
        ("net/stream.rs", "rider::RiderStream", "a rider can own a stream"),
        ("registry/", "harness::cluster::Cluster", REGISTRY),
        ("registry/", "rider::Rider", REGISTRY),
        ("registry/inspect.rs", "world", REGISTRY),
    ],
};
const RECORDING: &str = "a test's actions are recorded as a script";
const REGISTRY: &str = "the released module `registry` has both plain data and helpers for whole clusters";

const REPLICA: Rules = Rules {
    layers: &[
        "fuzz recover",
        // The life cycle of a replica, whose parts share its state.
        "replica member leader membership server compaction repair audit",
        "files network spare",
        "permissions log_store machine",
        "journal message",
        "snapshot",
        "evidence",
        "codec",
        "types",
        "runtime",
        "host lineage",
        "links space status",
    ],
    exceptions: &[],
};

/// Source texts by their path below `src`.
type Sources = BTreeMap<String, String>;

fn read_sources(dir: &Path, prefix: &str, sources: &mut Sources) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if entry.path().is_dir() && name != "tests" {
            read_sources(&entry.path(), &format!("{prefix}{name}/"), sources);
        } else if name.ends_with(".rs") && name != "tests.rs" {
            sources.insert(format!("{prefix}{name}"), fs::read_to_string(entry.path()).unwrap());
        }
    }
}

/// The text without comment lines and without top-level items that only tests compile. Relies on rustfmt's layout.
fn product_code(text: &str) -> String {
    let (mut code, mut in_test) = (Vec::new(), false);
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        if in_test || line == "#[cfg(test)]" {
            in_test = line.starts_with(' ') || !line.ends_with(['}', ';']);
        } else {
            code.push(line);
        }
    }
    code.join("\n")
}

/// Expands the path at the start of `text`, so that `a::{b, c}` adds `a::b` and `a::c`. Returns the text after it.
fn expand<'a>(prefix: &str, text: &'a str, paths: &mut BTreeSet<String>) -> &'a str {
    let end = text.find(|c: char| !c.is_alphanumeric() && !"_:*".contains(c)).unwrap_or(text.len());
    let (path, mut rest) = (format!("{prefix}{}", &text[..end]), &text[end..]);
    if !rest.starts_with('{') {
        paths.extend((end > 0).then_some(path));
        return rest;
    }
    while !rest.starts_with('}') {
        rest = expand(&path, rest[1..].trim_start(), paths);
        rest = &rest[rest.find([',', '}']).unwrap()..];
    }
    &rest[1..]
}

fn paths_after(starts: &[&str], text: &str) -> BTreeSet<String> {
    let (code, mut paths) = (product_code(text), BTreeSet::new());
    for (at, start) in starts.iter().flat_map(|start| code.match_indices(start)) {
        expand("", &code[at + start.len()..], &mut paths);
    }
    paths
}

/// The top-level module of a file or of an import.
fn module_of(path: &str) -> &str {
    path.split([':', '/', '.']).next().unwrap()
}

/// Whether a file or an import belongs to a module.
fn is_in(module: &str, path: &str) -> bool {
    format!("{}/", path.trim_end_matches(".rs").replace("::", "/")).starts_with(&format!("{module}/"))
}

fn violations(rules: &Rules, sources: &Sources) -> Vec<String> {
    let layer_of =
        |path: &str| rules.layers.iter().rposition(|layer| layer.split(' ').any(|m| is_in(m, path)));
    let reexports = paths_after(&["use "], &sources["lib.rs"].replace("crate::", ""));
    let (mut found, mut unused) = (Vec::new(), rules.exceptions.to_vec());
    for (file, text) in sources.iter().filter(|(file, _)| !["lib", "main"].contains(&module_of(file))) {
        let Some(layer) = layer_of(file) else {
            found.push(format!("{file}: its module is in no layer"));
            continue;
        };
        let to_root = "super::".repeat(file.trim_end_matches("/mod.rs").split('/').count());
        for path in paths_after(&["crate::", &to_root], text) {
            // A name that `lib.rs` re-exports counts as an import from the module that defines it.
            let origin = reexports.iter().find(|origin| origin.ends_with(&format!("::{}", module_of(&path))));
            let path = origin.filter(|_| layer_of(&path).is_none()).unwrap_or(&path);
            if layer_of(path).is_some_and(|imported| imported < layer) {
                let allows =
                    |(from, to, _): &(&str, &str, &str)| file.starts_with(from) && path.starts_with(to);
                unused.retain(|exception| !allows(exception));
                if !rules.exceptions.iter().any(allows) {
                    found.push(format!("{file}: imports {path} from a higher layer"));
                }
            }
        }
    }
    found.extend(
        unused.iter().map(|(from, to, _)| format!("{from}: the exception for {to} is no longer needed")),
    );
    let modules = rules.layers.iter().flat_map(|layer| layer.split(' '));
    let missing = modules.filter(|module| !sources.keys().any(|file| is_in(module, file)));
    found.extend(missing.map(|module| format!("{module}: no such module")));
    found
}

/// `folder` is relative to the repository.
fn sources_in(folder: &str) -> Sources {
    let mut sources = Sources::new();
    read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder), "", &mut sources);
    sources
}

fn assert_layered(src: &str, rules: &Rules) {
    let sources = sources_in(src);
    let found = violations(rules, &sources);
    assert!(found.is_empty(), "{src} breaks the rules in {}:\n{}", file!(), found.join("\n"));
}

#[test]
fn the_core_imports_only_downwards() {
    assert_layered("core/src", &CORE);
}

#[test]
fn the_registry_only_reads_swim_and_requests_do_not_use_it() {
    for (folder, text) in [("core/src/registry", "mut Swim"), ("core/src/requests", "Swim")] {
        for (file, code) in sources_in(folder) {
            assert!(!product_code(&code).contains(text), "{folder}/{file} uses {text}");
        }
    }
}

#[test]
fn the_agent_imports_only_downwards() {
    for (name, layers) in AGENT {
        assert_layered(&format!("adapters/agent/crates/{name}/src"), &Rules { layers, exceptions: &[] });
    }
}

#[test]
fn the_simulator_imports_only_downwards() {
    assert_layered("sim/src", &SIM);
}

#[test]
fn the_replica_imports_only_downwards() {
    assert_layered("adapters/replica/src", &REPLICA);
}

/// Asserts that no product code in this folder of the agent contains any of these texts.
fn assert_never_mentions(folder: &str, texts: &[&str]) {
    for (file, text) in sources_in(&format!("adapters/agent/{folder}")) {
        let code =
            product_code(&text).split_whitespace().collect::<String>().replace("tokio::select!{biased;", "");
        texts.iter().for_each(|text| assert!(!code.contains(text), "{folder}/{file} uses {text}"));
    }
}

#[test]
fn the_http_api_never_asks_who_leads_the_store() {
    assert_never_mentions(
        "crates/api/src/consul",
        &["tracker::", "replicated::", "NotLeader", ".store().state", ".location()", ".replica()"],
    );
}

/// Any of these would keep a seed of the agent's simulation from replaying.
#[test]
fn the_store_gets_time_randomness_and_threads_from_its_environment() {
    let texts = [
        "Utc::now",
        "SystemTime",
        "std::time::Instant",
        "getrandom",
        "thread::",
        "task::spawn_blocking",
        "tokio::spawn",
        "tokio::select!",
    ];
    assert_never_mentions("crates/store/src", &texts);
}

/// A feature's tests declare what they need with `needs!`. Only the system suites may probe for themselves.
#[test]
fn only_system_tests_need_other_programs() {
    assert_never_mentions("tests/agent", &["is_here(", "skipped(\""]);
}

#[test]
fn only_one_module_of_the_agent_depends_on_the_operating_system() {
    let mut sources = sources_in("adapters/agent");
    let is_specific = |code: String| {
        ["target_os", "target_vendor", "\"/proc", "\"/sys"].iter().any(|text| code.contains(text))
    };
    sources.retain(|_, text| is_specific(product_code(text)));
    assert_eq!(
        Vec::from_iter(sources.into_keys()),
        ["datagrams", "linux", "mod", "posix"].map(|file| format!("crates/runtime/src/os/{file}.rs"))
    );
}

#[test]
fn each_kind_of_violation_is_reported() {
    let rules = Rules {
        layers: &["top removed", "low"],
        exceptions: &[("low/", "top::Allowed", ""), ("low/", "top::Unused", "")],
    };
    let sources = [
        ("lib.rs", "pub use top::Exported;"),
        ("top.rs", "use crate::low::A;"),
        ("low/braces.rs", "use crate::{\n    low::A,\n    top::{Allowed, B as C},\n};\nuse crate::Exported;"),
        (
            "low/inline.rs",
            "// crate::top::A\n#[cfg(test)]\nmod t {\n    use crate::top;\n}\nfn f() { crate::top::f() }",
        ),
        ("low/mod.rs", "use super::top::D;"),
        ("new.rs", ""),
    ];
    let expected = [
        "low/braces.rs: imports top::Exported from a higher layer",
        "low/braces.rs: imports top::B from a higher layer",
        "low/inline.rs: imports top::f from a higher layer",
        "low/mod.rs: imports top::D from a higher layer",
        "new.rs: its module is in no layer",
        "low/: the exception for top::Unused is no longer needed",
        "removed: no such module",
    ];
    assert_eq!(violations(&rules, &sources.map(|(file, text)| (file.into(), text.into())).into()), expected);
}
