//! A cluster member and its attributes: identity, state, status and protocol versions.

use alloc::sync::Arc;
use core::fmt;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::collections::hash;
use crate::collections::trie::Record;
use crate::interface::lamport::LamportTime;
use crate::members::meta::{
    forwards_batches, has_fast_detection, is_on_rings, is_without, keeps_registry, takes_requests,
};
use crate::members::tags::Tags;

pub use crate::wire::member::{Incarnation, State, Status, Versions};

/// The name, address, tags and protocol versions that a member advertises. An identity is immutable, so copies of the
/// member list can share it.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// Cached hash of the other fields, so that a change of state need not rehash them.
    digest: u64,
    /// The member's name, which is unique in the cluster.
    pub name: Arc<str>,
    /// The member's gossip address.
    pub addr: SocketAddr,
    /// The member's raw metadata, at most 512 bytes: its encoded tags, followed by any Tidings feature flags.
    pub meta: Bytes,
    /// The protocol versions that the member supports and uses.
    pub versions: Versions,
    /// Whether the meta has the registry marker.
    registry: bool,
    /// Whether the meta has the marker of ring gossip.
    rings: bool,
    /// Whether the meta has the marker of fast failure detection.
    fast_detection: bool,
    /// Whether the meta has the marker of batched catalog changes.
    pub(crate) batches: bool,
    /// Hash of the name that determines its ring positions, the same at all members.
    pub(crate) ring_hash: u64,
}

impl Identity {
    /// Creates an identity. `meta` is the member's raw metadata: its encoded tags, followed by flags for the Tidings
    /// features that it supports.
    #[must_use]
    pub fn new(name: Arc<str>, addr: SocketAddr, meta: Bytes, versions: Versions) -> Self {
        let mut digest = hash::bytes(0, name.as_bytes());
        digest = hash::mix(digest, hash::bytes(1, &meta));
        // The address family counts too: 0 for IPv4, 1 for IPv6.
        let (family, [high, low], scope) = match addr {
            SocketAddr::V4(v4) => (0, [0, u64::from(v4.ip().to_bits())], 0),
            SocketAddr::V6(v6) => {
                let ip = v6.ip().to_bits();
                (1, [(ip >> 64) as u64, ip as u64], u64::from(v6.scope_id()) << 32 | u64::from(v6.flowinfo()))
            }
        };
        let [a, b, c, d, e, f] = versions.to_bytes();
        let small = u64::from_le_bytes([a, b, c, d, e, f, 0, family]);
        for word in [high, low, scope, u64::from(addr.port()), small] {
            digest = hash::mix(digest, word);
        }
        let (registry, rings) = (keeps_registry(&meta), is_on_rings(&meta));
        let ring_hash = hash::bytes(2, name.as_bytes());
        let fast_detection = rings && has_fast_detection(&meta);
        let batches = registry && forwards_batches(&meta);
        Identity { digest, name, addr, meta, versions, registry, rings, fast_detection, batches, ring_hash }
    }

    /// Decodes and returns the member's tags.
    #[must_use]
    pub fn tags(&self) -> Tags {
        Tags::decode(&self.meta)
    }

    /// Returns whether the member advertises that it runs a service registry compatible with this node's.
    #[must_use]
    pub const fn keeps_registry(&self) -> bool {
        self.registry
    }

    /// Returns whether the member takes part in [ring gossip](crate::config::Gossip::rings), which sends updates to
    /// neighbors on hash rings instead of to random members.
    #[must_use]
    pub const fn on_rings(&self) -> bool {
        self.rings
    }

    /// Returns whether the member accepts [requests](crate::config::Requests) from other members.
    #[must_use]
    pub fn takes_requests(&self) -> bool {
        self.registry && takes_requests(&self.meta)
    }

    /// Returns whether the member definitely runs no service registry.
    ///
    /// This is not simply the opposite of [`keeps_registry`](Self::keeps_registry). A member advertises its registry
    /// with a flag that shares the 512 bytes of [`meta`](Self::meta) with its tags. If the tags leave no room for the
    /// flag, there is no way to tell, and both methods return `false`.
    #[must_use]
    pub fn lacks_registry(&self) -> bool {
        !self.registry && is_without(&self.meta)
    }
}

/// Formats the values passed to [`Identity::new`], omitting derived fields.
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity")
            .field("digest", &self.digest)
            .field("name", &self.name)
            .field("addr", &self.addr)
            .field("meta", &self.meta)
            .field("versions", &self.versions)
            .finish()
    }
}

/// A cluster member as this node sees it: the member's name, address and tags, and whether it is alive.
///
/// Equality compares all fields, not just the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub(crate) identity: Arc<Identity>,
    /// Keyed hash of the name: its position in the view.
    pub(crate) hash: u64,
    pub(crate) status_ltime: LamportTime,
    pub(crate) incarnation: Incarnation,
    pub(crate) state: State,
    pub(crate) status: Status,
}

impl Member {
    /// Whether the member is alive or suspect, and takes part in ring gossip.
    pub(crate) fn is_on_rings(&self) -> bool {
        self.live() && self.identity.on_rings()
    }

    pub(crate) const fn has_departed(&self) -> bool {
        matches!(self.status, Status::Failed | Status::Left)
    }

    /// Whether the catalog shows the member, which it does even after a failure.
    pub(crate) const fn is_in_catalog(&self) -> bool {
        !matches!(self.status, Status::None | Status::Left)
    }

    /// Whether the catalog shows the external nodes that the member has registered.
    pub(crate) fn can_own_nodes(&self) -> bool {
        self.is_in_catalog() && !self.identity.lacks_registry()
    }

    /// Returns the member's name, which is unique in the cluster.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.identity.name
    }

    /// Returns the member's gossip address.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.identity.addr
    }

    /// Returns the name, address, tags and protocol versions that the member advertises.
    #[must_use]
    pub fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// Returns the member's state in the SWIM failure detector. Most applications should use [`status`](Self::status)
    /// instead.
    #[must_use]
    pub const fn state(&self) -> State {
        self.state
    }

    /// Returns the member's status, such as alive, left or failed.
    #[must_use]
    pub const fn status(&self) -> Status {
        self.status
    }

    /// Returns the member's latest [`Incarnation`] number known to this node.
    #[must_use]
    pub const fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns the Lamport time of the member's latest known join or leave announcement.
    #[must_use]
    pub const fn status_ltime(&self) -> LamportTime {
        self.status_ltime
    }

    /// The status time to send in a push/pull. The receiver applies it as a join intent, so the time of a pending leave
    /// would make it ignore the leave intent, and report a failure.
    pub(crate) fn pushed_ltime(&self) -> LamportTime {
        LamportTime(self.status_ltime.0.saturating_sub(u64::from(self.status == Status::Leaving)))
    }

    /// Decodes and returns the member's tags.
    #[must_use]
    pub fn tags(&self) -> Tags {
        self.identity.tags()
    }

    /// Whether it is alive or suspect, and takes part in fast failure detection.
    pub(crate) fn has_fast_detection(&self) -> bool {
        self.live() && self.identity.fast_detection
    }
}

impl Record for Member {
    type Key = str;

    fn hash(&self) -> u64 {
        self.hash
    }

    fn key(&self) -> &str {
        &self.identity.name
    }

    fn digest(&self) -> u64 {
        let opinion = u64::from(self.incarnation) | (self.state as u64) << 32 | (self.status as u64) << 40;
        let digest = hash::mix(self.identity.digest, self.hash);
        hash::mix(hash::mix(digest, opinion), self.status_ltime.0)
    }

    /// Returns whether the member is alive or suspect.
    fn live(&self) -> bool {
        matches!(self.state, State::Alive | State::Suspect)
    }

    /// Returns whether the member is alive or suspect, and runs a registry.
    fn marked(&self) -> bool {
        self.live() && self.identity.keeps_registry()
    }
}
