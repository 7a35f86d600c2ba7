//! The cluster's environment: the name resolver, and streams from external peers with arbitrary bytes and segmentation.
//!
//! [`World::inject`] does the same for datagrams. Use [`World::collect`] to capture a host's responses.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use tidings_core::{StreamEvent, StreamId};

use super::World;
use crate::machine::host::{Host, HostInput, StreamInput};
use crate::net::HostId;
use crate::net::stream::StreamName;
use crate::rider::Rider;

/// Placeholder connection number for streams whose peer is outside the network. No real connection has this number.
const OUTSIDE: u64 = u64::MAX;

impl<R: Rider> World<R> {
    /// Opens a simulated TCP connection to `host`, so that a test can act as a peer outside the cluster. `from` is that
    /// peer's address. Pass the returned ID to [`stream_event`](Self::stream_event) to send data.
    ///
    /// ```
    /// use tidings_core::StreamEvent;
    /// use tidings_sim::Cluster;
    ///
    /// let mut cluster = Cluster::lan(1).start();
    /// let stream = cluster.open_stream("10.9.9.9:7946".parse().unwrap(), 0);
    /// cluster.stream_event(0, stream, StreamEvent::Data(b"no message"));
    /// assert_eq!(cluster.host(0).node().unwrap().metrics().refused, 1);
    /// ```
    pub fn open_stream(&mut self, from: SocketAddr, host: HostId) -> StreamId {
        let machine = &mut self.hosts[host];
        machine.accepted += 1;
        let id = StreamId::accepted(machine.accepted);
        machine.streams.insert(StreamName::Node(id), (OUTSIDE, 0));
        self.stream_event(host, id, StreamEvent::Accepted { from });
        id
    }

    /// Delivers `event`, such as incoming data, to `host` on a connection opened with
    /// [`open_stream`](Self::open_stream). Does nothing if the host has closed the connection.
    pub fn stream_event(&mut self, host: HostId, id: StreamId, event: StreamEvent<'_>) {
        let event = match event {
            StreamEvent::Accepted { from } => StreamInput::Accepted(from),
            StreamEvent::Data(bytes) => StreamInput::Data(Bytes::copy_from_slice(bytes)),
            StreamEvent::Closed => StreamInput::Closed,
            StreamEvent::Failed(reason) | StreamEvent::Refused(reason) => {
                StreamInput::Failed(reason.to_owned())
            }
            // `Connected`, which only dialers receive.
            _ => StreamInput::Connected,
        };
        self.deliver(host, HostInput::Stream { name: StreamName::Node(id), event });
    }
}

impl<R: Rider> World<R> {
    /// Makes simulated DNS lookups of `name` return these addresses from now on.
    pub fn name_resolves_to(&mut self, name: &str, addresses: &[IpAddr]) {
        self.traffic.net.names.insert(name.to_owned(), addresses.to_vec());
    }
}

impl<R> Host<R> {
    /// Returns the IDs of the simulated TCP connections that the host's node has open, or is opening.
    pub fn streams(&self) -> impl Iterator<Item = StreamId> {
        self.streams.keys().filter_map(|name| match name {
            StreamName::Node(id) => Some(*id),
            StreamName::Rider(_) => None,
        })
    }
}
