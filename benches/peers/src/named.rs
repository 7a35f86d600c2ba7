//! Members of foca that have a name and an address, as ours have.

use std::net::SocketAddr;

use foca::Identity;
use serde::{Deserialize, Serialize};

use crate::node::{address, name};

/// The identity of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Named {
    addr: SocketAddr,
    name: String,
}

impl Named {
    /// The `i`-th member.
    #[must_use]
    pub fn nth(i: usize) -> Self {
        Named { addr: address(i), name: name(i) }
    }
}

impl Identity for Named {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.name < other.name
    }
}
