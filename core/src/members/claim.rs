//! Claims about members: decoded alive, suspect and dead messages.

use alloc::sync::Arc;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::members::member::{Identity, Incarnation, Member, Versions};
use crate::wire::message::Flag;

/// A claim that a member lives, with every default filled in.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AliveClaim<'a> {
    pub(crate) name: &'a str,
    pub(crate) addr: SocketAddr,
    pub(crate) incarnation: Incarnation,
    pub(crate) meta: &'a [u8],
    pub(crate) versions: Versions,
    /// The member announces a restart.
    pub(crate) is_restarting: bool,
}

/// A claim that a member is suspect or dead or, from the member itself, has left.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accusation<'a> {
    pub(crate) node: &'a str,
    pub(crate) from: &'a str,
    pub(crate) incarnation: Incarnation,
    pub(crate) flag: Option<Flag>,
}

impl<'a> Accusation<'a> {
    pub(crate) const fn new(node: &'a str, from: &'a str, incarnation: Incarnation) -> Self {
        Accusation { node, from, incarnation, flag: None }
    }
}

impl AliveClaim<'_> {
    pub(crate) fn matches(&self, identity: &Identity) -> bool {
        identity.addr == self.addr && *identity.meta == *self.meta && identity.versions == self.versions
    }

    /// The identity claimed, sharing whatever is already held.
    pub(crate) fn identity(&self, known: Option<&Member>) -> Arc<Identity> {
        match known {
            Some(member) if self.matches(&member.identity) => member.identity.clone(),
            Some(member) => {
                let held = &member.identity;
                let meta = if *held.meta == *self.meta {
                    held.meta.clone()
                } else {
                    Bytes::copy_from_slice(self.meta)
                };
                Arc::new(Identity::new(held.name.clone(), self.addr, meta, self.versions))
            }
            None => {
                let meta = Bytes::copy_from_slice(self.meta);
                Arc::new(Identity::new(self.name.into(), self.addr, meta, self.versions))
            }
        }
    }
}
