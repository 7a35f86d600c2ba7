//! Opens and creates the files of a replica.
//!
//! A new replica writes `replica.log` first and `store.log` last, so an interrupted start leaves the directory as it was:
//! empty, or a single store.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::EntryPayload;
use thiserror::Error;
use tidings_core::Time;
use tidings_core::log::{self, Defect};
use tidings_core::store::{self, Store};

use crate::evidence::notes::{self, Notes};
use crate::evidence::report::Voters;
use crate::host::{File, Host, offload};
use crate::journal::{self, Damage, Journal};
use crate::machine::contents::Contents;
use crate::snapshot::{self, Identity, Progress, Snapshot};
use crate::types::{Entry, LogId, Membership, SnapshotMeta, StoredMembership, Vote, log_id};

/// Why an agent must not use a data directory, and must leave it unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Unusable {
    #[error("{} was written by a newer version of Tidings; upgrade this agent", .0.name())]
    NewerFormat(File),
    #[error("store.log holds a single store that is damaged; start the agent with -store to repair it")]
    DamagedSingleStore,
}

/// What a data directory holds.
pub(crate) enum Found {
    Nothing,
    /// A log without data, left by an interrupted bootstrap or join.
    Leftover,
    Single(Box<Store>),
    Replica(Box<Loaded>),
    /// Why the replica cannot continue from its files.
    Damaged(String),
}

pub(crate) struct Loaded {
    pub(crate) snapshot: Snapshot,
    pub(crate) snapshot_len: usize,
    pub(crate) journal: Journal,
    pub(crate) notes: Notes,
    /// The latest that are known to be committed.
    pub(crate) voters: Voters,
    pub(crate) damage: Option<Damage>,
    /// Set if this many bytes of `replica.log` hold exactly `journal`.
    pub(crate) reusable_len: Option<u64>,
}

fn committed_voters(progress: &Progress, journal: &Journal) -> Voters {
    let mut voters = progress.voters();
    let is_newly_committed =
        |it: &&Entry| Some(it.log_id) > progress.meta.last_log_id && it.log_id.index <= journal.committed;
    for entry in journal.entries.iter().filter(is_newly_committed) {
        if let EntryPayload::Membership(membership) = &entry.payload {
            voters.advance(entry.log_id, membership);
        }
    }
    voters
}

/// Checks that this version can use a directory. The first 8 KiB of each file are enough.
///
/// # Errors
/// The directory belongs to a newer version.
pub fn check_formats(store: &[u8], log: &[u8]) -> Result<(), Unusable> {
    for (file, bytes, format, known) in [
        (File::Store, store, snapshot::format_of(store), snapshot::FORMAT),
        (File::Log, log, journal::format_of(log), journal::FORMAT),
    ] {
        let fault = log::replay(&bytes[..bytes.len().min(log::HEADER.len())]).fault();
        if format > Some(known) || fault.is_some_and(|fault| matches!(fault.defect, Defect::Version(_))) {
            return Err(Unusable::NewerFormat(file));
        }
    }
    Ok(())
}

/// The log ID of the snapshot with which every store starts.
fn first_log_id() -> LogId {
    log_id(1, 1)
}

pub(crate) fn examine(
    store: Option<&[u8]>,
    log: Option<&[u8]>,
    peers: Option<&[u8]>,
) -> Result<Found, Unusable> {
    check_formats(store.unwrap_or_default(), log.unwrap_or_default())?;
    if peers.and_then(notes::format_of) > Some(notes::FORMAT) {
        return Err(Unusable::NewerFormat(File::Peers));
    }
    if let Some(store) = store.filter(|store| snapshot::format_of(store) == Some(store::log::FORMAT)) {
        let read = store::log::read(store, Time::ZERO);
        return match read.fault {
            Some(fault) if fault.defect != Defect::Torn => Err(Unusable::DamagedSingleStore),
            _ => Ok(Found::Single(Box::new(read.store))),
        };
    }
    let damaged = |what: &str| Ok(Found::Damaged(what.to_owned()));
    let (store, log) = match (store, log.map(journal::read)) {
        (None, None) => return Ok(Found::Nothing),
        (None, Some(Ok(log))) if log.damage.is_none() && log.journal.last() <= Some(first_log_id()) => {
            return Ok(Found::Leftover);
        }
        (None, _) => return damaged("store.log is missing"),
        (_, None) => return damaged("replica.log is missing"),
        (Some(store), Some(Ok(log))) if log.damage != Some(Damage::Synced) => (store, log),
        _ => return damaged("replica.log is damaged"),
    };
    let Ok(snapshot) = snapshot::read(store, Time::ZERO) else { return damaged("store.log is damaged") };
    if snapshot.identity.replica != log.replica {
        return damaged("store.log and replica.log belong to different replicas");
    }
    let notes = match peers.map(Notes::read) {
        Some(Ok((replica, notes))) if replica == log.replica => notes,
        // Without it, the replica could accept an old name that it has promised to reject.
        Some(Err(_)) => return damaged("peers.log is damaged"),
        _ => Notes::default(),
    };
    let purged = log.journal.purged;
    let Some(journal) = continue_from(snapshot.progress.meta.last_log_id, log.journal) else {
        return damaged("store.log is older than replica.log");
    };
    let is_reusable = journal.purged == purged && log.damage != Some(Damage::LastBatch);
    Ok(Found::Replica(Box::new(Loaded {
        voters: committed_voters(&snapshot.progress, &journal),
        snapshot,
        snapshot_len: store.len(),
        journal,
        notes,
        damage: log.damage,
        reusable_len: is_reusable.then_some(log.intact_len as u64),
    })))
}

/// Makes a log fit its snapshot. Returns `None` if entries are missing between the two.
pub(crate) fn continue_from(snapshot: Option<LogId>, mut journal: Journal) -> Option<Journal> {
    if journal.purged.map(|id| id.index) > snapshot.map(|id| id.index) {
        return None;
    }
    // A crash between installing a snapshot and purging the log leaves entries that are outdated or were never committed.
    if journal.purged != snapshot && !journal.entries.iter().any(|entry| Some(entry.log_id) == snapshot) {
        journal.entries.clear();
        journal.purged = snapshot;
        journal.committed = 0;
    }
    Some(journal)
}

/// Writes the files of a store's first and only voter.
///
/// The data is in a snapshot and not in the log, so every learner has to fetch it.
pub(crate) async fn found(host: &dyn Host, identity: &Identity, contents: Contents) -> io::Result<()> {
    let (id, position) = (identity.replica, Some(first_log_id()));
    let membership =
        Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, identity.node.clone())]));
    let last_membership = StoredMembership::new(position, membership.expect("the voter is a node"));
    let Contents { store, progress, .. } = contents;
    let progress = Progress { meta: SnapshotMeta { last_log_id: position, last_membership }, ..progress };
    let journal = Journal { vote: Some(Vote::new(1, id)), purged: position, ..Journal::default() };
    create(host, identity, &journal, progress, store).await
}

/// Writes the files of a learner that has received nothing yet.
pub(crate) async fn join(host: &dyn Host, identity: &Identity) -> io::Result<()> {
    create(host, identity, &Journal::default(), Progress::default(), Store::new()).await
}

async fn create(
    host: &dyn Host,
    identity: &Identity,
    journal: &Journal,
    progress: Progress,
    store: Store,
) -> io::Result<()> {
    let body = offload(host, move || snapshot::encode_body(&progress, &store, Time::ZERO)).await?;
    host.replace(File::Peers, vec![Notes::default().encode(identity.replica).into()]).await?;
    host.replace(File::Log, vec![journal.encode(identity.replica).into()]).await?;
    host.replace(File::Store, vec![snapshot::encode_head(identity).into(), body.into()]).await
}
