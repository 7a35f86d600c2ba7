//! Keeps a client that has no ACLs from bypassing those of its servers (`adapters/agent/docs/consul-mode.md#security`).

use crate::caller::Denied;
use crate::scope::Scope;

/// What a client in Consul mode knows about its servers. It matters only while the client has no ACLs itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerAcls {
    #[default]
    Off,
    Unknown,
    Enforced {
        /// The agent has served lookups and registrations without ACLs before, so refusing them would cause an outage.
        keeps_discovery: bool,
    },
}

impl ServerAcls {
    pub const ADVICE: &str = "Set acl.enabled = true on this agent, and reload it. If the servers no longer use ACLs, \
        delete server-acls.json from its data directory, and restart it";

    pub(crate) fn refuses(self, scope: Scope) -> bool {
        matches!(self, ServerAcls::Enforced { keeps_discovery } if !keeps_discovery || scope != Scope::Discovery)
    }

    pub(crate) fn refusal() -> Denied {
        Denied::Lacks(format!("the servers enforce ACLs, but this agent has none. {}", ServerAcls::ADVICE))
    }

    pub(crate) fn keyring_refusal() -> Denied {
        let reason =
            "this agent does not know yet whether its servers enforce ACLs; try again when it has joined one";
        Denied::Unavailable(reason.to_owned())
    }
}
