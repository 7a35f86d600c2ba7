//! Explains why one member considers another suspect, failed, left or alive. An explanation follows the chain of causes
//! back to a failed probe, or to the other member's own announcement.
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::Time;
//! use tidings_sim::{Script, explain};
//!
//! let script = Script::parse(
//!     "members = 5\ntime = '60s'\n[[fault]]\nat = '5s'\ndo.crash = { members = [3] }",
//! )?;
//! let why = explain::explain(&script, 7, Time::ZERO + Duration::from_secs(30), "n0", "n3")?;
//! assert!(why.headline.contains("n0 holds n3 failed"), "{why}");
//! assert!(why.to_string().contains("lost to a process that does not run"), "{why}");
//! # Ok::<(), String>(())
//! ```

mod chain;
mod probe;
mod record;

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use tidings_core::{State, Time};

use crate::harness::plan::Plan;
use crate::net::HostId;
use crate::rider::Rider;
use crate::script::{Scenario, Script};
use crate::watch::{Observation, Violation};
use crate::world::World;
use record::{Change, ChangeKind, MemberHistory};

/// An explanation of why one member considers another alive, suspect, failed or left. Returned by [`explain`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The fact being explained, in one sentence: for example, that member `n0` considers member `n3` failed.
    pub headline: String,
    /// The causal chain, ordered from effect to cause.
    pub steps: Vec<Step>,
}

/// One event in the chain of causes of an [`Explanation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The virtual time of the event.
    pub at: Time,
    /// The name of the member on which the event happened.
    pub member: String,
    /// A human-readable description of the decision that the member made, or the message that it received.
    pub what: String,
    /// Supporting details, such as the packets involved and what happened to them.
    pub details: Vec<String>,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.headline)?;
        for step in &self.steps {
            writeln!(f, "{:>12}  {} {}", step.at.to_string(), step.member, step.what)?;
            for detail in &step.details {
                writeln!(f, "{:14}  {detail}", "")?;
            }
        }
        Ok(())
    }
}

/// Runs a script, and explains why one member considers another alive, suspect, failed or left.
///
/// `member` is the name of the observer. `about` is the name of the member being observed. `at` is the virtual time to
/// examine. If the run ends earlier, its final state is explained.
///
/// # Errors
/// Fails if either member does not exist, if both names are the same, or if `member` is not running at that time.
pub fn explain(
    script: &Script,
    seed: u64,
    at: Time,
    member: &str,
    about: &str,
) -> Result<Explanation, String> {
    explain_with(script, seed, at, member, about, |plan| plan)
}

/// Like [`explain`], but also runs your application code (an actor or a [`Rider`]) on the simulated
/// hosts. `prepare` adds that code and its invariants, as in [`Script::start_with`]. The run ends early if one of those
/// invariants is violated.
///
/// # Errors
/// Fails if either member does not exist, if both names are the same, or if `member` is not running at that time.
pub fn explain_with<R: Rider>(
    script: &Script,
    seed: u64,
    at: Time,
    member: &str,
    about: &str,
    prepare: impl FnOnce(Plan) -> Plan<R>,
) -> Result<Explanation, String> {
    explain_scenario(&Scenario::of(script), seed, at, (member, about), prepare)
}

pub(crate) fn explain_scenario<R: Rider>(
    scenario: &Scenario,
    seed: u64,
    at: Time,
    (member, about): (&str, &str),
    prepare: impl FnOnce(Plan) -> Plan<R>,
) -> Result<Explanation, String> {
    if member == about {
        return Err(format!("{member} always considers itself alive; choose two different members"));
    }
    let history = Rc::new(RefCell::new(MemberHistory::new(about)));
    let watching = history.clone();
    let mut end = Time::ZERO;
    // A missed deadline must not end the run, because the late event is often the one to explain.
    let scenario = Scenario { expect: Vec::new(), ..scenario.clone() };
    // The outcome is ignored: the run stops after `at`, so it never reaches a later violation.
    let _ = scenario.run_once(
        seed,
        prepare,
        |cluster| {
            cluster.watch_from_now(move |world: &World<R>, host: HostId, observed: &Observation<'_>| {
                if world.now() > at {
                    return Some(Violation::end(at));
                }
                watching.borrow_mut().see(world, host, observed);
                None
            });
        },
        |cluster| end = cluster.now(),
    );
    let history = history.take();
    let at = at.min(end);
    let holder = history.host(member)?;
    history.host(about)?;
    let last = history.changes.iter().rposition(|change| change.host == holder && change.is_own_view());
    let Some(last) = last else { return Err(format!("{member} is not running at {at}")) };
    let headline = match &history.changes[last].what {
        ChangeKind::Stopped => return Err(format!("{member} is not running at {at}")),
        ChangeKind::State { before: Some(before), after: State::Forgotten, .. } => {
            format!("At {at} {member} holds {about} {}, and no longer gossips about it.", word(*before))
        }
        ChangeKind::State { after: held, .. } | ChangeKind::Started { held: Some(held) } => {
            format!("At {at} {member} holds {about} {}.", word(*held))
        }
        _ => format!("At {at} {member} does not know about {about}."),
    };
    Ok(Explanation { headline, steps: chain::walk(&history, last) })
}

/// The display name of a state.
const fn word(state: State) -> &'static str {
    match state {
        State::Alive => "alive",
        State::Suspect => "suspect",
        State::Dead => "failed",
        State::Left => "left",
        State::Forgotten => "forgotten",
    }
}

impl Change {
    /// Whether this change affects the view of the host where it happened.
    const fn is_own_view(&self) -> bool {
        matches!(self.what, ChangeKind::Started { .. } | ChangeKind::Stopped | ChangeKind::State { .. })
    }
}
