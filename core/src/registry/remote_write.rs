//! Forwarded catalog writes: their encoding, and the table of pending ones.

use alloc::vec::Vec;

use super::command::{Erase, Erased, RegistryCommand, RegistryError, Write};
use super::encoding::RECORD_MAX;
use super::limits::{fits, key_fits};
use super::record::{Body, Key, Kind, Record, Stamp, Update};
use super::service::Text;
use crate::collections::id_map::{IdMap, IdSet};
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::input::StreamId;

/// The writes under way between this agent and others.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemoteWrites {
    /// Writes sent to other agents.
    pub(super) sent: IdMap<StreamId, SentWrite>,
    /// Streams on which other agents wait for this one to write.
    pub(super) serving: IdSet<StreamId>,
    /// Results that are to be sent on such streams.
    pub(super) results: Vec<(StreamId, Result<Reply, CommandError>)>,
}

/// A write on its way to the agent that decides.
#[derive(Clone, Debug)]
pub(super) struct SentWrite {
    /// The application's command that waits for the result.
    pub(super) token: Token,
    pub(super) to: Text,
    /// The first message, until the stream is connected.
    pub(super) request: Option<Vec<u8>>,
}

/// The node that a catalog write is about; `None` for all other commands.
pub(super) const fn subject(command: &RegistryCommand) -> Option<&Text> {
    match command {
        RegistryCommand::Write(write) => Some(&write.node),
        RegistryCommand::Erase(erase) => Some(&erase.node),
        _ => None,
    }
}

/// Encodes a catalog write as the updates that it would amount to at the agent that decides.
pub(super) fn encode(to: &Text, command: RegistryCommand, seed: u64) -> Result<Vec<u8>, RegistryError> {
    let mut out = Vec::new();
    match command {
        RegistryCommand::Write(mut write) => {
            // Only an agent itself writes its own node record.
            write.info = write.info.filter(|_| write.node != *to);
            for (key, body) in write.into_records(to) {
                fits(&key, &body, RECORD_MAX)?;
                Update::Put(Record::of(seed, key, Stamp::default(), body)).encode(&mut out);
            }
        }
        RegistryCommand::Erase(Erase { node, what }) => {
            let key = match &what {
                Erased::Node => Key::new(to, &node, Kind::Node, &"".into()),
                Erased::Service(id) => Key::new(to, &node, Kind::Service, id),
                Erased::Check(id) => Key::new(to, &node, Kind::Check, id),
            };
            key_fits(&key)?;
            Update::Delete(key, Stamp::default()).encode(&mut out);
        }
        _ => unreachable!("this agent decides about everything but catalog writes"),
    }
    Ok(out)
}

/// Decodes a write that another agent has [encoded](encode); `None` if it is for a different agent, or is not a single
/// write.
pub(super) fn decode(me: &Text, updates: Vec<Update>) -> Option<RegistryCommand> {
    let node = updates.first().map_or(me, |update| &update.key().node).clone();
    if updates.iter().any(|update| update.key().owner != *me || update.key().node != node) {
        return None;
    }
    if let [Update::Delete(Key { kind, id, .. }, _)] = &updates[..] {
        let what = match kind {
            Kind::Node => Erased::Node,
            Kind::Service => Erased::Service(id.clone()),
            Kind::Check => Erased::Check(id.clone()),
        };
        return Some(RegistryCommand::Erase(Erase { node, what }));
    }
    let mut write = Write { node, ..Write::default() };
    for update in updates {
        let Update::Put(record) = update else { return None };
        let id = record.key().id.clone();
        match record.body().clone() {
            Body::Node(info) if write.node != *me => write.info = Some(*info),
            Body::Service(service) if write.service.is_none() => write.service = Some((id, service)),
            Body::Check(check) => write.checks.push((id, *check)),
            _ => return None,
        }
    }
    Some(RegistryCommand::Write(write))
}
