//! `handlers`: lists, adds and removes event handlers.

use clap::Parser;
use serde_json::{Map, Value};
use tidings_agent_api::control_api::handlers::HandlerList;
use tidings_agent_command::connection::rpc::{RpcFlags, operate};
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_agent_config::handlers::plan::read;
use tidings_agent_member::handlers::Report;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};

#[derive(Debug, Parser)]
#[command(
    about = "Lists event handlers with their filters and statistics.",
    override_usage = "tidings handlers [options]"
)]
pub(crate) struct ListFlags {
    /// Output format: text or json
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
    let HandlerList { handlers } = call(&flags.rpc, terminal, "handlers", Map::new()).await?;
    let row = |it: &Report| vec![it.filter.clone(), title(it), it.counts.to_string()];
    let rows: Vec<Vec<String>> = handlers.iter().map(row).collect();
    format.list(terminal, &handlers, "EVENTS HANDLER RUNS", &rows)
}

#[derive(Debug, Parser)]
#[command(
    about = "Adds an event handler to the running agent. The handler can be a script, a webhook URL or a Unix\n  \
             socket (unix:PATH). It stays in place until the agent exits. Pass the handler as a single\n  \
             argument, in the same format as the agent's -event-handler flag. To add a script or a socket, the\n  \
             agent must be running with -enable-script-checks.",
    override_usage = "tidings handlers add [options] [EVENT,...=]SCRIPT"
)]
pub(crate) struct AddFlags {
    /// Timeout for each invocation [default: none for scripts, 30s for webhooks and sockets]
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    timeout: String,
    /// Number of events to handle concurrently; use 1 to handle them in order
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    concurrency: usize,
    /// Number of times to retry after a failure, with exponential backoff (1s, 2s, 4s, ...)
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    retry: usize,
    /// Maximum number of queued events; when the queue is full, the oldest events are dropped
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
    for added in call(&flags.rpc, terminal, "add-handler", handler).await?.handlers {
        terminal.line(format_args!("Handler added: {}", spec(&added)))?;
    }
    Ok(0)
}

#[derive(Debug, Parser)]
#[command(
    about = "Removes event handlers. Pass the script as a single argument, as shown by `tidings handlers`. To\n  \
             remove the handler only for certain events, prefix the script with EVENT,...=, as in\n  \
             member-join=SCRIPT. An invocation that is already running is not interrupted. Handlers defined in\n  \
             the configuration come back on the next reload. Exits with status 2 if no handler matches.",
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
    let removed = call(&flags.rpc, terminal, "remove-handler", handler).await?.handlers;
    if removed.is_empty() {
        return Err(Failure::Nothing(format!(
            "No handler matches {}",
            Quoted(&MaskedUrl::all_in(&flags.words[0]))
        )));
    }
    for report in removed {
        terminal.line(format_args!("Handler removed: {}", spec(&report)))?;
    }
    Ok(0)
}

/// Parses the handler argument into a request object.
fn named(words: &[String]) -> Result<Map<String, Value>, Failure> {
    let [word] = words else {
        return Err(Failure::Usage(Some(
            "Specify the handler as a single argument, quoted if it has spaces.",
        )));
    };
    let (filter, plan) = read(word).map_err(Failure::Line)?;
    let mut object = plan.object();
    object.extend(filter.map(|filter| ("filter".to_owned(), filter.into())));
    Ok(object)
}

async fn call(
    rpc: &RpcFlags,
    terminal: &Terminal<'_>,
    operation: &str,
    request: Map<String, Value>,
) -> Result<HandlerList, Failure> {
    let client = rpc.connect(terminal).await?;
    operate(&client, operation, &request).await.map_err(Failure::Line)
}

/// A handler as `FILTER=SCRIPT`.
fn spec(handler: &Report) -> String {
    EscapedText(&format!("{}={}", handler.filter, parts(handler).0)).to_string()
}

/// A handler's action, followed by its non-default options.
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
