//! Tidings and chitchat behind one interface.

use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, DeletionStatus, ProtocolVersion, VersionedValue,
    spawn_chitchat,
};
use tidings_core::Config;
use tidings_tokio::{Handle, Options};
use tokio::sync::watch;

use crate::Result;
use crate::member::STATUS;

pub enum System {
    Tidings,
    /// chitchat with this gossip interval.
    Chitchat(Duration),
}

impl FromStr for System {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        match text.strip_prefix("chitchat-").map(str::parse) {
            Some(Ok(ms @ 1..)) => Ok(System::Chitchat(Duration::from_millis(ms))),
            None if text == "tidings" => Ok(System::Tidings),
            _ => Err(format!("unknown system `{text}`; use `tidings` or `chitchat-MILLISECONDS`")),
        }
    }
}

pub trait Node {
    /// Shortens the untimed setup by inserting an owner's properties directly. By default, they arrive after the join.
    async fn preload(&self, _owner: usize, _properties: impl Iterator<Item = (String, String)>) {}

    async fn join(&self, seed: usize) -> Result<()>;

    async fn set(&self, key: &str, value: &str) -> Result<()>;

    /// An upper bound on the number of properties that the node has, which is cheap enough to poll.
    async fn count(&self) -> usize;

    /// Whether the node has these keys and values of these owners. The node receives nothing during the comparison.
    async fn has_all<P>(&self, expected: impl IntoIterator<Item = (usize, P)>) -> bool
    where
        P: IntoIterator<Item = (String, String)>;

    /// Waits until a member's [`STATUS`] may have changed.
    async fn changed(&mut self) -> Result<()>;
}

fn name(index: usize) -> String {
    format!("indexer-{index}")
}

/// All ports are free in the benchmark's network namespace.
fn address(index: usize) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 20_000 + index as u16).into()
}

pub struct Tidings {
    handle: Handle,
    changes: watch::Receiver<()>,
}

impl Tidings {
    pub fn start(index: usize) -> Result<Self> {
        let mut config = Config::lan(name(index), address(index));
        config.registry.enabled = true;
        let handle = tidings_tokio::spawn(config, Options::default())?;
        Ok(Tidings { changes: handle.changes(), handle })
    }
}

impl Node for Tidings {
    async fn join(&self, seed: usize) -> Result<()> {
        if address(seed) != self.handle.local_addr() {
            self.handle.join(vec![address(seed).to_string()], false).await?;
        }
        Ok(())
    }

    async fn set(&self, key: &str, value: &str) -> Result<()> {
        Ok(self.handle.set_property(key, value).await?)
    }

    async fn count(&self) -> usize {
        self.handle.registry().records().len()
    }

    async fn has_all<P>(&self, expected: impl IntoIterator<Item = (usize, P)>) -> bool
    where
        P: IntoIterator<Item = (String, String)>,
    {
        expected.into_iter().all(|(owner, properties)| {
            let owner = name(owner);
            properties.into_iter().all(|(key, value)| self.handle.property(&owner, &key) == Some(value))
        })
    }

    async fn changed(&mut self) -> Result<()> {
        Ok(self.changes.changed().await?)
    }
}

pub struct Chitchat {
    handle: ChitchatHandle,
    changes: watch::Receiver<()>,
}

fn chitchat_id(index: usize) -> ChitchatId {
    ChitchatId::new(name(index), 1, address(index))
}

impl Chitchat {
    pub async fn start(index: usize, gossip_interval: Duration) -> Result<Self> {
        // The gossip timers of a real cluster are not in phase.
        tokio::time::sleep(gossip_interval.mul_f64(rand::random_range(0.0..0.2))).await;
        let config = ChitchatConfig {
            chitchat_id: chitchat_id(index),
            cluster_id: "bench".to_owned(),
            gossip_interval,
            listen_addr: address(index),
            // With seeds, the member would begin to replicate before the measurement starts.
            seed_nodes: Vec::new(),
            failure_detector_config: Default::default(),
            marked_for_deletion_grace_period: Duration::from_secs(3600),
            catchup_callback: None,
            extra_liveness_predicate: None,
            protocol_version: ProtocolVersion::V1,
        };
        let handle = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
        let (sender, changes) = watch::channel(());
        handle.chitchat().lock().await.subscribe_event(STATUS, move |_| sender.send_replace(())).forever();
        Ok(Chitchat { handle, changes })
    }
}

impl Node for Chitchat {
    async fn preload(&self, owner: usize, properties: impl Iterator<Item = (String, String)>) {
        let entries: Vec<_> = properties
            .zip(1..)
            .map(|((key, value), version)| {
                (key, VersionedValue { value, version, status: DeletionStatus::Set })
            })
            .collect();
        let max_version = entries.len() as u64;
        let mut chat = self.handle.chitchat().lock_owned().await;
        chat.reset_node_state_if_update(&chitchat_id(owner), entries.into_iter(), max_version, 0);
    }

    async fn join(&self, seed: usize) -> Result<()> {
        // Retries in case a datagram is lost.
        while self.handle.with_chitchat(|chat| chat.node_state(&chitchat_id(seed)).is_none()).await {
            self.handle.gossip(address(seed))?;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    async fn set(&self, key: &str, value: &str) -> Result<()> {
        self.handle.with_chitchat(|chat| chat.self_node_state().set(key, value)).await;
        Ok(())
    }

    async fn count(&self) -> usize {
        // Each write takes one version number. `num_key_values` would scan all keys.
        let chat = self.handle.chitchat().lock_owned().await;
        chat.node_states().values().map(|state| state.max_version() as usize).sum()
    }

    async fn has_all<P>(&self, expected: impl IntoIterator<Item = (usize, P)>) -> bool
    where
        P: IntoIterator<Item = (String, String)>,
    {
        let chat = self.handle.chitchat().lock_owned().await;
        expected.into_iter().all(|(owner, properties)| {
            let Some(state) = chat.node_state(&chitchat_id(owner)) else { return false };
            properties.into_iter().all(|(key, value)| state.get(&key) == Some(&value))
        })
    }

    async fn changed(&mut self) -> Result<()> {
        Ok(self.changes.changed().await?)
    }
}
