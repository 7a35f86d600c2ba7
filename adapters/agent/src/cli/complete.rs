//! `tidings __complete WORD... TYPED`: names of members, services and keys, which the completions of all shells get from
//! a running agent. The words are those of the command line up to the cursor.

use std::ffi::OsString;
use std::pin::pin;
use std::time::Duration;

use clap::Parser;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::connection::web::HttpFlags;
use tidings_agent_command::flags::{self, Order};
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_client::protocol::MembersFiltered;

use super::commands::find;
use super::runner::block_on;
use super::store::Store;

/// The hidden command's name.
pub(super) const NAME: &str = "__complete";
/// The shell does not respond meanwhile.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Member,
    Service,
    Key,
}

/// Commands whose first arguments are names, and how many of them.
const ARGUMENTS: &[(&str, usize, Kind)] = &[
    ("force-leave", 1, Kind::Member),
    ("rtt", 2, Kind::Member),
    ("sync", usize::MAX, Kind::Member),
    ("health", 1, Kind::Service),
    ("service", 1, Kind::Service),
    ("watch", 1, Kind::Service),
    ("kv delete", 1, Kind::Key),
    ("kv export", 1, Kind::Key),
    ("kv get", 1, Kind::Key),
    ("kv list", 1, Kind::Key),
    ("kv put", 1, Kind::Key),
    ("lock", 1, Kind::Key),
];

/// Commands with a flag whose value is a name.
const FLAGS: &[(&str, &str, Kind)] = &[("members", "name", Kind::Member), ("query", "node", Kind::Member)];

/// Whether the value of this flag, or else the arguments of the command, are names.
#[cfg(test)]
pub(super) fn takes_names(command: &str, flag: Option<&str>) -> bool {
    match flag {
        Some(flag) => FLAGS.iter().any(|it| (it.0, it.1) == (command, flag)),
        None => ARGUMENTS.iter().any(|it| it.0 == command),
    }
}

#[derive(Parser)]
struct OverRpc {
    #[command(flatten)]
    rpc: RpcFlags,
}

#[derive(Parser)]
struct OverHttp {
    #[command(flatten)]
    web: HttpFlags,
}

/// Prints the names that begin as typed, one a line. Failures are silent: they would garble the command line.
pub(super) fn run(words: &[OsString], terminal: &mut Terminal<'_>) -> u8 {
    let Some((typed, words)) = words.split_last() else { return 1 };
    let (Some(typed), Some(command)) = (typed.to_str(), find(words)) else { return 1 };
    let words: Vec<&str> = words[command.words()..].iter().filter_map(|word| word.to_str()).collect();
    let Some((kind, prefix)) = expected(command.name, &words, typed) else { return 0 };
    let printed = block_on(pin!(async {
        let names = tokio::time::timeout(TIMEOUT, names(kind, prefix, &words, terminal)).await;
        let mut names = names.ok().flatten().ok_or(Failure::Silent)?;
        // Names come from the network, and must neither forge a line nor steer the terminal.
        names.retain(|name| name.starts_with(prefix) && !name.contains(char::is_control));
        names.sort_unstable();
        names.iter().try_for_each(|name| terminal.line(name))?;
        Ok(0)
    }));
    printed.unwrap_or(1)
}

/// The kind of name at the cursor, and its beginning.
fn expected<'a>(command: &str, words: &[&str], typed: &'a str) -> Option<(Kind, &'a str)> {
    let of_flag = |flag: &str| {
        let name = flag.strip_prefix('-')?.trim_start_matches('-');
        FLAGS.iter().find(|it| (it.0, it.1) == (command, name)).map(|it| it.2)
    };
    if typed.starts_with('-') {
        let (flag, value) = typed.split_once('=')?;
        return Some((of_flag(flag)?, value));
    }
    if let Some(kind) = words.last().and_then(|flag| of_flag(flag)) {
        return Some((kind, typed));
    }
    let (_, count, kind) = ARGUMENTS.iter().find(|it| it.0 == command)?;
    // A word after a switch is taken for a value, too: at worst a name is offered where none is needed.
    let is_value = |at: usize| at > 0 && words[at - 1].starts_with('-') && !words[at - 1].contains('=');
    let is_keyword = |at: usize| (command, words[at]) == ("watch", "service");
    let given =
        (0..words.len()).filter(|&at| !words[at].starts_with('-') && !is_value(at) && !is_keyword(at));
    (given.count() < *count).then_some((*kind, typed))
}

async fn names(kind: Kind, prefix: &str, words: &[&str], terminal: &Terminal<'_>) -> Option<Vec<String>> {
    if kind == Kind::Member {
        let client = connection::<OverRpc>(words)?.rpc.connect(terminal).await.ok()?;
        let members = client.members_filtered(MembersFiltered::default()).await.ok()?;
        return Some(members.into_iter().map(|member| member.name).collect());
    }
    let client = connection::<OverHttp>(words)?.web.client(terminal).ok()?;
    if kind == Kind::Key {
        return Store::new(client).keys(prefix, "/").await.ok();
    }
    Some(client.get("/v1/catalog/services").await.ok()?.as_object()?.keys().cloned().collect())
}

/// Parses the flags among the words that say which agent is meant.
fn connection<F: Parser>(words: &[&str]) -> Option<F> {
    let command = F::command();
    let (mut own, mut words) = (Vec::new(), words.iter());
    while let Some(word) = words.next() {
        let name = word.strip_prefix('-').and_then(|flag| flag.trim_start_matches('-').split('=').next());
        if name.is_some() && command.get_arguments().any(|arg| arg.get_long() == name) {
            own.push(OsString::from(word));
            if !word.contains('=') {
                own.extend(words.next().map(OsString::from));
            }
        }
    }
    flags::parse(&own, Order::Any).ok()
}
