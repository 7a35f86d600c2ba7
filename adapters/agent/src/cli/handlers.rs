//! `handlers`: what the agent runs on events.

use clap::Parser;
use serde_json::{Map, Value};

use super::format::Format;
use super::rpc::{RpcFlags, operate};
use super::terminal::{Failure, Terminal, no_words};
use crate::handlers::{Report, read};
use crate::operations::handlers::Answer;
use crate::quote::{EscapedText, Quoted};

#[derive(Debug, Parser)]
#[command(
    about = "Lists what the agent runs on events: for which, what, and how it fares.",
    override_usage = "tidings handlers [options]"
)]
pub(crate) struct ListFlags {
    /// How to write it: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn list(flags: ListFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = Format::parse(&flags.format)?;
    let Answer { handlers } = ask(&flags.rpc, terminal, "handlers", Map::new()).await?;
    let row = |it: &Report| vec![it.filter.clone(), title(it), it.counts.to_string()];
    let rows: Vec<Vec<String>> = handlers.iter().map(row).collect();
    format.list(terminal, &handlers, &rows)
}

#[derive(Debug, Parser)]
#[command(
    about = "Has the agent run a script on events, or send them to a URL or a Unix socket (unix:PATH), until the agent\n  \
             ends. It is written as for the flag -event-handler of the agent, as one word. Programs and sockets need an\n  \
             agent with -enable-script-checks.",
    override_usage = "tidings handlers add [options] [EVENT,...=]SCRIPT"
)]
pub(crate) struct AddFlags {
    /// Time after which a run is ended and has failed; none for scripts, 30s for others
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    timeout: String,
    /// Events that are taken at the same time; with one they are taken in their order
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    concurrency: usize,
    /// Further attempts after one that failed, 1s later, then 2s, 4s and so on
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    retry: usize,
    /// Events that may wait; beyond that the oldest are dropped
    #[arg(long, value_name = "NUMBER", default_value = "4096")]
    queue: usize,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn add(flags: AddFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let mut handler = named(&flags.words)?;
    if !flags.timeout.is_empty() {
        handler.insert("timeout".to_owned(), flags.timeout.into());
    }
    for (key, value, usual) in
        [("concurrency", flags.concurrency, 1), ("retry", flags.retry, 0), ("queue", flags.queue, 4096)]
    {
        if value != usual {
            handler.insert(key.to_owned(), value.into());
        }
    }
    for added in ask(&flags.rpc, terminal, "add-handler", handler).await?.handlers {
        terminal.line(format_args!("Handler added: {}", spec(&added)))?;
    }
    Ok(0)
}

#[derive(Debug, Parser)]
#[command(
    about = "Ends what the agent runs on events; a run under way goes on. It is named as `tidings handlers` shows it, as\n  \
             one word: all that run this, or with events before it those alone. A handler of the configuration comes\n  \
             back when that is read again. The exit status is 2 if there is none.",
    override_usage = "tidings handlers remove [options] [EVENT,...=]SCRIPT"
)]
pub(crate) struct RemoveFlags {
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn remove(flags: RemoveFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let handler = named(&flags.words)?;
    let removed = ask(&flags.rpc, terminal, "remove-handler", handler).await?.handlers;
    if removed.is_empty() {
        return Err(Failure::Nothing(format!("No handler {}", Quoted(&flags.words[0]))));
    }
    for gone in removed {
        terminal.line(format_args!("Handler removed: {}", spec(&gone)))?;
    }
    Ok(0)
}

/// The object for the one word that names a handler.
fn named(words: &[String]) -> Result<Map<String, Value>, Failure> {
    let [word] = words else {
        return Err(Failure::Usage(Some("The handler must be given as one word: put it in quotes.")));
    };
    let (filter, plan) = read(word).map_err(Failure::Line)?;
    let mut object = plan.object();
    object.extend(filter.map(|filter| ("filter".to_owned(), filter.into())));
    Ok(object)
}

async fn ask(
    rpc: &RpcFlags,
    terminal: &Terminal<'_>,
    operation: &str,
    request: Map<String, Value>,
) -> Result<Answer, Failure> {
    let client = rpc.connect(terminal).await?;
    operate(&client, operation, &request).await.map_err(Failure::Line)
}

/// The word that names a handler.
fn spec(handler: &Report) -> String {
    EscapedText(&format!("{}={}", handler.filter, parts(handler).0)).to_string()
}

/// What runs, and behind it the bounds that are not the usual ones.
pub(super) fn title(handler: &Report) -> String {
    let (action, bounds) = parts(handler);
    action + &bounds
}

fn parts(handler: &Report) -> (String, String) {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (mut action, mut bounds) = (String::new(), String::new());
    for (key, value) in &handler.plan {
        match key.as_str() {
            "script" | "http" => action = text(value),
            "socket" => action = format!("unix:{}", text(value)),
            _ => bounds += &format!(" {key}={}", text(value)),
        }
    }
    (action, bounds)
}
