//! `keys`: manages the cluster's encryption keys.

use clap::Parser;
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};
use tidings_client::Error;
use tidings_client::protocol::KeyResponse;

use super::rotate::{self, Cluster};

#[derive(Debug, Parser)]
#[command(
    about = "Lists and changes the gossip encryption keys on all members. With -rotate, the command installs a\n  \
             new key, makes it the primary key and removes the old keys, verifying each step. If a rotation is\n  \
             interrupted, run `tidings keys -rotate` again to resume it.",
    override_usage = "tidings keys [options]..."
)]
pub(crate) struct Flags {
    /// Install a key on every member
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    install: String,
    /// List the installed keys and the number of members that have each one
    #[arg(long, switch = false)]
    list: bool,
    /// Remove a key from every member; the primary key cannot be removed
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    remove: String,
    /// Install a new primary key on all members, and remove all other keys
    #[arg(long, switch = false)]
    rotate: bool,
    /// The new key for -rotate [default: randomly generated]
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    key: String,
    /// Make an installed key the primary key on every member
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    r#use: String,
    /// Output format for -list and -rotate: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

struct Messages {
    start: &'static str,
    done: &'static str,
    failed: &'static str,
}

static LIST: Messages = Messages {
    start: "Asking all members for installed keys...",
    done: "Keys gathered, listing cluster keys...",
    failed: "Failed to gather member keys",
};
static INSTALL: Messages = Messages {
    start: "Installing key on all members...",
    done: "Successfully installed key!",
    failed: "Error installing key",
};
static USE: Messages = Messages {
    start: "Changing primary key on all members...",
    done: "Successfully changed primary key!",
    failed: "Error changing primary key",
};
static REMOVE: Messages = Messages {
    start: "Removing key on all members...",
    done: "Successfully removed key!",
    failed: "Error removing key",
};

enum Action {
    List,
    Rotate,
    Install(String),
    Use(String),
    Remove(String),
}

impl Action {
    /// The requested action; there must be exactly one.
    fn of(flags: &Flags) -> Result<Action, Failure> {
        let given = |make: fn(String) -> Action, key: &String| (!key.is_empty()).then(|| make(key.clone()));
        let mut requested = [
            flags.list.then_some(Action::List),
            flags.rotate.then_some(Action::Rotate),
            given(Action::Install, &flags.install),
            given(Action::Use, &flags.r#use),
            given(Action::Remove, &flags.remove),
        ]
        .into_iter()
        .flatten();
        let action = requested.next().ok_or(Failure::Usage(None))?;
        match requested.next() {
            None if !flags.key.is_empty() && !flags.rotate => {
                Err(Failure::Line("Error: -key can only be used with -rotate".to_owned()))
            }
            None => Ok(action),
            Some(_) if flags.rotate => {
                let others = "-install, -use, -remove or -list";
                Err(Failure::Line(format!(
                    "-rotate cannot be combined with {others}; use -key to specify the new key"
                )))
            }
            Some(_) => Err(Failure::Line("Only one of -install, -use, -remove, or -list allowed".to_owned())),
        }
    }

    fn words(&self) -> &'static Messages {
        match self {
            Action::List | Action::Rotate => &LIST,
            Action::Install(_) => &INSTALL,
            Action::Use(_) => &USE,
            Action::Remove(_) => &REMOVE,
        }
    }

    async fn send(&self, client: &Client) -> Result<KeyResponse, Error> {
        match self {
            Action::List | Action::Rotate => client.list_keys().await,
            Action::Install(key) => client.install_key(key).await,
            Action::Use(key) => client.use_key(key).await,
            Action::Remove(key) => client.remove_key(key).await,
        }
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let action = Action::of(&flags)?;
    no_words(&flags.words)?;
    let format = Format::parse(&flags.format)?;
    match (&action, format) {
        (Action::Rotate, _) => return rotate::run(&flags.rpc, &flags.key, format, terminal).await,
        (Action::List, Format::Json) => {
            let report = Cluster::connect(&flags.rpc, terminal).await?.list().await.context(LIST.failed)?;
            let status = format.print(terminal, &report, String::new)?;
            return Ok(status.max(u8::from(!report.error.is_empty())));
        }
        (_, Format::Json) => {
            return Err(Failure::Line(
                "Error: -format=json can only be used with -list or -rotate".to_owned(),
            ));
        }
        _ => {}
    }
    let client = flags.rpc.connect(terminal).await?;
    let words = action.words();
    terminal.line(format_args!("==> {}", words.start))?;
    let report = match action.send(&client).await {
        Ok(report) => report,
        Err(error) => return fail(words, error, terminal),
    };
    terminal.line(format_args!("==> {}", words.done))?;
    if matches!(action, Action::List) {
        terminal.line("")?;
        terminal.line(holders(&report))?;
    }
    Ok(0)
}

/// Prints each node's message, then returns the overall error.
fn fail(words: &Messages, error: Error, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if let Error::Keys { report, .. } = &error
        && !report.messages.is_empty()
    {
        let row =
            |(node, message): (&String, &String)| vec!["failed:".to_owned(), node.clone(), message.clone()];
        terminal.line(table::render(&report.messages.iter().map(row).collect::<Vec<_>>()))?;
    }
    terminal.line("")?;
    Err(Failure::because(words.failed, error))
}

/// Each key with the members that have it.
fn holders(report: &KeyResponse) -> String {
    let row = |(key, have): (&String, &i64)| vec![key.clone(), format!("[{have}/{}]", report.num_nodes)];
    table::render(&report.keys.iter().flatten().map(row).collect::<Vec<_>>())
}
