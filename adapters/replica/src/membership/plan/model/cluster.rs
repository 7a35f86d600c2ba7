//! The state of the servers, and what the leader sees of it.

use std::time::Duration;

use tokio::time::Instant;

use super::super::{Observed, Setback, Situation, Step};
use crate::host::Settings;
use crate::status::{Advert, MemberState, Peer, StoreName};

/// A learner's time of health goes through these seconds: just below each threshold, and then Consul's stabilization time.
pub(super) const STABLE_SECONDS: [u8; 3] = [4, 9, 10];
pub(super) const STABLE: Health = Health::Current(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Size {
    /// `-store=N`.
    Fixed(u8),
    /// Consul mode, with this value of `CleanupDeadServers`.
    Elastic { cleans_up: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Role {
    Voter,
    Learner,
    /// It has not learned yet that it is no longer a member.
    Removed,
    Spare,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Health {
    /// It has been up to date for this many seconds.
    Current(u8),
    /// It runs, but is not up to date.
    Behind,
    /// It has stopped, and the leader has counted this many seconds of silence. After 1 s, it still looks up to date.
    Silent(u8),
}

/// The latest gossip that the leader has about a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Gossip {
    Alive,
    Failed,
    Left,
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Server {
    pub(super) role: Role,
    pub(super) health: Health,
    pub(super) gossip: Gossip,
    pub(super) short_lives: u8,
    pub(super) is_leaving: bool,
    pub(super) has_left: bool,
    pub(super) has_setback: bool,
    /// Set for a voter that has lost its disk, and for the new replica on its node.
    pub(super) shares_node: bool,
}

impl Server {
    pub(super) const NEW: Server = Server {
        role: Role::Spare,
        health: Health::Behind,
        gossip: Gossip::Nothing,
        short_lives: 0,
        is_leaving: false,
        has_left: false,
        has_setback: false,
        shares_node: false,
    };
    pub(super) const VOTER: Server =
        Server { role: Role::Voter, health: STABLE, gossip: Gossip::Alive, ..Server::NEW };

    pub(super) fn is_running(self) -> bool {
        !matches!(self.health, Health::Silent(_))
    }

    pub(super) fn is_member(self) -> bool {
        self.role <= Role::Learner
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Cluster {
    pub(super) size: Size,
    /// The first one leads. A server's position is its replica ID.
    pub(super) servers: Vec<Server>,
}

pub(super) type Rules = fn(&Situation<'_>) -> Step;

impl Cluster {
    pub(super) fn voters(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|it| it.role == Role::Voter)
    }

    /// How many more voters can fail, if only those in `counted` are relied on.
    pub(super) fn tolerance(&self, counted: impl Fn(&Server) -> bool) -> isize {
        self.voters().filter(|it| counted(it)).count() as isize - (self.voters().count() / 2 + 1) as isize
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.tolerance(|it| it.is_running()) >= 0
    }

    pub(super) fn node(&self, at: usize) -> String {
        if self.servers[at].shares_node { "shared".to_owned() } else { format!("n{at}") }
    }

    /// The server whose advert the leader has for this server's node.
    fn advertiser(&self, at: usize) -> usize {
        let is_successor =
            |it: &Server| it.shares_node && it.role != Role::Voter && it.gossip != Gossip::Nothing;
        self.servers.iter().position(is_successor).filter(|_| self.servers[at].shares_node).unwrap_or(at)
    }

    fn observe(&self, at: usize) -> Observed {
        let (server, has_left) = (self.servers[at], self.servers[self.advertiser(at)].gossip == Gossip::Left);
        let (is_current, silence, stable_for) = match server.health {
            Health::Current(seconds) => (true, 0, seconds),
            Health::Behind => (false, 0, 0),
            Health::Silent(1) => (true, 1, 10),
            Health::Silent(seconds) => (false, seconds, 0),
        };
        let is_voter = server.role == Role::Voter;
        Observed {
            state: MemberState { node: self.node(at), replica: at as u64, is_voter, is_current },
            silence: Duration::from_secs(silence.into()),
            round_trip: Duration::ZERO,
            stable_for: Duration::from_secs(stable_for.into()),
            short_lives: server.short_lives,
            failure: None,
            is_gone: matches!(self.size, Size::Elastic { .. }) && silence >= 2 && has_left,
            is_kept: self.size == Size::Elastic { cleans_up: false }
                && is_voter
                && (!is_current || server.short_lives > 0)
                && !has_left,
        }
    }

    pub(super) fn plan(&self, rules: Rules) -> Step {
        let settings = match self.size {
            Size::Fixed(voters) => Settings::new(&self.node(0), voters),
            Size::Elastic { .. } => {
                Settings { bootstrap_expect: Some(1), is_elastic: true, ..Settings::new(&self.node(0), 1) }
            }
        };
        let (store, all) = (StoreName::default(), 0..self.servers.len());
        let peer = |at: usize| Peer {
            node: self.node(at),
            is_alive: self.servers[at].gossip == Gossip::Alive,
            advert: Advert {
                replica: at as u64,
                voters: settings.voters,
                is_elastic: settings.is_elastic,
                store: (self.servers[at].role != Role::Spare).then(StoreName::default),
                ..Advert::default()
            },
        };
        // A node that has left may have been pruned, together with its advert.
        let has_advert = |at: &usize| self.servers[*at].gossip < Gossip::Left && self.advertiser(*at) == *at;
        let retry_at = Instant::now() + Duration::from_secs(3600);
        let setback = |at| (self.node(at), Setback { reason: String::new(), retry_at });
        rules(&Situation {
            settings: &settings,
            configured_voters: settings.voters,
            store: &store,
            store_size: 0,
            members: &Vec::from_iter(
                all.clone().filter(|at| self.servers[*at].is_member()).map(|at| self.observe(at)),
            ),
            peers: &Vec::from_iter(all.clone().skip(1).filter(has_advert).map(peer)),
            setbacks: &all.filter(|at| self.servers[*at].has_setback).map(setback).collect(),
            leaving: self.servers.iter().position(|it| it.is_leaving).map(|at| at as u64),
            is_new: false,
            has_difference: false,
            has_other_store: false,
        })
    }

    /// Another running voter takes over, if there is one. It knows nothing of what the old leader has measured.
    pub(super) fn elect(&mut self) {
        let can_lead = |it: &Server| it.role == Role::Voter && it.is_running();
        let Some(next) = self.servers.iter().skip(1).position(can_lead) else { return };
        self.servers.swap(0, next + 1);
        for server in &mut self.servers {
            server.health = if server.is_running() { Health::Behind } else { Health::Silent(0) };
            (server.short_lives, server.has_setback) = (0, false);
        }
        (self.servers[0].health, self.servers[0].gossip) = (STABLE, Gossip::Alive);
    }

    /// Gives equivalent states the same form, and forgets the servers that no longer matter.
    pub(super) fn normalize(mut self) -> Cluster {
        if self.servers[0].role != Role::Voter || !self.servers[0].is_running() {
            self.elect();
        }
        self.servers.retain(|it| it.is_member() || it.is_running() || it.gossip == Gossip::Alive);
        let sharing = self.servers.iter().filter(|it| it.shares_node);
        let is_shared =
            sharing.clone().count() == 2 && sharing.filter(|it| it.role == Role::Voter).count() == 1;
        for server in &mut self.servers {
            server.shares_node &= is_shared;
            server.short_lives = if server.is_member() { server.short_lives } else { 0 };
            server.health = match server.health {
                Health::Current(_) if server.role == Role::Voter => STABLE,
                Health::Current(_) if !server.is_member() => Health::Behind,
                Health::Silent(_) if !server.is_member() => Health::Silent(60),
                health => health,
            };
        }
        self.servers[1..].sort_unstable();
        self
    }
}
