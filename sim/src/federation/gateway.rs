//! What a gateway does in addition to an ordinary agent: it sets its tag in the WAN pool, announces its routes to the
//! local cluster, and responds to remote datacenters.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidings_core::federation::{
    Fetch, Fetched, GatewayPolicy, Mode, Outcome, PEERS_TAG, Routes, digest, peers_tag,
};
use tidings_core::registry::catalog::Catalog;
use tidings_core::requests::{RequestCommand, RequestId};
use tidings_core::{Command, Node, Time, View};

use super::agent::{Commands, Pool};
use super::layout::{ClusterId, Layout};
use crate::net::HostId;
use crate::script::federation::Control;

/// The service that all queries are about. The highest port among its instances serves as its version.
pub(super) const SERVICE: &str = "web";

/// The content of every response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CatalogVersion {
    /// The cluster whose catalog produced the response.
    pub(super) cluster: ClusterId,
    pub(super) version: usize,
}

impl CatalogVersion {
    fn encode(self) -> Bytes {
        format!("{} {}", self.cluster, self.version).into()
    }

    pub(super) fn decode(body: &[u8]) -> Option<CatalogVersion> {
        let (cluster, version) = str::from_utf8(body).ok()?.split_once(' ')?;
        Some(CatalogVersion { cluster: cluster.parse().ok()?, version: version.parse().ok()? })
    }
}

#[derive(Debug)]
pub(super) struct Gateway {
    datacenter: String,
    answer: CatalogVersion,
    /// Open blocking queries, each with the digest of the response that its sender already has.
    watches: BTreeMap<RequestId, u64>,
    policy: GatewayPolicy,
    /// Under `NoReconnect`: whether the single join attempt has been made.
    has_joined: bool,
    /// Under `NamesAlone`: the tag that replaces the policy's.
    tag: String,
    /// The view of the WAN pool that the routes were derived from.
    pool: Option<View>,
    tick: Time,
    control: Option<Control>,
}

impl Gateway {
    pub(super) fn new(layout: &Layout, agent: HostId, now: Time) -> Gateway {
        let cluster = layout.cluster_of(agent);
        Gateway {
            datacenter: layout.clusters[cluster].name.clone(),
            answer: CatalogVersion { cluster, version: 0 },
            watches: BTreeMap::new(),
            policy: GatewayPolicy::new(&layout.clusters[cluster].name, layout.seeds()),
            has_joined: false,
            tag: String::new(),
            pool: None,
            tick: now,
            control: layout.control,
        }
    }

    pub(super) const fn deadline(&self) -> Time {
        self.tick
    }

    /// Handles a change to the local cluster's members or registry records.
    pub(super) fn on_catalog(&mut self, lan: &View, catalog: &Catalog, commands: &mut Commands) {
        for command in self.policy.wan_commands(lan, catalog) {
            if let Some(command) = self.apply_control(command) {
                commands.push(Pool::Wan, command);
            }
        }
        let versions = catalog.service(SERVICE).map(|instance| instance.service.port as usize);
        self.answer.version = versions.max().unwrap_or(0);
        if self.control != Some(Control::Polling) {
            self.answer_watches(commands);
        }
    }

    /// Recomputes the routes if the WAN pool has changed or a second has passed, and announces them if they differ.
    pub(super) fn poll_routes(&mut self, now: Time, wan: &Node, commands: &mut Commands) -> Option<Routes> {
        if now < self.tick && self.pool.as_ref().is_some_and(|pool| wan.shows(pool)) {
            return None;
        }
        (self.tick, self.pool) = (now + GatewayPolicy::REFRESH_INTERVAL, Some(wan.view()));
        if self.control == Some(Control::NamesAlone) {
            self.tag_by_names(wan, commands);
        }
        self.answer_watches(commands);
        let routes = self.policy.stable_routes(now, Routes::of_pool(wan));
        if let Some(announcement) = self.policy.announcement(wan.advertised(), &routes) {
            commands.push(Pool::Lan, Command::Registry(Box::new(announcement)));
        }
        Some(routes)
    }

    /// Changes or drops a command of the policy, if the run has a deliberate flaw that calls for it.
    fn apply_control(&mut self, command: Command) -> Option<Command> {
        match (self.control, command) {
            (Some(Control::NamesAlone), Command::UpdateTags { .. }) => None,
            (Some(Control::NoReconnect), Command::Seek(seeds)) => {
                let is_first = !std::mem::replace(&mut self.has_joined, true);
                is_first.then_some(Command::Join { addresses: seeds.addresses, replay: false })
            }
            (_, command) => Some(command),
        }
    }

    /// Vouches for every member of the pool that claims this datacenter's name, even one from another cluster.
    fn tag_by_names(&mut self, wan: &Node, commands: &mut Commands) {
        let suffix = format!(".{}", self.datacenter);
        let names = wan.members().iter().filter_map(|it| it.name().strip_suffix(&suffix));
        let tag = peers_tag(&self.datacenter, names);
        if tag != self.tag {
            let set = vec![(PEERS_TAG.into(), tag.clone())];
            commands.push(Pool::Wan, Command::UpdateTags { delete: Vec::new(), set, replace: false });
            self.tag = tag;
        }
    }

    /// Handles a request from a remote datacenter's gateway.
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
