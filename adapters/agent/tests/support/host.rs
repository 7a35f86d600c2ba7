//! The addresses, and possibly the network namespace, of a server.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use tidings_test_support::loopback::has_many_ips;

use super::{own_ip, own_port};

/// Where a server runs.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) ip: Ipv4Addr,
    /// If other hosts have the same IP address, the ports that replace the requested ones.
    ports: Option<Arc<Mutex<BTreeMap<u16, SocketAddr>>>>,
    /// The wrapper that runs a command on this host, such as `nsenter`.
    pub(super) prefix: Vec<String>,
}

impl Host {
    pub(crate) fn new(ip: Ipv4Addr, prefix: &[&str]) -> Host {
        Host { ip, ports: None, prefix: prefix.iter().map(|word| (*word).to_owned()).collect() }
    }

    /// A host on the loopback interface whose [addresses](Self::addr) no other test has.
    pub(crate) fn own() -> Host {
        if has_many_ips() {
            Host::new(own_ip(), &[])
        } else {
            Host { ports: Some(Arc::default()), ..Host::new(Ipv4Addr::LOCALHOST, &[]) }
        }
    }

    /// The address for the server that usually listens on `port`.
    pub(crate) fn addr(&self, port: u16) -> SocketAddr {
        match &self.ports {
            Some(ports) => *ports.lock().unwrap().entry(port).or_insert_with(|| own_port(self.ip)),
            None => SocketAddr::from((self.ip, port)),
        }
    }
}
