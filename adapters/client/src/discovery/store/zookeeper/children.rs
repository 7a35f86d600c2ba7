//! The nodes of a service, which are read once and then again only where they have changed.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::pin::Pin;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use zookeeper_client::{Error as Reason, OneshotWatcher};

use super::layout::Layout;
use super::session::ServerConnection;
use crate::discovery::instance::Instance;
use crate::discovery::store::Version;

/// Something has changed: the data of the child with this name, or else which children there are.
type Change = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

/// The children of a service's node, and a watch for all of it.
pub(super) struct Children {
    link: Arc<ServerConnection>,
    layout: Layout,
    service: String,
    path: String,
    /// The zxid of the last change to the list of children; 0 if the node does not exist.
    pzxid: i64,
    /// `None`: they have to be listed again.
    names: Option<Vec<String>>,
    /// Each child with the zxid of its last change, including those that are not instances.
    known: HashMap<String, (i64, Option<Instance>)>,
    changes: FuturesUnordered<Change>,
}

impl Children {
    pub(super) fn new(link: Arc<ServerConnection>, layout: Layout, service: &str, path: String) -> Children {
        Children {
            link,
            layout,
            service: service.to_owned(),
            path,
            pzxid: 0,
            names: None,
            known: HashMap::new(),
            changes: FuturesUnordered::new(),
        }
    }

    /// Whether the watches are on this connection, and so still fire.
    pub(super) fn is_on(&self, link: &Arc<ServerConnection>) -> bool {
        Arc::ptr_eq(&self.link, link)
    }

    pub(super) fn version(&self) -> Version {
        version(self.pzxid, self.known.values().map(|(mzxid, _)| *mzxid))
    }

    pub(super) fn instances(&self) -> Vec<Instance> {
        newest_first(self.known.values().filter_map(|(_, instance)| instance.clone()).collect())
    }

    /// Reads what has changed.
    pub(super) async fn refresh(&mut self) -> Result<(), Reason> {
        let link = self.link.clone();
        let names = match self.names.take() {
            Some(names) => names,
            None => self.list(&link).await?,
        };
        let present: HashSet<&String> = names.iter().collect();
        self.known.retain(|name, _| present.contains(name));
        let missing: Vec<&String> = names.iter().filter(|name| !self.known.contains_key(*name)).collect();
        // The requests are pipelined.
        let paths: Vec<String> = missing.iter().map(|name| format!("{}/{name}", self.path)).collect();
        let requests: Vec<_> = paths.iter().map(|path| link.client.get_and_watch_data(path)).collect();
        for (name, answer) in missing.into_iter().zip(requests) {
            match answer.await {
                Ok((data, stat, watcher)) => {
                    let instance = self.layout.read(&self.service, name, &data, &stat);
                    self.known.insert(name.clone(), (stat.mzxid, instance));
                    self.watch(watcher, Some(name.clone()));
                }
                // The watch on the list reports that, too.
                Err(Reason::NoNode) => {}
                Err(reason) => return Err(reason),
            }
        }
        self.names = Some(names);
        Ok(())
    }

    async fn list(&mut self, link: &ServerConnection) -> Result<Vec<String>, Reason> {
        loop {
            match link.client.get_and_watch_children(&self.path).await {
                Ok((mut names, stat, watcher)) => {
                    self.pzxid = stat.pzxid;
                    self.watch(watcher, None);
                    names.retain(|name| self.layout.id(name).is_some());
                    return Ok(names);
                }
                Err(Reason::NoNode) => {}
                Err(reason) => return Err(reason),
            }
            if let (None, watcher) = link.client.check_and_watch_stat(&self.path).await? {
                self.pzxid = 0;
                self.watch(watcher, None);
                return Ok(Vec::new());
            }
        }
    }

    fn watch(&self, watcher: OneshotWatcher, name: Option<String>) {
        self.changes.push(Box::pin(watcher.changed().map(|_| name)));
    }

    /// Waits until something has changed. `None`: the connection was lost.
    pub(super) async fn changed(&mut self) -> Option<()> {
        let link = self.link.clone();
        let changes = &mut self.changes;
        let came = link.notified(async {
            let mut came = vec![changes.next().await?];
            while let Some(Some(change)) = changes.next().now_or_never() {
                came.push(change);
            }
            Some(came)
        });
        for change in came.await?? {
            match change {
                Some(name) => drop(self.known.remove(&name)),
                None => self.names = None,
            }
        }
        Some(())
    }
}

/// Reads a service once.
pub(super) async fn read(
    link: &ServerConnection,
    layout: Layout,
    service: &str,
    path: &str,
) -> Result<(Vec<Instance>, Version), Reason> {
    let (mut names, parent) = match link.client.get_children(path).await {
        Err(Reason::NoNode) => return Ok((Vec::new(), Version(0))),
        found => found?,
    };
    names.retain(|name| layout.id(name).is_some());
    let requests: Vec<_> = names.iter().map(|name| link.client.get_data(&format!("{path}/{name}"))).collect();
    let (mut found, mut changes) = (Vec::new(), Vec::new());
    for (name, answer) in names.iter().zip(requests) {
        match answer.await {
            Ok((data, stat)) => {
                changes.push(stat.mzxid);
                found.extend(layout.read(service, name, &data, &stat));
            }
            Err(Reason::NoNode) => {}
            Err(reason) => return Err(reason),
        }
    }
    Ok((newest_first(found), version(parent.pzxid, changes.into_iter())))
}

fn version(pzxid: i64, changes: impl Iterator<Item = i64>) -> Version {
    Version(changes.fold(pzxid, i64::max) as u64)
}

/// Of two with one ID the newer one counts, which is the first: the other one's process has ended.
fn newest_first(mut found: Vec<Instance>) -> Vec<Instance> {
    found.sort_by_key(|instance| Reverse(instance.created));
    found
}
