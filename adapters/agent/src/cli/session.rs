//! `session`: the sessions of the store, which hold locks.

use clap::Parser;
use http::Method;
use serde_json::{Map, Value};

use super::format::Format;
use super::store::Store;
use super::table;
use super::terminal::{Failure, Terminal, no_words, require_words};
use super::web::{HttpFlags, part, text};
use crate::duration;
use crate::quote::EscapedText;

#[derive(Debug, Parser)]
#[command(
    about = "Lists sessions: ID, node, TTL, behavior on invalidation, and name.",
    override_usage = "tidings session list [options]"
)]
pub(crate) struct ListFlags {
    /// Only sessions of this node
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
    let cells = |it: &Value| {
        let ttl = text(&it["TTL"]);
        let ttl = if ttl.is_empty() { "-".to_owned() } else { ttl };
        vec![text(&it["ID"]), text(&it["Node"]), ttl, text(&it["Behavior"]), text(&it["Name"])]
    };
    format.list(terminal, &sessions, &sessions.iter().map(cells).collect::<Vec<_>>())
}

#[derive(Debug, Parser)]
#[command(
    about = "Creates a session and prints its ID, with which `tidings kv put -acquire` locks keys. It is\n  \
             invalidated when its node fails, one of its checks is critical, or its TTL expires.",
    override_usage = "tidings session create [options]"
)]
pub(crate) struct CreateFlags {
    /// Name of the session, for display
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    name: String,
    /// TTL, from 10s to 24h; without renewal the session is invalidated within twice that time. By default it needs no
    /// renewal
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    ttl: String,
    /// Time after invalidation in which its keys cannot be locked, at most 60s
    #[arg(long, value_name = "TIME", default_value = "15s")]
    lock_delay: String,
    /// What happens to its keys on invalidation: release or delete
    #[arg(long, value_name = "BEHAVIOR", default_value = "release")]
    behavior: String,
    /// Node whose failure invalidates it; the agent's by default
    #[arg(long, value_name = "NODE", default_value = "", hide_default_value = true)]
    node: String,
    /// ID of a check of that node that must not be critical; repeatable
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
    format.print(terminal, &created, || text(&created["ID"]))
}

#[derive(Debug, Parser)]
#[command(
    about = "Shows a session, and the keys that it holds.",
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
    let [id] = flags.words.as_slice() else { return Err(Failure::Usage(Some("One ID must be given."))) };
    let store = Store::new(flags.web.client(terminal)?);
    let session = store.wait(terminal, find(&store, id)).await?;
    if format == Format::Json {
        return format.print(terminal, &session, String::new);
    }
    let fields = session.as_object().into_iter().flatten();
    let mut rows: Vec<_> = fields.map(|(name, value)| vec![name.clone(), shown(name, value)]).collect();
    // Consul has no such endpoint.
    let locks = store.wait(terminal, store.session(Method::GET, "locks", String::new())).await?;
    if let Ok(locks) = locks.success().and_then(|reply| reply.json::<Value>()) {
        rows.push(vec!["Holds".to_owned(), shown("Holds", &locks[session["ID"].as_str().unwrap_or(id)])]);
    }
    terminal.line(table::render(&rows)).map(|()| 0)
}

/// The session with this ID, which must exist.
async fn find(store: &Store, id: &str) -> Result<Value, Failure> {
    let found = store.sessions(Method::GET, &format!("info/{}", part(id))).await?;
    found.into_iter().next().ok_or_else(|| unknown(id))
}

fn unknown(id: &str) -> Failure {
    Failure::Nothing(format!("Error: no session '{}'; `tidings session list` lists all", EscapedText(id)))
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
            let word = |it: &Value| it.as_str().map_or_else(|| text(&it["ID"]), str::to_owned);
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
    require_words(&flags.words, "At least one ID must be given.")?;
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
    about = "Destroys sessions. Their keys are released or deleted, and cannot be locked during the lock\n  \
             delay.",
    override_usage = "tidings session destroy [options] ID..."
)]
pub(crate) struct DestroyFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn destroy(flags: DestroyFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    require_words(&flags.words, "At least one ID must be given.")?;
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
