//! A member that runs on the driver under test, as the driver and the checks each see it.

use std::error::Error;
use std::net::{SocketAddr, UdpSocket};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tidings_core::{Command, CommandError, Config, Event, MemberEventKind, Output, Reply, Token};

use crate::files::DataDir;
use crate::peer::{Peer, is_free, reserve_addr};

/// How long anything may take. Only a failure waits this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
pub(crate) const NEVER: Duration = Duration::from_secs(1 << 20);

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn Error>>;
type Run = dyn Fn(&Application) -> Outcome + Send + Sync;

/// Takes the place of the program that uses your driver. None of its methods block.
#[derive(Debug)]
pub struct Application {
    config: Config,
    dir: Arc<DataDir>,
    commands: Mutex<Receiver<(Token, Command)>>,
    outputs: Sender<Output>,
    is_running: Arc<AtomicBool>,
}

impl Application {
    /// Returns the node's configuration. Listen on its `advertise` address, for both UDP and TCP.
    #[must_use]
    pub fn config(&self) -> Config {
        self.config.clone()
    }

    /// Returns an existing directory for the node's files. A restarted member gets the same one.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns `false` once the driver has to stop.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.is_running.load(Ordering::SeqCst)
    }

    /// Returns the next command for the node. Call it after every datagram, even an empty one, or every few milliseconds.
    ///
    /// Tokens start at 2<sup>32</sup>, so the driver may use smaller ones for its own commands.
    #[must_use]
    pub fn poll_command(&self) -> Option<(Token, Command)> {
        self.commands.lock().ok()?.try_recv().ok()
    }

    /// Takes an [`Output::Reply`] or an [`Output::Event`]. Other outputs are ignored.
    pub fn handle_output(&self, output: Output) {
        if let Output::Reply { .. } | Output::Event(_) = output {
            // This fails only after the check has ended.
            let _ = self.outputs.send(output);
        }
    }
}

pub(crate) struct Driver {
    run: Arc<Run>,
    error: Arc<OnceLock<String>>,
}

impl Driver {
    pub(crate) fn new(run: Arc<Run>) -> Self {
        Driver { run, error: Arc::default() }
    }

    /// The first error or panic in the driver's function.
    pub(crate) fn error(&self) -> Option<String> {
        self.error.get().cloned()
    }

    /// Runs independent scenarios at the same time, because they mostly wait. Returns the error of the first one in the list.
    pub(crate) fn concurrently(&self, scenarios: &[fn(&Driver) -> Outcome]) -> Outcome {
        thread::scope(|scope| {
            let spawn =
                |run: fn(&Driver) -> Outcome| scope.spawn(move || run(self).map_err(|it| it.to_string()));
            let threads = Vec::from_iter(scenarios.iter().copied().map(spawn));
            threads
                .into_iter()
                .try_for_each(|it| Ok(it.join().unwrap_or_else(|panic| resume_unwind(panic))?))
        })
    }

    pub(crate) fn start(&self, name: &str) -> Outcome<Member> {
        self.start_with(name, |_| {})
    }

    pub(crate) fn start_with(&self, name: &str, edit: impl FnOnce(&mut Config)) -> Outcome<Member> {
        let (addr, udp) = reserve_addr()?;
        let mut config = Config::local(name, addr);
        // The node's own timeouts and repairs would hide the driver's mistakes.
        (config.probe.interval, config.stream.timeout, config.push_pull.interval) =
            (NEVER, 8 * TIMEOUT, None);
        config.packet.compression = false;
        config.leave.propagate_delay = Duration::from_millis(100);
        edit(&mut config);
        self.launch(config, Arc::new(DataDir::new()?), udp)
    }

    pub(crate) fn restart(&self, mut member: Member) -> Outcome<Member> {
        member.stop()?;
        let mut config = member.config.clone();
        // Some systems keep a closed port busy for a while.
        let udp = if is_free(config.advertise) {
            member.peer.socket()?
        } else {
            let (addr, udp) = reserve_addr()?;
            config.advertise = addr;
            udp
        };
        config.registry.generation += 1;
        self.launch(config, member.dir.clone(), udp)
    }

    /// Two members that know each other.
    pub(crate) fn pair(&self) -> Outcome<(Member, Member)> {
        let (mut a, mut b) = (self.start("a")?, self.start("b")?);
        let advice = "Pass each stream's data to the node once and in order";
        b.command(join(a.addr()), advice)?;
        a.until_member(MemberEventKind::Join, "b")
            .ok_or(format!("a member did not see another one join. {advice}"))?;
        Ok((a, b))
    }

    fn launch(&self, config: Config, dir: Arc<DataDir>, udp: UdpSocket) -> Outcome<Member> {
        let ((commands, their_commands), (their_outputs, outputs)) = (channel(), channel());
        let (is_running, peer) = (Arc::new(AtomicBool::new(true)), Peer::new(&config, udp)?);
        let app = Application {
            config: config.clone(),
            dir: dir.clone(),
            commands: their_commands.into(),
            outputs: their_outputs,
            is_running: is_running.clone(),
        };
        let (run, error) = (self.run.clone(), self.error.clone());
        let thread = thread::spawn(move || {
            let _ = error.set(match catch_unwind(AssertUnwindSafe(|| run(&app))) {
                Ok(Ok(())) if !app.is_running() => return,
                Ok(Ok(())) => "the driver returned while Application::is_running was true".to_owned(),
                Ok(Err(error)) => format!("the driver failed: {error}"),
                Err(_) => "the driver panicked".to_owned(),
            });
        });
        let member = Member {
            peer,
            config,
            dir,
            commands,
            outputs,
            unread: Vec::new(),
            timeout: TIMEOUT,
            next_token: 1 << 32,
            is_running,
            thread,
        };
        wait(|| member.peer.responds().then_some(true).or(member.thread.is_finished().then_some(false))).filter(|it| *it).ok_or(
            "the member does not respond to pings. Bind a UDP socket to Config::advertise, pass what it receives as Input::Datagram, \
             and send each Output::Datagram",
        )?;
        Ok(member)
    }
}

pub(crate) struct Member {
    pub(crate) peer: Peer,
    config: Config,
    pub(crate) dir: Arc<DataDir>,
    commands: Sender<(Token, Command)>,
    outputs: Receiver<Output>,
    unread: Vec<Output>,
    /// How long a reply or an event may take.
    pub(crate) timeout: Duration,
    next_token: u64,
    is_running: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Member {
    pub(crate) const fn addr(&self) -> SocketAddr {
        self.config.advertise
    }

    pub(crate) const fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn submit(&mut self, command: Command) -> Token {
        self.next_token += 1;
        // If the driver has ended, the missing reply fails the check.
        let _ = self.commands.send((Token(self.next_token), command));
        self.peer.wake();
        Token(self.next_token)
    }

    pub(crate) fn submit_all(&mut self, commands: impl IntoIterator<Item = Command>) -> Vec<Token> {
        commands.into_iter().map(|command| self.submit(command)).collect()
    }

    pub(crate) fn reply(&mut self, expected: Token) -> Option<Result<Reply, CommandError>> {
        self.take_output(|output| match output {
            Output::Reply { token, result } if *token == expected => Some(result.clone()),
            _ => None,
        })
    }

    /// Runs a command that must succeed.
    pub(crate) fn command(&mut self, command: Command, advice: &str) -> Outcome<Reply> {
        let name = String::from_iter(format!("{command:?}").chars().take_while(char::is_ascii_alphabetic));
        let token = self.submit(command);
        let result = self.reply(token).ok_or(format!("Command::{name} got no reply. {advice}"))?;
        Ok(result
            .map_err(|error| format!("Command::{name} failed: {}. {advice}", error.to_string().trim_end()))?)
    }

    pub(crate) fn event<T>(&mut self, select: impl Fn(&Event) -> Option<T>) -> Option<T> {
        self.take_output(|output| if let Output::Event(event) = output { select(event) } else { None })
    }

    pub(crate) fn until_member(&mut self, kind: MemberEventKind, name: &str) -> Option<()> {
        self.event(|event| match event {
            Event::Members(it) if it.kind == kind => {
                it.members.iter().find(|it| it.name() == name).map(|_| ())
            }
            _ => None,
        })
    }

    /// Waits for an output, and keeps the others for later calls.
    fn take_output<T>(&mut self, select: impl Fn(&Output) -> Option<T>) -> Option<T> {
        let (deadline, mut at) = (Instant::now() + self.timeout, 0);
        loop {
            if at == self.unread.len() {
                self.unread
                    .push(self.outputs.recv_timeout(deadline.checked_duration_since(Instant::now())?).ok()?);
            }
            if let Some(found) = select(&self.unread[at]) {
                self.unread.remove(at);
                return Some(found);
            }
            at += 1;
        }
    }

    pub(crate) fn stop(&mut self) -> Outcome {
        if self.is_running.swap(false, Ordering::SeqCst) {
            let has_stopped = || {
                self.peer.wake();
                self.thread.is_finished().then_some(())
            };
            wait(has_stopped)
                .ok_or("the driver did not stop. Return once Application::is_running is false")?;
        }
        Ok(())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The first check reports a driver that never stops.
        let _ = self.stop();
    }
}

pub(crate) fn join(address: impl ToString) -> Command {
    Command::Join { addresses: vec![address.to_string()], replay: false }
}

/// Polls until there is a result, for at most [`TIMEOUT`].
pub(crate) fn wait<T>(mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        match poll() {
            None if start.elapsed() < TIMEOUT => thread::sleep(Duration::from_millis(5)),
            result => return result,
        }
    }
}

/// Repeats a measurement until it succeeds, at least three times and for at least [`TIMEOUT`].
///
/// A busy machine spoils some measurements, but a driver's mistake spoils all of them.
pub(crate) fn retry(mut measure: impl FnMut() -> Outcome<bool>, otherwise: &str) -> Outcome {
    let (start, mut attempts) = (Instant::now(), 0);
    while attempts < 3 || start.elapsed() < TIMEOUT {
        if measure()? {
            return Ok(());
        }
        attempts += 1;
        thread::sleep(Duration::from_millis(5));
    }
    Err(otherwise.into())
}

pub(crate) fn ensure(holds: bool, otherwise: &str) -> Outcome {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}
