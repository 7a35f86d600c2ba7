//! A lease that at most one member holds, as an actor: the same type runs in production.
//!
//! A view of the members is no lease. After a partition each side has its own first member, and both would work.
//! So a member works only while more than half of all members grant it a lease, which it renews by requests.
//! Two majorities share a member, and a member grants to one candidate at a time: so there is one holder at most.
//!
//! This rests on clocks that run at about the same rate. A member whose machine is suspended goes on for a moment
//! when it resumes; where that does harm, your storage must check a fencing token.
//!
//! The program shows a takeover, tries the lease under random faults, and then gives it a bug. The simulator finds
//! the bug, and shrinks the run to the one fault that brings it out.
//!
//! ```console
//! $ cargo run -p tidings-sim --example lease
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Time, Timer, Token};
use tidings_core::{Member, Status};
use tidings_sim::shrink::{Shrunk, shrink_with};
use tidings_sim::{ActorRider, Cluster, Group, HostId, Plan, Script, Violation, each_seed_parallel};

/// How long a member that has granted the lease grants it to no other candidate.
const GRANT: Duration = Duration::from_secs(10);
/// How long the holder relies on the grants: a tenth less, for clocks that differ in rate.
const HOLD: Duration = Duration::from_secs(9);
/// Several renewals fit into a lease, so it survives a few that fail.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
const RENEW: Timer = Timer(0);
/// The body of a request: the version of this protocol.
const VERSION: &[u8] = b"lease/1";

/// One member's part in the lease: it grants it to others, and may hold it.
#[derive(Debug, Default)]
pub(crate) struct Lease {
    /// The number of members. It is configured: a member that starts while it is cut off knows only itself, and
    /// would be a majority of its view.
    size: usize,
    /// The bug: it grants the lease to every candidate.
    careless: bool,
    /// The candidate that has this member's grant, and until when.
    granted_to: Option<String>,
    granted_until: Time,
    /// The latest attempt to get or renew the lease.
    round: Round,
    held_until: Time,
}

#[derive(Debug, Default)]
struct Round {
    began: Time,
    /// Requests without a response.
    open: BTreeSet<Token>,
    grants: usize,
}

impl Lease {
    /// Whether this member may work, at a time of its own clock.
    fn is_held(&self, now: Time) -> bool {
        now < self.held_until
    }
}

impl Actor for Lease {
    /// The program calls before each piece of work.
    type Call = ();
    /// How much longer this member holds the lease, counted from before the call; `None`: it does not hold it.
    type CallReply = Option<Duration>;

    fn on_call(&mut self, cx: &mut Context<'_, Self>, id: CallId, (): ()) {
        cx.reply(id, self.is_held(cx.now()).then(|| self.held_until.since(cx.now())));
    }

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        // An earlier run of this process may have granted the lease. Waiting until that has expired needs no disk.
        self.granted_until = cx.now() + GRANT;
        cx.set_timer(RENEW, RENEW_INTERVAL);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, _: Timer) {
        cx.set_timer(RENEW, RENEW_INTERVAL);
        // The view only keeps candidates from splitting the grants. If it is wrong, there is still one holder.
        let members = cx.members();
        let is_alive = |member: &&Member| member.status() == Status::Alive;
        let first = members.ranked(b"lease").find(is_alive).map(Member::name);
        if first == Some(members.local_name()) || self.is_held(cx.now()) {
            let alive = members.iter().filter(is_alive);
            let open = alive.map(|member| cx.request(member.name(), VERSION, RENEW_INTERVAL)).collect();
            self.round = Round { began: cx.now(), open, grants: 0 };
        }
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, from: &str, body: &Bytes) {
        if body != VERSION {
            return cx.reject(id, "unknown version");
        }
        let is_taken = cx.now() < self.granted_until && self.granted_to.as_deref() != Some(from);
        if is_taken && !self.careless {
            return cx.reject(id, "the lease is granted to another member");
        }
        (self.granted_to, self.granted_until) = (Some(from.to_owned()), cx.now() + GRANT);
        cx.respond(id, Bytes::new());
    }

    fn on_response(
        &mut self,
        _: &mut Context<'_, Self>,
        request: Token,
        result: Result<Bytes, RequestError>,
    ) {
        // A late response to an earlier round does not count for this one.
        if self.round.open.remove(&request) && result.is_ok() {
            self.round.grants += 1;
        }
        if 2 * self.round.grants > self.size {
            // Counted from before the requests, it ends before any of the grants, however late they arrived.
            self.held_until = self.round.began + HOLD;
        }
    }
}

// What follows is its test.

const MEMBERS: usize = 9;

/// The running hosts that hold the lease, each by its own clock.
pub(crate) fn holders(cluster: &Cluster<ActorRider<Lease>>) -> Vec<HostId> {
    let mut hosts = cluster.living();
    hosts.retain(|host| cluster.actor(*host).is_held(cluster.host(*host).clock().local(cluster.now())));
    hosts
}

/// Puts the actor on all hosts, with the invariant that is checked after each of their steps.
pub(crate) fn with_lease(plan: Plan, careless: bool) -> Plan<ActorRider<Lease>> {
    plan.actors(move |_| Lease { size: MEMBERS, careless, ..Lease::default() }).invariant(
        "one holder",
        |cluster| {
            let holders = holders(cluster);
            (holders.len() > 1).then(|| format!("hosts {holders:?} hold the lease"))
        },
    )
}

/// Five minutes in which each seed draws up to eight faults of any kind but those of clocks.
pub(crate) fn random_faults() -> Script {
    let text = format!("members = {MEMBERS}\ntime = '5m'\nrandom = {{ faults = 8, work = 2 }}");
    let mut script = Script::parse(&text).expect("a valid script");
    if let Some(random) = &mut script.random {
        random.groups = Some(Group::ALL.into_iter().filter(|group| *group != Group::Clocks).collect());
    }
    script
}

pub(crate) fn run(script: &Script, seed: u64, careless: bool) -> Option<Violation> {
    script.start_with(seed, |plan| with_lease(plan, careless)).try_run(script.time).err()
}

/// The holder crashes, and another member takes over. Returns how long there was no holder.
pub(crate) fn take_over() -> Duration {
    let minute = Duration::from_secs(60);
    let mut cluster = with_lease(Cluster::lan(MEMBERS), false).start();
    cluster.eventually(minute, |c| holders(c).len() == 1);
    let holder = holders(&cluster)[0];
    let call = cluster.run(minute).call(holder, ());
    assert!(matches!(cluster.reply(call), Some(Some(_))), "without faults the holder stays");
    cluster.crash(holder).eventually(minute, |c| holders(c).len() == 1)
}

/// The first seed that brings the bug out, and its run shrunk.
pub(crate) fn find_the_bug() -> (u64, Shrunk) {
    let script = random_faults();
    let seed = (0..50).find(|seed| run(&script, *seed, true).is_some()).expect("one of 50 seeds finds it");
    (seed, shrink_with(&script, seed, 60, |smaller| run(smaller, seed, true)).expect("it fails again"))
}

#[cfg_attr(test, allow(dead_code, reason = "tests call the parts"))]
pub(crate) fn main() {
    println!("the holder crashes: another member holds the lease after {:?}", take_over());

    let script = random_faults();
    each_seed_parallel(0..4, |seed| assert_eq!(run(&script, seed, false), None));
    println!("random faults: never two holders");

    let (seed, shrunk) = find_the_bug();
    let found = run(&shrunk.script, seed, true).expect("it fails again");
    println!("members that grant to every candidate, seed {seed}: {found}");
    println!("shrunk in {} runs:\n{}", shrunk.runs, shrunk.script.to_text());
}
