//! A cluster of Serf's agents becomes one of ours, agent by agent, as `docs/from-serf.md` has it.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use tidings_test_support::loopback::many_ips_or_skip;
use tidings_test_support::server::{self, Server};

use crate::serf::harness::{Program, Serf, Tidings, serf_is_here, unused_ip, wait_until};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const KEY: &str = "ZWlnaHQgYW5kIGVpZ2h0IQ==";

/// A host with the files of an agent, which outlive it.
struct Host {
    name: &'static str,
    ip: String,
    dir: PathBuf,
    agent: Server,
}

impl Host {
    /// Writes the configuration that either program reads.
    fn new(name: &'static str, dir: &Path, others: &[Host]) -> Host {
        let (ip, dir) = (unused_ip().to_string(), dir.join(name));
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("keyring"), json!([KEY]).to_string()).unwrap();
        let config = json!({
            "node_name": name,
            "bind": format!("{ip}:7946"),
            "rpc_addr": format!("{ip}:7373"),
            // Slow to suspect: the machine may be busy while an agent starts.
            "profile": "wan",
            "snapshot_path": "snapshot",
            "keyring_file": "keyring",
            "tags_file": "tags",
            "retry_join": others.iter().map(|other| format!("{}:7946", other.ip)).collect::<Vec<_>>(),
            "event_handlers": ["user:step=cat >> steps", "query:who=echo $SERF_SELF_NAME"],
        });
        fs::write(dir.join("agent.json"), config.to_string()).unwrap();
        let words = vec!["agent".to_owned(), "-config-file=agent.json".to_owned()];
        let agent = Server::new(server::Host::local(), &dir, Tidings.path(), words);
        Host { name, ip, dir, agent }
    }

    fn start(&mut self, program: Program) {
        program.path().clone_into(&mut self.agent.program);
        self.agent.start_agent();
    }

    /// Ends the agent as a service manager does; it does not leave the cluster.
    fn stop(&mut self) {
        self.agent.stop("TERM");
    }

    #[track_caller]
    fn stdout_of(&self, words: &[&str]) -> String {
        let rpc = format!("-rpc-addr={}:7373", self.ip);
        let all: Vec<&str> = [words[0], &rpc].into_iter().chain(words[1..].iter().copied()).collect();
        Tidings.run(&all).expect_success()
    }

    /// The events that its handler has got, one in a line.
    fn steps(&self) -> Vec<usize> {
        let steps = fs::read_to_string(self.dir.join("steps")).unwrap_or_default();
        steps.lines().map(|line| line.parse().unwrap()).collect()
    }
}

/// Sends the next event by a host's agent.
fn step(from: &Host, count: &mut usize) {
    *count += 1;
    from.stdout_of(&["event", "-coalesce=false", "step", &count.to_string()]);
}

fn all_have(hosts: &[Host], count: usize) {
    for host in hosts.iter().filter(|host| host.agent.is_started()) {
        wait_until(&format!("{} to have {count} events", host.name), || {
            let mut steps = host.steps();
            steps.sort_unstable();
            // Each once: a longer list would never do.
            if steps == (1..=count).collect::<Vec<_>>() { Ok(()) } else { Err(format!("{steps:?}")) }
        });
    }
}

#[test]
fn a_cluster_of_serf_is_replaced_agent_by_agent() {
    if !many_ips_or_skip() {
        return;
    }
    if !serf_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut hosts: Vec<Host> = Vec::new();
    for name in NAMES {
        let mut host = Host::new(name, dir.path(), &hosts);
        host.start(Serf);
        hosts.push(host);
    }
    let members = |host: &Host| host.stdout_of(&["members", "-status=alive"]).lines().count();
    wait_until("five members", || match members(&hosts[4]) {
        5 => Ok(()),
        other => Err(format!("{other}")),
    });
    for host in &hosts {
        host.stdout_of(&["tags", "-set", &format!("rack={}", host.name)]);
    }
    let mut count = 0;
    for place in 0..NAMES.len() {
        let other = (place + 1) % NAMES.len();
        step(&hosts[other], &mut count);
        // Serf's agent forgets the events that still wait for its handlers when it ends.
        all_have(&hosts, count);
        hosts[place].stop();
        step(&hosts[other], &mut count);
        step(&hosts[other], &mut count);
        hosts[place].start(Tidings);
        step(&hosts[place], &mut count);
        all_have(&hosts, count);
        wait_until("all to answer a query", || {
            let printed = hosts[other].stdout_of(&["query", "-timeout=5s", "who"]);
            let all = NAMES.iter().all(|name| printed.contains(&format!("Response from '{name}': {name}")));
            if all { Ok(()) } else { Err(printed) }
        });
    }
    for host in &hosts {
        let printed = host.agent.process().printed();
        assert!(!printed.contains("EventMemberFailed") && !printed.contains("EventMemberLeave"), "{printed}");
        let own = host.stdout_of(&["members", &format!("-name={}", host.name)]);
        assert!(own.contains(&format!("rack={}", host.name)), "{own}");
        assert!(host.stdout_of(&["info"]).contains("encrypted = true"));
    }
}
