//! The name servers that people put before an agent, and programs that resolve through glibc and musl.
//!
//! Each has rules of its own for what an answer must look like. All of them have to find the same.

use std::collections::BTreeMap;

use crate::support::needs::Need;
use crate::support::wait::TIMEOUT;
use crate::support::{Command, PROGRAM, needs};

const NAMED: Need = Need::Program("named", "-v", "bind9");
const UNBOUND: Need = Need::Program("unbound", "-V", "unbound");
const MUSL_GCC: Need = Need::Program("musl-gcc", "-v", "musl-tools");

/// What programs find under a name, through either library.
const LOOKED_UP: &[(&str, &str)] = &[
    ("web.service.consul", "10.1.0.1 10.1.0.2"),
    ("v1.2.web.service.lab.test", "10.1.0.1"),
    ("db.service.consul", "198.51.100.7"),
    ("one.rack.node.dc1.dc.consul", "127.0.0.1"),
    // What SRV records name.
    ("0a010001.addr.dc1.consul", "10.1.0.1"),
    ("0a010001.addr.dc1.lab.test", "10.1.0.1"),
    ("10.1.0.1", "web.service.dc1.consul"),
    ("10.9.9.9", "nothing"),
    ("nobody.service.lab.test", "nothing"),
];

/// What `dig` sees: status and records of the queried type.
const QUERIES: &[(&str, &str)] = &[
    ("SRV web.service.consul", "NOERROR 2"),
    ("SRV db.service.consul", "NOERROR 1"),
    ("SRV _web._tcp.service.lab.test", "NOERROR 2"),
    ("A many.service.consul", "NOERROR 100"),
    ("AAAA 0a010001.addr.dc1.consul", "NOERROR 0"),
    ("MX one.rack.node.consul", "NOERROR 0"),
    ("A rack.node.consul", "NOERROR 0"),
    ("A service.consul", "NOERROR 0"),
    ("A nobody.service.lab.test", "NXDOMAIN 0"),
];

#[test]
fn names_are_found_behind_every_usual_name_server_and_c_library() {
    needs!(NAMED, UNBOUND, DNSMASQ, MUSL_GCC, DIG, NAMESPACES);
    let dir = tempfile::tempdir().unwrap();
    let sources = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");
    let script = Command::new("sh")
        .args([&format!("{sources}/resolvers.sh"), PROGRAM, sources])
        .dir(&dir)
        .timeout(5 * TIMEOUT);
    let printed =
        script.under(["unshare", "--net", "--pid", "--mount", "--fork", "--kill-child"]).succeeds().stdout;
    let mut found: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for line in printed.lines() {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        let [server, how, name, outcome] = words[..] else { panic!("{line}") };
        found.entry(format!("{server} {how} {name}")).or_default().push(outcome);
    }
    let mut wrong = Vec::new();
    for server in ["agent", "named", "unbound", "dnsmasq"] {
        let libraries = ["glibc", "musl"].into_iter();
        let looked_up = libraries.flat_map(|libc| {
            LOOKED_UP.iter().map(move |(name, outcome)| (format!("{libc} {name}"), outcome))
        });
        let queried = QUERIES.iter().map(|(question, outcome)| ((*question).to_owned(), outcome));
        for (question, expected) in looked_up.chain(queried) {
            let question = format!("{server} {question}");
            let mut outcome = found.remove(&question).unwrap_or_default();
            outcome.sort_unstable();
            if outcome.join(" ") != **expected {
                wrong.push(format!("{question}: {outcome:?}, not {expected}"));
            }
        }
    }
    assert!(wrong.is_empty() && found.is_empty(), "{}\n{found:?}", wrong.join("\n"));
}
