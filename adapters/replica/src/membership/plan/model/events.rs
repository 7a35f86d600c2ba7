//! The transitions between states.

use super::super::Step;
use super::cluster::{Cluster, Gossip, Health, Role, STABLE, STABLE_SECONDS, Server, Size};

/// What operators and faults do. The numbers are positions in the state before the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Start,
    Stop(usize),
    /// A voter crashes twice, and comes back each time before the leader acts.
    Flap(usize),
    Return(usize),
    ReturnEmpty(usize),
    Leave(usize),
    ForceLeave(usize),
    Election,
    Resize(u8),
}

impl Cluster {
    /// The events that can happen now, except those that take the quorum, after which no leader could act.
    pub(super) fn events(&self, servers_max: usize) -> Vec<Event> {
        let has_room = self.servers.len() < servers_max;
        let may_replace = self.size != Size::Elastic { cleans_up: false };
        let mut events = vec![Event::Election];
        events.extend(has_room.then_some(Event::Start));
        if let Size::Fixed(_) = self.size {
            events.extend([1, 3, 5].map(Event::Resize));
        }
        let [is_any_leaving, is_any_shared] =
            [self.servers.iter().any(|it| it.is_leaving), self.servers.iter().any(|it| it.shares_node)];
        for (at, server) in self.servers.iter().enumerate() {
            let (is_voter, is_running) = (server.role == Role::Voter, server.is_running());
            let possible = [
                (Event::Stop(at), is_running && (!is_voter || self.tolerance(|it| it.is_running()) > 0)),
                (Event::Flap(at), is_running && is_voter && at > 0 && may_replace),
                (Event::Leave(at), is_running && is_voter && !is_any_leaving),
                (Event::Return(at), !(is_running || is_voter && server.shares_node)),
                (Event::ReturnEmpty(at), !is_running && is_voter && has_room && !is_any_shared),
                (Event::ForceLeave(at), !is_running && !server.shares_node),
            ];
            events
                .extend(possible.into_iter().filter_map(|(event, is_possible)| is_possible.then_some(event)));
        }
        events
    }

    pub(super) fn after(&self, event: Event) -> Cluster {
        let mut next = self.clone();
        match event {
            Event::Start => next.servers.push(Server::NEW),
            Event::Stop(at) => next.servers[at].stop(),
            Event::Flap(at) => next.servers[at].short_lives = 2,
            Event::Return(at) => {
                (next.servers[at].health, next.servers[at].has_left) = (Health::Behind, false)
            }
            Event::ReturnEmpty(at) => {
                next.servers[at].shares_node = true;
                next.servers.push(Server { shares_node: true, ..Server::NEW });
            }
            Event::Leave(at) => next.servers[at].is_leaving = true,
            Event::ForceLeave(at) => next.servers[at].has_left = true,
            Event::Election => next.elect(),
            Event::Resize(voters) => next.size = Size::Fixed(voters),
        }
        next.normalize()
    }

    /// The state after the leader has acted. It is not normalized, so the servers keep their positions.
    pub(super) fn after_step(&self, step: &Step) -> Cluster {
        let mut next = self.clone();
        match step {
            Step::Invite { replica, .. } => match &mut next.servers[*replica as usize] {
                spare if spare.is_running() => spare.role = Role::Learner,
                spare => spare.has_setback = true,
            },
            Step::RemoveLearner(replica, reason) => {
                let learner = &mut next.servers[*replica as usize];
                (learner.role, learner.has_setback) = (Role::Removed, reason.is_some());
            }
            Step::SetVoters(ids) => {
                for (at, server) in next.servers.iter_mut().enumerate() {
                    if ids.contains(&(at as u64)) {
                        server.role = Role::Voter;
                    } else if server.role == Role::Voter {
                        server.role = Role::Removed;
                        // Its disk is gone, and the node's gossip is about its successor.
                        if server.shares_node {
                            server.gossip = Gossip::Nothing;
                        }
                        if server.is_leaving {
                            server.leave();
                        }
                    }
                }
            }
            // These are the responses to a voter that wants to leave.
            Step::NoSpare(_) | Step::Blocked(_) => {
                let may_leave = matches!(step, Step::NoSpare(_)) && self.tolerance(|it| it.is_running()) > 0;
                for server in next.servers.iter_mut().filter(|it| it.is_leaving) {
                    if may_leave { server.leave() } else { server.is_leaving = false }
                }
            }
            _ => {}
        }
        next
    }

    /// The states after one timer has run on, or one piece of news has arrived. These can happen in any order, so the leader
    /// may know about one server long before it knows about another.
    pub(super) fn after_time(&self) -> impl Iterator<Item = Cluster> {
        // Fair runs take the first of these, so news comes before the retries that it would make unnecessary.
        let changes: [fn(&mut Server); 3] =
            [Server::spread_news, Server::advance, |it| it.has_setback = false];
        let all = changes.into_iter().flat_map(|change| (1..self.servers.len()).map(move |at| (change, at)));
        all.filter_map(|(change, at)| {
            let mut server = self.servers[at];
            change(&mut server);
            (server != self.servers[at]).then(|| {
                let mut next = self.clone();
                next.servers[at] = server;
                next.normalize()
            })
        })
    }
}

impl Server {
    /// The leader needs 800 ms to notice a stop. What it does until then is covered by the runs in which it acts first.
    fn stop(&mut self) {
        if let Health::Current(..10) = self.health {
            self.short_lives = 2.min(self.short_lives + 1);
        }
        self.health = Health::Silent(u8::from(self.health != Health::Behind));
        self.is_leaving = false;
    }

    fn leave(&mut self) {
        self.stop();
        self.has_left = true;
    }

    fn spread_news(&mut self) {
        self.gossip = match self.gossip {
            _ if self.is_running() => Gossip::Alive,
            _ if self.has_left => Gossip::Left,
            Gossip::Left => Gossip::Left,
            _ => Gossip::Failed,
        };
    }

    fn advance(&mut self) {
        let after = |now: u8, marks: &[u8]| marks.iter().copied().find(|mark| *mark > now).unwrap_or(now);
        match (self.role, self.health) {
            (Role::Removed, Health::Behind) => self.role = Role::Spare,
            (Role::Removed | Role::Spare, _) => {}
            (_, Health::Behind) => self.health = Health::Current(STABLE_SECONDS[0]),
            (_, Health::Current(9..)) => (self.health, self.short_lives) = (STABLE, 0),
            (_, Health::Current(now)) => self.health = Health::Current(after(now, &STABLE_SECONDS)),
            (Role::Voter, Health::Silent(now)) => self.health = Health::Silent(after(now, &[2, 10, 60])),
            (Role::Learner, Health::Silent(now)) => self.health = Health::Silent(after(now, &[2, 15])),
        }
    }
}
