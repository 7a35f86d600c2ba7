//! Captures the outputs of nodes for tests.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use tidings_core::{Output, Time};

use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Observation;
use crate::world::World;

/// A datagram as sent. The network may drop, corrupt or duplicate it afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// The virtual time at which the datagram was sent.
    pub at: Time,
    /// The sender.
    pub from: HostId,
    /// The destination, which need not belong to a host.
    pub to: SocketAddr,
    /// The contents of the datagram.
    pub payload: Bytes,
}

impl<R: Rider> World<R> {
    /// Captures every datagram that nodes send from now on. Returns a shared list that grows as the cluster runs.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_sim::Cluster;
    ///
    /// let mut cluster = Cluster::lan(3).start();
    /// let packets = cluster.capture();
    /// cluster.run(Duration::from_secs(5));
    /// let largest = packets.take().iter().map(|packet| packet.payload.len()).max();
    /// assert!(largest.is_some_and(|bytes| bytes < 1500));
    /// ```
    pub fn capture(&mut self) -> Rc<RefCell<Vec<Packet>>> {
        self.collect(|at, from, output| match output {
            Output::Datagram { to, payload } => Some(Packet { at, from, to: *to, payload: payload.clone() }),
            _ => None,
        })
    }

    /// Records selected node outputs, such as packets to send and events, from now on. `pick` is called for every
    /// output, with the virtual time and the node's host. Each `Some` value that it returns is appended to the returned
    /// list, which grows as the cluster runs.
    pub fn collect<T: 'static>(
        &mut self,
        pick: impl Fn(Time, HostId, &Output) -> Option<T> + Clone + 'static,
    ) -> Rc<RefCell<Vec<T>>> {
        let found = Rc::new(RefCell::new(Vec::new()));
        let collected = Rc::clone(&found);
        self.watch(move |world: &World<R>, host: HostId, observed: &Observation<'_>| {
            if let Observation::Output(output) = observed {
                collected.borrow_mut().extend(pick(world.now(), host, output));
            }
            None
        });
        found
    }
}
