//! `force-leave`: marks a failed member as left, and reports its status at all members.

use clap::Parser;
use tidings_agent_api::control_api::remove::{RemovalSummary, Request};
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};
use tidings_client::Error;
use tidings_client::protocol::MembersFiltered;
use tidings_core::CommandError;

use super::info::is_tidings;

/// Prefix of the agent's errors.
const FAILED: &str = "Error force leaving";

#[derive(Debug, Parser)]
#[command(
    about = "Forces a failed member into the \"left\" state, so that other members stop trying to reconnect to\n  \
             it. A member that is still alive refutes the removal and stays in the cluster. The command waits\n  \
             until all members agree on the member's status, and prints the result to stderr. It exits with\n  \
             status 1 if the member refutes the removal, or if members still disagree after 40 seconds.\n\n  \
             If the member used to host the cluster's KV store and no longer does, the command also removes\n  \
             that store from the cluster, so that agents can use a new store. The store is removed even if the\n  \
             member is alive or has already been reaped.",
    override_usage = "tidings force-leave [options] name"
)]
pub(crate) struct Flags {
    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    /// Remove the member from the member list immediately, instead of listing it as left until tombstone_timeout has
    /// passed
    #[arg(long, switch = false)]
    prune: bool,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let [node] = flags.words.as_slice() else {
        return Err(Failure::Usage(Some("A node name must be specified to force leave.")));
    };
    let format = Format::parse(&flags.format)?;
    let mut client = flags.rpc.connect(terminal).await?;
    let mut answer = None;
    if is_tidings(&client.stats().await.context(FAILED)?) {
        let request = Request { name: node.clone(), prune: flags.prune };
        match client.call("remove", serde_json::to_vec(&request).context(FAILED)?).await {
            Ok(body) => answer = Some(serde_json::from_slice::<RemovalSummary>(&body).context(FAILED)?),
            // An older agent closes the connection on an unknown request.
            Err(Error::Closed) => client = flags.rpc.connect(terminal).await?,
            Err(error) => return Err(explained(&client, node, &error).await),
        }
    }
    match (answer, format) {
        (Some(answer), Format::Json) => {
            format.print(terminal, &answer, String::new)?;
            Ok(exit_status(&answer))
        }
        (Some(answer), Format::Text) => {
            // Scripts read stdout, where Serf prints nothing.
            let _ = writeln!(terminal.stderr, "{}", summary(&answer, flags.prune));
            Ok(exit_status(&answer))
        }
        (None, Format::Json) => {
            let why = "this agent does not report the result of a force-leave, so -format=json is not supported; the \
                       member was not removed. Run the command again without -format=json";
            Err(Failure::because(FAILED, why))
        }
        (None, Format::Text) => force_leave_unverified(&client, node, flags.prune).await,
    }
}

/// A new server learns of the lost ones only from the other members.
async fn explained(client: &Client, node: &str, error: &Error) -> Failure {
    let is_unknown = error.to_string().contains(&CommandError::UnknownMember(node.to_owned()).to_string());
    if is_unknown && client.members_filtered(MembersFiltered::default()).await.is_ok_and(|all| all.len() == 1)
    {
        let hint = "this agent knows no other member yet, so nothing was removed. Wait until `tidings members` lists \
                    the other hosts, and try again";
        return Failure::Hinted(format!("{FAILED}: {error}"), hint);
    }
    Failure::because(FAILED, error)
}

/// The fallback for agents that do not report the outcome.
async fn force_leave_unverified(client: &Client, node: &str, prune: bool) -> Result<u8, Failure> {
    let named = MembersFiltered { name: regex::escape(node), ..MembersFiltered::default() };
    let known = client.members_filtered(named).await.context(FAILED)?;
    // Others may know a member that this agent has forgotten.
    client.force_leave(node, prune).await.context(FAILED)?;
    if known.is_empty() {
        let why = "no such member is known to this agent; run `tidings members` to list the members";
        return Err(Failure::Line(format!("{FAILED}: {}: {why}", Quoted(node))));
    }
    Ok(0)
}

/// What has happened, in one line.
fn summary(answer: &RemovalSummary, prune: bool) -> String {
    let RemovalSummary { name, status, objected, asked, agree, differ, silent, store_removed } = answer;
    let state = match status.as_str() {
        _ if *objected => "is alive and refuted the removal, so it remains a member",
        "none" if prune => "was removed from the member list",
        "none" | "left" => "has left",
        "leaving" => "is still leaving: it has not finished leaving or been marked as failed",
        "failed" => "is still marked as failed",
        _ => "is still marked as alive",
    };
    let mut text = format!("{} {state}", EscapedText(name));
    if *store_removed {
        text.push_str("; its old store was removed, so agents accept a new one");
    }
    if *asked > 0 || !store_removed {
        text.push_str(&format!("; {agree} of {asked} members agree"));
    }
    let list = |text: &mut String, what: &str, names: Vec<String>| {
        if !names.is_empty() {
            text.push_str(&format!("; {what} {}", names.join(", ")));
        }
    };
    let held = differ.iter().map(|held| format!("{} ({})", EscapedText(&held.by), held.status));
    list(&mut text, "different status reported by", held.collect());
    list(&mut text, "no response from", silent.iter().map(|name| EscapedText(name).to_string()).collect());
    text
}

fn exit_status(summary: &RemovalSummary) -> u8 {
    u8::from(summary.objected && !summary.store_removed || summary.agree != summary.asked)
}

#[cfg(test)]
mod tests {
    use tidings_agent_api::control_api::remove::MemberView;

    use super::*;

    #[test]
    fn the_outcome_is_summarised_in_one_line() {
        let answer = |status: &str, objected| RemovalSummary {
            name: "web-1".into(),
            status: status.into(),
            objected,
            asked: 3,
            agree: 3,
            ..RemovalSummary::default()
        };
        for (answer, prune, expected) in [
            (answer("left", false), false, "web-1 has left; 3 of 3 members agree"),
            (answer("none", false), true, "web-1 was removed from the member list; 3 of 3 members agree"),
            (
                answer("alive", true),
                true,
                "web-1 is alive and refuted the removal, so it remains a member; 3 of 3 members agree",
            ),
            (
                RemovalSummary {
                    agree: 1,
                    differ: vec![MemberView { by: "a\n".into(), status: "failed".into() }],
                    silent: vec!["b".into()],
                    ..answer("left", false)
                },
                false,
                "web-1 has left; 1 of 3 members agree; different status reported by a\\n (failed); no response from b",
            ),
        ] {
            assert_eq!(summary(&answer, prune), expected);
        }
    }
}
