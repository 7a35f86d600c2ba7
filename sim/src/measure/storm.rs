//! Join storms.

use std::time::Duration;

use crate::harness::cluster::Cluster;
use crate::rider::Rider;
use crate::rng::{Purpose, SeededRng};
use crate::world::World;

/// The RNG stream for join times. It differs from the streams that workload jobs use.
const MOMENTS: u64 = u64::MAX;

impl<R: Rider> Cluster<R> {
    /// Simulates many hosts joining at once. `time` is how long to run the cluster. At a random moment in that period,
    /// each host other than host 0 joins by contacting host 0.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_sim::Cluster;
    ///
    /// let secs = Duration::from_secs;
    /// let mut cluster = Cluster::lan(50).alone().start();
    /// cluster.join_storm(secs(1)).eventually(secs(60), |c| c.missing() == 0);
    /// ```
    pub fn join_storm(&mut self, time: Duration) -> &mut Self {
        let mut draw = SeededRng::of(self.world.seed(), Purpose::Work, MOMENTS);
        let mut moments: Vec<Duration> =
            (1..self.hosts().len()).map(|_| draw.between(Duration::ZERO, time)).collect();
        moments.sort_unstable();
        let start = self.now();
        for (host, moment) in (1..).zip(moments) {
            self.run((start + moment).since(self.now()));
            self.world.join(host, &[0]);
        }
        self.run((start + time).since(self.now()))
    }
}

impl<R: Rider> World<R> {
    /// Returns the total number of entries missing from the running nodes' member lists, to track the progress of
    /// joins. Only lengths are compared: a list is complete once it has as many entries as there are running hosts.
    #[must_use]
    pub fn missing(&self) -> usize {
        let living = self.living();
        let known = |host: &usize| self.host(*host).node().map_or(0, |node| node.members().len());
        living.iter().map(|host| living.len().saturating_sub(known(host))).sum()
    }
}
