//! Requests that become two-way channels: ordered delivery, flow control, and failure detection.

use std::collections::VecDeque;

use bytes::Bytes;
use tidings_core::requests::{CHANNEL_WRITE_MAX, RequestCommand, RequestEvent, RequestId, SILENCE_MAX};
use tidings_core::{Command, Node, Time, Token};
use tidings_sim::{Cluster, HostId, Rider, RiderInput, RiderOutput};

use crate::protocol::secs;

/// Upgrades every request, and writes numbered parts as fast as its credit allows.
#[derive(Clone, Debug, Default)]
struct Peer {
    channel: Option<RequestId>,
    to_write: u8,
    written: u8,
    received: Vec<u8>,
    /// It never confirms a part.
    is_stuck: bool,
    keepalives: usize,
    has_failed: bool,
    out: VecDeque<RequestCommand>,
}

impl Rider for Peer {
    fn handle_input(&mut self, _: Time, _: &Node, input: RiderInput<'_>) {
        let RiderInput::Request { id, news } = input else { return };
        match news {
            RequestEvent::Asked { .. } => self.out.push_back(RequestCommand::Upgrade(id)),
            RequestEvent::Upgraded => self.channel = Some(id),
            RequestEvent::Credit(parts) => {
                for _ in 0..usize::from(self.to_write - self.written).min(*parts) {
                    let len = if self.written.is_multiple_of(10) { CHANNEL_WRITE_MAX } else { 1 };
                    self.out.push_back(RequestCommand::Write { id, bytes: vec![self.written; len].into() });
                    self.written += 1;
                }
            }
            RequestEvent::Part(part) => {
                self.received.push(part[0]);
                self.out.extend((!self.is_stuck).then_some(RequestCommand::Read(id)));
            }
            RequestEvent::Alive => self.keepalives += 1,
            RequestEvent::Failed(_) => self.has_failed = true,
            other => panic!("{other:?}"),
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        Some(RiderOutput::Command { token: Token(0), command: Command::Request(self.out.pop_front()?) })
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

/// Two members that each have 200 parts to write.
fn cluster(stuck: Option<HostId>) -> Cluster<Peer> {
    let cluster = Cluster::lan(2).configure(|_, config| {
        config.registry.enabled = true;
        config.requests.enabled = true;
        config.security.keys = vec![vec![7; 16].into()];
    });
    cluster
        .riding(move |host| Peer { to_write: 200, is_stuck: stuck == Some(host), ..Peer::default() })
        .start()
}

fn open(cluster: &mut Cluster<Peer>) {
    let command =
        RequestCommand::OpenChannel { member: "n1".into(), body: Bytes::new(), within: SILENCE_MAX };
    cluster.command(0, Command::Request(command));
    cluster.run(secs(5));
}

fn failed(cluster: &Cluster<Peer>) -> [bool; 2] {
    [0, 1].map(|host| cluster.host(host).rider().has_failed)
}

#[track_caller]
fn assert_no_requests(cluster: &Cluster<Peer>) {
    for host in [0, 1] {
        let mut holdings = cluster.host(host).node().unwrap().holdings();
        assert!(holdings.all(|it| !it.what.contains("request") || it.held == 0), "n{host}");
    }
}

#[test]
fn both_sides_stream_in_order_and_the_channel_outlives_the_limit_of_a_request() {
    let mut cluster = cluster(None);
    open(&mut cluster);
    cluster.run(secs(3600));
    for host in [0, 1] {
        let peer = cluster.host(host).rider();
        assert!(peer.received.iter().copied().eq(0..200), "{:?}", peer.received);
        assert!(peer.keepalives >= 1800, "{}", peer.keepalives);
    }
    assert_eq!(failed(&cluster), [false, false]);
    let id = cluster.host(0).rider().channel.unwrap();
    cluster.command(0, Command::Request(RequestCommand::Drop(id)));
    cluster.run(secs(1));
    assert_eq!(failed(&cluster), [false, true]);
    assert_no_requests(&cluster);
}

#[test]
fn a_side_that_does_not_read_gets_one_window_and_can_still_write() {
    let mut cluster = cluster(Some(0));
    open(&mut cluster);
    assert_eq!([0, 1].map(|host| cluster.host(host).rider().received.len()), [16, 200]);
    let id = cluster.host(1).rider().channel.unwrap();
    cluster.command(1, Command::Request(RequestCommand::Write { id, bytes: "no credit".into() }));
    cluster.run(secs(1));
    assert_eq!((failed(&cluster), cluster.host(0).rider().received.len()), ([true, true], 16));
    assert_no_requests(&cluster);
}

#[test]
fn both_sides_notice_a_partition() {
    let mut cluster = cluster(None);
    open(&mut cluster);
    cluster.partition(&[1]);
    cluster.run(SILENCE_MAX + secs(1));
    assert_eq!(failed(&cluster), [true, true]);
    assert_no_requests(&cluster);
}

#[test]
fn an_ordinary_request_cannot_be_upgraded() {
    let mut cluster = cluster(None);
    let command = RequestCommand::Ask { member: "n1".into(), body: Bytes::new(), within: SILENCE_MAX };
    cluster.command(0, Command::Request(command));
    cluster.run(secs(5));
    let client = cluster.host(0).rider();
    assert!(client.has_failed && client.channel.is_none() && client.received.is_empty(), "{client:?}");
    assert_no_requests(&cluster);
}
