//! A member as every view holds it.

use alloc::sync::Arc;
use core::fmt;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::hash;
use crate::lamport::LamportTime;
use crate::swim::table::meta::{has_fast_detection, is_on_rings, is_without, keeps_registry, takes_requests};
use crate::swim::table::tags::Tags;
use crate::trie::Record;

pub use crate::wire::member::{Incarnation, State, Status, Versions};

/// What a member says of itself: made by [`Identity::new`], immutable from then on, and shared by
/// all views that agree on it.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// Hash of all that follows, so that a change of state need not look at it again.
    digest: u64,
    /// Unique name.
    pub name: Arc<str>,
    /// Where its gossip port is.
    pub addr: SocketAddr,
    /// The encoded tags and whatever stands behind them, at most 512 bytes, relayed unchanged.
    pub meta: Bytes,
    /// Protocol versions.
    pub versions: Versions,
    /// Whether the meta says that it keeps a registry.
    registry: bool,
    /// Whether the meta says that it is told on the rings.
    rings: bool,
    /// Whether the meta has the marker of fast failure detection.
    fast_detection: bool,
    /// Where its places on the rings follow from, the same at all members.
    pub(crate) place: u64,
}

impl Identity {
    /// Puts together what a member says of itself.
    #[must_use]
    pub fn new(name: Arc<str>, addr: SocketAddr, meta: Bytes, versions: Versions) -> Self {
        let mut digest = hash::bytes(0, name.as_bytes());
        digest = hash::mix(digest, hash::bytes(1, &meta));
        // An address is told apart by its family as well: 0 and 1 stand for 4 and 6.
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
        let place = hash::bytes(2, name.as_bytes());
        let fast_detection = rings && has_fast_detection(&meta);
        Identity { digest, name, addr, meta, versions, registry, rings, fast_detection, place }
    }

    /// The tags, decoded.
    #[must_use]
    pub fn tags(&self) -> Tags {
        Tags::decode(&self.meta)
    }

    /// Whether it keeps a registry and understands ours.
    #[must_use]
    pub const fn keeps_registry(&self) -> bool {
        self.registry
    }

    /// Whether it is told [on the rings](crate::config::Gossip::rings).
    #[must_use]
    pub const fn on_rings(&self) -> bool {
        self.rings
    }

    /// Whether it takes [requests](crate::config::Requests) of other members.
    #[must_use]
    pub fn takes_requests(&self) -> bool {
        self.registry && takes_requests(&self.meta)
    }

    /// Whether it certainly keeps none. (Of some that do, the tags leave no room to say so.)
    #[must_use]
    pub fn lacks_registry(&self) -> bool {
        !self.registry && is_without(&self.meta)
    }
}

/// Shows what was given; the rest follows from it.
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

/// A member: who it is, and what is thought of it.
///
/// Two members are equal when everything a view records of them is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub(crate) identity: Arc<Identity>,
    /// Keyed hash of the name: the place in the view.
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

    /// Unique name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.identity.name
    }

    /// Where its gossip port is.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.identity.addr
    }

    /// What it says of itself.
    #[must_use]
    pub fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// What SWIM thinks of it.
    #[must_use]
    pub const fn state(&self) -> State {
        self.state
    }

    /// What the application should think of it.
    #[must_use]
    pub const fn status(&self) -> Status {
        self.status
    }

    /// The incarnation known.
    #[must_use]
    pub const fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// When its status last changed, on the member clock.
    #[must_use]
    pub const fn status_ltime(&self) -> LamportTime {
        self.status_ltime
    }

    /// The tags, decoded.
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

    /// Whether it is probed and gossiped to.
    fn live(&self) -> bool {
        matches!(self.state, State::Alive | State::Suspect)
    }

    /// Whether it is told what is new in the registry.
    fn marked(&self) -> bool {
        self.live() && self.identity.keeps_registry()
    }
}
