//! `kv get`: shows a value, an entry, or all that begins with a prefix.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::Parser;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::flag_syntax::is_consul_command;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::consul::KvEntry;

use super::super::store::{Store, decode_value};
use super::key;

#[derive(Debug, Parser)]
#[command(
    about = "Prints the value of a key, followed by a newline. With -format=json, prints entries as the HTTP\n  \
             API returns them, with base64-encoded values. One leading slash is stripped from KEY, so to read\n  \
             a key named /a, pass //a.",
    override_usage = "tidings kv get [options] [KEY or PREFIX]"
)]
pub(crate) struct Flags {
    /// Print all keys that start with the prefix, with their values
    #[arg(long, switch = false)]
    recurse: bool,
    /// List the keys that start with the prefix, without values; each key is cut off after the first separator that
    /// follows the prefix
    #[arg(long, switch = false)]
    keys: bool,
    /// Separator for -keys; set it to an empty string to list full keys
    #[arg(long, value_name = "TEXT", default_value = "/")]
    separator: String,
    /// Also show indexes, flags and the session that holds the key
    #[arg(long, switch = false)]
    detailed: bool,
    /// Print values in base64
    #[arg(long, switch = false)]
    base64: bool,
    /// Print the value without a trailing newline
    #[arg(long, switch = false)]
    raw: bool,
    /// If the store is unavailable, accept a response that may be outdated
    #[arg(long, switch = false)]
    stale: bool,
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let key = match flags.words.as_slice() {
        [] if flags.recurse || flags.keys => "",
        [word] if flags.recurse || flags.keys || !key(word).is_empty() => key(word),
        [] | [_] => return Err(Failure::Usage(Some("Specify a key."))),
        _ => return Err(Failure::Usage(Some("Specify exactly one key. Quote it if it contains spaces."))),
    };
    let store =
        Store::new(flags.web.client(terminal)?.in_datacenter(&flags.datacenter).allowing_stale(flags.stale));
    if flags.keys {
        let keys = store.wait(terminal, store.keys(key, &flags.separator)).await?;
        return show_keys(format, terminal, &keys);
    }
    if flags.recurse {
        let read =
            async { if flags.stale { store.below_unpaged(key).await } else { store.below(key).await } };
        let entries = store.wait(terminal, read).await?;
        return match format {
            Format::Json => format.print(terminal, &entries, String::new),
            Format::Text => flags.show_all(terminal, &entries),
        };
    }
    let Some(entry) = store.wait(terminal, store.get(key)).await? else {
        return Err(Failure::Nothing(format!("Error: key '{}' not found", EscapedText(key))));
    };
    match format {
        Format::Json => format.print(terminal, &entry, String::new),
        Format::Text if flags.detailed => terminal.line(flags.details(&entry)?).map(|()| 0),
        Format::Text => {
            let value =
                if flags.base64 { entry.value.unwrap_or_default().into() } else { decode_value(&entry)? };
            terminal.stdout.write_all(&value)?;
            if !flags.raw {
                terminal.stdout.write_all(b"\n")?;
            }
            terminal.stdout.flush()?;
            Ok(0)
        }
    }
}

impl Flags {
    fn show_all(&self, terminal: &mut Terminal<'_>, entries: &[KvEntry]) -> Result<u8, Failure> {
        let mut text = String::new();
        for entry in entries {
            if self.detailed {
                text.push_str(&self.details(entry)?);
                text.push_str("\n\n");
            } else {
                // Escaping ensures one line per entry.
                text.push_str(&format!("{}:{}\n", EscapedText(&entry.key), EscapedText(&self.value(entry)?)));
            }
        }
        terminal.stdout.write_all(text.as_bytes())?;
        terminal.stdout.flush()?;
        Ok(0)
    }

    fn value(&self, entry: &KvEntry) -> Result<String, Failure> {
        let bytes = decode_value(entry)?;
        Ok(if self.base64 {
            BASE64_STANDARD.encode(bytes)
        } else {
            String::from_utf8_lossy(&bytes).into_owned()
        })
    }

    fn details(&self, entry: &KvEntry) -> Result<String, Failure> {
        let rows = [
            ("CreateIndex", entry.create_index.to_string()),
            ("Flags", entry.flags.to_string()),
            ("Key", entry.key.clone()),
            ("LockIndex", entry.lock_index.to_string()),
            ("ModifyIndex", entry.modify_index.to_string()),
            ("Session", entry.holder().unwrap_or("-").to_owned()),
            ("Value", self.value(entry)?),
        ];
        let width = if is_consul_command() { 15 } else { 0 };
        Ok(table::render(&rows.map(|(name, value)| vec![format!("{name:width$}"), value])))
    }
}

/// Writes keys, one in a line.
pub(super) fn show_keys(format: Format, terminal: &mut Terminal<'_>, keys: &[String]) -> Result<u8, Failure> {
    let text = || keys.iter().map(|key| EscapedText(key).to_string()).collect::<Vec<_>>().join("\n");
    if format == Format::Text && keys.is_empty() { Ok(0) } else { format.print(terminal, &keys, text) }
}
