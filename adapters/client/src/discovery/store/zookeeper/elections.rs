//! Elections as Curator's `LeaderLatch` holds them, so that its candidates and ours share one queue.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use zookeeper_client::{CreateMode, Error as Reason};

use super::cleanup::{DeleteOnDrop, Node};
use super::layout::{seat, seat_number};
use super::servers::Servers;
use super::{ATTEMPTS, WAIT, ZooKeeper};
use crate::discovery::error::Error;
use crate::discovery::store::{Boxed, Elections, Leader, Lease, Version};

impl ZooKeeper {
    async fn join_election(&self, election: &str, proposal: &[u8], ttl: Duration) -> Result<Lease, Error> {
        Servers::check_size("the proposal", proposal)?;
        let session = self.session(ttl);
        let link = session.link().await?;
        let kept = link.client.session_timeout();
        if kept < ttl {
            let most = kept.as_secs_f64();
            return Err(self.servers.refused(format!(
                "the server limits session timeouts to {most} s: use a TTL of at most {most} s, or raise \
                 maxSessionTimeout on the server"
            )));
        }
        let parent = self.path(election);
        let path = format!("{parent}/{}", seat());
        let node =
            Node { session: link.id(), instance: String::new(), path: path.clone(), is_numbered: true };
        let guard = DeleteOnDrop::new(&session, node);
        for _ in 0..ATTEMPTS {
            match self.create(&link, &path, proposal, CreateMode::EphemeralSequential, &[]).await {
                Ok(path) => {
                    guard.keep();
                    return Ok(Self::lease(ttl, &link, 0, &path));
                }
                Err(Reason::NoNode) => self.make(&link, &parent).await?,
                Err(reason) => return Err(self.servers.write_error(&path, proposal, reason)),
            }
        }
        Err(self.servers.unreachable(&format!(
            "gave up after several attempts, because other clients kept deleting {parent}"
        )))
    }

    async fn wait(&self, seat: &Lease) -> Result<u64, Error> {
        let (link, path) = self.held(seat).await?;
        let failed = |reason| self.servers.error(path, reason);
        let (parent, own) = path.rsplit_once('/').ok_or(Error::Gone)?;
        loop {
            let row = match link.client.list_children(parent).await {
                Err(Reason::NoNode) => return Err(Error::Gone),
                row => in_order(row.map_err(failed)?),
            };
            let index = row.iter().position(|node| node == own).ok_or(Error::Gone)?;
            let Some(before) = index.checked_sub(1) else {
                let stat = link.client.check_stat(path).await.map_err(failed)?;
                return stat.map(|stat| stat.czxid as u64).ok_or(Error::Gone);
            };
            // Watch only the predecessor, so that a resignation wakes one candidate.
            let before = format!("{parent}/{}", row[before]);
            match link.client.get_and_watch_data(&before).await {
                Ok((_, _, watcher)) => {
                    let notified = link.notified(watcher.changed()).await;
                    notified.ok_or_else(|| self.servers.unreachable("the connection was lost"))?;
                }
                Err(Reason::NoNode) => {}
                Err(reason) => return Err(failed(reason)),
            }
        }
    }

    async fn first(
        &self,
        election: &str,
        after: Option<Version>,
    ) -> Result<(Option<Leader>, Version), Error> {
        let (link, path) = (self.reader().await?, self.path(election));
        let failed = |reason| self.servers.error(&path, reason);
        let end = Instant::now() + WAIT;
        loop {
            let (row, version, watcher) = match link.client.get_and_watch_children(&path).await {
                Ok((row, stat, watcher)) => (in_order(row), Version(stat.pzxid as u64), watcher),
                Err(Reason::NoNode) => match link.client.check_and_watch_stat(&path).await.map_err(failed)? {
                    (None, watcher) => (Vec::new(), Version(0), watcher),
                    (Some(_), _) => continue,
                },
                Err(reason) => return Err(failed(reason)),
            };
            if after != Some(version) || Instant::now() >= end {
                let Some(first) = row.first() else { return Ok((None, version)) };
                match link.client.get_data(&format!("{path}/{first}")).await {
                    Ok((proposal, stat)) => {
                        return Ok((Some(Leader { proposal, token: stat.czxid as u64 }), version));
                    }
                    Err(Reason::NoNode) => continue,
                    Err(reason) => return Err(failed(reason)),
                }
            }
            if let Ok(None) = timeout_at(end, link.notified(watcher.changed())).await {
                return Err(self.servers.unreachable("the connection was lost"));
            }
        }
    }
}

impl Elections for ZooKeeper {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.join_election(election, proposal, ttl))
    }

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64> {
        Box::pin(self.wait(seat))
    }

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.confirm(seat))
    }

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.delete(seat))
    }

    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)> {
        Box::pin(self.first(election, after))
    }
}

/// The candidates of an election in order, the leader first.
fn in_order(nodes: Vec<String>) -> Vec<String> {
    let mut seats: Vec<(u64, String)> =
        nodes.into_iter().filter_map(|node| Some((seat_number(&node)?, node))).collect();
    seats.sort();
    seats.into_iter().map(|(_, node)| node).collect()
}
