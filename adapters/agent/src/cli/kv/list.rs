//! `kv list`: lists keys as one lists a folder.

use clap::Parser;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};

use super::super::store::Store;
use super::get::show_keys;
use super::key;

#[derive(Debug, Parser)]
#[command(
    about = "Lists the keys in a folder, or the keys that start with a prefix. Subfolders are listed without\n  \
             their contents, unless -recurse is set. If ACLs hide every key with the prefix, the exit status\n  \
             is 1.",
    override_usage = "tidings kv list [options] [PREFIX]"
)]
pub(crate) struct Flags {
    /// Include keys in subfolders
    #[arg(long, switch = false)]
    recurse: bool,
    /// Folder separator
    #[arg(long, value_name = "TEXT", default_value = "/")]
    separator: String,
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let prefix = match flags.words.as_slice() {
        [] => "",
        [word] => key(word),
        _ => return Err(Failure::Usage(Some("Specify at most one prefix. Quote it if it contains spaces."))),
    };
    let store = Store::new(flags.web.client(terminal)?.in_datacenter(&flags.datacenter));
    let separator = if flags.recurse { "" } else { &flags.separator };
    let mut keys = store.wait(terminal, store.keys(prefix, separator)).await?;
    // A folder may be named without the slash at its end.
    if let [only] = keys.as_slice()
        && !separator.is_empty()
        && only.strip_suffix(separator) == Some(prefix)
    {
        keys = store.wait(terminal, store.keys(only, separator)).await?;
    }
    show_keys(format, terminal, &keys)
}
