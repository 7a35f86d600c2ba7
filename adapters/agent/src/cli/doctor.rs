//! `doctor`: diagnoses cluster problems (`adapters/agent/docs/doctor.md`).

use std::fmt::Write as _;

use clap::Parser;
pub(super) use tidings_agent_api::control_api::examine::finding::Finding;
use tidings_agent_api::control_api::examine::{DoctorReport, Request};
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::{self, RpcFlags};
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;

/// Maximum names listed; the rest are counted.
const NAMES_MAX: usize = 8;

#[derive(Debug, Parser)]
#[command(
    about = "Diagnoses cluster problems and identifies the members that cause them. All members probe each\n  \
             other over UDP and TCP and report the problems that they have seen recently. The command exits\n  \
             with status 1 if it finds an ongoing problem.",
    override_usage = "tidings doctor [options]"
)]
pub(crate) struct Flags {
    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    terminal.warn_of_words(&flags.words);
    let format = Format::parse(&flags.format)?;
    let client = flags.rpc.connect(terminal).await?;
    let answer =
        examine(&client).await.map_err(|error| Failure::because("Error examining the cluster", error))?;
    format.print(terminal, &answer, || text(&answer))?;
    for what in &answer.unchecked {
        let _ = writeln!(terminal.stderr, "Not checked: {}.", EscapedText(what));
    }
    Ok(u8::from(answer.findings.iter().any(|finding| !finding.past)))
}

/// Requests a diagnosis from the agent.
pub(super) async fn examine(client: &Client) -> Result<DoctorReport, String> {
    rpc::operate(client, "examine", &Request::default()).await
}

fn text(answer: &DoctorReport) -> String {
    let mut text = String::new();
    for Finding { trouble, members, seen, by, advice, past } in &answer.findings {
        let when = if *past { ", recently resolved" } else { "" };
        let _ = writeln!(text, "{} ({trouble}{when}): {}", listed(members), EscapedText(seen));
        if !by.is_empty() {
            let _ = writeln!(text, "  seen by {}", listed(by));
        }
        let _ = writeln!(text, "  {}\n", EscapedText(advice));
    }
    for Finding { trouble, members, seen, advice, .. } in &answer.suggestions {
        let (seen, advice) = (EscapedText(seen), EscapedText(advice));
        let _ = writeln!(text, "{} ({trouble}, suggestion): {seen}\n  {advice}\n", listed(members));
    }
    if answer.more > 0 {
        let noun = if answer.more == 1 { "finding" } else { "findings" };
        let _ = writeln!(text, "{} more {noun} not shown.\n", answer.more);
    }
    let present = answer.findings.iter().filter(|finding| !finding.past).count() + answer.more;
    let (members, witnesses) = (answer.members, answer.witnesses);
    let verdict = match present {
        0 => "No problems found".to_owned(),
        1 => "Found 1 problem".to_owned(),
        n => format!("Found {n} problems"),
    };
    let _ = write!(text, "{verdict} ({witnesses} of {members} members responded).");
    for (who, why) in [
        (&answer.silent, "reachable, but did not respond in time"),
        (&answer.mute, "reachable, but sent no report (Serf agents never send one)"),
        (&answer.untried, "not probed by any other member during this diagnosis"),
    ] {
        if !who.is_empty() {
            let _ = write!(text, "\nIncomplete results for {}: {why}.", listed(who));
        }
    }
    text
}

/// Joins names for use in a sentence.
pub(super) fn listed(names: &[String]) -> String {
    let shown = if names.len() > NAMES_MAX { NAMES_MAX - 1 } else { names.len() };
    let mut words: Vec<String> = names[..shown].iter().map(|name| EscapedText(name).to_string()).collect();
    if shown < names.len() {
        words.push(format!("{} others", names.len() - shown));
    }
    match words.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, before)) => format!("{} and {last}", before.join(", ")),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn a_healthy_cluster_takes_one_line() {
        let answer = DoctorReport { members: 3, witnesses: 3, ..DoctorReport::default() };
        assert_eq!(text(&answer), "No problems found (3 of 3 members responded).");
    }

    #[test]
    fn findings_stand_with_their_witnesses_and_advice() {
        let finding = |past| Finding {
            trouble: "udp".to_owned(),
            members: names(&["b\u{1b}[2J"]),
            seen: "No datagram to it is answered.".to_owned(),
            by: names(&["a", "c"]),
            advice: "Let UDP in.".to_owned(),
            past,
        };
        let answer = DoctorReport {
            findings: vec![finding(false), finding(true)],
            members: 4,
            witnesses: 2,
            mute: names(&["serf"]),
            ..DoctorReport::default()
        };
        let expected = "\
b\\x1b[2J (udp): No datagram to it is answered.
  seen by a and c
  Let UDP in.

b\\x1b[2J (udp, recently resolved): No datagram to it is answered.
  seen by a and c
  Let UDP in.

Found 1 problem (2 of 4 members responded).
Incomplete results for serf: reachable, but sent no report (Serf agents never send one).";
        assert_eq!(text(&answer), expected);
    }

    #[test]
    fn long_lists_of_names_end_with_a_count() {
        let many: Vec<String> = (0..20).map(|n| format!("n{n}")).collect();
        assert_eq!(listed(&many), "n0, n1, n2, n3, n4, n5, n6 and 13 others");
        assert_eq!(listed(&many[..8]), "n0, n1, n2, n3, n4, n5, n6 and n7");
    }
}
