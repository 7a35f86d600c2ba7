//! A live member that a Serf agent has pruned finds out from a push/pull, if gossip did not tell it.

use std::iter;

use bytes::{Bytes, BytesMut};
use tidings_core::wire::frame::{self, Side};
use tidings_core::wire::message::PushNode;
use tidings_core::wire::{Keyring, serf_message};
use tidings_core::{Input, LamportTime, Node, Output, State, StreamEvent, StreamId};
use tidings_sim::{Cluster, HostId, address};

use crate::protocol::secs;

/// This host has neither ring gossip nor a registry, like a Serf agent.
const SERF: HostId = 3;

/// What distinguishes the other hosts from a Serf agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Feature {
    Nothing,
    Rings,
    Registry,
}

/// The push/pull of a Serf agent that has n0 in this state, with or without a status time.
fn serf_state(node: &Node, state: State, is_listed: bool) -> BytesMut {
    let view = node.view();
    let listed = view.iter().filter(|member| is_listed || member.name() != "n0");
    let mut user_state = Vec::new();
    serf_message::encode_push_pull(
        [LamportTime(1); 3],
        listed.map(|member| (member.name(), member.status_ltime())),
        iter::empty(),
        iter::empty::<Option<(LamportTime, iter::Empty<(&str, &[u8])>)>>(),
        &[],
        &mut user_state,
    );
    let nodes = view.iter().map(|member| PushNode {
        name: member.name(),
        addr: member.addr().ip(),
        port: member.addr().port(),
        meta: &member.identity().meta,
        incarnation: member.incarnation(),
        state: if member.name() == "n0" { state } else { member.state() },
        versions: Some(member.identity().versions),
    });
    let (mut message, mut bytes) = (Vec::new(), BytesMut::new());
    frame::encode_push_pull(false, nodes, &user_state, &mut message);
    let keyring = Keyring::new(Vec::<Bytes>::new()).unwrap();
    frame::close(&message, Side::Dialled, node.config(), &keyring, || [0; 12], &mut bytes);
    bytes
}

/// Gives `receiver` such a push/pull. Returns whether n0 then asks the members whether they list it.
fn checks_its_membership(feature: Feature, receiver: HostId, state: State, is_listed: bool) -> bool {
    let plan = Cluster::lan(4).configure(|host, config| {
        config.gossip.rings = feature == Feature::Rings && host != SERF;
        config.registry.enabled = feature == Feature::Registry && host != SERF;
    });
    let mut cluster = plan.start();
    cluster.run(secs(5));
    let mut now = cluster.now();
    let mut nodes = [0, 1].map(|host| cluster.host(host).node().unwrap().clone());
    let bytes = serf_state(cluster.host(SERF).node().unwrap(), state, is_listed);
    let id = StreamId::accepted(1 << 32);
    for event in [StreamEvent::Accepted { from: address(SERF) }, StreamEvent::Data(&bytes)] {
        nodes[receiver].handle_input(now, Input::Stream { id, event }).unwrap();
    }
    let [target, other] = &mut nodes;
    while let Some(output) = other.poll_output() {
        if let Output::Datagram { to, payload } = output
            && to == address(0)
        {
            target.handle_input(now, Input::Datagram { from: address(1), payload: &payload }).unwrap();
        }
    }
    let (before, end) = (target.metrics().queries, now + secs(13));
    while now < end {
        while target.poll_output().is_some() {}
        now = target.poll_timeout().unwrap();
        target.handle_input(now, Input::Timeout).unwrap();
    }
    target.metrics().queries > before
}

#[test]
fn a_push_pull_reveals_that_serf_hides_a_live_member() {
    for feature in [Feature::Nothing, Feature::Rings, Feature::Registry] {
        for (receiver, state, is_listed, expected) in [
            (0, State::Alive, false, true),
            // Without a feature, n0 may be a Serf agent, which cannot reintroduce itself.
            (1, State::Alive, false, feature != Feature::Nothing),
            (0, State::Alive, true, false),
            (1, State::Alive, true, false),
            // Serf lists a failed member again once it is alive.
            (0, State::Dead, false, false),
            (1, State::Dead, false, false),
        ] {
            assert_eq!(
                checks_its_membership(feature, receiver, state, is_listed),
                expected,
                "{feature:?}: n{receiver} receives n0 as {state:?}, listed: {is_listed}"
            );
        }
    }
}
