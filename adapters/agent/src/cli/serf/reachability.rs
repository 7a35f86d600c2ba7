//! `reachability`: tests that every live member receives a query and can acknowledge it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Parser;
use tidings_agent_command::connection::client::{Client, Subscription};
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::interrupt::Interrupt;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::protocol::{Query, QueryRecord, QueryRecordKind};

use crate::cli::doctor::{self, Finding};

#[derive(Debug, Parser)]
#[command(
    about = "Tests network reachability by sending a query over gossip and checking that every live member\n  \
             acknowledges it.",
    override_usage = "tidings reachability [options]"
)]
pub(crate) struct Flags {
    /// Show each acknowledgement and how long it took
    #[arg(long, switch = false)]
    verbose: bool,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

const TIPS: &str = "\nTroubleshooting tips:\n\
* Ensure that the bind addr:port is accessible by all other nodes\n\
* If an advertise address is set, ensure it routes to the bind address\n\
* Check that no nodes are behind a NAT\n\
* If nodes are behind firewalls or iptables, check that Serf traffic is permitted (UDP and TCP)\n\
* Verify networking equipment is functional";

/// Time-out for diagnosing the members that did not acknowledge.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(30);

/// Findings of `doctor` that a gossiped query does not reveal.
const BLOCKED: &[&str] = &["udp", "tcp", "one-way"];

#[derive(Default)]
struct Acks {
    from: BTreeSet<String>,
    /// A node has answered twice.
    has_duplicates: bool,
    /// From the start to the end, and to the last answer.
    total: Duration,
    last: Duration,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    terminal.warn_of_words(&flags.words);
    let client = flags.rpc.connect(terminal).await?;
    let members = client.members().await.context("Error getting members")?;
    let live: BTreeSet<String> =
        members.iter().filter(|member| member.status == "alive").map(|member| member.name.clone()).collect();
    terminal.line(format_args!("Total members: {}, live members: {}", members.len(), live.len()))?;
    let mut interrupt = Interrupt::catch()?;
    terminal.line("Starting reachability test...")?;
    let ping = Query { name: "_serf_ping".to_owned(), request_ack: true, ..Query::default() };
    let answers = client.query(ping).await.context("Error sending query")?;
    let acks = tokio::select! {
        acks = collect(answers, flags.verbose, terminal) => Some(acks?),
        () = interrupt.wait() => None,
    };
    let Some(acks) = acks else { return Err(Failure::Line("Test interrupted".to_owned())) };
    if flags.verbose {
        let (total, last) = (acks.total.as_secs_f64(), acks.last.as_secs_f64());
        terminal.line(format_args!("Query time: {total:.2} sec, time to last response: {last:.2} sec"))?;
    }
    let status = report_missing_acks(&live, &acks, terminal)?;
    let missing: Vec<&String> = live.difference(&acks.from).collect();
    if !missing.is_empty() {
        explain(&client, &missing, terminal).await;
    } else if status == 0 {
        return Ok(u8::from(has_blocked(&client, terminal).await));
    }
    Ok(status)
}

/// The findings of `doctor`; `None` from a Serf agent.
async fn findings(client: &Client) -> Option<Vec<Finding>> {
    let examined = tokio::time::timeout(DIAGNOSIS_TIMEOUT, doctor::examine(client)).await;
    examined.ok()?.ok().map(|answer| answer.findings)
}

/// Warns of members that cannot reach each other directly: the query may have taken any path over UDP.
async fn has_blocked(client: &Client, terminal: &mut Terminal<'_>) -> bool {
    let mut blocked = findings(client).await.unwrap_or_default();
    blocked.retain(|finding| !finding.past && BLOCKED.contains(&&*finding.trouble));
    for finding in &blocked {
        let (seen, advice) = (EscapedText(&finding.seen), EscapedText(&finding.advice));
        terminal.warn(format_args!("{}: {seen} {advice}", doctor::listed(&finding.members)));
    }
    !blocked.is_empty()
}

/// Prints the findings about members that did not acknowledge on stderr.
async fn explain(client: &Client, missing: &[&String], terminal: &mut Terminal<'_>) {
    let Some(findings) = findings(client).await else { return };
    for name in missing {
        let about = findings.iter().filter(|finding| finding.members.contains(name));
        let known: Vec<String> =
            about.map(|it| format!("{} {}", EscapedText(&it.seen), EscapedText(&it.advice))).collect();
        let known = if known.is_empty() {
            "This member looks healthy now. The query or its acknowledgement was lost in transit.".to_owned()
        } else {
            known.join(" ")
        };
        terminal.warn(format_args!("{}: {known}", EscapedText(name)));
    }
}

/// Collects acknowledgements until the query times out.
async fn collect(
    mut answers: Subscription<QueryRecord>,
    verbose: bool,
    terminal: &mut Terminal<'_>,
) -> Result<Acks, Failure> {
    let start = Instant::now();
    let mut acks = Acks::default();
    while let Ok(Some(record)) = answers.next().await {
        if record.kind != QueryRecordKind::Ack {
            continue;
        }
        if verbose {
            terminal.line(format_args!("\tAck from '{}'", EscapedText(&record.from)))?;
        }
        acks.last = start.elapsed();
        if acks.from.contains(&record.from) {
            acks.has_duplicates = true;
            terminal.line(format_args!("Duplicate response from '{}'", EscapedText(&record.from)))?;
        }
        acks.from.insert(record.from);
    }
    acks.total = start.elapsed();
    Ok(acks)
}

/// Compares the members that answered with the live ones.
fn report_missing_acks(
    live: &BTreeSet<String>,
    acks: &Acks,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    if acks.has_duplicates {
        terminal.line("Duplicate responses point to a misconfiguration: node names must be unique.")?;
    }
    let (headline, names, meaning) = match acks.from.len().cmp(&live.len()) {
        std::cmp::Ordering::Equal => {
            terminal.line("Successfully contacted all live nodes")?;
            return Ok(u8::from(acks.has_duplicates));
        }
        std::cmp::Ordering::Greater => (
            "Received more acks than live nodes! Acks from non-live nodes:",
            acks.from.difference(live),
            "This could mean Serf is wrongly marking live nodes as failed due to a misconfiguration or network issue.",
        ),
        std::cmp::Ordering::Less => (
            "Received less acks than live nodes! Missing acks from:",
            live.difference(&acks.from),
            "This could mean Serf gossip packets are being lost due to a misconfiguration or network issue.",
        ),
    };
    terminal.line(headline)?;
    for name in names {
        terminal.line(format_args!("\t{}", EscapedText(name)))?;
    }
    terminal.line(meaning)?;
    terminal.line(TIPS)?;
    Ok(1)
}
