//! `session`: the sessions of the store, which hold locks.

use std::collections::BTreeMap;

use clap::Parser;
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_agent_command::connection::web::{HttpFlags, RequestError, part, typed};
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal, no_words, require_words};
use tidings_agent_runtime::util::duration;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_store::api::locks::LockInfo;
use tidings_client::consul::{Session, SessionCheck};

use super::Store;

/// Maximum number of a session's locks that `session list` prints as text.
const LOCKS_SHOWN: usize = 3;

#[derive(Debug, Parser)]
#[command(
    about = "Lists sessions. Each row shows the session's ID, node, TTL, behavior (release or delete) and\n  \
             name. If a session holds locks, the row also shows each locked key, the host that holds it, and\n  \
             when the lock was acquired.",
    override_usage = "tidings session list [options]"
)]
pub(crate) struct ListFlags {
    /// Show only this node's sessions
    #[arg(long, value_name = "NODE", default_value = "", hide_default_value = true)]
    node: String,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn list(flags: ListFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.web.format()?;
    let path = if flags.node.is_empty() { "list".to_owned() } else { format!("node/{}", part(&flags.node)) };
    let store = Store::new(flags.web.client(terminal)?);
    let sessions = store.wait(terminal, store.sessions(Method::GET, &path)).await?;
    let mut held = if sessions.is_empty() { BTreeMap::new() } else { read_locks(&store, terminal).await };
    let (mut listed, mut rows) = (Vec::new(), Vec::new());
    for session in sessions {
        let Session { id, node, ttl, behavior, name, .. } = typed(&session)?;
        let locks: Vec<LockInfo> = held.remove(&id).into_iter().flatten().map(LockInfo::from).collect();
        let holds = (!locks.is_empty()).then(|| describe_locks(&node, &locks));
        let ttl = if ttl.is_empty() { "-".to_owned() } else { ttl };
        rows.push([id, node, ttl, behavior, name].into_iter().chain(holds).collect());
        listed.push(ListedSession { session, locks });
    }
    format.list(terminal, &listed, "ID NODE TTL BEHAVIOR NAME LOCKS", &rows)
}

/// An item of `session list -format=json`.
#[derive(Serialize)]
struct ListedSession {
    /// Exactly as the agent sent it.
    #[serde(flatten)]
    session: Value,
    #[serde(rename = "Locks", skip_serializing_if = "Vec::is_empty")]
    locks: Vec<LockInfo>,
}

/// A lock in the response to `/v1/session/locks?detailed`.
#[derive(Deserialize)]
#[serde(untagged)]
enum ReportedLock {
    /// Agents up to 0.2.0 ignore `detailed`.
    Key(String),
    Detailed(LockInfo),
}

impl From<ReportedLock> for LockInfo {
    fn from(lock: ReportedLock) -> Self {
        match lock {
            ReportedLock::Key(key) => LockInfo { key, ..LockInfo::default() },
            ReportedLock::Detailed(info) => info,
        }
    }
}

/// The locks of each session that holds any. The list of sessions is still useful without them, so a failure only warns.
async fn read_locks(store: &Store, terminal: &mut Terminal<'_>) -> BTreeMap<String, Vec<ReportedLock>> {
    let reply = store.wait(terminal, store.session(Method::GET, "locks?detailed", String::new())).await;
    // Consul has no such endpoint.
    if reply.as_ref().is_ok_and(|reply| reply.status == http::StatusCode::NOT_FOUND) {
        return BTreeMap::new();
    }
    reply.and_then(|reply| reply.success()?.json()).unwrap_or_else(|error| {
        let (RequestError::Unavailable(why) | RequestError::Refused(why)) = error;
        terminal.warn(format_args!("could not list locks: {}", EscapedText(&why)));
        BTreeMap::new()
    })
}

/// Such as `holds jobs/.lock on web-1 since 2030-01-31T12:00:00Z`. Whatever is unknown is left out.
fn describe_locks(node: &str, locks: &[LockInfo]) -> String {
    let describe = |lock: &LockInfo| {
        let host = Some(node).filter(|node| !node.is_empty()).or(lock.agent.as_deref());
        let host = host.map(|host| format!(" on {host}")).unwrap_or_default();
        let before = if lock.exact { "" } else { "before " };
        let since = lock.since.as_ref().map(|time| format!(" since {before}{time}")).unwrap_or_default();
        format!("{}{host}{since}", lock.key)
    };
    let more = (locks.len() > LOCKS_SHOWN).then(|| format!("and {} more", locks.len() - LOCKS_SHOWN));
    let parts: Vec<String> = locks.iter().take(LOCKS_SHOWN).map(describe).chain(more).collect();
    format!("holds {}", parts.join(", "))
}

#[derive(Debug, Parser)]
#[command(
    about = "Creates a session and prints its ID. Use the ID with `tidings kv put -acquire` to lock keys. The\n  \
             session is invalidated when its node fails, one of its checks turns critical, or its TTL expires.",
    override_usage = "tidings session create [options]"
)]
pub(crate) struct CreateFlags {
    /// Human-readable name for the session
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    name: String,
    /// Session TTL, from 10s to 24h. A session that is not renewed is invalidated between one and two TTLs after its
    /// last renewal. By default there is no TTL
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    ttl: String,
    /// How long other sessions must wait to lock this session's keys after it is invalidated; at most 60s
    #[arg(long, value_name = "TIME", default_value = "15s")]
    lock_delay: String,
    /// What happens to the keys that the session has locked when the session is invalidated: release or delete
    #[arg(long, value_name = "BEHAVIOR", default_value = "release")]
    behavior: String,
    /// Node whose failure invalidates the session; defaults to the agent's node
    #[arg(long, value_name = "NODE", default_value = "", hide_default_value = true)]
    node: String,
    /// ID of a health check on the session's node; the session is invalidated if the check turns critical; repeatable
    #[arg(long, value_name = "ID")]
    check: Vec<String>,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn create(flags: CreateFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.web.format()?;
    let mut session = Map::new();
    let CreateFlags { name, ttl, lock_delay, behavior, node, check, web, .. } = flags;
    for (field, value) in
        [("Name", name), ("TTL", ttl), ("LockDelay", lock_delay), ("Behavior", behavior), ("Node", node)]
    {
        if !value.is_empty() {
            session.insert(field.to_owned(), value.into());
        }
    }
    if !check.is_empty() {
        session.insert("Checks".to_owned(), check.into());
    }
    let store = Store::new(web.client(terminal)?);
    let request = store.session(Method::PUT, "create", Value::from(session).to_string());
    let created: Value = store.wait(terminal, request).await?.success()?.json()?;
    let Session { id, .. } = typed(&created)?;
    format.print(terminal, &created, || id)
}

#[derive(Debug, Parser)]
#[command(
    about = "Shows a session and the locks that it holds.",
    override_usage = "tidings session info [options] ID"
)]
pub(crate) struct InfoFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn info(flags: InfoFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let [id] = flags.words.as_slice() else {
        return Err(Failure::Usage(Some("Specify exactly one session ID.")));
    };
    let store = Store::new(flags.web.client(terminal)?);
    let session = store.wait(terminal, find(&store, id)).await?;
    if format == Format::Json {
        return format.print(terminal, &session, String::new);
    }
    let fields = session.as_object().into_iter().flatten();
    let mut rows: Vec<_> = fields.map(|(name, value)| vec![name.clone(), shown(name, value)]).collect();
    // Consul has no such endpoint.
    let locks = store.wait(terminal, store.session(Method::GET, "locks", String::new())).await?;
    if let Ok(locks) = locks.success().and_then(|reply| reply.json::<BTreeMap<String, Value>>()) {
        let held = locks.get(&typed::<Session>(&session)?.id);
        rows.push(vec!["Holds".to_owned(), shown("Holds", held.unwrap_or(&Value::Null))]);
    }
    terminal.line(table::render(&rows)).map(|()| 0)
}

/// The session with this ID, which must exist.
async fn find(store: &Store, id: &str) -> Result<Value, Failure> {
    let found = store.sessions(Method::GET, &format!("info/{}", part(id))).await?;
    found.into_iter().next().ok_or_else(|| unknown(id))
}

fn unknown(id: &str) -> Failure {
    Failure::Nothing(format!(
        "Error: session '{}' not found; run `tidings session list` to list all sessions",
        EscapedText(id)
    ))
}

/// Formats a session's field for display.
fn shown(name: &str, value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Number(nanos) if name == "LockDelay" => {
            duration::format(std::time::Duration::from_nanos(nanos.as_u64().unwrap_or(0)))
        }
        Value::Array(list) if list.is_empty() => "-".to_owned(),
        Value::Array(list) => {
            let check_id = |it: &Value| typed::<SessionCheck>(it).unwrap_or_default().id;
            let word = |it: &Value| it.as_str().map_or_else(|| check_id(it), str::to_owned);
            list.iter().map(word).collect::<Vec<_>>().join(", ")
        }
        other => other.to_string(),
    }
}

#[derive(Debug, Parser)]
#[command(
    about = "Renews sessions, which resets their TTL.",
    override_usage = "tidings session renew [options] ID..."
)]
pub(crate) struct RenewFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn renew(flags: RenewFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    require_words(&flags.words, "Specify at least one session ID.")?;
    let store = Store::new(flags.web.client(terminal)?);
    for id in &flags.words {
        let path = format!("renew/{}", part(id));
        let reply = store.wait(terminal, store.session(Method::PUT, &path, String::new())).await?;
        if reply.status == http::StatusCode::NOT_FOUND {
            return Err(unknown(id));
        }
        reply.success()?;
        terminal.line(format_args!("Renewed session: {}", EscapedText(id)))?;
    }
    Ok(0)
}

#[derive(Debug, Parser)]
#[command(
    about = "Destroys sessions. The keys that a session has locked are released, or deleted if the session was\n  \
             created with -behavior=delete. Those keys cannot be locked again until the session's lock delay\n  \
             has passed.",
    override_usage = "tidings session destroy [options] ID..."
)]
pub(crate) struct DestroyFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn destroy(flags: DestroyFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    require_words(&flags.words, "Specify at least one session ID.")?;
    let store = Store::new(flags.web.client(terminal)?);
    // The agent accepts unknown IDs, but a typing error should be reported.
    for id in &flags.words {
        store.wait(terminal, find(&store, id)).await?;
    }
    for id in &flags.words {
        let path = format!("destroy/{}", part(id));
        store.wait(terminal, store.session(Method::PUT, &path, String::new())).await?.success()?;
        terminal.line(format_args!("Ended session: {}", EscapedText(id)))?;
    }
    Ok(0)
}
