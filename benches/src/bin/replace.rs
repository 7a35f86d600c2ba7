//! `replace [AGENTS] [A SECOND]`: agents of another program (`--agent PATH`, `--serf`) are replaced one by one by those
//! built beside this one, while so many events a second go on. Each leaves, and its successor joins under its name and
//! address. An event that an agent does not deliver while it is a member is lost.

use std::collections::{HashSet, VecDeque};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tidings_benches::fleet::{self, Agent, Failure, Options};
use tidings_client::Client;
use tidings_client::protocol::{Event, Member, StreamRecord};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::{interval, sleep, timeout};

/// So long before it is replaced, and after its start, an agent may miss events: it is joining or leaving.
const MOVING: Duration = Duration::from_secs(1);
/// An agent that takes longer to leave is ended.
const LEAVING: Duration = Duration::from_secs(20);
/// What takes longer is lost.
const LOST: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    fleet::measure(Duration::from_secs(900), &[10, 20], run)
}

/// What one run of an agent has reported.
type Word = (usize, Observed);

enum Observed {
    Event(usize),
    /// A member is declared failed: by which agent, and when.
    Failed(String),
}

/// An agent from its start to its end.
struct AgentRun {
    /// The events that it must deliver.
    due: std::ops::Range<usize>,
    reported: HashSet<usize>,
}

/// The events being sent, and the agents that must deliver them.
struct Workload {
    start: Instant,
    next: usize,
    every: Duration,
    runs: Vec<AgentRun>,
    words: UnboundedSender<Word>,
}

async fn run(options: Options) -> Result<(), Failure> {
    let [count, a_second] = options.numbers[..] else { unreachable!("there are defaults") };
    if count < 2 || a_second == 0 {
        return Err("at least two agents and one event per second are needed".into());
    }
    let ours = options.beside()?;
    let (words, received) = mpsc::unbounded_channel();
    let every = Duration::from_secs(1) / a_second as u32;
    let mut workload = Workload { start: Instant::now(), next: 0, every, runs: Vec::new(), words };
    let mut agents = VecDeque::from(fleet::start(&options, count, 4).await?);
    fleet::agree(agents.make_contiguous()).await?;
    for agent in &agents {
        workload.begins(agent).await?;
    }
    let start = Instant::now();
    for place in 0..count {
        let Some(old) = agents.pop_front() else { break };
        let (from, seed) = (&agents[0].client, agents[0].gossip);
        workload.send_until(from, sleep(MOVING)).await?;
        // Until here it must have delivered every event.
        workload.runs[place].due.end = workload.next;
        workload.send_until(from, sleep(MOVING)).await?;
        let new = workload.send_until(from, replaced(old, &ours, count, seed.to_string())).await??;
        workload.begins(&new).await?;
        agents.push_back(new);
        // Some may not have learned of it yet.
        workload.send_until(&agents[0].client, sleep(MOVING)).await?;
        workload.runs[count + place].due.start = workload.next;
    }
    let took = start.elapsed();
    let from = &agents[0].client;
    workload.send_until(from, sleep(3 * MOVING)).await?;
    sleep(LOST).await;
    fleet::agree(agents.make_contiguous()).await?;
    workload.print(received, took);
    Ok(())
}

/// An agent leaves, and its successor has joined and knows all others.
async fn replaced(old: Agent, by: &Options, count: usize, seed: String) -> Result<Agent, Failure> {
    let number = old.number;
    // An agent that takes longer is ended there.
    let _ = timeout(LEAVING, old.leave()).await;
    let new = Agent::start(by.clone(), number).await?;
    new.client
        .join(vec![seed], false)
        .await
        .map_err(|error| format!("agent {number} cannot join: {error}"))?;
    while new.alive().await? != count {
        sleep(Duration::from_millis(10)).await;
    }
    Ok(new)
}

impl Workload {
    /// Subscribes to the events of a new agent.
    async fn begins(&mut self, agent: &Agent) -> Result<(), Failure> {
        let records = agent.client.stream("user:replace,member-failed").await;
        let mut records = records.map_err(|error| format!("stream: {error}"))?;
        let (run_index, words) = (self.runs.len(), self.words.clone());
        let (start, by) = (self.start, format!("agent-{} of life {run_index}", agent.number));
        self.runs.push(AgentRun { due: self.next..usize::MAX, reported: HashSet::new() });
        tokio::spawn(async move {
            while let Ok(Some(record)) = records.next().await {
                let reported: Vec<Observed> = match record {
                    StreamRecord::User { payload, .. } => {
                        let event = str::from_utf8(&payload).ok().and_then(|event| event.parse().ok());
                        event.map(Observed::Event).into_iter().collect()
                    }
                    StreamRecord::Members { members, .. } => {
                        let failed = |member: Member| {
                            let after = start.elapsed().as_secs_f32();
                            Observed::Failed(format!("{} by {by} after {after:.1} s", member.name))
                        };
                        members.into_iter().map(failed).collect()
                    }
                    StreamRecord::Query { .. } => Vec::new(),
                };
                reported.into_iter().for_each(|reported| _ = words.send((run_index, reported)));
            }
        });
        Ok(())
    }

    /// Sends events from an agent until something is done.
    async fn send_until<T>(&mut self, from: &Client, done: impl Future<Output = T>) -> Result<T, Failure> {
        let mut turns = interval(self.every);
        tokio::pin!(done);
        loop {
            tokio::select! {
                done = &mut done => return Ok(done),
                _ = turns.tick() => {}
            }
            let payload = self.next.to_string().into_bytes().into();
            let event = Event { name: "replace".into(), payload, coalesce: false };
            from.user_event(event).await.map_err(|error| format!("event: {error}"))?;
            self.next += 1;
        }
    }

    fn print(mut self, mut received: UnboundedReceiver<Word>, took: Duration) {
        let mut failed = Vec::new();
        while let Ok((run_index, word)) = received.try_recv() {
            match word {
                Observed::Event(event) => _ = self.runs[run_index].reported.insert(event),
                Observed::Failed(name) => failed.push(name),
            }
        }
        println!("{} agents replaced in {took:.0?}, with {} events", self.runs.len() / 2, self.next);
        for (of, runs) in ["old", "new"].into_iter().zip(self.runs.chunks(self.runs.len() / 2)) {
            let due = |run_index: &AgentRun| run_index.due.start..run_index.due.end.min(self.next);
            let missing = |run_index: &AgentRun| {
                due(run_index).filter(|event| !run_index.reported.contains(event)).collect()
            };
            let all: usize = runs.iter().map(|run_index| due(run_index).len()).sum();
            let lost: Vec<Vec<usize>> = runs.iter().map(missing).collect();
            println!("lost at {of} agents: {} of {all}", lost.iter().map(Vec::len).sum::<usize>());
            for (run_index, lost) in runs.iter().zip(&lost).filter(|(_, lost)| !lost.is_empty()) {
                println!("  events {lost:?} at the agent that was to deliver {:?}", due(run_index));
            }
        }
        println!("marked as failed: {failed:?}");
    }
}
