//! The first steps of a user: three agents on one host, events and queries with scripts.

use crate::serf::harness::{LONG_TIMEOUT, Peer, Program, Tidings, all_alive};
use crate::support::wait::poll_within;
use crate::support::{needs, own_ip};

/// What the first steps use: one address, three ports each.
fn node(number: u16, ip: &str) -> Peer {
    let role = if number == 2 { "ui" } else { "apiserver" };
    let log = "-event-handler=user:log=echo \"$SERF_SELF_NAME got $(cat)\" >> events";
    let greet = "-event-handler=query:greet=echo \"$SERF_SELF_NAME greets $(cat)\"";
    let addresses = format!("-bind={ip}:{} -rpc-addr={ip}:{}", 5000 + number, 7472 + number);
    let agent = Tidings.agent(&format!("node{number}")).flags(&addresses);
    Peer::start(agent.args([&format!("-tag=role={role}"), log, greet, "-profile=lan"]))
}

/// The steps, at any address.
fn walk(ip: &str, client: Program) {
    let [node1, node2, node3] = [1, 2, 3].map(|number| node(number, ip));
    let join = |from: &Peer, to: &Peer| {
        let printed = from.command_of(client, "join").arg(to.gossip().to_string()).succeeds().stdout;
        assert_eq!(printed, "Successfully joined cluster by contacting 1 nodes.\n");
    };
    join(&node2, &node1);
    join(&node1, &node3);
    all_alive(&[&node1, &node2, &node3]);

    let printed = node1.command_of(client, "event log payload").succeeds().stdout;
    assert_eq!(printed, "Event 'log' dispatched! Coalescing enabled: true\n");
    for node in [&node1, &node2, &node3] {
        let expected = format!("{} got payload\n", node.name);
        poll_within(LONG_TIMEOUT, || {
            let seen = node.read("events");
            if seen == expected { Ok(()) } else { Err(seen) }
        });
    }

    poll_within(LONG_TIMEOUT, || {
        let printed = node3.command_of(client, "query -tag role=ui greet payload").succeeds().stdout;
        assert!(!printed.contains("'node1'") && !printed.contains("'node3'"), "{printed}");
        let answer = "Response from 'node2': node2 greets payload\n";
        if printed.contains(answer) && printed.ends_with("Total Acks: 1\nTotal Responses: 1\n") {
            Ok(())
        } else {
            Err(printed)
        }
    });
}

#[test]
fn three_agents_share_events_and_answer_queries() {
    needs!(MANY_IPS);
    walk(&own_ip().to_string(), Tidings);
}
