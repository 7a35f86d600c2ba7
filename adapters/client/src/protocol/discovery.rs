//! Apps and routers: what the agent Blued added to the protocol
//! (`adapters/agent/docs/rpc.md#apps-and-routers`).

use bytes::Bytes;

use super::message::messages;
use super::value::Element;

messages! {
    /// An app that is registered at the agent.
    pub struct MicroApp {
        /// Where it is reached: any text, usually a URL.
        addr: String = "Addr" @ 0,
        /// The services it uses.
        consumers: Vec<String> = "Consumers" @ 2,
        /// The services it offers.
        providers: Vec<String> = "Providers" @ 1,
    }

    /// A service and its addresses.
    pub struct Router {
        /// The addresses it is at.
        addrs: Vec<RouterAddr> = "Addrs" @ 1,
        /// 16 bytes: the sum of the MD5 digests of the addresses, byte by byte.
        checksum: Bytes = "Checksum" @ 2,
        /// The service's name.
        service: String = "Service" @ 0,
    }

    /// An address of a service.
    pub struct RouterAddr {
        /// The address, as the app gave it.
        addr: String = "Addr" @ 1,
        /// The member that announced it.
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
