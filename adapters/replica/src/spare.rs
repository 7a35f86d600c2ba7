//! Decides when a spare creates a new store.
//!
//! Creating a second store next to a real one would split the cluster's data, so every doubt means waiting.

use std::time::Duration;

use tokio::time::Instant;

use crate::status::{Advert, Cluster, Peer};

/// A spare runs for this long before it bootstraps, which gives it time to join the cluster.
const UPTIME_MIN: Duration = Duration::from_secs(10);
/// The conditions must hold for this long, with the same spares.
const STABLE_TIME: Duration = Duration::from_secs(5);

pub(crate) struct Bootstrap {
    started: Instant,
    /// The replica IDs of the spares that have met the conditions, and since when.
    stable: Option<(Vec<u64>, Instant)>,
    /// When the conditions were last met.
    last_met: Option<Instant>,
}

impl Bootstrap {
    pub(crate) fn new() -> Bootstrap {
        Bootstrap { started: Instant::now(), stable: None, last_met: None }
    }

    /// Returns `Ok` when this spare should bootstrap.
    ///
    /// # Errors
    /// What the bootstrap is waiting for. `None` if there is a store to join.
    pub(crate) fn poll(
        &mut self,
        node: &str,
        advert: &Advert,
        cluster: &Cluster,
    ) -> Result<(), Option<String>> {
        let me = Peer { node: node.to_owned(), is_alive: true, advert: advert.clone() };
        let mut spares: Vec<&Peer> = cluster.peers.iter().filter(|peer| peer.is_alive).chain([&me]).collect();
        spares.sort_by_key(|peer| &peer.node);
        let before = self.stable.take();
        // News of a store that was just created can arrive before its founder's advert. Do not advise removing it.
        if cluster.known_store_host.is_some() && self.last_met.is_some_and(|at| at.elapsed() < STABLE_TIME) {
            return Err(None);
        }
        check(advert, &spares, cluster)?;
        self.last_met = Some(Instant::now());
        let ids: Vec<u64> = spares.iter().map(|peer| peer.advert.replica).collect();
        let since = before.filter(|(known, _)| *known == ids).map_or_else(Instant::now, |(_, since)| since);
        self.stable = Some((ids, since));
        if spares[0].node == node && since.elapsed() >= STABLE_TIME && self.started.elapsed() >= UPTIME_MIN {
            return Ok(());
        }
        Err(Some(format!("{} will create the store in a few seconds", spares[0].node)))
    }
}

fn check(advert: &Advert, spares: &[&Peer], cluster: &Cluster) -> Result<(), Option<String>> {
    let mut replicas = cluster.peers.iter().filter(|peer| peer.advert.store.is_some());
    if replicas.clone().any(|peer| peer.is_alive) {
        return Err(None);
    }
    let wait = |reason: String| Err(Some(reason));
    if let Some(host) = cluster.known_store_host.as_ref().or(replicas.next().map(|peer| &peer.node)) {
        return wait(format!(
            "the cluster already has a store on {host}. Start that agent with -store={}. If that store is gone for good, \
             run `tidings force-leave -prune {host}`",
            advert.voters
        ));
    }
    if !cluster.is_complete {
        return wait("the agent has not received the cluster's state yet".to_owned());
    }
    let names = |is_named: &dyn Fn(&Advert) -> bool| {
        let named = spares.iter().filter(|peer| is_named(&peer.advert));
        named.map(|peer| peer.node.as_str()).collect::<Vec<_>>().join(", ")
    };
    let (three, five) = (names(&|it| it.voters == 3), names(&|it| it.voters != 3));
    if !three.is_empty() && !five.is_empty() {
        return wait(format!("the spares disagree: -store=3 on {three}, but -store=5 on {five}"));
    }
    let key = &spares[0].advert.key_fingerprint;
    let other_key = names(&|it| it.key_fingerprint != *key);
    if !other_key.is_empty() {
        return wait(format!("the store_key on {other_key} differs from that on {}", spares[0].node));
    }
    let opposed = names(&|it| !it.bootstrap);
    if !opposed.is_empty() {
        return wait(format!(
            "a new store is not allowed by {opposed}, because of store_bootstrap = false or a set-aside directory with \
             the files of an earlier store"
        ));
    }
    if spares.len() < usize::from(advert.voters) {
        return wait(format!(
            "a new store needs {0} agents with -store={0}, but has {1}",
            advert.voters,
            spares.len()
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_spare_does_not_advise_removing_a_store_that_was_just_created() {
        let advert = Advert { voters: 3, bootstrap: true, ..Advert::default() };
        let peers =
            ["a", "b"].map(|node| Peer { node: node.to_owned(), is_alive: true, advert: advert.clone() });
        let mut cluster = Cluster { peers: peers.into(), known_store_host: None, is_complete: true };
        let mut bootstrap = Bootstrap::new();
        assert!(bootstrap.poll("c", &advert, &cluster).unwrap_err().unwrap().contains("a will create"));
        cluster.known_store_host = Some("a".to_owned());
        assert_eq!(bootstrap.poll("c", &advert, &cluster), Err(None));
        tokio::time::advance(STABLE_TIME).await;
        assert!(bootstrap.poll("c", &advert, &cluster).unwrap_err().unwrap().contains("force-leave"));
    }
}
