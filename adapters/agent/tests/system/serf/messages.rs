//! Events and queries between both programs, in every direction.

use std::collections::BTreeSet;
use std::fs;

use crate::serf::harness::{BOTH, LONG_TIMEOUT, Peer, Program, Serf, Tidings};
use crate::serf::join::four;
use crate::support::needs;
use crate::support::wait::poll_within;

const GREET: &str =
    "-event-handler=query:greet=echo \"$SERF_SELF_NAME ($SERF_TAG_ROLE): $SERF_QUERY_NAME $(cat)\"";

#[test]
fn events_of_any_member_reach_all_once() {
    needs!(SERF);
    let dir = tempfile::tempdir().unwrap();
    let received = dir.path().join("heard");
    let handler = format!(
        "-event-handler=user:deploy=echo \"$SERF_SELF_NAME: $SERF_EVENT $SERF_USER_EVENT $(cat)\" >> {}",
        received.display()
    );
    let all = four(|agent| agent.arg(&handler));
    let mut expected = Vec::new();
    for (index, agent) in all.iter().enumerate() {
        let program = BOTH[index / 2];
        agent
            .command_of(program, "event -coalesce=false deploy")
            .arg(format!("by {}", agent.name))
            .succeeds();
        expected.extend(all.each_ref().map(|other| format!("{}: user deploy by {}", other.name, agent.name)));
    }
    expected.sort();
    poll_within(LONG_TIMEOUT, || {
        let text = fs::read_to_string(&received).unwrap_or_default();
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        if lines == expected { Ok(()) } else { Err(text) }
    });
    let printed = all[1].command_of(Serf, "event -coalesce=false nobody-listens").succeeds().stdout;
    assert_eq!(printed, "Event 'nobody-listens' dispatched! Coalescing enabled: false\n");
    for agent in &all {
        agent.wait_for("user-event: nobody-listens", 1);
    }
}

/// The members' acks and responses in one query by each program to each agent.
fn answers(agent: &Peer, program: Program, flags: &[&str], seconds: u32) -> (BTreeSet<String>, Vec<String>) {
    let query = agent.command_of(program, &format!("query -format=json -timeout={seconds}s"));
    let printed = query.args(flags).line("greet you").succeeds();
    let json = printed.json();
    let acks: Vec<String> =
        json["Acks"].as_array().into_iter().flatten().map(|ack| ack.as_str().unwrap().to_owned()).collect();
    let names: BTreeSet<String> = acks.iter().cloned().collect();
    assert_eq!(names.len(), acks.len(), "a member acknowledged twice: {printed}");
    let responses = json["Responses"].as_object().unwrap();
    let responses = responses.iter().map(|(from, text)| {
        let text = text.as_str().unwrap();
        assert!(text.starts_with(&format!("{from} (")) && text.ends_with("): greet you\n"), "{printed}");
        from.clone()
    });
    (names, responses.collect())
}

#[test]
fn queries_of_any_member_are_answered_by_their_targets() {
    needs!(SERF);
    let all = four(|agent| agent.arg(GREET));
    /// Flags, and the members that acknowledge and respond.
    type Case = (&'static [&'static str], &'static [&'static str]);
    let cases: [Case; 5] = [
        (&[], &["s1", "s2", "t1", "t2"]),
        (&["-tag=role=w.b"], &["s1", "t1"]),
        (&["-node=s2", "-node=t1", "-node=nobody"], &["s2", "t1"]),
        (&["-relay-factor=2"], &["s1", "s2", "t1", "t2"]),
        (&["-tag=role=^db$", "-node=t2", "-relay-factor=1"], &["t2"]),
    ];
    for (index, (flags, expected)) in cases.into_iter().enumerate() {
        // Each case runs against an agent of each program, by a command line of each.
        for (agent, program) in [(&all[index % 2], Tidings), (&all[(index + 1) % 2], Serf)] {
            // Gossip may miss a target now and then, but never reaches a member outside the filter.
            let mut seconds = 1;
            poll_within(LONG_TIMEOUT, || {
                let (acks, responses) = answers(agent, program, flags, seconds);
                // And a busy machine may need longer.
                seconds = (2 * seconds).min(16);
                assert!(acks.iter().all(|name| expected.contains(&name.as_str())), "{acks:?}, {flags:?}");
                assert!(
                    responses.iter().all(|name| expected.contains(&name.as_str())),
                    "{responses:?}, {flags:?}"
                );
                let all_in = acks.len() == expected.len() && responses.len() == expected.len();
                if all_in { Ok(()) } else { Err(format!("{acks:?} and {responses:?} to {flags:?}")) }
            });
        }
    }
    let (acks, _) = answers(&all[1], Tidings, &["-no-ack"], 1);
    assert!(acks.is_empty(), "{acks:?}");
}
