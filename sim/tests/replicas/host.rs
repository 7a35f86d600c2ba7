//! The simulated network, disks and gossip, which all replicas share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::store::{Change, Store};
use tidings_replica::{
    Advert, BoxFuture, Bug, Cluster, File, Host, Lane, Level, Peer, ProposalFate, Replica,
};
use tidings_sim::SeededRng;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// A call fails after this much silence, as between agents.
const SILENCE_MAX: Duration = Duration::from_secs(6);
/// The delay that each loss of a TCP segment adds.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// The Unix time in milliseconds at which every simulation starts.
pub(crate) const EPOCH_MILLIS: u64 = 1_800_000_000_000;

/// Work for a node. It is dropped if the node is down.
pub(crate) type Job = Box<dyn FnOnce(Replica) -> BoxFuture<'static, ()> + Send>;

pub(crate) enum Event {
    Job(usize, Job),
    Response(Box<dyn FnOnce() + Send>),
    /// Happens only if this link is no longer cut.
    Stalled((usize, usize), Box<Event>),
}

#[derive(Clone)]
pub(crate) struct Shared(pub(crate) Arc<Mutex<State>>);

pub(crate) struct State {
    pub(crate) now: Duration,
    pub(crate) rng: SeededRng,
    pub(crate) nodes: Vec<Node>,
    /// By time, and then in the order in which they were scheduled.
    pub(crate) events: BTreeMap<(Duration, u64), Event>,
    pub(crate) scheduled: u64,
    /// Nothing passes from the first node of a pair to the second.
    pub(crate) cut: BTreeSet<(usize, usize)>,
    pub(crate) loss: f64,
    pub(crate) bug: Option<Bug>,
    /// What happens to the next proposals.
    pub(crate) fates: VecDeque<ProposalFate>,
    /// Counts the moments just before and after each write to a disk.
    pub(crate) disk_steps: usize,
    /// The node that reaches this step crashes.
    pub(crate) crash_at_step: Option<usize>,
    /// Of every message and its time.
    pub(crate) digest: DefaultHasher,
    pub(crate) log: Vec<(Level, String)>,
}

#[derive(Default)]
pub(crate) struct Node {
    /// Counts starts and crashes. A process whose number is outdated has no effect anymore.
    pub(crate) process: u32,
    pub(crate) disk: Disk,
    pub(crate) advert: Option<Advert>,
    /// The other nodes as gossip shows them, each with the time at which it was last heard.
    pub(crate) peers: BTreeMap<usize, (Duration, Peer)>,
}

#[derive(Default)]
pub(crate) struct Disk {
    pub(crate) files: BTreeMap<File, Vec<u8>>,
    /// An append that has not been synced.
    pub(crate) unsynced: Vec<u8>,
    pub(crate) set_aside: Vec<BTreeMap<File, Vec<u8>>>,
    /// The node on which this agent remembers a store.
    pub(crate) known_store_host: Option<String>,
    pub(crate) extra_delay: Duration,
    pub(crate) is_full: bool,
}

pub(crate) fn name(node: usize) -> String {
    format!("n{node}")
}

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    pub(crate) fn now(&self) -> Duration {
        self.lock().now
    }

    /// Runs a client's request on a node, whatever partitions there are between the nodes.
    pub(crate) fn request<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        node: usize,
        request: impl FnOnce(Replica) -> F + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        let job: Job = Box::new(|replica| Box::pin(async move { drop(sender.send(request(replica).await)) }));
        self.lock().schedule(Duration::ZERO, Event::Job(node, job));
        receiver
    }
}

impl State {
    pub(crate) fn has_two_leaders(&self) -> bool {
        self.nodes.iter().filter(|node| node.advert.as_ref().is_some_and(|it| it.leads.is_some())).count() > 1
    }

    fn schedule(&mut self, delay: Duration, event: Event) {
        self.scheduled += 1;
        self.events.insert((self.now + delay, self.scheduled), event);
    }

    /// Sends as TCP does: a lost segment delays a message, or breaks its connection.
    fn send(&mut self, from: usize, to: usize, bytes: &[u8], event: Event) {
        (self.now, from, to, crc32fast::hash(bytes)).hash(&mut self.digest);
        let mut delay = self.rng.between(Duration::ZERO, Duration::from_millis(8));
        while self.rng.chance(self.loss) {
            if self.rng.chance(0.3) {
                return;
            }
            delay += RETRANSMISSION;
        }
        if self.cut.contains(&(from, to)) {
            // Some connections recover when the link does, and deliver their messages late.
            let late = if self.rng.chance(0.5) {
                self.rng.between(SILENCE_MAX / 2, SILENCE_MAX)
            } else {
                SILENCE_MAX
            };
            return self.schedule(late, Event::Stalled((from, to), Box::new(event)));
        }
        self.schedule(delay, event);
    }

    /// Ends a node's process. An append that was not synced is lost, kept, cut short or left with a hole.
    pub(crate) fn crash(&mut self, node: usize) {
        let Node { process, disk, advert, .. } = &mut self.nodes[node];
        (*process, *advert) = (*process + 1, None);
        let mut torn = std::mem::take(&mut disk.unsynced);
        let at = self.rng.index(torn.len() + 1);
        match self.rng.below(4) {
            0 => torn.clear(),
            1 => torn.truncate(at),
            2 => torn[..at].fill(0),
            _ => {}
        }
        disk.files.entry(File::Log).and_modify(|log| log.extend(torn));
    }
}

/// One process of one node.
pub(crate) struct SimHost {
    pub(crate) shared: Shared,
    pub(crate) node: usize,
    pub(crate) process: u32,
}

impl SimHost {
    fn is_running(&self) -> bool {
        self.shared.lock().nodes[self.node].process == self.process
    }

    /// A moment at which a crash can be injected. Never returns in a process that has crashed.
    async fn disk_step(&self) {
        if self.is_running() {
            let mut state = self.shared.lock();
            state.disk_steps += 1;
            if state.crash_at_step == Some(state.disk_steps) {
                state.crash(self.node);
            }
        }
        if !self.is_running() {
            std::future::pending().await
        }
    }

    async fn write(&self, write: impl FnOnce(&mut Disk)) -> io::Result<()> {
        let delay = {
            let mut state = self.shared.lock();
            let extra = state.nodes[self.node].disk.extra_delay;
            state.rng.between(Duration::ZERO, Duration::from_millis(4) + extra)
        };
        sleep(delay).await;
        self.disk_step().await;
        {
            let disk = &mut self.shared.lock().nodes[self.node].disk;
            if disk.is_full {
                return Err(io::ErrorKind::StorageFull.into());
            }
            write(disk);
        }
        self.disk_step().await;
        Ok(())
    }
}

impl Host for SimHost {
    fn call<'a>(&'a self, node: &'a str, _: Lane, message: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        let (from, to, shared) = (self.node, node[1..].parse().unwrap(), self.shared.clone());
        let ((sender, receiver), request) = (oneshot::channel(), message.clone());
        let job: Job = Box::new(move |replica| {
            Box::pin(async move {
                let response = replica.handle(&request).await.map_err(io::Error::other);
                let bytes = response.as_ref().cloned().unwrap_or_default();
                let event = Event::Response(Box::new(move || drop(sender.send(response))));
                shared.lock().send(to, from, &bytes, event);
            })
        });
        if self.is_running() {
            self.shared.lock().send(from, to, &message, Event::Job(to, job));
        }
        Box::pin(async move { timeout(SILENCE_MAX, receiver).await?.map_err(io::Error::other)? })
    }

    fn read(&self, file: File) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        Box::pin(async move {
            Ok(self.shared.lock().nodes[self.node].disk.files.get(&file).cloned().map(Bytes::from))
        })
    }

    fn append(&self, bytes: Bytes) -> BoxFuture<'_, io::Result<()>> {
        if self.is_running() {
            self.shared.lock().nodes[self.node].disk.unsynced = bytes.to_vec();
        }
        Box::pin(self.write(|disk| disk.files.get_mut(&File::Log).unwrap().append(&mut disk.unsynced)))
    }

    fn replace(&self, file: File, parts: Vec<Bytes>) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.write(move |disk| {
            disk.files.insert(file, parts.concat());
            disk.unsynced.retain(|_| file != File::Log);
        }))
    }

    fn clear(&self, keep: bool) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.write(|disk| disk.set_aside.extend(keep.then(|| disk.files.clone()))).await?;
            self.write(|disk| drop(disk.files.remove(&File::Store))).await?;
            self.write(|disk| drop(disk.files.remove(&File::Log))).await
        })
    }

    fn has_set_aside(&self) -> bool {
        !self.shared.lock().nodes[self.node].disk.set_aside.is_empty()
    }

    fn cluster(&self) -> Cluster {
        let Node { peers, disk, .. } = &self.shared.lock().nodes[self.node];
        let peers = peers.values().map(|(_, peer)| peer.clone()).collect();
        Cluster { peers, known_store_host: disk.known_store_host.clone(), is_complete: true }
    }

    fn advertise(&self, advert: &Advert) {
        if self.is_running() {
            self.shared.lock().nodes[self.node].advert = Some(advert.clone());
        }
    }

    fn on_loaded(&self, _: &Store) {}

    fn on_changes(&self, _: &[Change]) {}

    fn offload(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn random(&self) -> u64 {
        self.shared.lock().rng.below(u64::MAX)
    }

    fn first_index(&self) -> u64 {
        EPOCH_MILLIS + self.shared.now().as_millis() as u64
    }

    fn log(&self, level: Level, message: &str) {
        if self.is_running() {
            let state = &mut *self.shared.lock();
            state.log.push((level, format!("{:.3?} {}: {message}", state.now, name(self.node))));
        }
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.shared.lock().bug == Some(bug)
    }

    fn proposal_fate(&self) -> ProposalFate {
        self.shared.lock().fates.pop_front().unwrap_or(ProposalFate::Accepted)
    }
}
