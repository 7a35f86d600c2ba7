//! Restores a backup into the log of a store that is not running.

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::{Commit, Store, log};

use super::{Backup, RestoreReport, reserved_entry};
use crate::acl_keys;
use crate::types::{empty, first_index};

/// The complete log of `store` after the restore, by the same rules as in a running store. `version` becomes the version of
/// the prepared queries.
pub fn restored_log(store: Store, backup: Backup, version: Bytes) -> (Vec<u8>, RestoreReport) {
    let mut store = if store.index() == 0 { empty() } else { store };
    // Fencing tokens must exceed those of the store, of the backup, and of a lost store that ran on after the backup.
    let index = store.index().max(backup.index).max(first_index());
    // The lost store may have got ACLs after the backup, and then the first stranger must not take over its data.
    let is_open = store.get(acl_keys::BOOTSTRAP).is_none() && backup.position(acl_keys::BOOTSTRAP).is_err();
    let changes = Vec::from_iter(
        is_open.then(|| reserved_entry(acl_keys::BOOTSTRAP, acl_keys::RESTORED.into(), index)),
    );
    store.apply(Time::ZERO, Commit { index, changes });
    let (_, report) = backup.restore_into(&mut store, Time::ZERO, version);
    let mut bytes = Vec::new();
    log::start(&mut bytes, &Commit { index: store.index(), changes: Vec::new() });
    log::dump_commits(&store, Time::ZERO).for_each(|commit| log::append(&mut bytes, &commit));
    (bytes, report)
}
