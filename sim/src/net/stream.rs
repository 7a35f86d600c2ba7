//! Streams: two ends, each with a send queue, and delivery in order.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{StreamId, Time};

use super::{APPLICATION, HostId};
use crate::rider::RiderStream;

/// Initial delay before resending a part that did not get through. It doubles with each retry.
pub(crate) const RETRY_FIRST: Duration = Duration::from_millis(200);
pub(crate) const RETRY_LONGEST: Duration = Duration::from_secs(8);

/// A part of a stream, as one end sends it to the other.
#[derive(Clone, Debug)]
pub(crate) enum Part {
    /// The dialer requests a connection.
    Open,
    /// The other end has accepted.
    Opened,
    /// No process is listening at the address.
    Refused,
    Data(Bytes),
    /// This end will send nothing more.
    End,
    /// The other process has ended, or the network reset the stream.
    Reset,
}

impl Part {
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Data(bytes) => bytes,
            _ => &[],
        }
    }
}

/// A process's ID for one of its streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StreamName {
    Node(StreamId),
    Rider(RiderStream),
}

impl StreamName {
    /// Whether the stream belongs to a rider or to a request.
    const fn is_application(self) -> bool {
        match self {
            Self::Node(id) => id.is_request(),
            Self::Rider(_) => true,
        }
    }
}

/// One end of a connection.
#[derive(Clone, Debug)]
pub(crate) struct End {
    pub(crate) host: HostId,
    pub(crate) life: u32,
    /// The host's ID for the stream, or `None` if the stream has not been accepted yet.
    pub(crate) name: Option<StreamName>,
    /// Parts that could not be sent yet.
    pub(crate) unsent: VecDeque<Part>,
    /// Arrival time of the last part sent. Later parts must arrive after it, which keeps the stream in order.
    pub(crate) not_before: Time,
    /// How long to wait after the next failure.
    pub(crate) retry: Duration,
    /// Whether a retry is scheduled.
    pub(crate) waiting: bool,
    /// Whether this end has finished sending.
    pub(crate) done: bool,
}

/// A connection. Side 0 is the dialer, and side 1 is the listener.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) ends: [End; 2],
}

impl Connection {
    pub(crate) fn new(from: (HostId, u32, StreamName), to: (HostId, u32), now: Time) -> Self {
        let end = |host, life, name| End {
            host,
            life,
            name,
            unsent: VecDeque::new(),
            not_before: now,
            retry: RETRY_FIRST,
            waiting: false,
            done: false,
        };
        Connection { ends: [end(from.0, from.1, Some(from.2)), end(to.0, to.1, None)] }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Connections {
    open: BTreeMap<u64, Connection>,
    /// Number of connections created so far: by the protocol (index 0) and by applications (index 1).
    added: [u64; 2],
}

impl Connections {
    pub(crate) fn add(&mut self, connection: Connection) -> u64 {
        let is_application = connection.ends[0].name.is_some_and(StreamName::is_application);
        let added = &mut self.added[usize::from(is_application)];
        let number = if is_application { APPLICATION | *added } else { *added };
        *added += 1;
        self.open.insert(number, connection);
        number
    }

    pub(crate) fn get_mut(&mut self, number: u64) -> Option<&mut Connection> {
        self.open.get_mut(&number)
    }

    /// The host at one side of a connection, or `u32::MAX` if the connection has been removed.
    pub(crate) fn host(&self, number: u64, side: u8) -> u32 {
        self.open.get(&number).map_or(u32::MAX, |connection| connection.ends[usize::from(side)].host as u32)
    }

    /// Removes a connection once both ends are done and nothing is in flight.
    pub(crate) fn close(&mut self, number: u64) {
        self.open.remove(&number);
    }

    /// The connections that have this host at either end.
    pub(crate) fn of(&self, host: HostId) -> Vec<u64> {
        let touches = |connection: &Connection| connection.ends.iter().any(|end| end.host == host);
        self.open.iter().filter(|(_, c)| touches(c)).map(|(number, _)| *number).collect()
    }
}
