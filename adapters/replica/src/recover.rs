//! Turns the files of one surviving replica into a single store, after a quorum has been lost for good.

use thiserror::Error;
use tidings_core::Time;
use tidings_core::store::{self, Change, Commit, SessionId};

use crate::files::{Unusable, check_formats, continue_from};
use crate::journal::{self, Damage, Lost};
use crate::machine::contents::{Contents, Effect, Unchecked};
use crate::snapshot::{self, PREDECESSORS_MAX};
use crate::types::{next_position, term_of};

/// The lost voters may have committed this many more changes, and issued their indexes as fencing tokens.
const INDEX_MARGIN: u64 = 1_000_000;

/// Why a replica cannot be recovered.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecoverError {
    #[error("store.log does not belong to a replicated store")]
    NotAReplica,
    #[error("store.log is damaged; recover another replica, or restore a backup")]
    Damaged,
    #[error("this replica has never received the store's data; recover another replica, or restore a backup")]
    NoData,
    #[error(transparent)]
    Unusable(#[from] Unusable),
}

/// A replica with every complete commit of its log applied, whether or not a quorum had accepted it.
pub struct Survivor {
    /// The ID of the replicated store, and then those of its predecessors.
    pub predecessors: Vec<String>,
    /// The nodes of the other voters.
    pub other_voters: Vec<String>,
    /// The term and the position of the last entry that was applied.
    pub last_entry: (u64, u64),
    /// Some of `replica.log` is missing or unreadable, so the latest writes are lost.
    pub is_log_incomplete: bool,
    contents: Contents,
}

/// The single store that results from a recovery.
pub struct Recovered {
    /// A `store.log` in format 1.
    pub file: Vec<u8>,
    pub index: u64,
    pub ended_sessions: usize,
}

impl Survivor {
    /// Reads `store.log` and `replica.log`.
    ///
    /// # Errors
    /// The snapshot cannot be used.
    pub fn read(store: &[u8], log: &[u8]) -> Result<Survivor, RecoverError> {
        check_formats(store, log)?;
        if store.is_empty() || snapshot::format_of(store) == Some(store::log::FORMAT) {
            return Err(RecoverError::NotAReplica);
        }
        let snapshot = snapshot::read(store, Time::ZERO).map_err(|_| RecoverError::Damaged)?;
        let (identity, position) = (snapshot.identity, snapshot.progress.meta.last_log_id);
        let log = journal::read(log).ok().filter(|log| log.replica == identity.replica);
        let is_damaged = log
            .as_ref()
            .is_some_and(|log| log.damage == Some(Damage::Synced) || log.journal.lost != Lost::Nothing);
        let journal = log.and_then(|log| continue_from(position, log.journal));
        let mut is_log_incomplete = is_damaged || journal.is_none();

        let mut contents = Contents::new(snapshot.store, snapshot.progress);
        let entries = journal.unwrap_or_default().entries.into_iter();
        for entry in entries.filter(|entry| entry.log_id.index >= next_position(position.as_ref())) {
            let applied = contents.accept(entry, Unchecked::default()).and_then(|effect| match effect {
                Effect::Batch(pieces) => contents.apply_batch(&pieces, Time::ZERO).map(drop),
                Effect::None | Effect::Skipped | Effect::Marker => Ok(()),
            });
            if applied.is_err() {
                is_log_incomplete = true;
                break;
            }
        }

        let meta = &contents.progress.meta;
        let last = meta.last_log_id.ok_or(RecoverError::NoData)?;
        let membership = meta.last_membership.membership();
        let others = membership.voter_ids().filter(|id| *id != identity.replica);
        let mut other_voters: Vec<String> =
            others.filter_map(|id| membership.get_node(&id).cloned()).collect();
        other_voters.sort();
        let predecessors = [identity.store.id]
            .into_iter()
            .chain(identity.store.predecessors)
            .take(PREDECESSORS_MAX - 1)
            .collect();
        Ok(Survivor {
            predecessors,
            other_voters,
            last_entry: (term_of(&last), last.index),
            is_log_incomplete,
            contents,
        })
    }

    #[must_use]
    pub const fn store(&self) -> &store::Store {
        &self.contents.store
    }

    /// Ends all sessions, and raises the index to at least `first_index`, the Unix time in milliseconds.
    #[must_use]
    pub fn recover(self, first_index: u64) -> Recovered {
        let mut store = self.contents.store;
        let index = first_index.max(store.index() + INDEX_MARGIN);
        // Wakes the blocking queries of clients that have seen a lost commit.
        let changes = vec![Change::Indexes { keys: index, sessions: index, forgotten: index }];
        store.apply(Time::ZERO, Commit { index, changes });
        let sessions: Vec<SessionId> = store.sessions().map(|session| session.id).collect();
        sessions.iter().for_each(|id| drop(store.destroy_session(Time::ZERO, *id)));
        let (mut file, index) = (Vec::new(), store.index());
        store::log::start(&mut file, &Commit { index, changes: Vec::new() });
        store::log::dump_commits(&store, Time::ZERO)
            .for_each(|commit| store::log::append(&mut file, &commit));
        Recovered { file, index, ended_sessions: sessions.len() }
    }
}
