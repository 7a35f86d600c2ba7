//! `kv export`: all keys that begin with a prefix, in the file format of Consul's command.

use std::io::Write as _;

use clap::Parser;
use serde_json::Value;
use tidings_agent_command::connection::web::HttpFlags;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_client::consul::KvEntry;

use super::super::store::Store;
use super::key;

#[derive(Debug, Parser)]
#[command(
    about = "Exports keys with their flags and values to standard output, as a JSON array with base64-encoded\n  \
             values. Load the output with `tidings kv import` or `consul kv import`. Locks are not exported.",
    override_usage = "tidings kv export [options] [PREFIX]"
)]
pub(crate) struct Flags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let prefix = match flags.words.as_slice() {
        [] => "",
        [word] => key(word),
        _ => return Err(Failure::Usage(Some("Specify at most one prefix. Quote it if it contains spaces."))),
    };
    let store = Store::new(flags.web.client(terminal)?);
    // A page has the index of its prefix, and locks elsewhere may have greater tokens.
    let last_index =
        if prefix.is_empty() { 0 } else { store.wait(terminal, store.last_index(prefix)).await? };
    let mut page = store.wait(terminal, store.page(prefix, "")).await?;
    let (first_index, mut is_empty, mut is_lossy) = (page.index, true, false);
    loop {
        let mut text = Vec::new();
        for entry in page.entries {
            is_lossy |= entry.key.contains('\u{fffd}');
            text.push(if is_empty { b'[' } else { b',' });
            is_empty = false;
            write_entry(&mut text, entry, page.index.max(last_index))?;
        }
        terminal.stdout.write_all(&text)?;
        let Some(cursor) = page.next else { break };
        // After a failure the list stays open, so that no import takes it for complete.
        page = store.wait(terminal, store.page(prefix, &cursor)).await?;
    }
    terminal.line(if is_empty { "[]" } else { "\n]" })?;
    if is_empty && prefix.is_empty() {
        terminal.warn(
            "the store is empty, so the export does not record the store's index. As a result, fencing tokens may go \
             backward after an import. If you have used locks or elections, write any key and export again",
        );
    }
    if is_lossy {
        terminal.warn(
            "some keys are not valid UTF-8; only `tidings kv import` can restore them, because other tools ignore \
             the key_base64 field that holds their exact names",
        );
    }
    if page.index != first_index {
        terminal.warn("the store changed during the export, so the export may not be a consistent snapshot");
    }
    Ok(0)
}

/// An importing store continues from the index; Consul's command ignores it.
fn write_entry(out: &mut Vec<u8>, entry: KvEntry, index: u64) -> std::io::Result<()> {
    let (key, value) = (Value::from(entry.key), Value::from(entry.value.unwrap_or_default()));
    write!(out, "\n\t{{\n\t\t\"flags\": {},\n\t\t\"index\": {index},\n\t\t\"key\": {key},", entry.flags)?;
    if let Some(exact) = entry.key_base64 {
        write!(out, "\n\t\t\"key_base64\": {},", Value::from(exact))?;
    }
    write!(out, "\n\t\t\"value\": {value}\n\t}}")
}
