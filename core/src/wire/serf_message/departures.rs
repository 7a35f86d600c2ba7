//! The extension of a push/pull that describes former members (`core/docs/serf.md#former-members`).
//!
//! It follows the map of Serf's state. Serf agents and earlier releases stop reading at the end of that map.
//!
//! The extension consists of the three digests and two arrays of up to 4,096 entries each. A departed member is its
//! status time, its age in seconds and its push/pull record. A prune is its Lamport time, its remaining seconds and the
//! name.

use alloc::vec::Vec;
use core::iter::from_fn;
use core::time::Duration;

use super::super::message::{PushNode, read_name};
use super::super::msgpack::{Dialect, Reader, Writer};
use super::list::Walk;
use crate::interface::error::Malformed;
use crate::interface::lamport::LamportTime;

/// Digests that show whether two nodes agree on their former members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Digests {
    /// Covers the members that have failed or left.
    pub(crate) departed: u64,
    /// Covers the pruned names.
    pub(crate) pruned: u64,
    /// Covers the records that the registry's own digest omits. `None` if the node cannot store them all.
    pub(crate) records: Option<u64>,
}

/// A member that has failed (state `Dead`) or left (state `Left`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Departure<'a> {
    pub(crate) node: PushNode<'a>,
    pub(crate) ltime: LamportTime,
    /// Time since the member departed.
    pub(crate) age: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Prune<'a> {
    pub(crate) name: &'a str,
    pub(crate) ltime: LamportTime,
    /// Time until the sender forgets the prune.
    pub(crate) remaining: Duration,
}

/// A received extension. Only a reply has lists, and only those whose digests differ.
#[derive(Clone, Debug)]
pub(crate) struct Departures<'a> {
    pub(crate) digests: Digests,
    departed: Walk<'a>,
    pruned: Walk<'a>,
}

impl<'a> Departures<'a> {
    /// Returns `None` if the sender does not support the extension. Later versions may append more values.
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Option<Self>, Malformed> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let r = &mut Reader::new(bytes);
        let (departed, pruned) = (r.u64()?, r.u64()?);
        let records = if r.take_nil() { None } else { Some(r.u64()?) };
        Ok(Some(Departures {
            digests: Digests { departed, pruned, records },
            departed: Walk::read_array(r, read_departure)?,
            pruned: Walk::read_array(r, read_prune)?,
        }))
    }

    /// Rounds times to whole seconds, in the direction that ends an entry's life sooner. That makes up for the time in
    /// transit.
    pub(crate) fn encode(
        digests: Digests,
        departed: &[Departure<'_>],
        pruned: &[Prune<'_>],
        out: &mut Vec<u8>,
    ) {
        let mut w = Writer::new(out, Dialect::Gossip);
        w.uint(digests.departed).uint(digests.pruned);
        match digests.records {
            Some(digest) => w.uint(digest),
            None => w.nil(),
        };
        w.array(departed.len());
        for Departure { node, ltime, age } in departed {
            Writer::new(out, Dialect::Gossip).array(3).uint(ltime.0).uint(age.as_secs().saturating_add(1));
            node.encode(out);
        }
        let mut w = Writer::new(out, Dialect::Gossip);
        w.array(pruned.len());
        for Prune { name, ltime, remaining } in pruned {
            w.array(3).uint(ltime.0).uint(remaining.as_secs()).str(name);
        }
    }

    pub(crate) fn departed(&self) -> impl Iterator<Item = Departure<'a>> {
        let mut list = self.departed.clone();
        from_fn(move || list.next(read_departure))
    }

    pub(crate) fn pruned(&self) -> impl Iterator<Item = Prune<'a>> {
        let mut list = self.pruned.clone();
        from_fn(move || list.next(read_prune))
    }
}

fn read_departure<'a>(r: &mut Reader<'a>) -> Result<Departure<'a>, Malformed> {
    let (ltime, age) = read_times(r)?;
    Ok(Departure { ltime, age, node: PushNode::decode_from(r)? })
}

fn read_prune<'a>(r: &mut Reader<'a>) -> Result<Prune<'a>, Malformed> {
    let (ltime, remaining) = read_times(r)?;
    Ok(Prune { ltime, remaining, name: read_name(r)? })
}

fn read_times(r: &mut Reader<'_>) -> Result<(LamportTime, Duration), Malformed> {
    if r.array_len()? != 3 {
        return Err(Malformed::Type);
    }
    Ok((LamportTime(r.u64()?), Duration::from_secs(r.u64()?)))
}
