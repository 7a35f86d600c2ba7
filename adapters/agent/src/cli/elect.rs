//! `elect`: runs a command while it leads an election, so that it runs on one host at a time.

use std::ffi::OsString;
use std::time::Duration;

use clap::{ArgAction, Parser};
use serde_json::json;
use tidings_client::discovery::{Discovery, Election, Leader, Leadership};
use tokio::time::timeout;

use super::child::{self, Child};
use super::discovery::{StoreFlag, away};
use super::flags::boolean;
use super::format::Format;
use super::interrupt::Interrupt;
use super::leading::{self, End};
use super::signals::{self, Signals};
use super::terminal::{Failure, Terminal};
use super::web::HttpFlags;
use crate::duration;
use crate::hostname::hostname;
use crate::quote::EscapedText;

/// Exit status where the lead was lost, and `-once` is given; the same as that of `lock`.
const LOST: u8 = 4;
/// How long it is tried to let the next one lead while the store is away.
const RESIGNING: Duration = Duration::from_secs(5);

#[derive(Debug, Parser)]
#[command(
    about = "Stands for the election NAME, runs the command once it leads, and lets the next one lead when the command\n  \
             has ended. If the lead is lost, the command is asked to end (SIGTERM), with all it has started, and\n  \
             killed before another one can lead; then it stands again. Signals are passed on. The command finds in\n  \
             $TIDINGS_ELECTION_TOKEN a number that grows with every leader: what it writes to can refuse smaller\n  \
             ones. Exit status: that of the command, 128 and its number after a signal, 1 something failed, 4 see\n  \
             -once. Flags stand before the name. With -observe there is no command: it prints who leads.",
    override_usage = "tidings elect [options] NAME COMMAND..."
)]
pub(crate) struct Flags {
    /// What others are told of the leader, such as its address; by default its host's name
    #[arg(long, value_name = "TEXT")]
    proposal: Option<String>,
    /// Time without a sign of life after which another one leads; the command ends within it
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = duration::parse)]
    ttl: Duration,
    /// End with status 4 when the lead is lost, instead of standing again
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1,
        require_equals = true, value_parser = boolean, default_value = "false")]
    once: bool,
    /// Print who leads, and each change, until it is interrupted
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1,
        require_equals = true, value_parser = boolean, default_value = "false")]
    observe: bool,
    /// Tell what happens on stderr
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1,
        require_equals = true, value_parser = boolean, default_value = "false")]
    verbose: bool,
    #[command(flatten)]
    store: StoreFlag,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<OsString>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let discovery = flags.store.open(&flags.web, terminal)?;
    if flags.observe {
        let [name] = flags.words.as_slice() else {
            return Err(Failure::Usage(Some("With -observe, a name and no command must be given.")));
        };
        return observe(&discovery, &name.to_string_lossy(), flags.web.format()?, terminal).await;
    }
    run_in(&discovery, &flags, terminal).await
}

async fn run_in(discovery: &Discovery, flags: &Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let usage = || Failure::Usage(Some("A name and a command must be given."));
    let [name, command @ ..] = flags.words.as_slice() else { return Err(usage()) };
    let name = name.to_str().filter(|_| !command.is_empty()).ok_or_else(usage)?;
    let proposal = flags.proposal.clone().unwrap_or_else(hostname);
    let election = discovery.election(name).ttl(flags.ttl).proposal(proposal);
    let mut signals = Signals::all()?;
    let mut term = Term { name, ttl: flags.ttl, command, signals: &mut signals, terminal };
    loop {
        flags.tell(term.terminal, format_args!("Waiting to lead '{}'", EscapedText(name)));
        let leadership = match term.wait(&election).await? {
            Ok(leadership) => leadership,
            Err(status) => return Ok(status),
        };
        let token = leadership.token();
        flags.tell(term.terminal, format_args!("Leading with the token {token}, starting the command"));
        match term.serve(leadership).await {
            Some(status) => return Ok(status),
            None if flags.once => return Ok(LOST),
            None => {}
        }
    }
}

impl Flags {
    fn tell(&self, terminal: &mut Terminal<'_>, text: std::fmt::Arguments<'_>) {
        if self.verbose {
            let _ = writeln!(terminal.stderr, "{text}");
        }
    }
}

/// Prints the leader's proposal and token, now and after each change.
async fn observe(
    discovery: &Discovery,
    name: &str,
    format: Format,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut interrupt = Interrupt::catch()?;
    let mut leaders = discovery.election(name).observe();
    let mut away = std::pin::pin!(away(discovery, name));
    let mut is_told = false;
    loop {
        let leader = tokio::select! {
            () = interrupt.wait() => return Ok(0),
            leader = leaders.next() => leader.ok_or(Failure::Silent)??,
            why = &mut away, if !is_told => {
                is_told = true;
                terminal.warn(format_args!("{why}; waiting for it"));
                continue;
            }
        };
        let shown =
            leader.map(|Leader { proposal, token }| (String::from_utf8_lossy(&proposal).into_owned(), token));
        match (format, shown) {
            (Format::Json, Some((proposal, token))) => {
                terminal.line(json!({ "Proposal": proposal, "Token": token }))?;
            }
            (Format::Json, None) => terminal.line("null")?,
            (Format::Text, Some((proposal, token))) => {
                // Locks, which are elections at agents, say nothing of their holders.
                let who = if proposal.is_empty() { "Somebody" } else { &proposal };
                terminal.line(format_args!("{} leads with the token {token}", EscapedText(who)))?;
            }
            (Format::Text, None) => terminal.line("Nobody leads")?,
        }
    }
}

/// The time from standing to the end of the command.
struct Term<'a, 'b> {
    name: &'a str,
    ttl: Duration,
    command: &'a [OsString],
    signals: &'a mut Signals,
    terminal: &'a mut Terminal<'b>,
}

impl Term<'_, '_> {
    /// Waits until it leads; the exit status, if a signal came first.
    async fn wait(&mut self, election: &Election) -> Result<Result<Leadership, u8>, Failure> {
        let (mut signal, signals) = (None, &mut *self.signals);
        let enough = async { signal = Some(signals.end().await) };
        let leadership = tokio::select! {
            leadership = election.lead_unless(enough) => leadership?,
            never = leading::warn(election, self.terminal) => never,
        };
        Ok(leadership.ok_or_else(|| signal.map_or(1, |signal| signals::status(signal as i32))))
    }

    /// Runs the command while it leads. `None`: the lead was lost, and the command has ended.
    async fn serve(&mut self, leadership: Leadership) -> Option<u8> {
        let token = leadership.token().to_string();
        let env = [("TIDINGS_ELECTION", self.name), ("TIDINGS_ELECTION_TOKEN", &token)];
        let mut child = match Child::start(self.command, &env, false, Some(leadership.end_by().into())) {
            Ok(child) => child,
            Err(error) => {
                let status = child::report_not_started(self.command, &error, self.terminal);
                self.resign(leadership).await;
                return Some(status);
            }
        };
        let ended = loop {
            match leading::watch(&mut child, &leadership, self.signals).await {
                End::Command(ended) => break Some(child::status(&ended)),
                End::Signal(signal) => child.pass(signal),
                End::Lost => break None,
            }
        };
        if ended.is_none() {
            let name = EscapedText(self.name);
            let _ =
                writeln!(self.terminal.stderr, "Error: the lead of '{name}' is lost, stopping the command");
        }
        // Nothing of it may be left when another one leads.
        child.stop(leadership.end_by().into()).await;
        if ended.is_some() {
            self.resign(leadership).await;
        }
        // A lead that was lost is given back as soon as the store is there again.
        ended
    }

    /// Lets the next one lead. Whoever interrupts that does not wait for a store that is away.
    async fn resign(&mut self, leadership: Leadership) {
        let is_free = tokio::select! {
            resigned = timeout(RESIGNING, leadership.resign()) => matches!(resigned, Ok(Ok(()))),
            _ = self.signals.end() => false,
        };
        if !is_free {
            self.terminal.warn(format_args!(
                "the store does not know that '{}' needs a new leader; there is one within {}",
                EscapedText(self.name),
                duration::format(self.ttl)
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tempfile::TempDir;
    use tidings_client::discovery::store::memory::Memory;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::cli::flags::{Order, parse};

    /// Runs `tidings elect` with a script in a store of this process: the status and what it said on stderr.
    async fn elect(store: &Memory, flags: &[&str], script: &str) -> (Result<u8, Failure>, String) {
        let words: Vec<OsString> =
            [flags, &["job", "sh", "-c", script]].concat().iter().map(OsString::from).collect();
        let flags = parse(&words, Order::First).unwrap();
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let mut terminal = Terminal { stdout: &mut stdout, stderr: &mut stderr, env: &|_| None };
        let status = run_in(&Discovery::with_store(store.clone()), &flags, &mut terminal).await;
        (status, String::from_utf8(stderr).unwrap())
    }

    /// Waits until a script has written this often into a file.
    async fn lines(dir: &TempDir, name: &str, times: usize) {
        let file = dir.path().join(name);
        let begin = Instant::now();
        while read(&file).lines().count() < times {
            assert!(begin.elapsed() < Duration::from_secs(60), "{name}: {}", read(&file));
            sleep(Duration::from_millis(10)).await;
        }
    }

    fn read(file: &Path) -> String {
        std::fs::read_to_string(file).unwrap_or_default()
    }

    #[tokio::test]
    async fn one_leads_after_the_other_with_a_greater_token() {
        let (store, dir) = (Memory::new(), tempfile::tempdir().unwrap());
        let file = dir.path().join("said");
        let script = format!(
            "echo $TIDINGS_ELECTION $TIDINGS_ELECTION_TOKEN >> {0}; sleep 0.2; echo end >> {0}; exit 7",
            file.display()
        );
        let both = tokio::join!(elect(&store, &[], &script), elect(&store, &[], &script));
        assert!(matches!(both, ((Ok(7), _), (Ok(7), _))), "{both:?}");
        let said = read(&file);
        let said: Vec<&str> = said.lines().collect();
        let [first, "end", second, "end"] = said[..] else { panic!("{said:?}") };
        let token = |line: &str| line.strip_prefix("job ").unwrap().parse::<u64>().unwrap();
        assert!(token(first) < token(second), "{said:?}");
    }

    #[tokio::test]
    async fn who_loses_the_lead_ends_in_time_and_stands_again() {
        let (store, dir) = (Memory::new(), tempfile::tempdir().unwrap());
        // Neither it nor its child ends by itself.
        let script = format!(
            "cd {}; echo $TIDINGS_ELECTION_TOKEN >> up; [ $(wc -l < up) = 2 ] && exit 3; trap '' TERM; \
             (while :; do echo >> beats; sleep 0.02; done) & wait; while :; do sleep 0.02; done",
            dir.path().display()
        );
        let ttl = Duration::from_secs(4);
        let trouble = async {
            lines(&dir, "beats", 1).await;
            store.cut();
            sleep(ttl).await;
            let beats = read(&dir.path().join("beats"));
            sleep(Duration::from_millis(300)).await;
            assert_eq!(read(&dir.path().join("beats")), beats, "it runs while another one may lead");
            store.heal();
        };
        let ((status, said), ()) = tokio::join!(elect(&store, &["-ttl=4s"], &script), trouble);
        assert!(matches!(status, Ok(3)), "{status:?} {said}");
        assert!(said.starts_with("Error: the lead of 'job' is lost, stopping the command\n"), "{said}");

        let leave = async {
            lines(&dir, "ready", 1).await;
            store.expire();
        };
        let script = format!("echo > {}/ready; sleep 60", dir.path().display());
        let ((status, _), ()) = tokio::join!(elect(&store, &["-once"], &script), leave);
        assert!(matches!(status, Ok(LOST)), "{status:?}");
    }

    #[tokio::test]
    async fn a_store_that_is_away_is_waited_for_and_one_that_refuses_is_not() {
        let store = Memory::new();
        store.cut();
        let heal = async {
            sleep(Duration::from_millis(300)).await;
            store.heal();
        };
        let ((status, said), ()) = tokio::join!(elect(&store, &[], "exit 5"), heal);
        assert!(matches!(status, Ok(5)) && said.ends_with("; waiting for it\n"), "{status:?} {said}");
        store.refuse("no such user");
        let (status, _) = elect(&store, &[], "true").await;
        assert!(matches!(&status, Err(Failure::Line(why)) if why.contains("no such user")), "{status:?}");
    }
}
