//! `session`: the sessions of the store, which hold locks.

use clap::Parser;
use http::Method;
use serde_json::{Map, Value};

use super::format::Format;
use super::store::Store;
use super::table;
use super::terminal::{Failure, Terminal, no_words};
use super::web::{HttpFlags, part, text};
use crate::duration;
use crate::quote::EscapedText;

#[derive(Debug, Parser)]
#[command(
    about = "Lists sessions: ID, node, the time within which they are renewed, what becomes of their keys, and\n  \
             name.",
    override_usage = "tidings session list [options]"
)]
pub(crate) struct ListFlags {
    /// Only those of this node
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
    about = "Makes a session and shows its ID, with which `tidings kv put -acquire` locks keys. It ends when its\n  \
             node fails, when one of its checks is critical, or when it is not renewed in time.",
    override_usage = "tidings session create [options]"
)]
pub(crate) struct CreateFlags {
    /// What people are to know of it
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    name: String,
    /// Time within which it is renewed, from 10s to 24h; it ends after twice that time at the latest.
    /// Without one it needs no renewal
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    ttl: String,
    /// Time for which nobody can lock its keys after it was lost, 60s at most
    #[arg(long, value_name = "TIME", default_value = "15s")]
    lock_delay: String,
    /// What becomes of the keys that it holds at its end: release or delete
    #[arg(long, value_name = "BEHAVIOR", default_value = "release")]
    behavior: String,
    /// Node whose failure ends it, if not that of the agent
    #[arg(long, value_name = "NODE", default_value = "", hide_default_value = true)]
    node: String,
    /// ID of a check of that node that must not be critical; may be given several times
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
    let asked = store.session(Method::PUT, "create", Value::from(session).to_string());
    let made: Value = store.wait(terminal, asked).await?.success()?.json()?;
    format.print(terminal, &made, || text(&made["ID"]))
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
    // Consul's agents cannot tell.
    let locks = store.wait(terminal, store.session(Method::GET, "locks", String::new())).await?;
    if let Ok(locks) = locks.success().and_then(|reply| reply.json::<Value>()) {
        rows.push(vec!["Holds".to_owned(), shown("Holds", &locks[session["ID"].as_str().unwrap_or(id)])]);
    }
    terminal.line(table::render(&rows)).map(|()| 0)
}

/// The session with this ID, which must be there.
async fn find(store: &Store, id: &str) -> Result<Value, Failure> {
    let found = store.sessions(Method::GET, &format!("info/{}", part(id))).await?;
    found.into_iter().next().ok_or_else(|| unknown(id))
}

fn unknown(id: &str) -> Failure {
    Failure::Nothing(format!("Error: no session '{}'; `tidings session list` lists all", EscapedText(id)))
}

/// A field of a session for people.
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
    about = "Starts the time of sessions anew within which they have to be renewed.",
    override_usage = "tidings session renew [options] ID..."
)]
pub(crate) struct RenewFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn renew(flags: RenewFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    some(&flags.words)?;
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
    about = "Ends sessions. Their keys are freed or deleted, and cannot be locked until the lock-delay is over.",
    override_usage = "tidings session destroy [options] ID..."
)]
pub(crate) struct DestroyFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn destroy(flags: DestroyFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    some(&flags.words)?;
    let store = Store::new(flags.web.client(terminal)?);
    // The agent takes any ID: one that is not there counts as ended. A mistyped ID is worth an error.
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

fn some(words: &[String]) -> Result<(), Failure> {
    if words.is_empty() { Err(Failure::Usage(Some("At least one ID must be given."))) } else { Ok(()) }
}
