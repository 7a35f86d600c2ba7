//! Real agents on this machine: started, joined, queried over RPC, and ended by process ID.

use std::env;
use std::fmt;
use std::future::Future;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use tempfile::TempDir;
use tidings_client::Client;
use tokio::task::JoinSet;

use crate::usage::{self, Usage};
use crate::web::Connection;

/// Agents at most, whatever is requested: they share one machine.
pub const AGENTS_MAX: usize = 1_000;
/// A started agent must answer within this time.
const START_TIME: Duration = Duration::from_secs(20);
/// Between two looks at an agent that has not come so far yet.
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// Why a measurement did not come about, in words for the user.
pub type Failure = String;

/// The command line's arguments: numbers, and which agent to run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The numbers, with defaults filled in.
    pub numbers: Vec<usize>,
    /// Further words for every agent, from `--` onwards.
    pub flags: Vec<String>,
    program: PathBuf,
    /// Another program, and how many of a hundred agents are of it.
    others: Option<(PathBuf, usize)>,
}

impl Options {
    /// Reads `NUMBER... [--serf | --agent PATH] [--among PATH PERCENT] [-- FLAG...]`.
    ///
    /// # Errors
    /// What cannot be understood.
    pub fn parse(words: impl IntoIterator<Item = String>, defaults: &[usize]) -> Result<Options, Failure> {
        let mut numbers = Vec::new();
        let (mut program, mut others) = (None, None);
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            match word.as_str() {
                "--serf" => program = Some("serf".into()),
                "--agent" => {
                    program = Some(words.next().ok_or("--agent needs the path of a program")?.into())
                }
                "--among" => {
                    let percent = |word: String| word.parse().ok().filter(|percent| *percent <= 100);
                    others = words.next().map(PathBuf::from).zip(words.next().and_then(percent));
                    others.as_ref().ok_or(
                        "--among needs the path of a program and the percentage of agents that run it",
                    )?;
                }
                "--" => break,
                number => {
                    let number =
                        number.parse().map_err(|_| format!("\"{number}\" is neither a number nor --serf"))?;
                    numbers.push(number);
                }
            }
        }
        let given = numbers.len();
        if given > defaults.len() {
            return Err(format!("expected at most {} numbers, got {given}", defaults.len()));
        }
        numbers.extend_from_slice(&defaults[given..]);
        let program = program.map_or_else(beside, Ok)?;
        Ok(Options { numbers, flags: words.collect(), program, others })
    }

    /// The same with the agent that was built beside this program.
    ///
    /// # Errors
    /// It was not built.
    pub fn beside(&self) -> Result<Options, Failure> {
        Ok(Options { program: beside()?, others: None, ..self.clone() })
    }

    /// Whether the `i`-th agent is one of the others; they stand evenly among the rest.
    #[must_use]
    pub fn is_other(&self, i: usize) -> bool {
        self.others.as_ref().is_some_and(|(_, percent)| i * percent % 100 < *percent)
    }

    /// The program of the `i`-th agent.
    #[must_use]
    pub fn program(&self, i: usize) -> &Path {
        self.others.as_ref().filter(|_| self.is_other(i)).map_or(&self.program, |(program, _)| program)
    }
}

/// The agent built by the same cargo, in the same profile.
fn beside() -> Result<PathBuf, Failure> {
    let this =
        env::current_exe().map_err(|error| format!("cannot find the path of this program: {error}"))?;
    let agent = this.with_file_name("tidings");
    if agent.exists() {
        Ok(agent)
    } else {
        Err(format!("{} is missing; build it: cargo build --release -p tidings", agent.display()))
    }
}

/// One running agent. Dropping it ends its process.
#[derive(Debug)]
pub struct Agent {
    /// Its place among those that were started.
    pub number: usize,
    /// Its process, ended when it is dropped.
    process: Process,
    /// Where it gossips.
    pub gossip: SocketAddr,
    /// Where its RPC listens.
    pub rpc: SocketAddr,
    /// Connected to its RPC.
    pub client: Client,
}

/// A child process that is killed when it is dropped.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Starts a program, and discards its output.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn spawn(command: &mut Command) -> Result<Process, Failure> {
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        child
            .map(Process)
            .map_err(|error| format!("cannot start {}: {error}", command.get_program().display()))
    }

    /// Sends it a signal.
    ///
    /// # Errors
    /// It has exited.
    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        kill_process(Pid::from_child(&self.0), signal)
            .map_err(|error| format!("cannot signal {}: {error}", self.0.id()))
    }

    /// Kills it, and waits until it has exited.
    pub fn kill(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }

    /// Its CPU time and memory.
    ///
    /// # Errors
    /// It has exited.
    pub fn usage(&self) -> Result<Usage, Failure> {
        let pid = self.0.id();
        Usage::of(pid).map_err(|error| format!("cannot read the usage of process {pid}: {error}"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Agent {
    /// Starts the `i`-th agent and waits until it answers.
    ///
    /// # Errors
    /// It cannot be started, or does not answer in time.
    pub async fn start(options: Options, i: usize) -> Result<Agent, Failure> {
        let gossip = address(i, 7946);
        let rpc = address(i, 7373);
        let program = options.program(i);
        let process = Process::spawn(
            Command::new(program)
                .arg("agent")
                .arg(format!("-node=agent-{i}"))
                .arg(format!("-bind={gossip}"))
                .arg(format!("-rpc-addr={rpc}"))
                .arg("-log-level=err")
                .args(&options.flags),
        )?;
        let deadline = Instant::now() + START_TIME;
        let client = loop {
            match Client::connect(&rpc.to_string(), None).await {
                Ok(client) => break client,
                Err(error) if Instant::now() > deadline => {
                    return Err(format!("agent {i} does not respond at {rpc}: {error}"));
                }
                Err(_) => tokio::time::sleep(LOOK_AGAIN).await,
            }
        };
        Ok(Agent { number: i, process, gossip, rpc, client })
    }

    /// Has it leave its cluster, and waits until it has ended.
    pub async fn leave(mut self) {
        // It may end before it has answered.
        let _ = self.client.leave().await;
        while let Ok(None) = self.process.0.try_wait() {
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// What its process uses.
    ///
    /// # Errors
    /// When it has ended.
    pub fn usage(&self) -> Result<Usage, Failure> {
        self.process.usage()
    }

    /// Bytes of memory it takes, where what it shares with others counts in part.
    ///
    /// # Errors
    /// When it has ended, or the kernel does not report it.
    pub fn proportional(&self) -> Result<u64, Failure> {
        usage::proportional(self.process.0.id())
            .map_err(|error| format!("memory of {}: {error}", self.gossip))
    }

    /// Members it takes for alive.
    ///
    /// # Errors
    /// When it does not answer.
    pub async fn alive(&self) -> Result<usize, Failure> {
        let stats = self.client.stats().await.map_err(|error| format!("stats of {}: {error}", self.rpc))?;
        let number = |key: &str| stats.get("serf").and_then(|serf| serf.get(key)?.parse::<usize>().ok());
        let counts = number("members").zip(number("failed")).zip(number("left"));
        let ((members, failed), left) = counts.ok_or("the agent's stats have no counts of members")?;
        Ok(members.saturating_sub(failed + left))
    }
}

/// An address of this host for each agent; different runs have different networks.
#[must_use]
pub fn address(i: usize, port: u16) -> SocketAddr {
    let run = 64 + (std::process::id() % 128) as u8;
    let [a, b] = (i as u16 + 1).to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(127, run, a, b), port))
}

/// Starts `count` agents, each joined through the first, `at_a_time` of them at any moment.
///
/// # Errors
/// The first agent that does not start or join.
pub async fn start(options: &Options, count: usize, at_a_time: usize) -> Result<Vec<Agent>, Failure> {
    if !(1..=AGENTS_MAX).contains(&count) {
        return Err(format!("cannot start {count} agents: use 1 to {AGENTS_MAX}"));
    }
    let first = Agent::start(options.clone(), 0).await?;
    let seed = first.gossip;
    let mut agents = vec![first];
    let mut starting = JoinSet::new();
    let mut next = 1;
    while agents.len() < count {
        while next < count && starting.len() < at_a_time.max(1) {
            let options = options.clone();
            let i = next;
            next += 1;
            starting.spawn(async move {
                let agent = Agent::start(options, i).await?;
                let joined = agent.client.join(vec![seed.to_string()], false).await;
                joined.map_err(|error| format!("agent {i} cannot join: {error}"))?;
                Ok::<_, Failure>(agent)
            });
        }
        let Some(started) = starting.join_next().await else { break };
        agents.push(started.map_err(|error| error.to_string())??);
    }
    Ok(agents)
}

/// Starts `count` agents that serve HTTP on port 8500, and waits until all reach the store. The first one hosts it in `dir`.
///
/// # Errors
/// The first agent that does not start or join.
pub async fn start_with_store(options: &Options, count: usize, dir: &Path) -> Result<Vec<Agent>, Failure> {
    let mut agents = Vec::new();
    for i in 0..count {
        let mut options = options.clone();
        options.flags.push(format!("-http-addr={}", address(i, 8500)));
        match i {
            0 => options
                .flags
                .extend(["-store".to_owned(), format!("-data-dir={}", dir.join("store").display())]),
            _ => options.flags.push(format!("-join={}", address(0, 7946))),
        }
        agents.push(Agent::start(options, i).await?);
        let read = async || Connection::open(address(i, 8500), 0).await?.call("GET", "/v1/kv/none", "").await;
        while !read().await.is_ok_and(|response| response.status == 404) {
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }
    Ok(agents)
}

/// A temporary directory, which is removed when it is dropped.
#[derive(Debug)]
pub struct Directory(TempDir);

impl Directory {
    /// Creates an empty directory with a unique name that includes `name`.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn new(name: &str) -> Result<Directory, Failure> {
        let dir = TempDir::with_prefix(format!("tidings-{name}-"))
            .map_err(|error| format!("cannot create a temporary directory: {error}"))?;
        Ok(Directory(dir))
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

/// Waits until every agent takes all of them for alive.
///
/// # Errors
/// An agent that does not answer.
pub async fn agree(agents: &[Agent]) -> Result<(), Failure> {
    // One after another: an agent that has converged stays so, and polling all costs their time.
    for agent in agents {
        while agent.alive().await? != agents.len() {
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }
    Ok(())
}

/// What each of these agents uses.
///
/// # Errors
/// An agent that has ended.
pub fn usage(agents: &[Agent]) -> Result<Vec<Usage>, Failure> {
    agents.iter().map(Agent::usage).collect()
}

/// Lets this process open as many files as it may, and those that it starts with it. A limit that is too low shows as an
/// error later.
pub fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}

/// Runs a measurement within `bound`; prints why it failed if it does.
pub fn measure<F, T>(bound: Duration, defaults: &[usize], run: F) -> ExitCode
where
    F: FnOnce(Options) -> T,
    T: Future<Output = Result<(), Failure>>,
{
    measure_with(env::args().skip(1), bound, defaults, run)
}

/// Like [`measure`], for a program that has taken its own flags out of the arguments.
pub fn measure_with<F, T>(
    words: impl IntoIterator<Item = String>,
    bound: Duration,
    defaults: &[usize],
    run: F,
) -> ExitCode
where
    F: FnOnce(Options) -> T,
    T: Future<Output = Result<(), Failure>>,
{
    let outcome = Options::parse(words, defaults).and_then(|options| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| format!("cannot start the runtime: {error}"))?;
        runtime.block_on(async {
            let late = |_| format!("timed out after {bound:?}");
            tokio::time::timeout(bound, run(options)).await.map_err(late)?
        })
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("{failure}");
            ExitCode::FAILURE
        }
    }
}

/// Least, median and greatest of some values, and how they are shown.
#[derive(Clone, Copy, Debug)]
pub struct Spread<T> {
    /// The least.
    pub least: T,
    /// As many below as above.
    pub median: T,
    /// The greatest.
    pub most: T,
}

impl<T: Copy + Ord> Spread<T> {
    /// Of these values.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn of(mut values: Vec<T>) -> Self {
        values.sort_unstable();
        Spread { least: values[0], median: values[values.len() / 2], most: values[values.len() - 1] }
    }
}

impl<T: fmt::Debug> fmt::Display for Spread<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1?} (median; {:.1?} to {:.1?})", self.median, self.least, self.most)
    }
}
