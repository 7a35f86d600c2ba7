//! `kv delete`: deletes a key, or all that begin with a prefix.

use clap::Parser;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;

use super::super::store::Store;
use super::key;

#[derive(Debug, Parser)]
#[command(
    about = "Deletes a key. Deleting a key that does not exist is not an error. With -cas, the key is deleted\n  \
             only if its ModifyIndex matches -modify-index. If it does not match, the exit status is 2.",
    override_usage = "tidings kv delete [options] KEY or PREFIX"
)]
pub(crate) struct Flags {
    /// Delete all keys that start with PREFIX; the prefix `/` deletes every key in the store
    #[arg(long, switch = false)]
    recurse: bool,
    /// Check-and-set: delete only if the key's ModifyIndex matches -modify-index
    #[arg(long, switch = false)]
    cas: bool,
    /// With -cas, the ModifyIndex that the key must have
    #[arg(long, value_name = "INDEX")]
    modify_index: Option<u64>,
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let wrong = |words| Err(Failure::Usage(Some(words)));
    match (flags.cas, flags.modify_index) {
        (true, _) if flags.recurse => return wrong("-cas cannot be combined with -recurse."),
        (true, None | Some(0)) => {
            return wrong(
                "-cas requires a nonzero -modify-index. To see the key's ModifyIndex, run `tidings kv get \
                          -detailed KEY`.",
            );
        }
        (false, Some(_)) => return wrong("-modify-index requires -cas."),
        _ => {}
    }
    let [word] = flags.words.as_slice() else {
        return wrong("Specify exactly one key. Quote it if it contains spaces.");
    };
    // An unset variable in a script would empty the store.
    if word.is_empty() || !flags.recurse && key(word).is_empty() {
        return wrong("The key is empty. To delete all keys, use -recurse /");
    }
    let (store, key) = (Store::new(flags.web.client(terminal)?.in_datacenter(&flags.datacenter)), key(word));
    let is_deleted = if flags.recurse {
        store.wait(terminal, store.delete_below(key)).await?
    } else {
        store.wait(terminal, store.delete(key, flags.modify_index)).await?
    };
    let key = EscapedText(key);
    if !is_deleted {
        return Err(Failure::Nothing(format!(
            "Error: did not delete {key}: the key's ModifyIndex does not match -modify-index"
        )));
    }
    let what = if flags.recurse { "keys with prefix" } else { "key" };
    format.print(terminal, &true, || format!("Success! Deleted {what}: {key}"))
}
