//! Two nodes with nothing between them: what one sends, the other has at once.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tidings_core::{Command, Input, Node, Output, StreamAction, StreamEvent, StreamId, Time, Token};

use crate::node::address;

/// The nodes of the first two addresses, and what is on its way between them.
#[derive(Clone, Debug)]
pub struct Pair {
    /// The nodes.
    pub nodes: [Node; 2],
    now: Time,
    on_its_way: VecDeque<(usize, Arrival)>,
    /// For each end of a stream, the node's and its number there, the number at the other end.
    streams: HashMap<(usize, StreamId), StreamId>,
    accepted: u64,
}

/// What arrives at a node.
#[derive(Clone, Debug)]
enum Arrival {
    Datagram(Bytes),
    Accepted(StreamId),
    Connected(StreamId),
    Data(StreamId, Bytes),
    Closed(StreamId),
}

impl Pair {
    /// Two nodes that know nothing of each other.
    #[must_use]
    pub fn new(nodes: [Node; 2], now: Time) -> Self {
        Pair { nodes, now, on_its_way: VecDeque::new(), streams: HashMap::new(), accepted: 0 }
    }

    /// The second joins through the first, and both send all their output without waiting for a deadline. Returns the
    /// bytes of it.
    ///
    /// # Panics
    /// If a node reports a misuse.
    pub fn join(&mut self) -> usize {
        let command = Command::Join { addresses: vec![address(0).to_string()], replay: false };
        self.input(1, Input::Command { token: Token(0), command });
        let mut bytes = 0;
        while let Some((to, arrival)) = self.on_its_way.pop_front() {
            bytes += self.arrive(to, arrival);
        }
        bytes
    }

    fn arrive(&mut self, to: usize, arrival: Arrival) -> usize {
        let from = address(1 - to);
        let (id, event, size) = match &arrival {
            Arrival::Datagram(payload) => {
                self.input(to, Input::Datagram { from, payload });
                return payload.len();
            }
            Arrival::Accepted(id) => (*id, StreamEvent::Accepted { from }, 0),
            Arrival::Connected(id) => (*id, StreamEvent::Connected, 0),
            Arrival::Data(id, bytes) => (*id, StreamEvent::Data(bytes), bytes.len()),
            Arrival::Closed(id) => (*id, StreamEvent::Closed, 0),
        };
        self.input(to, Input::Stream { id, event });
        size
    }

    fn input(&mut self, to: usize, input: Input<'_>) {
        self.now = Time::from_nanos(self.now.as_nanos() + 1_000);
        self.nodes[to].handle_input(self.now, input).expect("a lawful input");
        while let Some(output) = self.nodes[to].poll_output() {
            match output {
                Output::Datagram { payload, .. } => self.send(to, Arrival::Datagram(payload)),
                Output::Stream { id, action } => self.stream(to, id, action),
                _ => {}
            }
        }
    }

    fn stream(&mut self, from: usize, id: StreamId, action: StreamAction) {
        if let StreamAction::Connect { .. } = action {
            let there = StreamId::accepted(self.accepted);
            self.accepted += 1;
            self.streams.extend([((from, id), there), ((1 - from, there), id)]);
            self.send(from, Arrival::Accepted(there));
            return self.on_its_way.push_back((from, Arrival::Connected(id)));
        }
        let there = self.streams[&(from, id)];
        match action {
            StreamAction::Send(bytes) => self.send(from, Arrival::Data(there, bytes)),
            _ => self.send(from, Arrival::Closed(there)),
        }
    }

    fn send(&mut self, from: usize, arrival: Arrival) {
        self.on_its_way.push_back((1 - from, arrival));
    }
}
