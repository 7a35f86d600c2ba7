//! Events, queries and answers that fit no datagram, between agents of both kinds.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use crate::serf::harness::{Peer, Program, Serf, Tidings, all_alive, serf_is_here, wait_until};

const SIZE: usize = 60_000;

/// Prints the size of the query, as all agents do, and then as many bytes as a large answer has.
const MEASURE: &str = "-event-handler=query:measure=wc -c";
const FILL: &str = "-event-handler=query:fill=head -c 60000 /dev/zero | tr '\\0' x";

/// One agent of Serf, and two of ours.
fn three(flags: &[&str]) -> [Peer; 3] {
    let all = [("s1", Serf), ("t1", Tidings), ("t2", Tidings)];
    let all = all.map(|(name, program)| Peer::start(program, name, flags));
    all[1].join(&all[0]);
    all[2].join(&all[0]);
    all_alive(&all.each_ref());
    all
}

/// The responses to a query, by name, and the command's stderr.
fn answers(agent: &Peer, program: Program, words: &[&str]) -> (BTreeMap<String, String>, String) {
    let words = [&["query", "-format=json", "-timeout=10s"], words].concat();
    let outcome = agent.run_command(program, &words);
    assert_eq!(outcome.status, Some(0), "{outcome:?}");
    let json: Value = serde_json::from_str(&outcome.stdout).unwrap();
    let responses = json["Responses"].as_object().unwrap().iter();
    let text = |value: &Value| value.as_str().unwrap().trim().to_owned();
    (responses.map(|(from, answer)| (from.clone(), text(answer))).collect(), outcome.stderr)
}

#[test]
fn large_events_and_queries_reach_agents_of_both_kinds() {
    if !serf_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let received = dir.path().join("heard");
    let handler =
        format!("-event-handler=user:deploy=echo \"$SERF_SELF_NAME $(wc -c)\" >> {}", received.display());
    let all = three(&[&handler, MEASURE]);
    let large = "x".repeat(SIZE);
    all[1].stdout_of(Tidings, &["event", "-coalesce=false", "deploy", &large]);
    wait_until("all to hear the event once", || {
        let text = fs::read_to_string(&received).unwrap_or_default();
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        // A newline stands behind the payload.
        if lines == ["s1 60001", "t1 60001", "t2 60001"] { Ok(()) } else { Err(text) }
    });
    wait_until("all to be asked", || {
        let (answers, _) = answers(&all[1], Tidings, &["measure", &large]);
        let expected = ["s1", "t1", "t2"].map(|name| (name.to_owned(), "60001".to_owned()));
        if answers == BTreeMap::from(expected) { Ok(()) } else { Err(format!("{answers:?}")) }
    });
}

#[test]
fn large_answers_of_ours_reach_any_originator() {
    if !serf_is_here() {
        return;
    }
    let all = three(&[FILL]);
    for (agent, program) in [(&all[1], Tidings), (&all[0], Serf)] {
        wait_until("both answers", || {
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
