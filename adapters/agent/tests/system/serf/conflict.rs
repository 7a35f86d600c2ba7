//! Two agents of one name: the majority keeps the one it knows.

use crate::serf::harness::{BOTH, Peer, Program, Serf, Tidings, all_see, serf_is_here};

/// A cluster whose first member's name a newcomer takes; the newcomer ends by itself.
fn newcomer_loses(incumbent: Program, newcomer: Program) {
    let dup = Peer::start(incumbent, "dup", &[]);
    let others = BOTH.map(|program| Peer::start(program, &format!("other-{program:?}"), &[]));
    for other in &others {
        other.join(&dup);
    }
    let all_members = [("dup", "alive"), ("other-Tidings", "alive"), ("other-Serf", "alive")];
    let agents = [&dup, &others[0], &others[1]];
    all_see(&agents, &all_members);

    let mut second = Peer::start(newcomer, "dup", &[]);
    second.join(&others[1]);
    let (status, printed) = second.end();
    // Serf's agent leaves it to its supervisor to find out.
    assert_eq!(status, Some(if matches!(newcomer, Tidings) { 1 } else { 0 }), "{printed}");
    assert!(
        printed.contains("[WARN] serf: minority in name conflict resolution, quitting [0 / "),
        "{printed}"
    );
    all_see(&agents, &all_members);
    let addr = dup.gossip.to_string();
    for agent in agents {
        let members = agent.members(Tidings).unwrap();
        let known = members.iter().find(|member| member["name"] == "dup").unwrap();
        assert_eq!(known["addr"], addr.as_str(), "at {}", agent.name);
    }
}

#[test]
fn a_newcomer_of_ours_gives_up_a_name_that_is_taken() {
    if serf_is_here() {
        newcomer_loses(Serf, Tidings);
    }
}

#[test]
fn a_newcomer_of_serf_s_gives_up_our_name() {
    if serf_is_here() {
        newcomer_loses(Tidings, Serf);
    }
}

#[test]
fn a_newcomer_of_ours_gives_up_our_name_without_serf() {
    let dup = Peer::start(Tidings, "dup", &[]);
    let others = ["other1", "other2"].map(|name| Peer::start(Tidings, name, &[]));
    for other in &others {
        other.join(&dup);
    }
    let all_members = [("dup", "alive"), ("other1", "alive"), ("other2", "alive")];
    let agents = [&dup, &others[0], &others[1]];
    all_see(&agents, &all_members);
    let mut second = Peer::start(Tidings, "dup", &[]);
    second.join(&others[0]);
    assert_eq!(second.end().0, Some(1));
    all_see(&agents, &all_members);
}
