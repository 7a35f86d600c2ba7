//! A cluster of Serf's agents becomes one of ours, agent by agent, as `docs/from-serf.md` has it.

use serde_json::json;

use crate::serf::harness::{LONG_TIMEOUT, Peer, Serf, Tidings};
use crate::support::wait::poll_within;
use crate::support::{AgentBuilder, Host, needs};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const KEY: &str = "ZWlnaHQgYW5kIGVpZ2h0IQ==";

/// A Serf agent with a configuration that either program reads.
fn configured(name: &str, others: &[Peer]) -> AgentBuilder {
    let host = Host::own();
    let config = json!({
        "node_name": name,
        "bind": host.addr(7946),
        "rpc_addr": host.addr(7373),
        // Slow to suspect: the machine may be busy while an agent starts.
        "profile": "wan",
        "snapshot_path": "snapshot",
        "keyring_file": "keyring",
        "tags_file": "tags",
        "retry_join": others.iter().map(|other| other.host.addr(7946)).collect::<Vec<_>>(),
        "event_handlers": ["user:step=cat >> steps", "query:who=echo $SERF_SELF_NAME"],
    });
    Serf.agent(name).on(host).without_defaults().config(&config).file("keyring", json!([KEY]).to_string())
}

/// Sends the next event by a host's agent.
fn step(from: &Peer, count: &mut usize) {
    *count += 1;
    from.command(&format!("event -coalesce=false step {count}")).succeeds();
}

fn all_have(hosts: &[Peer], count: usize) {
    for host in hosts.iter().filter(|host| host.is_started()) {
        poll_within(LONG_TIMEOUT, || {
            let mut steps: Vec<usize> =
                host.read("steps").lines().map(|line| line.parse().unwrap()).collect();
            steps.sort_unstable();
            // Each once: a longer list would never do.
            if steps == (1..=count).collect::<Vec<_>>() {
                Ok(())
            } else {
                Err(format!("{} has {steps:?} of {count}", host.name))
            }
        });
    }
}

#[test]
fn a_cluster_of_serf_is_replaced_agent_by_agent() {
    needs!(MANY_IPS, SERF);
    let mut hosts = Vec::new();
    for name in NAMES {
        hosts.push(Peer::start(configured(name, &hosts)));
    }
    let members = |host: &Peer| host.command("members -status=alive").succeeds().stdout.lines().count();
    poll_within(LONG_TIMEOUT, || match members(&hosts[4]) {
        5 => Ok(()),
        other => Err(format!("{other}")),
    });
    for host in &hosts {
        host.command(&format!("tags -set rack={}", host.name)).succeeds();
    }
    let mut count = 0;
    for place in 0..NAMES.len() {
        let other = (place + 1) % NAMES.len();
        step(&hosts[other], &mut count);
        // Serf's agent forgets the events that still wait for its handlers when it ends.
        all_have(&hosts, count);
        // A service manager stops it with this signal, and it does not leave the cluster.
        hosts[place].stop("TERM");
        step(&hosts[other], &mut count);
        step(&hosts[other], &mut count);
        hosts[place].command.program = Tidings.path().into();
        hosts[place].start_again();
        step(&hosts[place], &mut count);
        all_have(&hosts, count);
        poll_within(LONG_TIMEOUT, || {
            let printed = hosts[other].command("query -timeout=5s who").succeeds().stdout;
            let all = NAMES.iter().all(|name| printed.contains(&format!("Response from '{name}': {name}")));
            if all { Ok(()) } else { Err(printed) }
        });
    }
    for host in &hosts {
        let printed = host.printed();
        assert!(!printed.contains("EventMemberFailed") && !printed.contains("EventMemberLeave"), "{printed}");
        host.command(&format!("members -name={}", host.name))
            .succeeds()
            .stdout_has(&format!("rack={}", host.name));
        host.command("info").succeeds().stdout_has("encrypted = true");
    }
}
