//! What a gateway does beyond an agent: its tag in the pool, its announcement at home, and answers to other
//! datacentres.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::federation::{
    Fetch, Fetched, GATEWAY_SERVICE, Mode, Outcome, PEERS_TAG, Routes, digest, peers_tag,
};
use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::requests::{RequestCommand, RequestId};
use tidings_core::{Command, Node, Seeds, Status, Time, View};

use super::agent::{Commands, Pool};
use super::layout::{ClusterId, Layout};
use crate::net::HostId;
use crate::script::federation::Control;

pub(super) const SEEK_INTERVAL: Duration = Duration::from_secs(5);
/// How often routes are derived without a change of the pool: coordinates move.
const TICK: Duration = Duration::from_secs(1);
/// The service that all questions are about. The highest port of its instances is its version.
pub(super) const SERVICE: &str = "web";

/// The content of every answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// The cluster whose catalog it is from.
    pub(super) cluster: ClusterId,
    pub(super) version: usize,
}

impl Answer {
    fn encode(self) -> Bytes {
        format!("{} {}", self.cluster, self.version).into()
    }

    pub(super) fn decode(body: &[u8]) -> Option<Answer> {
        let (cluster, version) = str::from_utf8(body).ok()?.split_once(' ')?;
        Some(Answer { cluster: cluster.parse().ok()?, version: version.parse().ok()? })
    }
}

#[derive(Debug)]
pub(super) struct Gateway {
    datacenter: String,
    answer: Answer,
    /// The requests that wait for an answer with another digest.
    watches: BTreeMap<RequestId, u64>,
    /// The addresses to join; taken once the tag is set.
    seeds: Option<Vec<String>>,
    tag: String,
    announced: Option<Routes>,
    /// The pool that the routes were derived from.
    pool: Option<View>,
    tick: Time,
    control: Option<Control>,
}

impl Gateway {
    pub(super) fn new(layout: &Layout, agent: HostId, now: Time) -> Gateway {
        let cluster = layout.cluster_of(agent);
        Gateway {
            datacenter: layout.clusters[cluster].name.clone(),
            answer: Answer { cluster, version: 0 },
            watches: BTreeMap::new(),
            seeds: Some(layout.seeds()),
            tag: String::new(),
            announced: None,
            pool: None,
            tick: now,
            control: layout.control,
        }
    }

    pub(super) const fn deadline(&self) -> Time {
        self.tick
    }

    /// The members or the records at home have changed.
    pub(super) fn on_catalog(&mut self, lan: &View, catalog: &Catalog, commands: &mut Commands) {
        if self.control != Some(Control::NamesAlone) {
            let live =
                Routes::announced(lan, catalog).into_iter().filter(|(it, _)| it.status() == Status::Alive);
            self.list(live.map(|(member, _)| member.name()).chain([lan.local_name()]), commands);
        }
        let versions = catalog.service(SERVICE).map(|instance| instance.service.port as usize);
        self.answer.version = versions.max().unwrap_or(0);
        if self.control != Some(Control::Polling) {
            self.answer_watches(commands);
        }
    }

    /// New routes, if the pool has changed or a second has passed. They are announced if they differ.
    pub(super) fn poll_routes(&mut self, now: Time, wan: &Node, commands: &mut Commands) -> Option<Routes> {
        if now < self.tick && self.pool.as_ref().is_some_and(|pool| wan.shows(pool)) {
            return None;
        }
        (self.tick, self.pool) = (now + TICK, Some(wan.view()));
        if self.control == Some(Control::NamesAlone) {
            let suffix = format!(".{}", self.datacenter);
            self.list(wan.members().iter().filter_map(|it| it.name().strip_suffix(&suffix)), commands);
        }
        self.answer_watches(commands);
        let routes = Routes::of_pool(wan);
        // The first one is due even without routes: by it the other gateways at home learn of this one.
        if self.announced.as_ref().is_none_or(|announced| routes.differ_from(announced)) {
            let announce = RegistryCommand::Announce {
                id: GATEWAY_SERVICE.into(),
                service: Some(routes.announcement()),
            };
            commands.push(Pool::Lan, Command::Registry(Box::new(announce)));
            self.announced = Some(routes.clone());
        }
        Some(routes)
    }

    /// Lists these gateways in the tag, and then begins to seek the pool.
    fn list<'a>(&mut self, gateways: impl Iterator<Item = &'a str>, commands: &mut Commands) {
        let tag = peers_tag(&self.datacenter, gateways);
        if tag != self.tag {
            let set = vec![(PEERS_TAG.into(), tag.clone())];
            commands.push(Pool::Wan, Command::UpdateTags { delete: Vec::new(), set, replace: false });
            self.tag = tag;
        }
        if let Some(addresses) = self.seeds.take() {
            let join = match self.control {
                Some(Control::NoReconnect) => Command::Join { addresses, replay: false },
                _ => Command::Seek(Seeds::new(addresses, SEEK_INTERVAL)),
            };
            commands.push(Pool::Wan, join);
        }
    }

    /// A gateway of another datacentre asks.
    pub(super) fn on_fetch(&mut self, id: RequestId, fetch: &Fetch, commands: &mut Commands) {
        match fetch.mode {
            Mode::Change(known) if known == digest(&self.answer.encode()) => {
                self.watches.insert(id, known);
            }
            _ => self.respond(id, commands),
        }
    }

    pub(super) fn on_withdrawn(&mut self, id: RequestId) {
        self.watches.remove(&id);
    }

    fn answer_watches(&mut self, commands: &mut Commands) {
        let current = digest(&self.answer.encode());
        for (id, known) in std::mem::take(&mut self.watches) {
            if known == current {
                self.watches.insert(id, known);
            } else {
                self.respond(id, commands);
            }
        }
    }

    fn respond(&self, id: RequestId, commands: &mut Commands) {
        let outcome = Outcome::Answer(self.answer.encode());
        let body = Fetched { datacenter: self.datacenter.as_str().into(), outcome }.encode();
        commands.request(Pool::Wan, RequestCommand::Answer { id, body });
    }
}
