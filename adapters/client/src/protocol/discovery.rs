//! Apps and routers: what the agent Blued added to the protocol
//! (`adapters/agent/docs/control.md#commands`).

use bytes::Bytes;

use super::message::messages;
use super::value::Element;

messages! {
    /// An application that registered with an agent as a provider or consumer of services. Applications register
    /// through an optional REST API that emulates Blued, a service discovery agent based on Serf.
    pub struct MicroApp {
        /// The application's address. It can be any string, but is usually a URL.
        addr: String = "Addr" @ 0,
        /// The names of the services that the application uses.
        consumers: Vec<String> = "Consumers" @ 2,
        /// The names of the services that the application provides.
        providers: Vec<String> = "Providers" @ 1,
    }

    /// A routing table entry: a service name and the addresses of the [`MicroApp`]s that provide the service.
    pub struct Router {
        /// The addresses of the service's providers.
        addrs: Vec<RouterAddr> = "Addrs" @ 1,
        /// A 16-byte checksum for detecting changes to `addrs`. It is computed by taking the MD5 digest of each address
        /// and adding the digests byte by byte.
        checksum: Bytes = "Checksum" @ 2,
        /// The service's name.
        service: String = "Service" @ 0,
    }

    /// The address of one provider of a service in a [`Router`].
    pub struct RouterAddr {
        /// The address that the application registered.
        addr: String = "Addr" @ 1,
        /// The name of the cluster member whose agent announced the application's address to the cluster.
        node: String = "Node" @ 0,
    }
}

impl Element for MicroApp {
    const BYTES_MIN: Option<usize> = Some(4);
}

impl Element for Router {
    const BYTES_MIN: Option<usize> = Some(4);
}

impl Element for RouterAddr {
    const BYTES_MIN: Option<usize> = Some(4);
}
