//! The handle of a replica, and its life cycle: a spare joins or creates a store, and a member that is removed or finds its
//! files damaged becomes a spare again.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use thiserror::Error;
use tidings_core::Time;
use tidings_core::store::{Commit, Session, SessionId, Store};
use tokio::sync::{MutexGuard, Notify, oneshot};
use tokio::time::sleep;

use crate::files::{self, Found};
use crate::host::{BoxFuture, File, Host, Level, Settings, bug, lock, offload};
use crate::leader::Leader;
use crate::machine::contents::Contents;
use crate::member::{self, Ended, Member};
use crate::membership::departure::{self, Departed, LeaveError};
use crate::message::{Request, Response};
use crate::runtime;
use crate::server::Rejected;
use crate::snapshot::{Identity, PREDECESSORS_MAX, Progress};
use crate::space::{Room, Space};
use crate::spare::Bootstrap;
use crate::status::{Advert, Peer, Role, Status, StoreName};

/// Pause before a replica that has failed restarts from its files.
const RESTART_PAUSE: Duration = Duration::from_secs(2);
/// Interval at which a spare checks the conditions for a bootstrap.
const BOOTSTRAP_INTERVAL: Duration = Duration::from_millis(250);
/// Interval at which the disk is measured.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Why a request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Error {
    /// The request has changed nothing, so it can be sent to the leader.
    #[error("this replica is not the leader")]
    NotLeader,
    /// The write may or may not take effect.
    #[error("the leader lost its quorum or its leadership")]
    Unknown,
}

/// An agent's part in a replicated store. Clones share it.
#[derive(Clone)]
pub struct Replica(Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) settings: Settings,
    state: Mutex<State>,
    is_stopping: AtomicBool,
    stop: Notify,
    /// The last result of [`Host::capacity`].
    capacity: AtomicU64,
}

#[derive(Default)]
struct State {
    advert: Advert,
    waiting: Option<String>,
    leaving: Option<String>,
    takeovers: u64,
    member: Option<Arc<Member>>,
    /// A spare takes one invitation.
    invitations: Option<oneshot::Sender<Invitation>>,
}

struct Invitation {
    store: StoreName,
    /// Notified when the files are written.
    accepted: oneshot::Sender<()>,
}

impl Replica {
    #[must_use]
    pub fn new(host: Arc<dyn Host>, settings: Settings) -> Replica {
        Replica(Arc::new(Shared {
            host,
            settings,
            state: Mutex::default(),
            is_stopping: AtomicBool::new(false),
            stop: Notify::new(),
            capacity: AtomicU64::new(Space::UNKNOWN),
        }))
    }

    /// Runs the replica until [`stop`](Self::stop) is called. It needs a tokio runtime with a single thread.
    // An `async fn` is compiled in each crate that awaits it. Boxing keeps the consensus library's code in this one.
    #[inline(never)]
    pub fn run(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.0.measure_disk().await;
            let measure = async {
                loop {
                    sleep(MEASURE_INTERVAL).await;
                    self.0.measure_disk().await;
                }
            };
            tokio::select! {
                biased;
                () = self.run_until_stopped() => {}
                () = measure => {}
            }
        })
    }

    async fn run_until_stopped(&self) {
        let shared = &self.0;
        runtime::seed(shared.host.random());
        while !shared.is_stopping() {
            let Err(error) = shared.run_once().await else { continue };
            let message = format!("the replica has stopped and will restart: {error}");
            if lock(&shared.state).waiting.replace(message.clone()) != Some(message) {
                shared.log(Level::Error, format_args!("The replica has stopped and will restart: {error}"));
            }
            tokio::select! {
                biased;
                () = shared.stop_requested() => {}
                () = sleep(RESTART_PAUSE) => {}
            }
        }
    }

    /// Makes [`run`](Self::run) return. A leader first finishes its writes and hands over its leadership.
    pub fn stop(&self) {
        self.0.is_stopping.store(true, Ordering::Relaxed);
        self.0.stop.notify_waiters();
    }

    /// Hands this voter's place to a spare, or makes sure that the store can do without it. After a success, the caller must
    /// [`stop`](Self::stop) the replica at once.
    #[inline(never)]
    pub fn prepare_leave(&self) -> BoxFuture<'_, Result<Departed, LeaveError>> {
        Box::pin(async {
            let result = departure::request(&self.0).await;
            self.0.set_leaving(None);
            result
        })
    }

    /// What this replica has room for. A leader also considers the disks of a majority.
    #[must_use]
    pub fn room(&self) -> Room {
        let Some(member) = self.member() else { return Room::UNLIMITED };
        let (space, queued) = (member.space(), member.leader().map_or(0, |leader| leader.queued_bytes()));
        let capacity = space.capacity.min(lock(&member.roster).quorum_capacity.unwrap_or(u64::MAX));
        Room { size_max: self.0.settings.size_max(capacity), free: space.free().saturating_sub(queued) }
    }

    /// Handles a message from another replica, and returns the response.
    ///
    /// # Errors
    /// The message is invalid or misdirected, or the replica is not running.
    pub async fn handle(&self, message: &[u8]) -> Result<Bytes, Rejected> {
        let (envelope, request) = Request::decode(message)?;
        if let Some(member) = self.member() {
            return member.handle(&envelope, request).await;
        }
        let not_running = || Rejected::Unavailable(io::Error::other("it is not running"));
        let (accepted, receiver) = oneshot::channel();
        {
            let mut state = lock(&self.0.state);
            if state.advert.replica != envelope.to {
                return Err(Rejected::OtherReplica);
            }
            let Request::Invite { predecessors } = request else { return Err(not_running()) };
            let invitation = Invitation { store: StoreName { id: envelope.store, predecessors }, accepted };
            state.invitations.take().ok_or_else(not_running)?.send(invitation).map_err(|_| not_running())?;
        }
        receiver.await.map_err(|_| not_running())?;
        Ok(Response::Decision(true).encode())
    }

    #[must_use]
    pub fn status(&self) -> Status {
        self.0.status()
    }

    fn member(&self) -> Option<Arc<Member>> {
        self.0.member()
    }

    fn leader(&self) -> Result<Arc<Leader>, Error> {
        self.member().and_then(|member| member.leader()).ok_or(Error::NotLeader)
    }

    /// Runs a request against the store, and returns its result once its commit is on the disks of a quorum.
    ///
    /// # Errors
    /// See [`Error`](enum@Error).
    pub async fn write<T>(
        &self,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>),
    ) -> Result<T, Error> {
        let leader = self.leader()?;
        let _turn = self.wait_for_room(&leader).await?;
        leader.write(request).await
    }

    /// While the disk is crowded, writes wait for a compaction, and take turns.
    async fn wait_for_room<'a>(&self, leader: &'a Leader) -> Result<Option<MutexGuard<'a, ()>>, Error> {
        let member = self.member().ok_or(Error::NotLeader)?;
        let is_crowded = || member.space().is_crowded(leader.queued_bytes());
        let mut turn = None;
        if is_crowded() {
            turn = Some(leader.turn.lock().await);
            Box::pin(member.make_room()).await;
        }
        Ok(turn.filter(|_| is_crowded()))
    }

    /// As [`write`](Self::write), for a request whose cost grows with the store. Only other writes wait for it.
    ///
    /// # Errors
    /// See [`Error`](enum@Error).
    pub async fn write_large<T: Send + 'static>(
        &self,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>) + Send + 'static,
    ) -> Result<T, Error> {
        let leader = self.leader()?;
        let _turn = self.wait_for_room(&leader).await?;
        leader.write_large(request).await
    }

    /// Restarts a session's TTL. Returns `None` if there is no such session.
    ///
    /// # Errors
    /// [`Error::NotLeader`].
    pub async fn renew(&self, id: SessionId) -> Result<Option<Session>, Error> {
        self.leader()?.renew(id).await
    }

    /// A linearizable read.
    ///
    /// # Errors
    /// [`Error::NotLeader`].
    pub async fn read<T>(&self, read: impl FnOnce(&Store) -> T) -> Result<T, Error> {
        let member = self.member().ok_or(Error::NotLeader)?;
        let leader = member.leader().ok_or(Error::NotLeader)?;
        // The leader acknowledges a write only after applying it, so this copy is current if the confirmation succeeds.
        let value = read(member.machine.contents().store());
        if !bug!(self.0.host, UnconfirmedRead) {
            leader.confirm().await?;
        }
        Ok(value)
    }

    /// A snapshot of this replica's copy of the store, which may be stale.
    #[must_use]
    pub fn contents(&self) -> Option<Arc<Contents>> {
        Some(self.member()?.machine.contents())
    }

    /// How old [`contents`](Self::contents) may be. `None` if the replica has not caught up with a leader since it started,
    /// because its snapshot alone may be nearly empty.
    #[must_use]
    pub fn staleness(&self) -> Option<Duration> {
        self.member()?.staleness()
    }
}

impl Shared {
    pub(crate) fn status(&self) -> Status {
        let mut status = {
            let state = lock(&self.state);
            Status {
                advert: state.advert.clone(),
                role: if state.invitations.is_some() { Role::Spare } else { Role::Starting },
                waiting: state.waiting.clone(),
                leaving: state.leaving.clone(),
                takeovers: state.takeovers,
                heartbeat_ms: self.settings.heartbeat.as_millis() as u64,
                ..Status::default()
            }
        };
        self.member().inspect(|member| member.describe(&mut status));
        status
    }

    pub(crate) fn member(&self) -> Option<Arc<Member>> {
        lock(&self.state).member.clone()
    }

    /// The other replica that leads this replica's store, according to gossip.
    pub(crate) fn advertised_leader(&self) -> Option<Peer> {
        let store = lock(&self.state).advert.store.clone()?;
        let leads = |it: &Peer| {
            it.advert.quorum.is_some() && it.advert.store.as_ref().is_some_and(|it| it.id == store.id)
        };
        self.host.cluster().peers.into_iter().filter(leads).max_by_key(|it| (it.is_alive, it.advert.leads))
    }

    pub(crate) fn capacity(&self) -> u64 {
        self.capacity.load(Ordering::Relaxed)
    }

    async fn measure_disk(&self) {
        let capacity = self.host.capacity().await.unwrap_or(Space::UNKNOWN);
        self.capacity.store(capacity, Ordering::Relaxed);
        // Small changes are not worth gossiping.
        self.advertise(|advert| {
            advert.capacity =
                advert.capacity.map(|old| if old.abs_diff(capacity) > old / 16 { capacity } else { old })
        });
    }

    pub(crate) fn count_takeover(&self) {
        lock(&self.state).takeovers += 1;
    }

    pub(crate) fn set_leaving(&self, step: Option<String>) {
        let before = std::mem::replace(&mut lock(&self.state).leaving, step.clone());
        if let Some(step) = step.filter(|step| Some(step) != before.as_ref()) {
            self.log(Level::Info, format_args!("{step}"));
        }
    }

    pub(crate) fn log(&self, level: Level, message: fmt::Arguments<'_>) {
        self.host.log(level, &message.to_string());
    }

    pub(crate) fn advertise(&self, change: impl FnOnce(&mut Advert)) {
        let changed = {
            let mut state = lock(&self.state);
            let before = state.advert.clone();
            change(&mut state.advert);
            (state.advert != before).then(|| state.advert.clone())
        };
        changed.inspect(|advert| self.host.advertise(advert));
    }

    pub(crate) fn set_waiting(&self, reason: Option<String>) {
        let before = std::mem::replace(&mut lock(&self.state).waiting, reason.clone());
        if let Some(reason) = reason.filter(|reason| Some(reason) != before.as_ref()) {
            self.log(Level::Info, format_args!("Replicated store: {reason}"));
        }
    }

    pub(crate) fn set_member(&self, member: Option<Arc<Member>>) {
        let mut state = lock(&self.state);
        state.waiting = None;
        state.member = member;
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    pub(crate) async fn stop_requested(&self) {
        let stop = self.stop.notified();
        if !self.is_stopping() {
            stop.await;
        }
    }

    fn new_advert(&self, replica: u64, store: Option<StoreName>) -> Advert {
        let Settings { voters, bootstrap, key_fingerprint, .. } = self.settings.clone();
        let bootstrap = bootstrap && store.is_none() && !self.host.has_set_aside();
        Advert {
            replica,
            voters,
            bootstrap,
            key_fingerprint,
            store,
            leads: None,
            quorum: None,
            capacity: Some(self.capacity()),
        }
    }

    /// A new ID each time, so that an empty disk never votes in the place of a lost one.
    fn new_replica_id(&self) -> u64 {
        if bug!(self.host, ReusesReplicaId) {
            return self.settings.node.bytes().map(u64::from).sum();
        }
        // JavaScript reads 53 bits exactly.
        self.host.random() >> 11
    }

    /// The identity of a store's first voter. Its ID is new, so that two copies of one directory never pass for one store.
    fn founder(&self, replica: u64, predecessors: &[String]) -> Identity {
        let id = SessionId::from_bytes(
            (u128::from(self.host.random()) << 64 | u128::from(self.host.random())).to_be_bytes(),
        );
        let store = StoreName {
            id: id.to_string(),
            predecessors: predecessors.iter().take(PREDECESSORS_MAX).cloned().collect(),
        };
        Identity { store, replica, node: self.settings.node.clone() }
    }

    /// Does what the data directory calls for, until that changes.
    async fn run_once(self: &Arc<Self>) -> io::Result<()> {
        let (host, node) = (Arc::clone(&self.host), self.settings.node.clone());
        let (store, log) = (host.read(File::Store).await?, host.read(File::Log).await?);
        let examine = move || {
            files::examine(&node, store.as_deref(), log.as_deref()).inspect(|found| match found {
                Found::Replica(loaded) => host.on_loaded(&loaded.snapshot.store),
                _ => host.on_loaded(&Store::new()),
            })
        };
        match offload(&*self.host, examine).await?.map_err(io::Error::other)? {
            Found::Nothing => self.run_spare().await,
            Found::Leftover => self.host.clear(false).await,
            Found::Damaged(reason) => {
                self.host.clear(true).await?;
                self.log(Level::Error, format_args!("The replica's files were set aside, because {reason}"));
                Ok(())
            }
            Found::Single(store) => {
                let mut contents = Contents::new(*store, Progress::default());
                // The store may be a restored backup, whose clients have seen later indexes.
                contents.raise(self.host.first_index());
                let identity = self.founder(self.new_replica_id(), &self.settings.predecessors);
                files::found(&*self.host, &identity, contents).await?;
                self.log(
                    Level::Info,
                    format_args!(
                        "Converted the single store into the replicated store {}",
                        identity.store.id
                    ),
                );
                Ok(())
            }
            Found::Replica(loaded) => {
                if loaded.is_torn {
                    self.log(
                        Level::Warn,
                        format_args!("Dropped an incomplete last write from {}", File::Log.name()),
                    );
                }
                let Identity { store, replica, .. } = loaded.snapshot.identity.clone();
                let advert = self.new_advert(replica, Some(store));
                self.advertise(|old| *old = advert);
                match member::run(self, *loaded).await {
                    Ended::Stopped => Ok(()),
                    Ended::Failed(error) => Err(error),
                    Ended::Removed { keeps_files } => self.leave_store(keeps_files).await,
                }
            }
        }
    }

    async fn leave_store(&self, keeps_files: bool) -> io::Result<()> {
        // A spare is a learner during each restart of a voter, and those copies would fill its disk.
        self.host.clear(keeps_files).await?;
        self.log(Level::Warn, format_args!("This replica was removed from the store, and is now a spare"));
        Ok(())
    }

    /// Returns when this agent has the files of a replica.
    async fn run_spare(&self) -> io::Result<()> {
        let (advert, (sender, mut invitations)) =
            (self.new_advert(self.new_replica_id(), None), oneshot::channel());
        lock(&self.state).invitations = Some(sender);
        self.advertise(|old| *old = advert.clone());
        let mut bootstrap = Bootstrap::new();
        let invitation = loop {
            tokio::select! {
                biased;
                () = self.stop_requested() => return Ok(()),
                invitation = &mut invitations => break invitation.ok(),
                () = sleep(BOOTSTRAP_INTERVAL) => match bootstrap.poll(&self.settings.node, &advert, &self.host.cluster()) {
                    Ok(()) => break None,
                    Err(reason) => self.set_waiting(reason),
                },
            }
        };
        lock(&self.state).invitations = None;
        self.set_waiting(None);
        match invitation {
            Some(Invitation { store, accepted }) => {
                let identity = Identity { store, replica: advert.replica, node: self.settings.node.clone() };
                files::join(&*self.host, &identity).await?;
                self.log(Level::Info, format_args!("Joining the replicated store {}", identity.store.id));
                // If the leader has given up, it will confirm that this replica is not a member.
                let _ = accepted.send(());
            }
            None => {
                let identity = self.founder(advert.replica, &[]);
                files::found(&*self.host, &identity, Contents::default()).await?;
                self.log(Level::Info, format_args!("Created the replicated store {}", identity.store.id));
            }
        }
        Ok(())
    }
}
