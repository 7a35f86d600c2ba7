//! A crash is detected quickly whatever the text of the driver's error, which differs between systems and languages.

use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{
    Command, Config, Input, Node, Output, Status, StreamAction, StreamEvent, StreamId, Time, Token,
};

const WINDOWS: &str =
    "No connection could be made because the target machine actively refused it. (os error 10061)";
const MEMBERS: usize = 5;

/// Nodes on a network without delay or loss.
struct Network {
    now: Time,
    nodes: Vec<Node>,
    /// Both ends of each stream.
    streams: Vec<[(usize, StreamId); 2]>,
    /// What the driver reports when it connects to a node that has crashed.
    refusal: StreamEvent<'static>,
}

fn addr(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 1000 + node as u16))
}

impl Network {
    fn input(&mut self, node: usize, input: Input<'_>) {
        if let Some(node) = self.nodes.get_mut(node) {
            node.handle_input(self.now, input).unwrap();
        }
    }

    fn deliver(&mut self, from: usize, output: Output) {
        let node_at = |to: SocketAddr| usize::from(to.port() - 1000);
        match output {
            Output::Datagram { to, payload } => {
                self.input(node_at(to), Input::Datagram { from: addr(from), payload: &payload });
            }
            Output::Stream { id, action: StreamAction::Connect { to } }
                if node_at(to) >= self.nodes.len() =>
            {
                self.input(from, Input::Stream { id, event: self.refusal });
            }
            Output::Stream { id, action: StreamAction::Connect { to } } => {
                let accepted = StreamId::accepted(self.streams.len() as u64);
                self.streams.push([(from, id), (node_at(to), accepted)]);
                let event = StreamEvent::Accepted { from: addr(from) };
                self.input(node_at(to), Input::Stream { id: accepted, event });
                self.input(from, Input::Stream { id, event: StreamEvent::Connected });
            }
            Output::Stream { id, action } => {
                let Some(ends) = self.streams.iter().find(|ends| ends.contains(&(from, id))) else { return };
                let (peer, id) = ends[usize::from(ends[0] == (from, id))];
                let event = if let StreamAction::Send(bytes) = &action {
                    StreamEvent::Data(bytes)
                } else {
                    StreamEvent::Closed
                };
                self.input(peer, Input::Stream { id, event });
            }
            _ => {}
        }
    }

    /// Runs until the condition holds, and returns how long that took.
    fn run_until(&mut self, holds: impl Fn(&Network) -> bool) -> Duration {
        let start = self.now;
        loop {
            while let Some((from, output)) =
                self.nodes.iter_mut().enumerate().find_map(|(at, node)| Some((at, node.poll_output()?)))
            {
                self.deliver(from, output);
            }
            if holds(self) {
                return self.now.since(start);
            }
            assert!(self.now.since(start) < Duration::from_secs(60));
            self.now = self.nodes.iter().filter_map(Node::poll_timeout).min().unwrap();
            (0..self.nodes.len()).for_each(|node| self.input(node, Input::Timeout));
        }
    }
}

fn time_to_detect_a_crash(refusal: StreamEvent<'static>) -> Duration {
    let start =
        |at: usize| Node::new(Config::lan(format!("n{at}"), addr(at)), [at as u8; 32], Time::ZERO).unwrap();
    let nodes = (0..MEMBERS).map(start).collect();
    let mut network = Network { now: Time::ZERO, nodes, streams: Vec::new(), refusal };
    for node in 1..MEMBERS {
        let command = Command::Join { addresses: vec![addr(0).to_string()], replay: false };
        network.input(node, Input::Command { token: Token(1), command });
    }
    network.run_until(|network| network.now >= Time::ZERO + Duration::from_secs(20));
    let crashed = network.nodes.pop().unwrap().config().name.clone();
    let knows = |node: &Node| node.members().get(&crashed).unwrap().status() == Status::Failed;
    network.run_until(|network| network.nodes.iter().all(knows))
}

#[test]
fn a_closed_port_is_detected_whatever_the_text() {
    for (refusal, is_closed_port) in [
        (StreamEvent::Refused(WINDOWS), true),
        (StreamEvent::Refused(""), true),
        (StreamEvent::Failed("connect: connection refused"), true),
        (StreamEvent::Failed("Connection refused (os error 111)"), true),
        (StreamEvent::Failed(WINDOWS), false),
    ] {
        let took = time_to_detect_a_crash(refusal);
        assert_eq!(took < Duration::from_secs(3), is_closed_port, "{refusal:?}: {took:?}");
    }
}
