//! Finds the hosts that must not hold ACL records. Up to version 0.4.0, they would neither apply nor protect them.

use tidings_agent_access::announces_api;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_core::Status;
use tidings_tokio::Handle;

use crate::tracker::StoreTracker;
use crate::{StoreBackend, StoreError};

/// Another agent with direct access to the store.
pub struct Unready {
    host: String,
    /// It is known to lack the ACL API. Otherwise nothing is known about it.
    pub is_certain: bool,
}

impl From<Unready> for StoreError {
    fn from(Unready { host, .. }: Unready) -> StoreError {
        StoreError::Unprotected(format!(
            "cannot write ACLs, because {} has direct access to the store, and has not announced the ACL API. Run it with \
             Tidings 0.5.0 or later and api = true in 'access', or remove it with `tidings force-leave`",
            Quoted(&host)
        ))
    }
}

/// With etcd, this runs in time proportional to the number of members.
pub fn find_unready(node: &Handle, tracker: &StoreTracker, backend: &StoreBackend) -> Option<Unready> {
    let (view, registry) = (node.view(), &node.registry());
    let hosts = match backend {
        StoreBackend::Local(_) => return None,
        StoreBackend::Etcd(_) => {
            // Programs that embed the library announce nothing.
            let agents = view
                .iter()
                .filter(|it| it.status() != Status::Left && announces_api(registry, it.name()).is_some());
            agents.map(|it| it.name().to_owned()).collect()
        }
        StoreBackend::Replicated(replica) => {
            let replication = tracker.location().replication;
            let others = replication.iter().flat_map(|it| it.replicas.iter().chain(&it.spares));
            let alive = others.filter(|name| view.get(name).is_some_and(|it| it.status() == Status::Alive));
            Vec::from_iter(alive.cloned().chain(replica.status().voters))
        }
    };
    let unready = hosts.into_iter().filter(|host| host != view.local_name()).filter_map(|host| {
        let has_api = announces_api(registry, &host);
        (has_api != Some(true)).then_some(Unready { host, is_certain: has_api.is_some() })
    });
    unready.max_by_key(|it| it.is_certain)
}
