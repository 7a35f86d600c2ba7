//! `kv import`: writes the keys of an export, Consul's or ours.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::Parser;
use serde_json::{Value, json};
use tidings_agent_command::connection::web::{HttpFlags, RequestError};
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_runtime::util::text;
use tidings_agent_store::first_index;

use super::super::store::{Condition, Store, VALUE_MAX, in_path, set};
use super::{key, put};

/// Maximum bytes from a pipe or a device. A regular file has an end, and the export of a large store may exceed this.
const STREAM_BYTES_MAX: u64 = 1 << 30;
/// Maximum operations per transaction.
const OPERATIONS_MAX: usize = 64;
/// An agent's limit on a transaction's bytes, less the envelope.
const BODY_MAX: usize = (512 << 10) - 1024;
/// Bytes of an operation without its value and its key (up to six per character in JSON).
const OPERATION: usize = 160;

#[derive(Debug, Parser)]
#[command(
    about = "Imports keys from the output of `tidings kv export`, `consul kv export` or the HTTP API. FILE can\n  \
             be a file name, a dash (-) to read standard input, or the JSON text itself. Existing keys that\n  \
             are not in the input are left unchanged. If the input is invalid, nothing is written. If an\n  \
             import fails partway, run it again.",
    override_usage = "tidings kv import [options] FILE"
)]
pub(crate) struct Flags {
    /// Prefix to add to each key
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Export {
    entries: BTreeMap<Vec<u8>, ImportEntry>,
    /// The largest index that an entry names; 0: none does.
    index: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct ImportEntry {
    flags: u64,
    /// In base64.
    value: String,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let [word] = flags.words.as_slice() else {
        return Err(Failure::Usage(Some("Specify exactly one file.")));
    };
    let bytes = match word.as_str() {
        "-" => put::read_stdin(read_input)?,
        json if json.trim_start().starts_with('[') => json.into(),
        file => put::read_file(file.strip_prefix('@').unwrap_or(file).as_ref(), read_input)?,
    };
    let export =
        read(&bytes, key(&flags.prefix)).map_err(|why| Failure::because("Error: cannot import", why))?;
    drop(bytes);
    let Export { entries: given, index } = export;
    let all = given.len();
    let store = Store::new(flags.web.client(terminal)?);
    // Only entries carry an index. Without any the clock bounds it, as it does that of a lost store.
    let floor = if all == 0 { first_index() } else { index };
    if floor > 0 && store.wait(terminal, store.raise(floor)).await? < index {
        terminal.warn(format_args!(
            "could not raise this store's index to the export's index ({index}), so fencing tokens may go backward; \
             if any of your systems check fencing tokens, reset the highest token that they have recorded"
        ));
    }
    let written = Cell::new(0);
    store.wait(terminal, write(&store, given, &written)).await.map_err(|error| {
        let (RequestError::Unavailable(why) | RequestError::Refused(why)) = error;
        let written = written.get();
        Failure::Line(format!("Error importing: {why}; {written} of {all} keys were confirmed written"))
    })?;
    format.print(terminal, &json!({ "Imported": all }), || format!("Imported {all} keys"))
}

fn read_input(input: File) -> io::Result<Vec<u8>> {
    let (mut bytes, max) = (Vec::new(), input.metadata()?.len().max(STREAM_BYTES_MAX));
    if input.take(max + 1).read_to_end(&mut bytes)? as u64 > max {
        return Err(io::Error::other(format!(
            "the input is too large (the limit for a pipe or a device is {} GiB); save it to a file first",
            STREAM_BYTES_MAX >> 30
        )));
    }
    Ok(bytes)
}

/// Reads an export. Names of fields may have capitals, as in the answers of the HTTP API.
fn read(bytes: &[u8], prefix: &str) -> Result<Export, String> {
    let text = text::decode(bytes).map_err(|error| error.to_string())?;
    let Value::Array(list) = text::json(&text).map_err(|error| text::explained(&text, &error))? else {
        return Err("expected a list of entries".to_owned());
    };
    let mut export = Export::default();
    for (position, entry) in list.into_iter().enumerate() {
        let failed = |why: &str| format!("entry {} {why}", position + 1);
        let Value::Object(fields) = entry else { return Err(failed("is not an object")) };
        let (mut key, mut flags, mut value) = (None, 0, String::new());
        let mut exact = None;
        for (name, field) in fields {
            match (name.to_ascii_lowercase().as_str(), field) {
                ("key", Value::String(text)) => key = Some(text.into_bytes()),
                ("key_base64" | "keybase64", Value::String(text)) => {
                    exact =
                        Some(BASE64_STANDARD.decode(text).map_err(|_| failed("has an invalid key_base64"))?);
                }
                ("flags", given) if integer(&given).is_some() => flags = integer(&given).unwrap_or(0),
                ("value", Value::String(text)) => value = text,
                ("index" | "modifyindex", given) if integer(&given).is_some() => {
                    export.index = export.index.max(integer(&given).unwrap_or(0));
                }
                ("flags" | "value" | "index", Value::Null) => {}
                (name @ ("key" | "flags" | "value" | "index"), other) => {
                    return Err(failed(&format!("has an invalid {name} field: {other}")));
                }
                _ => {}
            }
        }
        let key = exact.or(key).map(|key| [prefix.as_bytes(), &key].concat()).filter(|key| !key.is_empty());
        let key = key.ok_or_else(|| failed("has no key"))?;
        check(&key, &value).map_err(|why| failed(&format!("('{}') {why}", abridged(&key))))?;
        // For a duplicate key the last entry wins, as with sequential writes.
        export.entries.insert(key, ImportEntry { flags, value });
    }
    Ok(export)
}

/// Checks an entry against the limits of agents, so that none is refused after others were written.
fn check(key: &[u8], value: &str) -> Result<(), String> {
    let decoded = BASE64_STANDARD.decode(value);
    let size = decoded.map_err(|error| format!("has a value that is not valid base64: {error}"))?.len();
    if size > VALUE_MAX {
        return Err(format!("has a value of {size} bytes; the limit is {VALUE_MAX}"));
    }
    if in_path(key).is_some() {
        return Ok(());
    }
    let key =
        str::from_utf8(key).map_err(|_| "has a key that is not valid UTF-8 and cannot be sent in a URL")?;
    match set(key, value, 0).to_string().len() {
        ..=BODY_MAX => Ok(()),
        size => Err(format!(
            "must be written in a transaction because its key cannot be sent in a URL, but the entry is too large for \
             a transaction ({size} bytes; the limit is {BODY_MAX})"
        )),
    }
}

/// A key as errors show it.
fn abridged(key: &[u8]) -> String {
    EscapedText(&String::from_utf8_lossy(&key[..key.len().min(200)])).to_string()
}

/// An integer, also as a float or a string, as programs with 53-bit numbers write it.
fn integer(value: &Value) -> Option<u64> {
    let float =
        || value.as_f64().filter(|it| it.fract() == 0.0 && (0.0..9e15).contains(it)).map(|it| it as u64);
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).or_else(float)
}

/// Entries that fit into one transaction; one that is too large for any, or whose key is not UTF-8, comes alone.
struct Batches<I: Iterator>(std::iter::Peekable<I>);

impl<I: Iterator<Item = (Vec<u8>, ImportEntry)>> Iterator for Batches<I> {
    type Item = Vec<(Vec<u8>, ImportEntry)>;

    fn next(&mut self) -> Option<Self::Item> {
        let size = |(key, given): &(Vec<u8>, ImportEntry)| match str::from_utf8(key) {
            Ok(key) => 6 * key.len() + given.value.len() + OPERATION,
            Err(_) => BODY_MAX,
        };
        let first = self.0.next()?;
        let mut bytes = size(&first);
        let mut batch = vec![first];
        while batch.len() < OPERATIONS_MAX
            && let Some(next) = self.0.next_if(|next| bytes + size(next) <= BODY_MAX)
        {
            bytes += size(&next);
            batch.push(next);
        }
        Some(batch)
    }
}

/// Writes all entries with concurrent requests, and counts them.
async fn write(
    store: &Store,
    given: BTreeMap<Vec<u8>, ImportEntry>,
    written: &Cell<usize>,
) -> Result<(), RequestError> {
    let batches = RefCell::new(Batches(given.into_iter().peekable()));
    let next = || batches.borrow_mut().next();
    let work = || async {
        while let Some(batch) = next() {
            let count = batch.len();
            write_batch(store, batch).await?;
            written.set(written.get() + count);
        }
        Ok(())
    };
    tokio::try_join!(work(), work(), work(), work(), work(), work(), work(), work()).map(|_| ())
}

async fn write_batch(store: &Store, batch: Vec<(Vec<u8>, ImportEntry)>) -> Result<(), RequestError> {
    if let [(key, given)] = batch.as_slice() {
        let value = BASE64_STANDARD.decode(&given.value).unwrap_or_default();
        let put = store.put(key, value, given.flags, Condition::Always).await;
        return put.map(|_| ()).map_err(|error| match error {
            RequestError::Refused(why) => RequestError::Refused(format!("key '{}': {why}", abridged(key))),
            unavailable => unavailable,
        });
    }
    let operations: Vec<Value> = batch
        .iter()
        .map(|(key, given)| set(&String::from_utf8_lossy(key), &given.value, given.flags))
        .collect();
    store.transact(&operations).await?.map(|_| ()).map_err(|errors| RequestError::Refused(errors.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(bytes: &[u8]) -> Result<Vec<(String, u64, String)>, String> {
        Ok(read(bytes, "")?
            .entries
            .into_iter()
            .map(|(key, it)| (String::from_utf8(key).unwrap(), it.flags, it.value))
            .collect())
    }

    #[test]
    fn an_export_is_read_as_people_save_it() {
        let file = "[\r\n\t{\r\n\t\t\"key\": \"a/\u{fc}\",\r\n\t\t\"flags\": 18446744073709551615,\r\n\t\t\
                    \"value\": \"MQ==\"\r\n\t}\r\n]\r\n\r\n";
        let expected = Ok(vec![("a/ü".to_owned(), u64::MAX, "MQ==".to_owned())]);
        let utf_16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        for bytes in [file.into(), format!("\u{feff}{file}").into(), utf_16(&format!("\u{feff}{file}"))] {
            assert_eq!(entries(&bytes), expected);
        }
        for flags in ["7", "7.0", "\"7\""] {
            let file = format!(r#"[{{"key":"a","flags":{flags},"value":""}}]"#);
            assert_eq!(entries(file.as_bytes()), Ok(vec![("a".to_owned(), 7, String::new())]));
        }
        // What the HTTP API answers can be imported, too.
        let api = br#"[{"LockIndex":0,"Key":"a","Flags":0,"Value":null,"CreateIndex":1,"ModifyIndex":1}]"#;
        assert_eq!(entries(api), Ok(vec![("a".to_owned(), 0, String::new())]));
        assert_eq!(read(api, "").unwrap().index, 1);
        let twice = br#"[{"key":"a","value":"MQ=="},{"key":"a","value":"Mg=="}]"#;
        assert_eq!(entries(twice), Ok(vec![("a".to_owned(), 0, "Mg==".to_owned())]));
    }

    #[test]
    fn what_is_wrong_with_a_file_is_named() {
        for (file, expected) in [
            ("{}", "expected a list of entries"),
            ("[{\"key\":\"a\"}", "EOF while parsing a list at line 1 column 12"),
            (r#"[{"key":"a","value":""},{"value":"MQ=="}]"#, "entry 2 has no key"),
            (r#"[{"key":"a","value":"plain text"}]"#, "entry 1 ('a') has a value that is not valid base64: "),
            (r#"[{"key":"a","flags":-1}]"#, "entry 1 has an invalid flags field: -1"),
            (r#"["a"]"#, "entry 1 is not an object"),
        ] {
            let error = entries(file.as_bytes()).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn a_transaction_is_never_larger_than_agents_take() {
        let given = |size: usize| ImportEntry { flags: u64::MAX, value: "x".repeat(size) };
        let sizes = (0..300).map(|at| if at % 50 == 7 { 600_000 } else { at * 300 });
        let all = sizes.enumerate().map(|(at, size)| (format!("\u{1}\"{at}").into_bytes(), given(size)));
        let mut count = 0;
        for batch in Batches(all.peekable()) {
            count += batch.len();
            let operations: Vec<Value> = batch
                .iter()
                .map(|(key, it)| json!({ "KV": set(str::from_utf8(key).unwrap(), &it.value, it.flags) }))
                .collect();
            let size = Value::from(operations).to_string().len();
            assert!(batch.len() == 1 || batch.len() <= 64 && size <= 512 << 10, "{} {size}", batch.len());
        }
        assert_eq!(count, 300);
    }
}
