//! Assigns default RNG streams to the parts of a script, such as faults and work.

use std::time::Duration;

use serde::Serialize;

/// The default stream for the first part of this kind scheduled at `at`. It is independent of the rest of the script,
/// so removing one fault does not change the random draws of the others.
pub(crate) fn usual(what: &impl Serialize, at: Duration) -> u64 {
    // FNV-1a is short and will never change. Only 32 bits are kept, because people copy these numbers.
    let kind = kind(what);
    let bytes = kind.bytes().chain((at.as_nanos() as u64).to_le_bytes());
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    hash >> 32
}

/// The first stream at or after `usual` that is not taken.
pub(crate) fn own(usual: u64, taken: &[u64]) -> u64 {
    (usual..).find(|stream| !taken.contains(stream)).unwrap_or(usual)
}

/// The default stream and the configured one, for each part of one kind.
pub(crate) type Parts<'s> = Vec<(u64, &'s mut Option<u64>)>;

/// Makes default streams explicit, so that changes to other parts cannot renumber them.
pub(crate) fn make_explicit(parts: Parts<'_>) {
    let mut taken = Vec::new();
    for (usual, stream) in parts {
        taken.push(*stream.get_or_insert_with(|| own(usual, &taken)));
    }
}

/// Omits streams that equal their default.
pub(crate) fn omit(parts: Parts<'_>) {
    let mut taken = Vec::new();
    for (usual, stream) in parts {
        let own = own(usual, &taken);
        taken.push(stream.unwrap_or(own));
        stream.take_if(|stream| *stream == own);
    }
}

/// The key that names the kind of a fault, task or latency.
pub(crate) fn kind(value: &impl Serialize) -> String {
    let value = serde_json::to_value(value).unwrap_or_default();
    value.as_object().and_then(|map| map.keys().next().cloned()).unwrap_or_default()
}
