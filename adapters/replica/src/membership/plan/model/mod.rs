//! Runs the real plan in every state that servers can reach by starting, stopping, leaving and returning.
//!
//! Each server has its own timers and its own gossip, which advance in any order. The search allows a few events until the
//! cluster has settled, and then starts over from the settled state, so it also covers long series of replacements.
//!
//! **No change of the voters weakens the store.** [`Violation`] lists what that means. A server that has been healthy for
//! less than 10 s may be about to crash, so it does not count toward the failures that the store survives.
//!
//! **Once the events end, the store has its size and all voters run,** or its status has a remedy. Each remedy must work.
//!
//! The model has no partitions, full disks or mixed settings. The agent's simulation covers those.

mod cluster;
mod events;
mod released;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use self::cluster::{Cluster, Health, Role, Rules, STABLE, Server, Size};
use self::events::Event;
use super::Step;

const SIZES: [Size; 3] =
    [Size::Elastic { cleans_up: true }, Size::Elastic { cleans_up: false }, Size::Fixed(3)];
const CURRENT: Rules = |situation| situation.plan();
/// The transitions after which a cluster that has not settled counts as stuck.
const SETTLE_STEPS_MAX: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Violation {
    ToleratesFewerFailures,
    GrowsWhileAVoterIsDown,
    PromotesAnUnprovenServer,
    ShrinksUnasked,
    HasTwoVotersOnOneNode,
    NeverSettles,
    HasNoRemedy,
    RemedyFails,
}

/// What is wrong with one change of the voters. The servers have the same positions in both states.
fn check_change(before: &Cluster, after: &Cluster) -> Vec<Violation> {
    let [old, new] = [before, after].map(|it| it.voters().count());
    // In `after`, a voter that has left is no voter anymore, and a new voter still has its health as a learner.
    let [could_lose, can_lose] = [before, after].map(|it| it.tolerance(|server| server.health == STABLE));
    let (is_resized, has_leaves) = match before.size {
        Size::Fixed(size) => (new < old && new == usize::from(size), false),
        Size::Elastic { .. } => (
            false,
            before.voters().any(|it| it.is_leaving || it.has_left || it.gossip == cluster::Gossip::Left),
        ),
    };
    let is_unproven = |(was, is): (&Server, &Server)| {
        was.role != is.role && is.role == Role::Voter && !matches!(was.health, Health::Current(5..))
    };
    // As in Consul, a server's leave asks the store to do without it. Its successor need not count yet, as long as the
    // store still tolerates a failure.
    let is_asked = is_resized
        || matches!(before.size, Size::Elastic { .. })
            && after.voters().all(|it| !it.is_leaving)
            && can_lose >= before.tolerance(|it| it.health == STABLE && !it.is_leaving).max(1);
    let checks = [
        (Violation::ToleratesFewerFailures, can_lose < could_lose && !is_asked || !after.has_quorum()),
        (Violation::GrowsWhileAVoterIsDown, new > old && before.voters().any(|it| !it.is_running())),
        (Violation::PromotesAnUnprovenServer, before.servers.iter().zip(&after.servers).any(is_unproven)),
        (Violation::ShrinksUnasked, new < old && !is_resized && !has_leaves),
        (Violation::HasTwoVotersOnOneNode, after.voters().filter(|it| it.shares_node).count() > 1),
    ];
    checks.into_iter().filter_map(|(violation, applies)| applies.then_some(violation)).collect()
}

/// The running voters that the store lacks, plus the voters that it should not have.
fn deficit(cluster: &Cluster) -> usize {
    let (voters, running) =
        (cluster.voters().count(), cluster.servers.iter().filter(|it| it.is_running()).count());
    let size = match cluster.size {
        Size::Fixed(size) => size.into(),
        Size::Elastic { .. } => voters.max(if running == 2 { 2 } else { (running - 1) | 1 }),
    };
    size.abs_diff(voters) + cluster.voters().filter(|it| !it.is_running()).count()
}

/// Each of the alternatives that a status offers.
fn remedies(cluster: &Cluster, advice: &str) -> Vec<Vec<Event>> {
    let named = (0..cluster.servers.len())
        .filter(|at| advice.contains(&format!("force-leave {}`", cluster.node(*at))));
    let mut remedies = Vec::from_iter(named.clone().map(|at| vec![Event::ForceLeave(at)]));
    remedies.extend(named.filter(|_| advice.contains("start it")).map(|at| vec![Event::Return(at)]));
    let starts = (1..9).find(|count| advice.contains(&format!("start {count} more")));
    let starts = starts.or((advice.contains("start one") || advice.contains("start an agent")).then_some(1));
    remedies.extend(starts.map(|count| vec![Event::Start; count]));
    remedies
}

struct Search {
    rules: Rules,
    /// The states from which the cluster is known to settle.
    settling: HashSet<Cluster>,
    /// The first state with each violation.
    found: BTreeMap<Violation, Cluster>,
}

impl Search {
    /// The leader acts at once, and time passes only while it has nothing to do. `None` in a settled state.
    fn next(&self, cluster: &Cluster) -> Option<Cluster> {
        let next = cluster.after_step(&cluster.plan(self.rules)).normalize();
        if next == *cluster { cluster.after_time().next() } else { Some(next) }
    }

    fn settle(&self, cluster: Cluster) -> Cluster {
        std::iter::successors(Some(cluster), |it| self.next(it)).take(SETTLE_STEPS_MAX).last().unwrap()
    }

    fn settles(&mut self, cluster: &Cluster) -> bool {
        let run = std::iter::successors(Some(cluster.clone()), |it| self.next(it));
        let run = Vec::from_iter(run.take_while(|it| !self.settling.contains(it)).take(SETTLE_STEPS_MAX));
        let settles = run.len() < SETTLE_STEPS_MAX
            && run
                .last()
                .is_none_or(|it| self.next(it).is_some() || it.voters().all(|voter| !voter.is_leaving));
        self.settling.extend(run);
        settles
    }

    /// Follows the advice of a settled cluster until it is healthy.
    fn check_remedies(&self, cluster: &Cluster) -> Result<(), Violation> {
        let remedies = match cluster.plan(self.rules) {
            Step::Idle if deficit(cluster) == 0 => return Ok(()),
            Step::NoSpare(Some(advice)) | Step::Kept(advice) => remedies(cluster, &advice),
            _ => Vec::new(),
        };
        for events in &remedies {
            let next = self.settle(events.iter().fold(cluster.clone(), |it, event| it.after(*event)));
            // A `force-leave` may only free a seat, for which the next advice asks for a server.
            let has_helped = deficit(&next) < deficit(cluster)
                || matches!(events[0], Event::ForceLeave(_)) && next != *cluster;
            has_helped.then_some(()).ok_or(Violation::RemedyFails)?;
            self.check_remedies(&next)?;
        }
        if remedies.is_empty() { Err(Violation::HasNoRemedy) } else { Ok(()) }
    }

    /// Checks a state, and returns those that follow it without an event.
    fn visit(&mut self, cluster: &Cluster) -> Vec<Cluster> {
        let step = cluster.plan(self.rules);
        let acted = cluster.after_step(&step);
        let mut violations =
            if let Step::SetVoters(_) = step { check_change(cluster, &acted) } else { Vec::new() };
        let acted = Some(acted.normalize()).filter(|it| it != cluster && violations.is_empty());
        let successors = Vec::from_iter(cluster.after_time().chain(acted));
        if !self.settles(cluster) {
            violations.push(Violation::NeverSettles);
        } else if successors.is_empty() && violations.is_empty() {
            violations.extend(self.check_remedies(cluster).err());
        }
        for violation in violations {
            self.found.entry(violation).or_insert_with(|| cluster.clone());
        }
        successors
    }
}

/// Returns the first state with each violation.
fn explore(rules: Rules, size: Size, servers_max: usize, events_max: usize) -> BTreeMap<Violation, Cluster> {
    let mut search = Search { rules, settling: HashSet::new(), found: BTreeMap::new() };
    // The states by the number of events since the cluster was settled, and the lowest such number of each.
    let (mut queues, mut seen) = (vec![VecDeque::new(); events_max + 1], HashMap::new());
    queues[0].push_back(Cluster { size, servers: vec![Server::VOTER] });
    let mut largest = 0;
    while let Some((events, cluster)) =
        queues.iter_mut().enumerate().find_map(|(at, it)| Some((at, it.pop_front()?)))
    {
        largest = cluster.voters().count().max(largest);
        let successors = search.visit(&cluster);
        let events = if successors.is_empty() { 0 } else { events };
        let later = if events < events_max { cluster.events(servers_max) } else { Vec::new() };
        let later = later.into_iter().map(|event| (events + 1, cluster.after(event)));
        for (events, next) in successors.into_iter().map(|it| (events, it)).chain(later) {
            if seen.get(&next).is_none_or(|fewest| events < *fewest) {
                seen.insert(next.clone(), events);
                queues[events].push_back(next);
            }
        }
    }
    println!("{size:?}: {} states of up to {servers_max} servers", seen.len());
    assert_eq!(largest, if let Size::Fixed(_) = size { 5 } else { servers_max });
    search.found
}

fn check(servers_max: usize, events_max: usize) {
    for size in SIZES {
        let found = explore(CURRENT, size, servers_max, events_max);
        let describe = |(violation, it): (&Violation, &Cluster)| {
            format!("{violation:?}: {:?} in {it:?}\n", it.plan(CURRENT))
        };
        assert!(found.is_empty(), "{}", String::from_iter(found.iter().map(describe)));
    }
}

#[test]
fn five_servers_are_never_weakened_and_always_have_a_way_to_recover() {
    check(5, 2);
}

#[test]
#[ignore = "takes minutes; .ci/long runs it"]
fn seven_servers_are_never_weakened_and_always_have_a_way_to_recover() {
    check(7, 3);
}

#[test]
fn the_search_finds_the_faults_of_the_released_rules() {
    let found = explore(released::plan, SIZES[0], 5, 2);
    // The store grows onto two servers that have only just started, so their crash would take the quorum.
    let visited = &found[&Violation::ToleratesFewerFailures];
    assert!(visited.voters().all(|it| it.is_running()), "{visited:?}");
    // The store grows onto the replacement of a voter that has just stopped.
    let replaced = &found[&Violation::GrowsWhileAVoterIsDown];
    assert!(replaced.voters().any(|it| it.health == Health::Silent(1)), "{replaced:?}");
}
