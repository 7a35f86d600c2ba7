//! Two agents of one name: the majority keeps the one it knows.

use crate::serf::harness::{BOTH, Peer, Program, Serf, Tidings, all_see};
use crate::support::needs;

/// A cluster whose first member's name a newcomer takes; the newcomer ends by itself.
fn newcomer_loses(incumbent: Program, newcomer: Program) {
    let dup = Peer::start(incumbent.agent("dup"));
    let others = BOTH.map(|program| Peer::start(program.agent(&format!("other-{program:?}"))));
    for other in &others {
        other.join(&dup);
    }
    let all_members = [("dup", "alive"), ("other-Tidings", "alive"), ("other-Serf", "alive")];
    let agents = [&dup, &others[0], &others[1]];
    all_see(&agents, &all_members);

    let mut second = Peer::start(newcomer.agent("dup"));
    second.join(&others[1]);
    // Serf's agent leaves it to its supervisor to find out.
    let status = if matches!(newcomer, Tidings) { 1 } else { 0 };
    second
        .end()
        .exits_with(status)
        .stdout_has("[WARN] serf: minority in name conflict resolution, quitting [0 / ");

    all_see(&agents, &all_members);
    let addr = dup.gossip().to_string();
    for agent in agents {
        let members = agent.members(Tidings).unwrap();
        let known = members.iter().find(|member| member["name"] == "dup").unwrap();
        assert_eq!(known["addr"], addr.as_str(), "at {}", agent.name);
    }
}

#[test]
fn a_newcomer_of_ours_gives_up_a_name_that_is_taken() {
    needs!(SERF);
    newcomer_loses(Serf, Tidings);
}

#[test]
fn a_newcomer_of_serf_s_gives_up_our_name() {
    needs!(SERF);
    newcomer_loses(Tidings, Serf);
}

#[test]
fn a_newcomer_of_ours_gives_up_our_name_without_serf() {
    let dup = Peer::start(Tidings.agent("dup"));
    let others = ["other1", "other2"].map(|name| Peer::start(Tidings.agent(name)));
    for other in &others {
        other.join(&dup);
    }
    let all_members = [("dup", "alive"), ("other1", "alive"), ("other2", "alive")];
    let agents = [&dup, &others[0], &others[1]];
    all_see(&agents, &all_members);
    let mut second = Peer::start(Tidings.agent("dup"));
    second.join(&others[0]);
    second.end().fails_with(1);
    all_see(&agents, &all_members);
}
