//! Recent events fired through Consul's API, and their wire format: as in Consul, Serf user events whose name begins
//! with `consul:event:` (`adapters/agent/docs/http.md#events`).

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::{Value, json};
use tidings_agent_access::{Caller, Resource};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::serf::filter::compile;
use tidings_core::wire::msgpack::{Dialect, Reader, Writer};
use tidings_core::{Event, LamportTime, UserEvent};
use tidings_tokio::Notice;
use tokio::sync::watch;

/// The prefix of event names in gossip.
pub(super) const PREFIX: &str = crate::control_api::authorize::CONSUL_EVENT;
/// Events retained; the oldest are dropped first.
const EVENTS_MAX: usize = 256;

const NAMES: [&str; 7] = ["ID", "Name", "Payload", "NodeFilter", "ServiceFilter", "TagFilter", "Version"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Fired {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) payload: Vec<u8>,
    pub(super) node: String,
    pub(super) service: String,
    pub(super) tag: String,
    pub(super) version: u64,
    pub(super) ltime: u64,
}

impl Fired {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out, Dialect::Gossip);
        writer.map(NAMES.len());
        writer.str("ID").str(&self.id).str("Name").str(&self.name);
        writer.str("NodeFilter").str(&self.node).str("Payload").bytes(&self.payload);
        writer.str("ServiceFilter").str(&self.service).str("TagFilter").str(&self.tag);
        writer.str("Version").uint(self.version);
        out
    }

    /// Decodes another agent's event; `None` if it is not a Consul event.
    pub(super) fn decode(event: &UserEvent) -> Option<Fired> {
        event.name.strip_prefix(PREFIX)?;
        let mut fired = Fired { ltime: event.ltime.0, ..Fired::default() };
        let read = Reader::new(&event.payload).fields(&NAMES, |field, reader| {
            match field {
                0 => reader.str()?.clone_into(&mut fired.id),
                1 => reader.str()?.clone_into(&mut fired.name),
                2 if reader.take_nil() => {}
                2 => reader.bytes()?.clone_into(&mut fired.payload),
                3 => reader.str()?.clone_into(&mut fired.node),
                4 => reader.str()?.clone_into(&mut fired.service),
                5 => reader.str()?.clone_into(&mut fired.tag),
                _ => fired.version = reader.u64()?,
            }
            Ok(())
        });
        read.ok().map(|()| fired)
    }

    pub(super) fn shown(&self) -> Value {
        let payload = (!self.payload.is_empty()).then(|| STANDARD.encode(&self.payload));
        json!({
            "ID": self.id,
            "Name": self.name,
            "Payload": payload,
            "NodeFilter": self.node,
            "ServiceFilter": self.service,
            "TagFilter": self.tag,
            "Version": self.version,
            "LTime": self.ltime,
        })
    }

    /// Whether the event's filters select this agent.
    fn is_for(&self, directory: &LiveCatalog) -> bool {
        let me = &directory.node().config().name;
        if !compile(&self.node).is_ok_and(|filter| filter.is_match(me.as_bytes())) {
            return false;
        }
        if self.service.is_empty() {
            return true;
        }
        // Compile once, not per service: the node waits for this.
        let (Ok(service), Ok(tag)) = (compile(&self.service), compile(&self.tag)) else { return false };
        let catalog = directory.snapshot();
        catalog.node(me).is_some_and(|node| {
            node.services().filter_map(|shown| shown.record().service()).any(|it| {
                let mut tags = it.tags.iter();
                let tagged = self.tag.is_empty() || tags.any(|text| tag.is_match(text.as_bytes()));
                tagged && service.is_match(it.name.as_bytes())
            })
        })
    }
}

/// For the fuzz target: a decoded event must round-trip.
pub(super) fn reread(payload: &[u8]) {
    let event = |payload: &[u8]| UserEvent {
        ltime: LamportTime(7),
        name: format!("{PREFIX}fuzzed").into(),
        payload: Bytes::copy_from_slice(payload),
        coalesce: false,
    };
    if let Some(fired) = Fired::decode(&event(payload)) {
        assert_eq!(Fired::decode(&event(&fired.encode())), Some(fired));
    }
}

/// The last events this agent saw. Clones share them.
#[derive(Clone)]
pub(super) struct EventLog(Arc<Inner>);

struct Inner {
    recent: Mutex<VecDeque<Fired>>,
    changed: watch::Sender<()>,
}

impl EventLog {
    pub(super) fn new() -> Self {
        EventLog(Arc::new(Inner { recent: Mutex::default(), changed: watch::Sender::new(()) }))
    }

    /// Subscribes to new events.
    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// Records events until the node stops.
    pub(super) async fn follow(self, directory: LiveCatalog) {
        let mut events = directory.node().subscribe_without_decisions();
        while let Some(notice) = events.next().await {
            let Notice::Event(event) = notice else { continue };
            let Event::User(event) = &*event else { continue };
            if let Some(fired) = Fired::decode(event).filter(|fired| fired.is_for(&directory)) {
                let mut recent = lock(&self.0.recent);
                if recent.len() == EVENTS_MAX {
                    recent.pop_front();
                }
                recent.push_back(fired);
                drop(recent);
                self.0.changed.send_replace(());
            }
        }
    }

    /// The events with this name, or all, that the client may see, and the index of the last one.
    pub(super) fn read(&self, caller: &Caller, name: &str) -> (u64, Value) {
        let recent = lock(&self.0.recent);
        let visible = recent.iter().filter(|it| caller.sees(Resource::Event, &it.name));
        let matching: Vec<&Fired> = visible.filter(|it| name.is_empty() || it.name == name).collect();
        let index = matching.last().map_or(1, |last| index_of(&last.id));
        (index, matching.into_iter().map(Fired::shown).collect())
    }
}

/// Derives an event's index from its ID as Consul does. Watchers repeat this calculation to find the last event that they
/// have seen.
fn index_of(id: &str) -> u64 {
    let id = u128::from_str_radix(&id.replace('-', ""), 16).unwrap_or(0);
    ((id >> 64) as u64 ^ id as u64).max(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_read_as_it_was_written_and_nonsense_is_passed_over() {
        let fired = Fired {
            id: "i".into(),
            name: "deploy".into(),
            payload: b"p".to_vec(),
            node: "n".into(),
            service: "s".into(),
            tag: "t".into(),
            version: 1,
            ltime: 7,
        };
        let event = |name: &str, payload: Vec<u8>| UserEvent {
            ltime: LamportTime(7),
            name: name.into(),
            payload: payload.into(),
            coalesce: false,
        };
        let bytes = fired.encode();
        assert_eq!(Fired::decode(&event("consul:event:deploy", bytes.clone())), Some(fired));
        assert_eq!(Fired::decode(&event("deploy", bytes.clone())), None);
        for len in 0..bytes.len() {
            assert_eq!(Fired::decode(&event("consul:event:deploy", bytes[..len].to_vec())), None);
        }
    }
}
