//! Which version of a record holds: the one rule by which all members come to the same records.

use core::cmp::Ordering;

use super::record::{Record, Stamp, Update};

/// What a table holds of a key.
#[derive(Clone, Copy, Debug)]
pub(super) enum CurrentEntry<'a> {
    Nothing,
    Record(&'a Record),
    /// The key was deleted at this stamp.
    Deletion(Stamp),
}

/// Compares an update with what is held of its key: `Greater` if the update replaces it, `Equal` if it is
/// the same, `Less` if the update is out of date.
///
/// The later stamp wins. An owner uses each stamp once, but an update may be damaged on its way or forged.
/// So that members agree even then, at one stamp a deletion beats a record, and of two records the one
/// with the greater digest wins.
pub(super) fn precedence(update: &Update, held: CurrentEntry<'_>) -> Ordering {
    match (update, held) {
        (_, CurrentEntry::Nothing) => Ordering::Greater,
        (Update::Put(new), CurrentEntry::Record(old)) => {
            (new.stamp(), new.digest()).cmp(&(old.stamp(), old.digest()))
        }
        (Update::Put(new), CurrentEntry::Deletion(old)) => new.stamp().cmp(&old).then(Ordering::Less),
        (Update::Delete(_, new), CurrentEntry::Record(old)) => new.cmp(&old.stamp()).then(Ordering::Greater),
        (Update::Delete(_, new), CurrentEntry::Deletion(old)) => new.cmp(&old),
    }
}
