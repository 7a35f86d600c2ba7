//! ZooKeeper: `zookeeper://a:2181,b:2181/PREFIX`, and the one behind an Exhibitor.
//!
//! An instance is an ephemeral node. There is one session per TTL, since a candidate must not expire earlier than its
//! TTL, nor a service later.

mod children;
mod cleanup;
mod elections;
mod layout;
mod servers;
mod session;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::RwLock;
use tokio::time::{Instant, timeout_at};
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, Error as Reason, MultiWriteResult, Permission};

use self::children::Children;
use self::cleanup::{DeleteOnDrop, Node};
use self::layout::Layout;
use self::servers::Servers;
pub(super) use self::servers::with_port;
use self::session::{ServerConnection, Session};
use super::turns::Turns;
use super::{Boxed, Elections, Lease, Store, Version};
use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::discovery::instance::Instance;

/// How long a read waits for a change.
const WAIT: Duration = Duration::from_secs(55);
/// Time-out of a session that only reads.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Attempts at a write that conflicts with other clients.
const ATTEMPTS: usize = 5;
/// Maximum concurrent writes of instances. A write that times out has to be looked for and repeated or deleted.
const WRITES_MAX: usize = 16;

/// A ZooKeeper of version 3.5.3 or newer.
pub(crate) struct ZooKeeper {
    servers: Arc<Servers>,
    layout: Layout,
    /// Empty, or with a slash in front.
    prefix: String,
    /// For the nodes that this client creates.
    acls: Vec<Acl>,
    /// By time-out.
    sessions: Mutex<BTreeMap<Duration, Arc<Session>>>,
    /// Services that are being watched.
    watched: Mutex<HashMap<String, Children>>,
    /// Held exclusively while a registration takes over the node of an older one, and shared during removals. Otherwise the
    /// older registration could delete the node before the response to the takeover arrives.
    handover: RwLock<()>,
    writes: Turns,
}

impl ZooKeeper {
    /// The ZooKeeper at a URL. It does not connect yet.
    pub(crate) fn open(mut address: Address) -> Result<ZooKeeper, Error> {
        let layout = Layout::parse(address.take("layout").as_deref())?;
        let prefix = if address.scheme == "exhibitor" {
            let prefix = address.take("prefix").unwrap_or_default();
            address.done(&["prefix", "layout"])?;
            prefix
        } else {
            address.done(&["layout"])?;
            address.path.clone()
        };
        let parts = prefix.split('/').filter(|part| !part.is_empty());
        let prefix: String = parts.map(|part| format!("/{part}")).collect();
        path("the prefix", &prefix)?;
        let mut acls = vec![Acl::new(Permission::ALL, AuthId::anyone())];
        if !address.user.is_empty() {
            acls = vec![
                Acl::new(Permission::ALL, AuthId::authed()),
                Acl::new(Permission::READ, AuthId::anyone()),
            ];
        }
        let servers = Arc::new(Servers::of(&address)?);
        let (sessions, watched) = (Mutex::default(), Mutex::default());
        let (handover, writes) = (RwLock::default(), Turns::new(WRITES_MAX));
        Ok(ZooKeeper { servers, layout, prefix, acls, sessions, watched, handover, writes })
    }

    /// The session for a TTL.
    fn session(&self, ttl: Duration) -> Arc<Session> {
        let mut sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.entry(ttl).or_insert_with(|| Session::new(self.servers.clone(), ttl)).clone()
    }

    /// A connection for reads: that of the session with the longest time-out.
    async fn reader(&self) -> Result<Arc<ServerConnection>, Error> {
        let any = {
            let sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
            sessions.values().next_back().cloned()
        };
        any.unwrap_or_else(|| self.session(TIMEOUT)).link().await
    }

    /// The lease of a node, for a registration; 0: for a candidate.
    fn lease(ttl: Duration, link: &ServerConnection, registration: u64, path: &str) -> Lease {
        Lease::new(format!("{} {} {registration} {path}", ttl.as_nanos(), link.id()))
    }

    /// The session of a lease, its number then, and the path of the node.
    fn leased<'a>(&self, lease: &'a Lease) -> Option<(Arc<Session>, i64, &'a str)> {
        let [ttl, id, _, path] = lease.as_str().splitn(4, ' ').collect::<Vec<_>>()[..] else { return None };
        Some((self.session(Duration::from_nanos(ttl.parse().ok()?)), id.parse().ok()?, path))
    }

    /// Whether this program has registered another instance with the same ID since, which has the node now.
    fn is_handed_over(&self, lease: &Lease) -> bool {
        let Some((session, _, path)) = self.leased(lease) else { return false };
        Self::registration(lease).is_some_and(|own| session.is_handed_over(&self.key(path), own))
    }

    fn registration(lease: &Lease) -> Option<u64> {
        lease.as_str().split(' ').nth(2)?.parse().ok()
    }

    fn leased_node(&self, lease: &Lease) -> Option<(Arc<Session>, Node)> {
        let (session, id, path) = self.leased(lease)?;
        Some((
            session,
            Node { session: id, instance: self.key(path), path: path.to_owned(), is_numbered: false },
        ))
    }

    /// The connection of a lease and the path of its node, unless the session has ended.
    async fn held<'a>(&self, lease: &'a Lease) -> Result<(Arc<ServerConnection>, &'a str), Error> {
        let (session, id, path) = self.leased(lease).ok_or(Error::Gone)?;
        let link = session.link().await?;
        if link.id() == id { Ok((link, path)) } else { Err(Error::Gone) }
    }

    /// Confirms that a node of this session is there.
    ///
    /// The check is a transaction that changes nothing and fires no watch. It needs a quorum, whereas a partitioned
    /// server would still answer a read.
    async fn confirm(&self, lease: &Lease) -> Result<(), Error> {
        let (link, path) = self.held(lease).await?;
        let mut check = link.client.new_multi_writer();
        check.add_check_version(path, -1).map_err(|reason| self.servers.error(path, reason))?;
        let (checked, stat) = (check.commit(), link.client.check_stat(path));
        match checked.await.map_err(Reason::from) {
            Ok(_) => {}
            Err(Reason::NoNode) => return Err(Error::Gone),
            Err(reason) => return Err(self.servers.error(path, reason)),
        }
        let stat = stat.await.map_err(|reason| self.servers.error(path, reason))?;
        // Another session may have replaced the node.
        if stat.is_some_and(|stat| stat.ephemeral_owner == link.id()) { Ok(()) } else { Err(Error::Gone) }
    }

    /// Whether another program has a node for the instance of a lease.
    async fn is_replaced(&self, lease: &Lease) -> Result<bool, Error> {
        let Some((session, old, path)) = self.leased(lease) else { return Ok(false) };
        let Some((parent, node)) = path.rsplit_once('/') else { return Ok(false) };
        let (link, id) = (session.link().await?, self.layout.id(node));
        let failed = |reason| self.servers.error(parent, reason);
        let names = match link.client.list_children(parent).await {
            Err(Reason::NoNode) => return Ok(false),
            names => names.map_err(failed)?,
        };
        for name in names.iter().filter(|name| self.layout.id(name) == id) {
            let stat = link.client.check_stat(&format!("{parent}/{name}")).await.map_err(failed)?;
            // One of our own may be left from a lost response.
            if stat.is_some_and(|stat| ![0, old, link.id()].contains(&stat.ephemeral_owner)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn delete(&self, lease: &Lease) -> Result<(), Error> {
        let Some((session, node)) = self.leased_node(lease) else { return Ok(()) };
        // An earlier attempt has timed out. On a slow server, more attempts would only queue up and time out too.
        if node.is_queued(&session) {
            session.link().await?;
            node.dequeued(&session).await;
            return Ok(());
        }
        let guard = DeleteOnDrop::new(&session, node.clone());
        let link = session.link().await?;
        guard.delete(&link).await.map_err(|reason| self.servers.error(&node.path, reason))
    }

    /// Creates a node and deletes `replaced` in one transaction. Returns the path.
    async fn create(
        &self,
        link: &ServerConnection,
        path: &str,
        data: &[u8],
        mode: CreateMode,
        replaced: &[String],
    ) -> Result<String, Reason> {
        let mut writer = link.client.new_multi_writer();
        for old in replaced {
            writer.add_delete(old, None)?;
        }
        writer.add_create(path, data, &mode.with_acls(Acls::new(&self.acls)))?;
        let done = writer.commit().await?;
        let made = done.into_iter().find_map(|done| match done {
            MultiWriteResult::Create { path, .. } => Some(path),
            _ => None,
        });
        Ok(made.unwrap_or_else(|| path.to_owned()))
    }

    /// Creates the container node of a service or an election, which the server deletes once it is empty.
    async fn make(&self, link: &ServerConnection, parent: &str) -> Result<(), Error> {
        let made = link.client.mkdir(parent, &CreateMode::Container.with_acls(Acls::new(&self.acls))).await;
        made.map_err(|reason| self.servers.error(parent, reason))
    }

    async fn write(&self, instance: &Instance, ttl: Duration) -> Result<Lease, Error> {
        let session = self.session(ttl);
        let link = session.link().await?;
        let _turn = self.writes.take(&self.servers.name, Some(ttl)).await?;
        let lease = |path: &str| Self::lease(ttl, &link, instance.registration, path);
        let parent = self.path(&instance.service);
        let (key, data) = (format!("{parent}/{}", instance.id), self.layout.write(instance));
        let failed = |reason| self.servers.error(&key, reason);
        let is_handover = session.is_handed_over(&key, instance.registration);
        let _handover = if is_handover { Some(self.handover.write().await) } else { None };
        // An earlier attempt may have succeeded without an answer.
        let attempt = session.pending_deletes().take(link.id(), &key);
        let attempt = attempt.map(|node| DeleteOnDrop::new(&session, node));
        if let Some(attempt) = &attempt
            && let Some(path) = attempt.find(&link).await.map_err(failed)?
        {
            session.set_node(&key, &path, instance.registration);
        }
        // Update the existing node, so that clients see one change and it keeps its age.
        if let Some(path) = session.node(&key) {
            let written = link.client.set_data(&path, &data, None).await;
            if let (Some(attempt), Ok(_) | Err(Reason::NoNode)) = (attempt, &written) {
                attempt.keep();
            }
            match written {
                Ok(_) => {
                    session.set_node(&key, &path, instance.registration);
                    return Ok(lease(&path));
                }
                Err(Reason::NoNode) => {}
                Err(reason) => return Err(self.servers.write_error(&key, &data, reason)),
            }
        }
        let (name, mode) = self.layout.node(&instance.id);
        let path = format!("{parent}/{name}");
        let is_numbered = mode == CreateMode::EphemeralSequential;
        // Those that an earlier process has left.
        let mut earlier = Vec::new();
        if is_numbered {
            let taken = session.take_earlier(&link, self.layout, &parent, &instance.id).await;
            earlier = taken.map_err(failed)?;
        }
        session.set_node(&key, &path, instance.registration);
        let node = Node { session: link.id(), instance: key.clone(), path: path.clone(), is_numbered };
        let guard = DeleteOnDrop::new(&session, node);
        for _ in 0..ATTEMPTS {
            match self.create(&link, &path, &data, mode, &earlier).await {
                Ok(path) => {
                    session.set_node(&key, &path, instance.registration);
                    guard.keep();
                    return Ok(lease(&path));
                }
                Err(Reason::NodeExists) => earlier = vec![path.clone()],
                // The node to replace has expired, or the parent does not exist yet.
                Err(Reason::NoNode) => {
                    earlier.clear();
                    self.make(&link, &parent).await?;
                }
                Err(reason) => return Err(self.servers.write_error(&key, &data, reason)),
            }
        }
        Err(self.servers.unreachable(&format!(
            "gave up after several attempts, because other clients kept changing {key}"
        )))
    }

    async fn watch(&self, service: &str, after: Version) -> Result<(Vec<Instance>, Version), Error> {
        let link = self.reader().await?;
        let path = self.path(service);
        let failed = |reason| self.servers.error(&path, reason);
        let end = Instant::now() + WAIT;
        let known = self.watched().remove(service).filter(|known| known.is_on(&link));
        let mut children = known.unwrap_or_else(|| Children::new(link, self.layout, service, path.clone()));
        loop {
            children.refresh().await.map_err(failed)?;
            if children.version() != after {
                break;
            }
            match timeout_at(end, children.changed()).await {
                Ok(Some(())) => {}
                Ok(None) => return Err(self.servers.unreachable("the connection was lost")),
                Err(_) => break,
            }
        }
        let found = (children.instances(), children.version());
        self.watched().insert(service.to_owned(), children);
        Ok(found)
    }

    fn watched(&self) -> std::sync::MutexGuard<'_, HashMap<String, Children>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    /// The session's key for the instance in a node.
    fn key(&self, path: &str) -> String {
        let id = path.rsplit_once('/').and_then(|(parent, name)| Some((parent, self.layout.id(name)?)));
        id.map(|(parent, id)| format!("{parent}/{id}")).unwrap_or_default()
    }
}

impl Store for ZooKeeper {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.write(instance, ttl))
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            if self.is_handed_over(lease) {
                return Err(Error::Replaced);
            }
            match self.confirm(lease).await {
                Err(Error::Gone) if self.is_replaced(lease).await? => Err(Error::Replaced),
                confirmed => confirmed,
            }
        })
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let Some((session, node)) = self.leased_node(lease) else { return Ok(()) };
            // The caller may time out during the wait, and never try again.
            let guard = DeleteOnDrop::new(&session, node).unless_handed_over(Self::registration(lease));
            let _no_handover = self.handover.read().await;
            guard.keep();
            if self.is_handed_over(lease) { Ok(()) } else { self.delete(lease).await }
        })
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(async move {
            if let Some(after) = after {
                return self.watch(service, after).await;
            }
            let (link, path) = (self.reader().await?, self.path(service));
            let read = children::read(&link, self.layout, service, &path).await;
            read.map_err(|reason| self.servers.error(&path, reason))
        })
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        Box::pin(async move {
            let link = self.reader().await?;
            let root = if self.prefix.is_empty() { "/" } else { &self.prefix };
            let failed = |reason| self.servers.error(root, reason);
            let names = match link.client.list_children(root).await {
                Err(Reason::NoNode) => return Ok(Vec::new()),
                names => names.map_err(failed)?,
            };
            let paths: Vec<String> = names.iter().map(|name| self.path(name)).collect();
            let requests: Vec<_> = paths.iter().map(|path| link.client.list_children(path)).collect();
            let mut services = Vec::new();
            for (name, answer) in names.into_iter().zip(requests) {
                let nodes = match answer.await {
                    // Deleted meanwhile, or not readable by this client.
                    Err(Reason::NoNode | Reason::NoAuth) => continue,
                    nodes => nodes.map_err(failed)?,
                };
                let is_own = self.prefix.is_empty() && name == "zookeeper";
                if !is_own && nodes.iter().any(|node| self.layout.id(node).is_some()) {
                    services.push(name);
                }
            }
            services.sort();
            Ok(services)
        })
    }

    fn ballots(&self) -> Option<&dyn Elections> {
        Some(self)
    }

    fn check(&self, instance: &Instance) -> Result<(), Error> {
        if self.layout == Layout::Curator {
            instance.check_unweighted("curator")?;
        }
        path("the service name", &format!("/{}", instance.service))?;
        path("the instance ID", &format!("/{}", instance.id))?;
        Servers::check_size("the instance record", &self.layout.write(instance))
    }

    fn address(&self) -> Option<String> {
        self.servers.first()
    }
}

/// Checks that ZooKeeper can have nodes with these names.
fn path(what: &str, path: &str) -> Result<(), Error> {
    let is_refused =
        |c: &char| matches!(c, '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..);
    if let Some(c) = path.chars().find(is_refused) {
        return Err(Error::Invalid(format!(
            "{what} contains {c:?}, which ZooKeeper does not allow in node names"
        )));
    }
    if path.split('/').any(|part| part == "." || part == "..") {
        return Err(Error::Invalid(format!(
            "{what} {path:?} is invalid: ZooKeeper does not allow '.' or '..' as a path segment"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_removal_that_times_out_behind_a_handover_queues_its_node_unless_that_was_taken_over() {
        for (owner, is_queued) in [(1, true), (2, false)] {
            let silent = TcpListener::bind("127.0.0.1:0").unwrap();
            let url = format!("zookeeper://{}/apps", silent.local_addr().unwrap());
            let store = ZooKeeper::open(Address::parse(&url).unwrap()).unwrap();
            let path = format!("/apps/web/{}0000000001", store.layout.node("a").0);
            let lease = Lease::new(format!("{} 7 1 {path}", TIMEOUT.as_nanos()));
            let (session, node) = store.leased_node(&lease).unwrap();
            session.set_node(&node.instance, &path, 1);

            let _handover = store.handover.write().await;
            let removal = timeout(TIMEOUT, store.remove(&lease));
            let takeover = async { session.set_node(&node.instance, &path, owner) };
            assert!(tokio::join!(biased; removal, takeover).0.is_err());
            assert_eq!(node.is_queued(&session), is_queued, "owner {owner}");
            assert_eq!(session.node(&node.instance).is_none(), is_queued, "owner {owner}");
        }
    }
}
