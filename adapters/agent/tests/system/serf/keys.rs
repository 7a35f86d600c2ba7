//! Key rotation in a running cluster of both programs.

use crate::serf::harness::{LONG_TIMEOUT, Peer, Program, Serf, Tidings, all_alive};
use crate::support::needs;
use crate::support::wait::poll_within;

const OLD: &str = "T0xET0xET0xET0xET0xEIQ==";
const NEW: &str = "TkVXTkVXTkVXTkVXTkVXTkVXTkVXTkVXTkVXTkVXTkU=";

/// Two agents of each program, each with a keyring file of its own that holds the old key.
fn cluster() -> [Peer; 4] {
    let agents = [(Serf, "s1"), (Tidings, "t1"), (Serf, "s2"), (Tidings, "t2")].map(|(program, name)| {
        Peer::start(program.agent(name).file("ring", format!("[\"{OLD}\"]")).flags("-keyring-file=ring"))
    });
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    all_alive(&agents.iter().collect::<Vec<_>>());
    agents
}

/// Retries until all members have responded: key queries are gossip, which may miss a member.
fn act(agent: &Peer, by: Program, flag: &str, done: &str) {
    poll_within(LONG_TIMEOUT, || {
        let outcome = agent.command_of(by, "keys").arg(flag).run();
        let is_done = outcome.is_success() && outcome.stdout.ends_with(done);
        assert!(!outcome.stdout.contains("reported failure"), "{outcome:?}");
        if is_done { Ok(()) } else { Err(format!("{outcome:?}")) }
    });
}

/// Waits until all members respond to a key listing, which must equal this one.
fn lists(agent: &Peer, by: Program, keys: &[&str]) {
    let mut expected: Vec<String> = keys.iter().map(|key| format!("{key} [4/4]")).collect();
    expected.sort();
    poll_within(LONG_TIMEOUT, || {
        let outcome = agent.command_of(by, "keys -list").run();
        let rows = outcome.stdout.lines().filter(|line| line.ends_with(']'));
        let mut rows: Vec<String> =
            rows.map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        rows.sort();
        if outcome.is_success() && rows == expected { Ok(()) } else { Err(format!("{outcome:?}")) }
    });
}

#[test]
fn a_cluster_takes_a_new_key_from_any_member() {
    needs!(SERF);
    // The side that brings the key: the program and command line that install it; the other side uses it.
    for (installer, user, by) in [(0, 1, Serf), (1, 0, Tidings)] {
        let agents = cluster();
        let (installer, user) = (&agents[installer], &agents[user]);
        lists(installer, by, &[OLD]);
        act(installer, by, &format!("-install={NEW}"), "==> Successfully installed key!\n");
        lists(user, Tidings, &[OLD, NEW]);
        act(user, by, &format!("-use={NEW}"), "==> Successfully changed primary key!\n");
        poll_within(LONG_TIMEOUT, || {
            let refused = installer.command_of(by, "keys").arg(format!("-remove={NEW}")).fails_with(1);
            let refusals = refused.stdout.matches("Removing the primary key is not allowed").count();
            if refusals == 4 { Ok(()) } else { Err(format!("{refused:?}")) }
        });
        act(installer, Tidings, &format!("-remove={OLD}"), "==> Successfully removed key!\n");
        lists(user, by, &[NEW]);
        for agent in &agents {
            let keys: Vec<String> = serde_json::from_str(&agent.read("ring")).unwrap();
            assert_eq!(keys, [NEW], "{}", agent.name);
        }
        let all: Vec<&Peer> = agents.iter().collect();
        all_alive(&all);
        restart_with_written_ring(agents);
    }
}

/// What was written is what the next start reads.
fn restart_with_written_ring(mut agents: [Peer; 4]) {
    agents[1].kill();
    agents[1].start_again();
    agents[1].join(&agents[2]);
    all_alive(&agents.iter().collect::<Vec<_>>());
}
