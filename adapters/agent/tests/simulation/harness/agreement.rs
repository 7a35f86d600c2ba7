//! An invariant of every run: whenever the status says that the store is healthy, any voter could lead without changing what
//! clients read. It compares the data itself, and uses neither checksums nor histories.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::replicated::status::{ReplicaReport, ReplicaRow};
use tidings_core::Time;
use tidings_core::store::{Change, Store};
use tidings_replica::{Contents, Status};

use super::{World, millis, secs};

const CHECK_INTERVAL: Duration = millis(100);

#[derive(Default)]
pub(super) struct Oracle {
    next: Duration,
    violation: Option<String>,
    /// A log position by which the last skipped write had been skipped. Snapshots can carry that damage to any replica.
    damaged: Option<u64>,
}

/// A key that shows that neither store is an earlier state of the other.
fn difference(a: &Store, b: &Store) -> Option<String> {
    let (old, new) = if a.index() <= b.index() { (a, b) } else { (b, a) };
    let is_same_index = old.index() == new.index();
    let lacked =
        new.with_prefix(b"").find(|it| it.modify_index <= old.index() && old.get(&it.key) != Some(it));
    let extra = old.with_prefix(b"").find(|it| is_same_index && new.get(&it.key).is_none());
    let session = new.sessions().find(|it| it.create_index <= old.index() && old.session(it.id) != Some(it));
    let ended = old.sessions().find(|it| is_same_index && new.session(it.id).is_none());
    let key = lacked.or(extra).map(|it| format!("the key {:?}", it.key));
    key.or(session.or(ended).map(|it| format!("the session {}", it.id)))
}

impl World {
    pub(crate) fn contents(&self, host: usize) -> Option<Arc<Contents>> {
        lock(&self.shared.process(host)?.replica).as_ref()?.contents()
    }

    /// Writes a key through the leader, and has this follower skip it.
    pub(crate) fn skip_write(&mut self, follower: usize, key: &str) -> Result<(), String> {
        let process = self.shared.process(follower).unwrap();
        // Another client's write may come first.
        for attempt in 0..20 {
            let (key, leader) = (format!("{key}{attempt}"), self.leader().ok_or("there is no leader")?);
            self.oracle.damaged = Some(u64::MAX);
            process.skips_write.store(true, Ordering::Relaxed);
            let written = self.write(leader, &key, "skipped").ok().flatten().ok_or("a write has failed")?;
            self.write(leader, "after-skipping", &key).map_err(|error| error.to_string())?;
            self.run_until(secs(5), "the follower has caught up", |world| {
                world.contents(follower).is_some_and(|it| it.store().index() > written.modify_index)
            })?;
            self.oracle.damaged = Some(self.status(follower).unwrap().last_entry.unwrap().1);
            if self.contents(follower).unwrap().store().get(key.as_bytes()).is_none() {
                return Ok(());
            }
        }
        Err("the follower has skipped none of the writes".to_owned())
    }

    /// # Errors
    /// The invariant has been violated since the last call.
    pub(crate) fn take_violation(&mut self) -> Result<(), String> {
        self.oracle.violation.take().map_or(Ok(()), Err)
    }

    pub(super) fn check_agreement(&mut self) {
        let now = self.shared.now();
        if now < self.oracle.next || self.oracle.violation.is_some() {
            return;
        }
        self.oracle.next = now + CHECK_INTERVAL;
        let responds = |host: &usize| self.shared.process(*host).is_some_and(|process| !process.is_paused());
        let statuses: BTreeMap<&str, (usize, Status)> = (self.all().into_iter().filter(responds))
            .filter_map(|host| Some((&*self.hosts[host].name, (host, self.status(host)?))))
            .collect();
        let stores: BTreeSet<&str> =
            statuses.values().filter_map(|it| Some(&*it.1.advert.store.as_ref()?.id)).collect();
        let violation = stores.into_iter().find_map(|store| {
            let responses = statuses.iter().map(|(node, it)| ((*node).to_owned(), Some(it.1.clone())));
            let report = Some(ReplicaReport::new(Some(store), 0, responses.collect()))
                .filter(ReplicaReport::is_healthy)?;
            // Damage that only a checksum can show counts once its position has been compared.
            let is_checked = |row: &&ReplicaRow| row.compared_position >= self.oracle.damaged;
            let voters = report.replicas.iter().filter(|row| row.is_voter).filter(is_checked);
            let copies: Vec<_> =
                voters.map(|row| (&row.node, self.contents(statuses[&*row.node].0).unwrap())).collect();
            let (newest, reference) = copies.iter().max_by_key(|(_, contents)| contents.store().index())?;
            copies.iter().filter(|(node, _)| node != newest).find_map(|(node, contents)| {
                let what = difference(contents.store(), reference.store())?;
                Some(format!(
                    "agreement: at {now:?} the store is healthy, but {node} and {newest} differ in {what}"
                ))
            })
        });
        self.oracle.violation = violation;
    }

    /// Waits until all running replicas, including those that do not vote, hold the same records and tombstones.
    pub(crate) fn compare_replicas(&mut self) -> Result<(), String> {
        self.run_until(secs(20), "all replicas hold the same", |world| {
            world.run(millis(100));
            let dump = |contents: Arc<Contents>| {
                let mut dump = contents.store().to_commit(Time::ZERO);
                dump.changes.retain(|change| !matches!(change, Change::Delay { .. }));
                dump
            };
            let dumps: Vec<_> =
                world.all().into_iter().filter_map(|host| world.contents(host)).map(dump).collect();
            dumps.windows(2).all(|pair| pair[0] == pair[1])
        })
    }
}
