//! Runs replicas in virtual time. Each process has its own paused tokio runtime, so it can crash, pause and drift alone.

use std::sync::{Arc, Mutex, Weak};
use std::task::Poll;
use std::time::Duration;

use tidings_core::store::{Condition, Entry, Operation, Session};
use tidings_replica::{BoxFuture, Bug, Error, Level, Peer, Replica, Role, Settings, Status};
use tidings_sim::{Purpose, SeededRng};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::task::JoinHandle;

use crate::replicas::host::{Disk, Event, Job, Node, Shared, SimHost, State, name};

/// All processes advance by this much in turn. No message is faster.
const TICK: Duration = Duration::from_millis(5);
const GOSSIP_INTERVAL: Duration = Duration::from_millis(200);
/// Gossip marks a node as failed after this much silence.
const FAILED_AFTER: Duration = Duration::from_secs(2);

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) struct World {
    pub(crate) shared: Shared,
    /// The configuration of each node's next start.
    pub(crate) settings: Vec<Settings>,
    processes: Vec<Option<Process>>,
    pub(crate) clients: Runtime,
}

type RunningJob = Mutex<Option<BoxFuture<'static, ()>>>;

pub(crate) struct Process {
    runtime: Runtime,
    replica: Replica,
    task: JoinHandle<()>,
    /// The requests that it is handling, oldest first.
    jobs: Vec<Weak<RunningJob>>,
    number: u32,
    /// How fast its clock runs.
    pub(crate) rate: f64,
    pub(crate) is_paused: bool,
    /// Time that has passed, and that its runtime has not seen yet.
    lag: Duration,
}

impl Process {
    fn spawn(&mut self, job: Job) {
        let job = Arc::new(Mutex::new(Some(job(self.replica.clone()))));
        self.jobs.retain(|job| job.strong_count() > 0);
        self.jobs.push(Arc::downgrade(&job));
        self.runtime.spawn(std::future::poll_fn(move |cx| {
            job.lock().unwrap().as_mut().map_or(Poll::Ready(()), |job| job.as_mut().poll(cx))
        }));
    }
}

impl Drop for Process {
    /// Dropping a job wakes its caller. tokio would drop them in the order of their task IDs, which all threads share.
    fn drop(&mut self) {
        self.jobs.iter().filter_map(Weak::upgrade).for_each(|job| drop(job.lock().map(|mut job| job.take())));
    }
}

fn paused_runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}

/// What a replica holds.
pub(crate) type Dump = (u64, Vec<Entry>, Vec<Session>);

impl World {
    /// Nodes with empty disks, none of which is running.
    pub(crate) fn new(seed: u64, nodes: usize, voters: u8, bug: Option<Bug>) -> World {
        let state = State {
            now: Duration::ZERO,
            rng: SeededRng::of(seed, Purpose::Work, 0),
            nodes: (0..nodes).map(|_| Node::default()).collect(),
            events: Default::default(),
            scheduled: 0,
            cut: Default::default(),
            loss: 0.0,
            bug,
            fates: Default::default(),
            disk_steps: 0,
            crash_at_step: None,
            digest: Default::default(),
            log: Vec::new(),
        };
        // A small log makes snapshots common.
        let settings =
            (0..nodes).map(|node| Settings { compact_bytes: 2 << 10, ..Settings::new(&name(node), voters) });
        World {
            shared: Shared(Arc::new(Mutex::new(state))),
            settings: settings.collect(),
            processes: (0..nodes).map(|_| None).collect(),
            clients: paused_runtime(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.processes.len()
    }

    pub(crate) fn process(&mut self, node: usize) -> Option<&mut Process> {
        self.processes[node].as_mut()
    }

    pub(crate) fn disk<T>(&self, node: usize, access: impl FnOnce(&mut Disk) -> T) -> T {
        access(&mut self.shared.lock().nodes[node].disk)
    }

    /// Does nothing if the node is running.
    pub(crate) fn start(&mut self, node: usize) {
        if self.processes[node].is_none() {
            let (runtime, number) = (paused_runtime(), self.shared.lock().nodes[node].process);
            let host = SimHost { shared: self.shared.clone(), node, process: number };
            let replica = Replica::new(Arc::new(host), self.settings[node].clone());
            let running = replica.clone();
            let task = runtime.spawn(async move { running.run().await });
            self.processes[node] = Some(Process {
                runtime,
                replica,
                task,
                jobs: Vec::new(),
                number,
                rate: 1.0,
                is_paused: false,
                lag: Duration::ZERO,
            });
        }
    }

    pub(crate) fn start_all(&mut self) {
        (0..self.len()).for_each(|node| self.start(node));
    }

    pub(crate) fn crash(&mut self, node: usize) {
        self.shared.lock().crash(node);
        self.processes[node] = None;
    }

    pub(crate) fn wipe(&mut self, node: usize) {
        self.crash(node);
        self.disk(node, |disk| *disk = Disk::default());
    }

    /// Starts a planned stop.
    pub(crate) fn stop(&mut self, node: usize) {
        self.processes[node].iter().for_each(|process| process.replica.stop());
    }

    /// Cuts the links between these nodes and all others.
    pub(crate) fn isolate(&self, nodes: &[usize]) {
        for (inside, outside) in nodes.iter().flat_map(|a| (0..self.len()).map(move |b| (*a, b))) {
            if !nodes.contains(&outside) {
                self.shared.lock().cut.extend([(inside, outside), (outside, inside)]);
            }
        }
    }

    pub(crate) fn heal(&self) {
        self.shared.lock().cut.clear();
    }

    pub(crate) fn step(&mut self) {
        let now = self.shared.now() + TICK;
        self.shared.lock().now = now;
        while let Some(event) = self.next_event() {
            self.deliver(event);
        }
        for node in 0..self.len() {
            let Some(process) = &mut self.processes[node] else { continue };
            process.lag += TICK.mul_f64(process.rate);
            if !process.is_paused {
                // tokio's timers count whole milliseconds.
                let time = Duration::from_millis(process.lag.as_millis() as u64);
                process.lag -= time;
                process.runtime.block_on(async {
                    // After a pause, the clock has jumped before any task runs.
                    if time > TICK * 2 {
                        tokio::time::advance(time).await;
                    } else {
                        tokio::time::sleep(time).await;
                    }
                });
            }
            if process.task.is_finished() || process.number != self.shared.lock().nodes[node].process {
                self.crash(node);
            }
        }
        self.clients.block_on(async { tokio::time::sleep(TICK).await });
        if now.as_millis().is_multiple_of(GOSSIP_INTERVAL.as_millis()) {
            self.gossip();
        }
    }

    fn next_event(&self) -> Option<Event> {
        let state = &mut *self.shared.lock();
        state.events.first_entry().filter(|first| first.key().0 <= state.now).map(|first| first.remove())
    }

    fn deliver(&mut self, event: Event) {
        match event {
            Event::Job(node, job) => {
                if let Some(process) = self.process(node) {
                    process.spawn(job);
                }
            }
            Event::Response(respond) => respond(),
            Event::Stalled(link, event) => {
                if !self.shared.lock().cut.contains(&link) {
                    self.deliver(*event);
                }
            }
        }
    }

    fn gossip(&self) {
        let state = &mut *self.shared.lock();
        let is_awake = |node: usize| self.processes[node].as_ref().is_some_and(|process| !process.is_paused);
        for (from, to) in (0..self.len()).flat_map(|a| (0..self.len()).map(move |b| (a, b))) {
            let advert = state.nodes[from]
                .advert
                .clone()
                .filter(|_| is_awake(from) && !state.cut.contains(&(from, to)));
            let Node { peers, disk, .. } = &mut state.nodes[to];
            if let Some(advert) = advert.filter(|_| is_awake(to)) {
                if advert.store.is_some() {
                    disk.known_store_host = Some(name(from));
                }
                if from != to {
                    peers.insert(from, (state.now, Peer { node: name(from), is_alive: true, advert }));
                }
            }
            peers.entry(from).and_modify(|(heard, peer)| peer.is_alive = state.now - *heard < FAILED_AFTER);
        }
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let _ = self.run_until(time, "the time has passed", |_| false);
    }

    /// # Errors
    /// The condition does not come true in time.
    pub(crate) fn run_until(
        &mut self,
        time: Duration,
        what: &str,
        mut holds: impl FnMut(&mut World) -> bool,
    ) -> Result<(), String> {
        let end = self.shared.now() + time;
        while !holds(self) {
            if self.shared.now() >= end {
                return Err(format!("liveness: after {time:?}, it is not true that {what}"));
            }
            self.step();
        }
        Ok(())
    }

    /// Runs until there is a response. `None`: the node has crashed, or has not responded in 10 s.
    pub(crate) fn wait<T>(&mut self, mut response: oneshot::Receiver<T>) -> Option<T> {
        let mut result = Err(TryRecvError::Empty);
        let _ = self.run_until(secs(10), "there is a response", |_| {
            result = response.try_recv();
            !matches!(result, Err(TryRecvError::Empty))
        });
        result.ok()
    }

    pub(crate) fn call<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
        &mut self,
        node: usize,
        request: impl FnOnce(Replica) -> F + Send + 'static,
    ) -> Result<T, Error> {
        let response = self.shared.request(node, request);
        self.wait(response).unwrap_or(Err(Error::Unknown))
    }

    /// Returns the entry, or `None` if the condition does not hold.
    pub(crate) fn put_if(
        &mut self,
        node: usize,
        key: &str,
        value: &[u8],
        condition: Condition,
    ) -> Result<Option<Entry>, Error> {
        let put =
            Operation::Put { key: key.to_owned().into(), value: value.to_vec().into(), flags: 0, condition };
        let outcome = self.call(node, |replica| async move {
            replica.write(|store, now| store.transact(now, &[put])).await
        });
        outcome.map(|outcome| outcome.ok().and_then(|mut entries| entries.pop()))
    }

    pub(crate) fn put(&mut self, node: usize, key: &str, value: &str) -> Result<Option<Entry>, Error> {
        self.put_if(node, key, value.as_bytes(), Condition::Always)
    }

    pub(crate) fn get(&mut self, node: usize, key: &'static str) -> Result<Option<String>, Error> {
        self.call(node, move |replica| async move {
            let entry =
                replica.read(|contents| async move { contents.store().get(key.as_bytes()).cloned() }).await?;
            Ok(entry.map(|entry| String::from_utf8_lossy(&entry.value).into_owned()))
        })
    }

    pub(crate) fn dump(&mut self, node: usize) -> Option<Dump> {
        let response = self.shared.request(node, |replica| async move {
            let contents = replica.contents().await?;
            let store = contents.store();
            Some((
                store.index(),
                store.with_prefix(b"").cloned().collect(),
                store.sessions().cloned().collect(),
            ))
        });
        self.wait(response)?
    }

    pub(crate) fn status(&self, node: usize) -> Option<Status> {
        let process = self.processes[node].as_ref()?;
        let _clock = process.runtime.enter();
        Some(process.replica.status())
    }

    /// The running node that serves in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let state = self.shared.lock();
        let term = |node: usize| self.processes[node].as_ref().and(state.nodes[node].advert.as_ref()?.leads);
        (0..self.len()).filter(|node| term(*node).is_some()).max_by_key(|node| term(*node))
    }

    /// The voters, if there are as many as configured, and all of them run and have caught up.
    pub(crate) fn healthy_voters(&self) -> Option<Vec<usize>> {
        let leader = self.leader()?;
        let advert = self.shared.lock().nodes[leader].advert.clone()?;
        let members = advert.quorum?.members;
        let voters = members.iter().map(|member| {
            let node = member.node[1..].parse().unwrap();
            let status = self.status(node).filter(|_| member.is_voter && member.is_current)?;
            let is_ready = matches!(status.role, Role::Leader | Role::Follower) && status.has_caught_up;
            (is_ready && status.advert.replica == member.replica).then_some(node)
        });
        voters.collect::<Option<Vec<usize>>>().filter(|voters| voters.len() == usize::from(advert.voters))
    }

    /// Waits until the store is healthy and takes a write, and checks that all voters then hold the same. Returns that.
    pub(crate) fn converge(&mut self, time: Duration) -> Result<Dump, String> {
        let mut voters = Vec::new();
        self.run_until(time, "all voters are current and a write succeeds", |world| {
            voters = world.healthy_voters().unwrap_or_default();
            let value = format!("{:?}", world.shared.now());
            !voters.is_empty()
                && world.leader().is_some_and(|leader| world.put(leader, "probe", &value).is_ok())
        })?;
        let mut dumps = Vec::new();
        self.run_until(secs(10), "all voters hold the same", |world| {
            dumps = voters.iter().map(|node| world.dump(*node)).collect();
            dumps.windows(2).all(|pair| pair[0].is_some() && pair[0] == pair[1])
        })?;
        Ok(dumps.pop().flatten().unwrap())
    }

    /// The log lines of this level.
    pub(crate) fn logged(&self, level: Level) -> Vec<String> {
        self.shared.lock().log.iter().filter(|(it, _)| *it == level).map(|(_, line)| line.clone()).collect()
    }

    /// All log lines, and the status of each node.
    pub(crate) fn report(&self) -> String {
        let statuses: Vec<String> =
            (0..self.len()).map(|node| format!("{}: {:?}", name(node), self.status(node))).collect();
        let lines: Vec<String> =
            self.shared.lock().log.iter().map(|(_, line)| line.clone()).chain(statuses).collect();
        lines.join("\n")
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.report());
        }
        // The events refer to the state that holds them.
        let events = std::mem::take(&mut self.shared.lock().events);
        drop(events);
    }
}
