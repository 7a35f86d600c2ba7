//! `kv put`: writes a value, perhaps under a condition.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::Parser;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::errors::reason;
use tidings_agent_runtime::util::quote::EscapedText;

use super::super::store::{Condition, Store, VALUE_MAX};
use super::key;

/// Maximum input read for a value. Below it the agent decides, since Consul's limit can be raised.
const INPUT_MAX: u64 = 32 << 20;

#[derive(Debug, Parser)]
#[command(
    about = "Writes a value to a key. VALUE can be literal text, @FILE to read the value from a file, or a\n  \
             dash (-) to read it from standard input. Flags must come before the key. If -cas, -acquire or\n  \
             -release fails, nothing is written and the exit status is 2. One leading slash is stripped from\n  \
             KEY, so to write a key named /a, pass //a.",
    override_usage = "tidings kv put [options] KEY [VALUE]"
)]
pub(crate) struct Flags {
    /// Check-and-set: write only if the key's ModifyIndex matches -modify-index
    #[arg(long, switch = false)]
    cas: bool,
    /// With -cas, the ModifyIndex that the key must have; if 0 or omitted, the key must not exist yet
    #[arg(long, value_name = "INDEX")]
    modify_index: Option<u64>,
    /// An opaque number to store with the value
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    flags: u64,
    /// Decode the value from base64 before writing it
    #[arg(long, switch = false)]
    base64: bool,
    /// ID of the session to use with -acquire or -release
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    session: String,
    /// Acquire a lock on the key, using the session given by -session
    #[arg(long, switch = false)]
    acquire: bool,
    /// Release the lock on the key; the session given by -session must hold the lock
    #[arg(long, switch = false)]
    release: bool,
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<OsString>,
}

impl Flags {
    fn condition(&self) -> Result<Condition<'_>, Failure> {
        let wrong = |words| Err(Failure::Usage(Some(words)));
        match (self.cas, self.acquire, self.release) {
            (false, false, false) if self.modify_index.is_some() => wrong("-modify-index requires -cas."),
            (false, false, false) if !self.session.is_empty() => {
                wrong("-session requires -acquire or -release.")
            }
            (false, false, false) => Ok(Condition::Always),
            (true, false, false) => Ok(Condition::Index(self.modify_index.unwrap_or(0))),
            (false, ..) if self.session.is_empty() => wrong("-acquire and -release require -session."),
            (false, true, false) => Ok(Condition::Acquire(&self.session)),
            (false, false, true) => Ok(Condition::Release(&self.session)),
            _ => wrong("-cas, -acquire and -release are mutually exclusive."),
        }
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let condition = flags.condition()?;
    let (key, value) = match flags.words.as_slice() {
        [word] => (word, Vec::new()),
        [word, value] => (word, given(value.as_encoded_bytes())?),
        [] => return Err(Failure::Usage(Some("Specify a key."))),
        _ => {
            let words =
                "Too many arguments. Quote a value that contains spaces, and put flags before the key.";
            return Err(Failure::Usage(Some(words)));
        }
    };
    let key = key.to_str().ok_or_else(|| Failure::Line("Error: the key is not valid UTF-8".to_owned()))?;
    let key = self::key(key);
    if key.is_empty() {
        return Err(Failure::Usage(Some("The key is empty.")));
    }
    let value = if flags.base64 {
        let spaceless: Vec<u8> = value.into_iter().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let decoded = BASE64_STANDARD.decode(spaceless);
        decoded.map_err(|error| Failure::because("Error: the value is not valid base64", error))?
    } else {
        value
    };
    let store = Store::new(flags.web.client(terminal)?.in_datacenter(&flags.datacenter));
    let is_written = store.wait(terminal, store.put(key.as_bytes(), value, flags.flags, condition)).await?;
    let key = EscapedText(key);
    let (done, refused) = match condition {
        Condition::Always => ("Data written to", "the store rejected the write"),
        Condition::Index(0) => ("Data written to", "the key already exists"),
        Condition::Index(_) => ("Data written to", "the key's ModifyIndex does not match -modify-index"),
        Condition::Acquire(_) => {
            ("Lock acquired on", "another session holds the lock, or a lock-delay is in effect")
        }
        Condition::Release(_) => ("Lock released on", "the session does not hold the lock"),
    };
    if !is_written {
        return Err(Failure::Nothing(format!("Error: did not write to {key}: {refused}")));
    }
    format.print(terminal, &true, || format!("Success! {done}: {key}"))
}

/// The value of an argument: itself, a file, or the standard input.
fn given(word: &[u8]) -> Result<Vec<u8>, Failure> {
    let read_value = |input: File| {
        let mut bytes = Vec::new();
        if input.take(INPUT_MAX).read_to_end(&mut bytes)? as u64 == INPUT_MAX {
            let why = format!("the input is too large; a value can be at most {VALUE_MAX} bytes");
            return Err(io::Error::other(why));
        }
        Ok(bytes)
    };
    match word {
        b"-" => read_stdin(read_value),
        [b'@', file @ ..] => read_file(OsStr::from_bytes(file), read_value),
        word => Ok(word.to_vec()),
    }
}

pub(super) fn read_stdin(read: fn(File) -> io::Result<Vec<u8>>) -> Result<Vec<u8>, Failure> {
    let bytes = io::stdin().as_fd().try_clone_to_owned().map(File::from).and_then(read);
    bytes.map_err(|error| Failure::because("Error reading standard input", reason(&error)))
}

pub(super) fn read_file(file: &OsStr, read: fn(File) -> io::Result<Vec<u8>>) -> Result<Vec<u8>, Failure> {
    File::open(file).and_then(read).map_err(|error| {
        Failure::Line(format!("Error reading '{}': {}", EscapedText(&file.to_string_lossy()), reason(&error)))
    })
}
