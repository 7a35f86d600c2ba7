//! An exclusive lease, implemented as an actor. The same type runs in the simulator and in production.
//!
//! The member list alone cannot pick a single worker: during a partition, each side would pick its own first member.
//! Instead, a member works only while a majority grants it a lease, which it renews periodically. Any two majorities
//! overlap, and each member grants the lease to one candidate at a time, so there is at most one holder.
//!
//! This assumes that clocks run at about the same rate. A holder whose machine is suspended keeps working briefly
//! after it resumes. If that could do harm, your storage must check a fencing token.
//!
//! The program demonstrates a takeover, tests the lease under random faults, and then introduces a bug. The simulator
//! finds the bug and shrinks the run to the single fault that triggers it.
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

/// How long a member rejects other candidates after granting the lease.
const GRANT: Duration = Duration::from_secs(10);
/// How long the holder relies on its grants. It is 10% shorter, to allow for clock drift.
const HOLD: Duration = Duration::from_secs(9);
/// Several renewals fit into a lease, so it survives a few that fail.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
const RENEW: Timer = Timer(0);
/// The body of a request: the version of this protocol.
const VERSION: &[u8] = b"lease/1";

/// One member's lease state. Every member grants the lease, and any member may hold it.
#[derive(Debug, Default)]
pub(crate) struct Lease {
    /// The cluster size. It must be configured, because a member that starts during a partition knows only itself
    /// and would count itself as a majority.
    size: usize,
    /// Enables the deliberate bug: the member grants the lease to every candidate.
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
    /// Whether this member holds the lease at the given local time.
    fn is_held(&self, now: Time) -> bool {
        now < self.held_until
    }
}

impl Actor for Lease {
    /// The application makes this call before each piece of work.
    type Call = ();
    /// The remaining lease time, measured from before the call, or `None` if this member is not the holder.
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
            // The lease is timed from before the requests were sent, so it expires before any grant does.
            self.held_until = self.round.began + HOLD;
        }
    }
}

// The rest of this file tests the actor.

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

/// A five-minute script in which each seed generates up to eight faults of any kind except clock faults.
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
    assert!(
        matches!(cluster.reply(call), Some(Some(_))),
        "the holder keeps the lease if there are no faults"
    );
    cluster.crash(holder).eventually(minute, |c| holders(c).len() == 1)
}

/// Returns the first seed that triggers the bug, and the shrunk run.
pub(crate) fn find_the_bug() -> (u64, Shrunk) {
    let script = random_faults();
    let seed = (0..50)
        .find(|seed| run(&script, *seed, true).is_some())
        .expect("one of the first 50 seeds triggers the bug");
    (
        seed,
        shrink_with(&script, seed, 60, |smaller| run(smaller, seed, true))
            .expect("the failure is reproducible"),
    )
}

#[cfg_attr(test, allow(dead_code, reason = "tests call the parts"))]
fn main() {
    println!("holder crash: another member took over the lease after {:?}", take_over());

    let script = random_faults();
    each_seed_parallel(0..4, |seed| assert_eq!(run(&script, seed, false), None));
    println!("random faults: the lease never had two holders");

    let (seed, shrunk) = find_the_bug();
    let found = run(&shrunk.script, seed, true).expect("the failure is reproducible");
    println!(
        "with the deliberate bug (members grant the lease to every candidate), seed {seed} fails: {found}"
    );
    println!("shrunk in {} runs:\n{}", shrunk.runs, shrunk.script.to_text());
}
