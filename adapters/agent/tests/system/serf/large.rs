//! Events, queries and answers that fit no datagram, between agents of both kinds.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use crate::serf::harness::{LONG_TIMEOUT, Peer, Program, Serf, Tidings, all_alive};
use crate::support::needs;
use crate::support::wait::poll_within;

const SIZE: usize = 60_000;

/// Prints the size of the query, as all agents do, and then as many bytes as a large answer has.
const MEASURE: &str = "-event-handler=query:measure=wc -c";
const FILL: &str = "-event-handler=query:fill=head -c 60000 /dev/zero | tr '\\0' x";

/// One agent of Serf, and two of ours.
fn three(flags: &[&str]) -> [Peer; 3] {
    let all = [("s1", Serf), ("t1", Tidings), ("t2", Tidings)];
    let all = all.map(|(name, program)| Peer::start(program.agent(name).args(flags)));
    all[1].join(&all[0]);
    all[2].join(&all[0]);
    all_alive(&all.each_ref());
    all
}

/// The responses to a query, by name, and the command's stderr.
fn answers(agent: &Peer, program: Program, words: &[&str]) -> (BTreeMap<String, String>, String) {
    let outcome = agent.command_of(program, "query -format=json -timeout=10s").args(words).succeeds();
    let json = outcome.json();
    let responses = json["Responses"].as_object().unwrap().iter();
    let text = |value: &Value| value.as_str().unwrap().trim().to_owned();
    (responses.map(|(from, answer)| (from.clone(), text(answer))).collect(), outcome.stderr)
}

#[test]
fn large_events_and_queries_reach_agents_of_both_kinds() {
    needs!(SERF);
    let dir = tempfile::tempdir().unwrap();
    let received = dir.path().join("heard");
    let handler =
        format!("-event-handler=user:deploy=echo \"$SERF_SELF_NAME $(wc -c)\" >> {}", received.display());
    let all = three(&[&handler, MEASURE]);
    let large = "x".repeat(SIZE);
    all[1].command("event -coalesce=false deploy").arg(&large).succeeds();
    poll_within(LONG_TIMEOUT, || {
        let text = fs::read_to_string(&received).unwrap_or_default();
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        // A newline stands behind the payload.
        if lines == ["s1 60001", "t1 60001", "t2 60001"] { Ok(()) } else { Err(text) }
    });
    poll_within(LONG_TIMEOUT, || {
        let (answers, _) = answers(&all[1], Tidings, &["measure", &large]);
        let expected = ["s1", "t1", "t2"].map(|name| (name.to_owned(), "60001".to_owned()));
        if answers == BTreeMap::from(expected) { Ok(()) } else { Err(format!("{answers:?}")) }
    });
}

#[test]
fn large_answers_of_ours_reach_any_originator() {
    needs!(SERF);
    let all = three(&[FILL]);
    for (agent, program) in [(&all[1], Tidings), (&all[0], Serf)] {
        poll_within(LONG_TIMEOUT, || {
            let (answers, printed) = answers(agent, program, &["fill"]);
            let sizes: Vec<(&str, usize)> =
                answers.iter().map(|(from, answer)| (from.as_str(), answer.len())).collect();
            let expected = sizes == [("t1", SIZE), ("t2", SIZE)];
            // Serf drops an answer of this size, and acknowledges the query all the same.
            let reported =
                program == Serf || printed.contains("Warning: s1 acknowledged the query but did not respond");
            if expected && reported { Ok(()) } else { Err(format!("{sizes:?} {printed}")) }
        });
    }
}
