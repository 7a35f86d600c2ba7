//! Lets a status change travel in a datagram when its record may be too large for the path.
//!
//! Receivers have the previous version, which usually differs only in its stamp, and for a check in its status and output.
//! They rebuild the new version from those, and verify it with a hash.

use alloc::vec::Vec;

use crate::collections::hash;
use crate::interface::error::Malformed;
use crate::registry::check::{Check, Health};
use crate::registry::encoding::RECORD_MAX;
use crate::registry::interner::Interner;
use crate::registry::limits::fits;
use crate::registry::record::{Body, Record, Update};
use crate::registry::table::Table;
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// Whether a status message can describe this record.
pub(super) fn can_describe(record: &Record) -> bool {
    !record.key().is_property() && !record.check().is_some_and(Check::has_long_output)
}

/// A version of a check with the start of its long output, which goes ahead so that the status need not wait for a fetch.
/// Every member derives the same one. An older owner leaves no stamp free for it.
pub(super) fn preview(seed: u64, update: &Update) -> Option<Update> {
    let Update::Put(record) = update else { return None };
    let check = record.check().filter(|it| it.has_long_output() && record.stamp().health().is_some())?;
    // The stamp in between is for the copy that a full member keeps.
    let stamp = record.stamp().just_before().just_before();
    Some(Update::Put(Record::of(
        seed,
        record.key().clone(),
        stamp,
        Body::Check(check.with_short_output().into()),
    )))
}

fn fingerprint(record: &Record) -> u64 {
    hash::mix(record.digest(), record.registered_at())
}

pub(super) fn encode(record: &Record, out: &mut Vec<u8>) {
    let (status, output) = record.check().map_or((Health::Passing, ""), |it| (it.status, &it.output));
    Writer::new(out, Dialect::Gossip).uint(fingerprint(record)).uint(status as u64).str(output);
    Update::Delete(record.key().clone(), record.stamp()).encode(out);
}

/// Reads one item. Returns `None` if it is not new, or if the record has changed in other ways too.
pub(super) fn decode(
    r: &mut Reader<'_>,
    table: &Table,
    texts: &mut Interner,
) -> Result<Option<Record>, Malformed> {
    let (expected, status, output) = (r.u64()?, Health::from_u8(r.u8()?).ok_or(Malformed::Range)?, r.str()?);
    let update = Update::decode(r, table.seed(), texts)?;
    let Some(old) = table.get(update.key()).filter(|old| old.stamp() < update.stamp()) else {
        return Ok(None);
    };
    let body = match old.body().clone() {
        Body::Check(check) => Body::Check(Check { status, output: texts.intern(output), ..*check }.into()),
        body => body,
    };
    let (key, time) = (old.key().clone(), old.registered_at());
    let new = Record::with_registration_time(table.seed(), key, update.stamp(), body, time);
    let is_valid = |new: &Record| can_describe(new) && fits(new.key(), new.body(), RECORD_MAX).is_ok();
    Ok(Some(new).filter(|new| fingerprint(new) == expected && is_valid(new)))
}
