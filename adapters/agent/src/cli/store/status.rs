//! `store status`: shows whether the store is available, and the state of its replicas.

use clap::Parser;
use tidings_agent_api::control_api::examine::divergence::DIVERGED_REPLICA;
use tidings_agent_api::control_api::examine::store::OUT_OF_SPACE;
use tidings_agent_api::control_api::store_status::{Availability, DIFFERING_ACLS, StoreKind, StoreStatus};
use tidings_agent_command::connection::rpc::{self, RpcFlags};
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_store::announce::short_id;
use tidings_agent_store::replicated::agreement::DataState;
use tidings_agent_store::replicated::status::{ReplicaReport, ReplicaRow};
use tidings_replica::Role;

#[derive(Debug, Parser)]
#[command(
    about = "Shows whether the store is available. For a replicated store, it also shows the role and the last\n  \
             log entry of each replica, and what the store is waiting for. It works through any agent, even if the\n  \
             store has no leader. The exit status is 0 if the store is available and all its voters are up to\n  \
             date, 2 if it is available but degraded, and 1 if it is unavailable.",
    override_usage = "tidings store status [options]"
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
    no_words(&flags.words)?;
    let format = Format::parse(&flags.format)?;
    let client = flags.rpc.connect(terminal).await?;
    let status: StoreStatus = rpc::operate(&client, "store-status", &serde_json::json!({}))
        .await
        .map_err(|error| Failure::because("Error reading the status of the store", error))?;
    format.print(terminal, &status, || text(&status))?;
    Ok(match status.state {
        Availability::Available => 0,
        Availability::Degraded => 2,
        Availability::Unavailable => 1,
    })
}

fn text(status: &StoreStatus) -> String {
    // The summary already shows the other problems.
    let problem = status
        .problem
        .iter()
        .filter(|it| [OUT_OF_SPACE, DIFFERING_ACLS, DIVERGED_REPLICA].contains(&&*it.trouble));
    let notes = problem
        .chain(&status.warnings)
        .map(|it| format!("\nNote: {} {}", EscapedText(&it.seen), EscapedText(&it.advice)));
    [summary(status)].into_iter().chain(notes).collect()
}

fn summary(status: &StoreStatus) -> String {
    let store =
        status.id.as_ref().map_or_else(|| "The store".to_owned(), |id| format!("Store {}", short_id(id)));
    if let Some(report) = &status.replication {
        return replicated(&store, status, report);
    }
    match (&status.problem, status.kind) {
        _ if status.state == Availability::Degraded => format!("{store} is available but degraded"),
        (Some(problem), _) => {
            format!(
                "{store} is unavailable\n{}\n{}",
                EscapedText(&problem.seen),
                EscapedText(&problem.advice)
            )
        }
        (None, StoreKind::Single) => {
            let host = EscapedText(status.host.as_deref().unwrap_or_default());
            format!("{store} is available on {host}, and is not replicated")
        }
        (None, StoreKind::Etcd) => "The store is available in etcd".to_owned(),
        (None, StoreKind::Memory) => {
            let host = EscapedText(status.host.as_deref().unwrap_or("this agent"));
            format!("The store is available in the memory of {host}")
        }
        (None, _) => {
            "This agent knows of no store; start one agent with -store, or three with -store=3".to_owned()
        }
    }
}

fn replicated(store: &str, status: &StoreStatus, report: &ReplicaReport) -> String {
    let (tolerance, voters) = (report.failure_tolerance, report.voters);
    let headline = match status.state {
        Availability::Available if voters == 1 => format!("{store} is available, and has 1 voter"),
        Availability::Available => {
            format!("{store} is available and can lose {tolerance} of its {voters} voters")
        }
        Availability::Degraded if voters == 1 => {
            format!("{store} is available but degraded: it has only 1 voter")
        }
        Availability::Degraded => {
            format!("{store} is available but degraded: it can lose {tolerance} of its {voters} voters")
        }
        Availability::Unavailable if status.id.is_none() => format!("{store} has not been created yet"),
        Availability::Unavailable => format!("{store} is unavailable: it has no leader"),
    };
    let rows: Vec<Vec<String>> = report.replicas.iter().map(|it| row(it, report.leader.is_some())).collect();
    let table = table::with_headings("NODE STATUS TERM POSITION", &rows);
    let waiting = report.waiting.iter().map(|reason| format!("Note: {}", EscapedText(reason)));
    let table = table.lines().map(|line| line.trim_end().to_owned());
    [headline]
        .into_iter()
        .chain(table)
        .chain(comparison(report))
        .chain(waiting)
        .collect::<Vec<_>>()
        .join("\n")
}

/// `None` if there is nothing to compare, or if a difference is reported instead.
fn comparison(report: &ReplicaReport) -> Option<String> {
    if report.voters < 2 || report.leader.is_none() || report.differing().any(|it| it.is_voter) {
        return None;
    }
    let voters = || report.replicas.iter().filter(|it| it.is_voter);
    let pending: Vec<String> = voters()
        .filter(|it| it.data == DataState::NotCompared)
        .map(|it| EscapedText(&it.node).to_string())
        .collect();
    Some(match voters().filter_map(|it| it.compared_position).min() {
        Some(position) if pending.is_empty() => format!("Data: equal on all voters at position {position}"),
        _ => format!("Data: not compared on {}", pending.join(", ")),
    })
}

fn row(replica: &ReplicaRow, has_leader: bool) -> Vec<String> {
    let role = match replica.role {
        None => "unreachable",
        Some(Role::Starting) => "starting",
        Some(Role::Spare) => "spare",
        Some(Role::Learner) => "learner",
        Some(Role::Follower) => "follower",
        Some(Role::Candidate) => "candidate",
        Some(Role::Leader) => "leader",
    };
    let is_behind = has_leader && replica.position.is_some() && !replica.is_current;
    vec![
        replica.node.clone(),
        role.to_owned(),
        replica.term.map(|term| format!("term {term}")).unwrap_or_default(),
        replica.position.map(|position| format!("position {position}")).unwrap_or_default(),
        match replica.data {
            DataState::Differs => "data differs",
            _ if is_behind => "not up to date",
            _ => "",
        }
        .to_owned(),
    ]
}
