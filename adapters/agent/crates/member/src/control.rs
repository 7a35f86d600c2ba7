//! Commands to a running agent's node, used by the servers and at start-up. Each logs the same lines as Serf.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidings_agent_access::Gate;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_catalog::join_state::{JoinMethod, JoinState};
use tidings_agent_config::{SeedList, render_tags};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{files, task};
use tidings_agent_store::StoreBackend;
use tidings_agent_store::announce::HostedStore;
use tidings_agent_store::tracker::{DevStore, StoreTracker};
use tidings_core::{Command, CommandError, KeyCommand, KeyReport, QueryParams, RemovalReport};
use tidings_replica::{Departed, LeaveError};
use tidings_tokio::{Error, Handle, Joined, QueryStream};

/// A forced leave waits this long for a spare.
const FORCED_HANDOVER_TIME: Duration = Duration::from_secs(30);
const UNREPLACED: &str = "no spare has taken this voter's place, so the store tolerates one failure less. Start a spare, \
    and keep this agent's data until `tidings store status` exits with status 0";

/// What a leave has meant for a replicated store.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Left {
    /// A spare votes in this agent's place.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A shared handle that sends commands to the agent's node, and logs them.
#[derive(Clone)]
pub struct Control(Arc<Inner>);

struct Inner {
    node: Handle,
    log: Log,
    gate: Gate,
    join_state: Arc<JoinState>,
    store: StoreTracker,
    /// Weak, so that a leftover handle of a stopped agent does not keep its data directory locked.
    backend: OnceLock<Weak<StoreBackend>>,
    /// A leave only stops this agent, because it would remove the store.
    keeps_store: AtomicBool,
    tags_file: Option<PathBuf>,
    /// The current tags. The protocol version determines which of them other members see.
    tags: Mutex<BTreeMap<String, String>>,
    /// Serialises tag changes, so that the file and the node agree.
    tags_lock: tokio::sync::Mutex<()>,
}

impl Control {
    /// Wraps a running node that has these tags.
    #[must_use]
    pub fn new(
        node: Handle,
        log: Log,
        tags: BTreeMap<String, String>,
        tags_file: Option<PathBuf>,
    ) -> Control {
        let (tags, tags_lock) = (Mutex::new(tags), tokio::sync::Mutex::new(()));
        let gate = Gate::new(&node.config().name, log.clone());
        let (join_state, store, backend) = (Arc::default(), StoreTracker::default(), OnceLock::new());
        Control(Arc::new(Inner {
            node,
            log,
            gate,
            join_state,
            store,
            backend,
            keeps_store: false.into(),
            tags_file,
            tags,
            tags_lock,
        }))
    }

    /// The agent's access control. Its servers authorize their clients; these commands do not.
    #[doc(hidden)]
    pub fn gate(&self) -> &Gate {
        &self.0.gate
    }

    /// Whether the agent has found its cluster.
    #[doc(hidden)]
    pub fn join_state(&self) -> &Arc<JoinState> {
        &self.0.join_state
    }

    /// The state of the cluster's store.
    #[doc(hidden)]
    pub fn store(&self) -> &StoreTracker {
        &self.0.store
    }

    /// This agent's own backend, of any kind.
    #[doc(hidden)]
    pub fn backend(&self) -> Option<Arc<StoreBackend>> {
        self.0.backend.get()?.upgrade()
    }

    /// See [`StoreTracker::start`].
    #[doc(hidden)]
    pub fn track_store(
        &self,
        catalog: LiveCatalog,
        backend: Option<&Arc<StoreBackend>>,
        single: Option<HostedStore>,
        dev: Option<DevStore>,
        file: Option<PathBuf>,
    ) -> impl Future<Output = ()> + use<> {
        self.0.backend.get_or_init(|| backend.map(Arc::downgrade).unwrap_or_default());
        self.0.store.start(
            (catalog, Arc::clone(&self.0.join_state)),
            backend.map(|it| Arc::clone(it) as _),
            single,
            dev,
            file,
            self.0.log.clone(),
        )
    }

    /// The underlying node.
    pub fn node(&self) -> &Handle {
        &self.0.node
    }

    /// The agent's log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.0.log
    }

    /// This member's current tags.
    #[must_use]
    pub fn tags(&self) -> BTreeMap<String, String> {
        lock(&self.0.tags).clone()
    }

    /// Joins a cluster through any of these addresses. An empty list succeeds.
    ///
    /// # Errors
    /// The join failed at every address.
    pub async fn join(&self, addresses: Vec<String>, replay: bool) -> Result<Joined, Error> {
        self.join_by(JoinMethod::Command, SeedList::of_command(&addresses), replay).await
    }

    /// As [`join`](Self::join), and records the attempt under this method.
    #[doc(hidden)]
    pub async fn join_by(&self, method: JoinMethod, seeds: SeedList, replay: bool) -> Result<Joined, Error> {
        let log = &self.0.log;
        log.info("agent", format_args!("joining: [{}] replay: {replay}", seeds.valid.join(" ")));
        if seeds.valid.is_empty() && seeds.invalid.is_empty() {
            return Ok(Joined::default());
        }
        self.0.join_state.begin(method, seeds.valid.iter().cloned());
        let mut result = self.join_valid(seeds, replay).await;
        if let Err(Error::Command(CommandError::NameTaken { contacted, .. })) = &result {
            // As in Serf, the members vote on the name conflict, and the outcome is logged.
            let mut joined = Joined::default();
            joined.contacted = *contacted;
            result = Ok(joined);
        }
        self.0.join_state.finish(method, &result);
        match &result {
            Ok(joined) => {
                for failure in &joined.failures {
                    log.debug("memberlist", format_args!("{failure}"));
                }
                log.info("agent", format_args!("joined: {} nodes", joined.contacted));
            }
            Err(error) => log.warn("agent", format_args!("error joining: {error}")),
        }
        result
    }

    /// Passes only the valid addresses to the node, and adds the others to its failures.
    async fn join_valid(&self, seeds: SeedList, replay: bool) -> Result<Joined, Error> {
        if seeds.valid.is_empty() {
            return Err(CommandError::Join(seeds.invalid).into());
        }
        let mut result = self.0.node.join(seeds.valid, replay).await;
        if let Ok(Joined { failures, .. }) | Err(Error::Command(CommandError::Join(failures))) = &mut result {
            failures.extend(seeds.invalid);
        }
        result
    }

    /// Leaves gracefully. A voter of a replicated store first hands its place to a spare.
    ///
    /// # Errors
    /// A leave is already in progress, or the store cannot do without this voter.
    pub async fn leave(&self) -> Result<(), Error> {
        self.hand_over_and_leave(false).await.map(drop)
    }

    /// As [`leave`](Self::leave). With `force`, the agent leaves even if the store needs it.
    #[doc(hidden)]
    pub async fn hand_over_and_leave(&self, force: bool) -> Result<Left, Error> {
        if self.stops_instead_of_leaving() {
            let warning = Some("this server hosts the store, so it stops but remains a member".to_owned());
            return Ok(Left { replaced: false, warning });
        }
        let left = self.hand_over(force).await.map_err(|error| {
            let text = format!(
                "this replica of the store keeps running, because {error}. To leave anyway, use -force \
                 (over HTTP: ?force)"
            );
            self.0.log.warn("store", format_args!("Rejected a leave: {text}"));
            CommandError::Invalid(text)
        })?;
        self.leave_at_once().await.map(|()| left)
    }

    /// Gives this agent's vote to a spare, if it has one, and logs any risk that remains. With `force`, it cannot fail.
    #[doc(hidden)]
    pub async fn hand_over(&self, force: bool) -> Result<Left, LeaveError> {
        let backend = self.backend();
        let Some(replica) = backend.as_deref().and_then(StoreBackend::replicated) else {
            return Ok(Left::default());
        };
        let departed = task::select! {
            departed = replica.prepare_leave() => departed,
            () = tokio::time::sleep(FORCED_HANDOVER_TIME), if force => {
                Err(LeaveError::Failed("it took too long".to_owned()))
            }
        };
        let replaced = departed == Ok(Departed::Replaced);
        let warning = match departed {
            Ok(Departed::NotAVoter | Departed::Replaced) => None,
            Ok(Departed::Unreplaced) => Some(UNREPLACED.to_owned()),
            Err(error) if force => Some(format!("this replica has left although {error}")),
            Err(error) => return Err(error),
        };
        warning.iter().for_each(|text| self.0.log.warn("store", format_args!("Leaving: {text}")));
        Ok(Left { replaced, warning })
    }

    /// Keeps a leave from removing the store on this host. Consul's service units stop a server with `consul leave`.
    #[doc(hidden)]
    pub fn keep_store_on_leave(&self) {
        self.0.keeps_store.store(true, Ordering::Relaxed);
    }

    #[doc(hidden)]
    pub fn stops_instead_of_leaving(&self) -> bool {
        let (backend, name) = (self.backend(), &self.0.node.config().name);
        let replica = backend.as_deref().and_then(StoreBackend::replicated);
        self.0.keeps_store.load(Ordering::Relaxed) && self.0.store.hosts_needed_store()
            || replica.is_some_and(|it| it.is_only_server(name))
    }

    /// Leaves without asking the store's leader.
    #[doc(hidden)]
    pub async fn leave_at_once(&self) -> Result<(), Error> {
        self.0.log.info("agent", format_args!("requesting graceful leave from Serf"));
        self.0.store.leave().await;
        match self.0.node.leave().await {
            // The agent has left and must exit. As in Serf, unreachable peers do not make that fail.
            Err(error @ Error::Command(CommandError::LeaveUnconfirmed)) => {
                self.0.log.warn("agent", format_args!("{error}"));
                Ok(())
            }
            result => result,
        }
    }

    /// Marks a failed member as left. As in Serf, an unknown member is not an error.
    ///
    /// # Errors
    /// The broadcast timed out.
    pub async fn force_leave(&self, node: String, prune: bool) -> Result<(), Error> {
        let how = if prune { " (prune)" } else { "" };
        self.0.log.info("agent", format_args!("Force leaving node{how}: {node}"));
        self.0.store.force_leave(&node);
        let result = self.0.node.force_leave(node, prune).await;
        if let Err(error) = &result {
            self.0.log.warn("agent", format_args!("failed to remove node: {error}"));
        }
        match result {
            Err(Error::Command(CommandError::UnknownMember(_))) => Ok(()),
            result => result,
        }
    }

    /// Removes a member, and reports the status that the other members then have for it.
    ///
    /// # Errors
    /// No member knows the name, or too many removals are in progress.
    pub async fn remove(&self, node: String, prune: bool) -> Result<RemovalReport, Error> {
        let how = if prune { " (prune)" } else { "" };
        self.0.log.info("agent", format_args!("Force leaving node{how}: {node}"));
        self.0.store.force_leave(&node);
        let result = self.0.node.remove(node, prune).await;
        match &result {
            Ok(report) if report.is_settled() => {}
            Ok(report) => {
                let RemovalReport { node, agree, asked, .. } = report;
                self.0.log.warn(
                    "agent",
                    format_args!(
                        "only {agree} of {asked} members agree on the status of {node} after force-leave"
                    ),
                );
            }
            Err(error) => self.0.log.warn("agent", format_args!("failed to remove node: {error}")),
        }
        result
    }

    /// Sends a user event.
    ///
    /// # Errors
    /// The event is too large.
    pub async fn user_event(&self, name: String, payload: Bytes, coalesce: bool) -> Result<(), Error> {
        let shown = String::from_utf8_lossy(&payload);
        self.0.log.debug(
            "agent",
            format_args!("Requesting user event send: {name}. Coalesced: {coalesce}. Payload: {shown:?}"),
        );
        let result = self.0.node.user_event(name, payload, coalesce).await;
        result
            .inspect_err(|error| self.0.log.warn("agent", format_args!("failed to send user event: {error}")))
    }

    /// Sends a query to the cluster.
    ///
    /// # Errors
    /// The query is too large or its name is reserved.
    pub async fn query(&self, params: QueryParams) -> Result<QueryStream, Error> {
        let shown = String::from_utf8_lossy(&params.payload);
        self.0.log.debug("agent", format_args!("Requesting query send: {}. Payload: {shown:?}", params.name));
        let result = self.0.node.query(params).await;
        result.inspect_err(|error| {
            self.0.log.warn("agent", format_args!("failed to start user query: {error}"))
        })
    }

    /// Runs a keyring operation on all members.
    ///
    /// # Errors
    /// The operation failed on some member. The error contains the report.
    pub async fn keys(&self, command: KeyCommand) -> Result<KeyReport, Error> {
        let what = match &command {
            KeyCommand::Install(_) => "key installation",
            KeyCommand::Use(_) => "primary key change",
            KeyCommand::Remove(_) => "key removal",
            KeyCommand::List => "key listing",
        };
        self.0.log.info("agent", format_args!("Initiating {what}"));
        self.0.node.keys(command).await
    }

    /// Deletes and then sets tags of this member, and writes the tags file if there is one.
    ///
    /// # Errors
    /// The tags are too large, the broadcast timed out, or the file could not be written.
    pub async fn update_tags(&self, delete: &[String], set: BTreeMap<String, String>) -> Result<(), String> {
        let delete = delete.to_vec();
        self.change_tags(move |mut tags| {
            tags.retain(|key, _| !delete.contains(key));
            tags.extend(set);
            Some(tags)
        })
        .await
    }

    /// Replaces this member's tags if they differ, and writes the tags file if there is one.
    ///
    /// # Errors
    /// As for [`Control::update_tags`].
    pub async fn replace_tags(&self, tags: BTreeMap<String, String>) -> Result<(), String> {
        self.change_tags(move |before| (before != tags).then_some(tags)).await
    }

    /// Applies a change after all earlier ones. It runs in its own task, so that the node, the file and the cached tags
    /// stay consistent if the client disconnects.
    async fn change_tags(
        &self,
        change: impl FnOnce(BTreeMap<String, String>) -> Option<BTreeMap<String, String>> + Send + 'static,
    ) -> Result<(), String> {
        let control = self.clone();
        let changed = task::spawn(async move {
            let _guard = control.0.tags_lock.lock().await;
            match change(control.tags()) {
                Some(tags) => control.set_tags(tags).await,
                None => Ok(()),
            }
        });
        changed.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    async fn set_tags(&self, tags: BTreeMap<String, String>) -> Result<(), String> {
        let set = tags.clone().into_iter().collect();
        let command = Command::UpdateTags { delete: Vec::new(), set, replace: true };
        let result = self.0.node.command(command).await;
        // The change takes effect even if its broadcast times out.
        let in_force = matches!(&result, Ok(_) | Err(Error::Command(CommandError::UpdateTimedOut)));
        if in_force {
            lock(&self.0.tags).clone_from(&tags);
            self.write_tags(&tags).await?;
        }
        result.map(|_| ()).map_err(|error| error.to_string())
    }

    async fn write_tags(&self, tags: &BTreeMap<String, String>) -> Result<(), String> {
        let Some(path) = self.0.tags_file.clone() else { return Ok(()) };
        let text = render_tags(tags.iter().map(|(key, value)| (key.as_str(), value.as_str())));
        files::replace(path, text).await.map_err(|error| format!("failed to write tags file: {error}"))
    }
}
