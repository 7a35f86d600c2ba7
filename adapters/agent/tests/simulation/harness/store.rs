//! Looks into replicas, and calls one of them directly, without forwarding or retries.

use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::store::{Condition, Entry, Operation, Session};
use tidings_replica::{Error, Quorum, Replica, Role, Status};

use super::{World, secs};

/// What a replica holds.
pub(crate) type Dump = (u64, Vec<Entry>, Vec<Session>);

impl World {
    /// The result is [`Error::Unknown`] if the agent is down, or does not respond in 10 s.
    pub(crate) fn call<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
        &mut self,
        node: usize,
        request: impl FnOnce(Replica) -> F,
    ) -> Result<T, Error> {
        let process = self.shared.process(node).ok_or(Error::Unknown)?;
        let replica = lock(&process.replica).clone().ok_or(Error::NotLeader)?;
        self.wait(secs(10), process.spawn(request(replica))).unwrap_or(Err(Error::Unknown))
    }

    /// Returns the entry, or `None` if the condition does not hold.
    pub(crate) fn write_if(
        &mut self,
        node: usize,
        key: &str,
        value: &[u8],
        condition: Condition,
    ) -> Result<Option<Entry>, Error> {
        let put =
            Operation::Put { key: key.to_owned().into(), value: value.to_vec().into(), flags: 0, condition };
        let outcome = self.call(node, |replica| async move {
            replica.write(|store, now| store.transact(now, &[put])).await
        });
        outcome.map(|outcome| outcome.ok().and_then(|mut entries| entries.pop()))
    }

    pub(crate) fn write(&mut self, node: usize, key: &str, value: &str) -> Result<Option<Entry>, Error> {
        self.write_if(node, key, value.as_bytes(), Condition::Always)
    }

    pub(crate) fn read(&mut self, node: usize, key: &'static str) -> Result<Option<String>, Error> {
        self.call(node, move |replica| async move {
            let entry = replica.read(|store| store.get(key.as_bytes()).cloned()).await?;
            Ok(entry.map(|entry| String::from_utf8_lossy(&entry.value).into_owned()))
        })
    }

    pub(crate) fn dump(&mut self, node: usize) -> Option<Dump> {
        let dump = self.call(node, |replica| async move {
            let contents = replica.contents().ok_or(Error::NotLeader)?;
            let store = contents.store();
            Ok((
                store.index(),
                store.with_prefix(b"").cloned().collect(),
                store.sessions().cloned().collect(),
            ))
        });
        dump.ok()
    }

    pub(crate) fn status(&self, node: usize) -> Option<Status> {
        let process = self.shared.process(node)?;
        let _clock = process.runtime.get()?.enter();
        lock(&process.replica).as_ref().map(Replica::status)
    }

    /// The running replica that serves in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let terms = self.all().into_iter().filter_map(|node| Some((self.status(node)?.advert.leads?, node)));
        terms.max().map(|(_, node)| node)
    }

    /// The voters, if there are as many as configured, all of them run and have caught up, and no change of the voters is
    /// in progress.
    pub(crate) fn healthy_voters(&self) -> Option<Vec<usize>> {
        let leader = self.leader()?;
        let Status { advert, membership_position, .. } = self.status(leader)?;
        let Quorum { members, wanted_voters, failure_tolerance, broken_links } = advert.quorum?;
        let wanted = wanted_voters.unwrap_or(advert.voters);
        // During a change, the old set of voters still needs its own majority.
        if failure_tolerance < wanted.saturating_sub(1) / 2 && broken_links.is_empty() {
            return None;
        }
        let voters = members.iter().map(|member| {
            let node = self.all().into_iter().find(|host| self.hosts[*host].name == member.node)?;
            let status = self.status(node).filter(|_| member.is_voter && member.is_current)?;
            let is_ready = matches!(status.role, Role::Leader | Role::Follower) && status.has_caught_up;
            let knows_voters = status.membership_position == membership_position;
            (is_ready && knows_voters && status.advert.replica == member.replica).then_some(node)
        });
        voters.collect::<Option<Vec<usize>>>().filter(|voters| voters.len() == usize::from(wanted))
    }

    /// Waits until the store is healthy and takes a write, and checks that all voters then hold the same. Returns that.
    pub(crate) fn converge(&mut self, time: Duration) -> Result<Dump, String> {
        let mut voters = Vec::new();
        self.run_until(time, "all voters are current and a write succeeds", |world| {
            world.run(super::millis(45));
            voters = world.healthy_voters().unwrap_or_default();
            let value = format!("{:?}", world.shared.now());
            !voters.is_empty()
                && world.leader().is_some_and(|leader| world.write(leader, "probe", &value).is_ok())
        })?;
        let mut dumps = Vec::new();
        self.run_until(secs(10), "all voters hold the same", |world| {
            dumps = voters.iter().map(|node| world.dump(*node)).collect();
            dumps.windows(2).all(|pair| pair[0].is_some() && pair[0] == pair[1])
        })?;
        Ok(dumps.pop().flatten().unwrap())
    }
}
