//! Compares this replica with the others, and takes it out of the store if it is the one that is wrong.
//!
//! There are two kinds of evidence. A [history](crate::evidence::history) shows that a disk was rolled back, and travels with
//! every message, so the library never sees a message from another history. A [checksum](crate::machine::checksums) shows
//! that the same log has led to different data. The leader writes a marker into the log to have all replicas compute one at
//! the same position.
//!
//! Every replica collects the others' reports and decides only about itself, because the leader can be wrong too. etcd also
//! counts a quorum for that reason, but its alarm stops the whole cluster and waits for an operator. Here, a difference in the
//! checksums stops only a replica that a majority has outvoted, so a false alarm costs no availability.
//!
//! | file | purpose |
//! |---|---|
//! | `survey` | collects the reports |
//! | `review` | turns them into [permissions](crate::permissions) |
//! | `records` | schedules the checksums, and saves what the reports have shown |
//! | `rename` | continues under another node name |

mod records;
pub(crate) mod rename;
mod review;
mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use self::survey::{Received, Survey};
use crate::evidence::notes::Notes;
use crate::evidence::report::{Comparison, Report, Voters};
use crate::files::Loaded;
use crate::host::{File, lock};
use crate::member::{Ended, Member};
use crate::permissions::doubt::Doubt;
use crate::permissions::names::{Attempts, Rename, Step};
use crate::permissions::refusal::Refusal;
use crate::permissions::{Permissions, Standing, Witness, dispute};
use crate::status::{Compared, Status};

/// A replica that has set its files aside this often stops doing so, because they are never pruned.
const DIVERGED_COPIES_MAX: u8 = 3;

#[derive(Default)]
pub(crate) struct Audit {
    /// The committed voters in the log at the start. The applied copy has them only once there is a leader.
    logged_voters: Voters,
    /// The commit position at the start.
    logged_position: u64,
    survey: Mutex<Survey>,
    state: Mutex<State>,
    changed: Notify,
    /// Held while `peers.log` is written.
    saving: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// With each node that has reported.
    comparisons: BTreeMap<String, Comparison>,
    /// The difference, and when it was found. It stays, because the checksums that show it are soon replaced.
    outvoted: Option<(Comparison, Instant)>,
    doubt: Doubt,
    attempts: Attempts,
}

impl Audit {
    pub(crate) fn new(Loaded { voters, journal, .. }: &Loaded) -> Audit {
        let state =
            Mutex::new(State { doubt: Doubt { lost: journal.lost, bound: None }, ..State::default() });
        Audit { logged_voters: voters.clone(), logged_position: journal.committed, state, ..Audit::default() }
    }

    /// Whether any replica is known to differ from this one.
    pub(crate) fn has_difference(&self) -> bool {
        lock(&self.state).comparisons.values().any(|it| it.is_difference())
    }

    fn comparison_with(&self, node: &str) -> Comparison {
        lock(&self.state).comparisons.get(node).copied().unwrap_or(Comparison::Pending)
    }

    fn reports(&self, member: &Member) -> Vec<Received> {
        lock(&self.survey).recent(member.shared.settings.heartbeat)
    }

    /// Checks a condition now, and after each change of this replica's permissions.
    pub(crate) async fn wait_until(&self, holds: impl Fn() -> bool) {
        loop {
            let changed = self.changed.notified();
            if holds() {
                return;
            }
            changed.await;
        }
    }

    pub(crate) fn describe(&self, status: &mut Status) {
        let state = lock(&self.state);
        let equal = state.comparisons.iter().filter_map(|(node, comparison)| match comparison {
            Comparison::Equal(position) => Some(Compared { node: node.clone(), position: *position }),
            _ => None,
        });
        status.compared = equal.collect();
    }
}

impl Member {
    pub(crate) fn permissions(&self) -> Arc<Permissions> {
        Arc::clone(&lock(&self.network.permissions))
    }

    /// Must follow each change of the evidence, before the next message is handled.
    pub(crate) fn review(&self) {
        review::review(self, &self.shared.host.cluster());
    }

    fn update_audit(&self, change: impl FnOnce(&mut State)) {
        change(&mut lock(&self.audit.state));
        self.review();
    }

    /// What the log says, even if an operator has vouched for it.
    pub(crate) fn doubt(&self) -> Doubt {
        lock(&self.audit.state).doubt
    }

    pub(crate) fn set_doubt(&self, doubt: Doubt) {
        self.update_audit(|state| state.doubt = doubt);
    }

    fn witness<'a>(&'a self, report: &'a Report) -> Witness<'a> {
        Witness {
            node: &self.shared.settings.node,
            replica: self.machine.identity().replica,
            report,
            is_recent: true,
        }
    }

    /// Tells which replicas' names must be kept.
    fn is_member(&self) -> impl Fn(u64) -> bool + use<> {
        let (me, membership) = (self.machine.identity().replica, self.membership());
        move |id| id == me || membership.get_node(&id).is_some()
    }

    /// What this replica tells the replica `asker`.
    pub(crate) fn report(&self, asker: Option<u64>) -> Report {
        let (permissions, progress) = (self.permissions(), &self.machine.contents().progress);
        let is_applied = progress.meta.last_log_id.map_or(0, |id| id.index) >= self.audit.logged_position;
        let origin = lock(&self.network.notes).origin.clone();
        Report {
            history: self.network.history(),
            voters: if is_applied { progress.voters() } else { self.audit.logged_voters.clone() },
            checksums: self.machine.checksums().done(),
            origin,
            generation: self.network.generation_of(self.machine.identity().replica),
            asker: asker.and_then(|asker| self.network.name_of(asker)),
            is_hashing: self.machine.checksums().is_busy(),
            is_renaming: permissions.rename.is_some(),
            awaits_repair: permissions.refusal == Some(Refusal::Outvoted),
        }
    }

    /// Changes the notes. The change takes effect once it is on disk.
    pub(crate) async fn update_notes<T>(&self, change: impl FnOnce(&mut Notes) -> T) -> io::Result<T> {
        let _saving = self.audit.saving.lock().await;
        let before = lock(&self.network.notes).clone();
        let mut notes = before.clone();
        let result = change(&mut notes);
        if notes != before {
            self.machine.check_open()?;
            let file = notes.encode(self.machine.identity().replica);
            self.shared.host.replace(File::Peers, vec![file.into()]).await?;
            *lock(&self.network.notes) = notes;
            self.review();
        }
        Ok(result)
    }
}

/// Returns when this replica must give up its files.
pub(crate) async fn run(member: &Member) -> Ended {
    tokio::select! {
        biased;
        never = survey::run(member) => match never {},
        never = rename::run(member) => match never {},
        never = rename::withdraw(member) => match never {},
        never = member.machine.checksums().run(&*member.shared.host) => match never {},
        never = records::run(member) => match never {},
        ended = await_repair(member) => ended,
    }
}

/// Returns when this replica was outvoted and it is its turn, or when it has turned out to be a clone.
async fn await_repair(member: &Member) -> Ended {
    let (settings, audit) = (&member.shared.settings, &member.audit);
    loop {
        audit.wait_until(|| member.permissions().standing == Standing::Excluded).await;
        sleep(settings.heartbeat * 2).await;
        let (outvoted, reports) = (lock(&audit.state).outvoted, audit.reports(member));
        match outvoted {
            // By then, any other replica that is about to be repaired has seen this one's report, or was seen by it.
            Some((difference, since))
                if since.elapsed() >= settings.current_within() && is_turn(member, &reports) =>
            {
                return Ended::Diverged(difference);
            }
            None => {
                if let Some(Rename { step: Step::Yield(holder), .. }) = &member.permissions().rename {
                    return Ended::Cloned(holder.clone());
                }
            }
            _ => {}
        }
    }
}

/// Whether a majority still runs without this replica, and no other replica is being repaired.
fn is_turn(member: &Member, reports: &[Received]) -> bool {
    let (settings, own) = (&member.shared.settings, member.report(None));
    let (me, others) = (member.witness(&own), Vec::from_iter(reports.iter().map(|it| it.witness(settings))));
    let Some(voters) = dispute::newest_voters(&dispute::witnesses(me, &others)) else { return false };
    let recent = || reports.iter().filter(|it| it.asked.elapsed() < settings.current_within() / 2);
    let working: BTreeSet<u64> =
        recent().filter(|it| !it.report.awaits_repair).map(|it| it.replica).collect();
    let peers = member.shared.host.cluster().peers;
    // A voter's agent that runs without its replica has probably just set its files aside.
    let is_fetching = |id: u64| {
        let node = member.network.node_of(id, voters.membership.get_node(&id).map_or("", String::as_str));
        recent().all(|it| it.replica != id)
            && peers.iter().any(|it| it.node == node && it.is_alive && it.advert.can_compare())
    };
    own.awaits_repair
        && voters.has_majority(&working)
        && !voters.membership.voter_ids().any(is_fetching)
        && !reports.iter().any(|it| it.report.awaits_repair && it.replica < me.replica)
}
