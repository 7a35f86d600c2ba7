//! Firewalls that affect only some of a member's peers.

use super::{Scenario, drop_acks};
use crate::standalone::diagnosis::{Finding, StreamTrial, diagnose};

#[track_caller]
fn only_finding(scenario: &Scenario) -> Finding {
    let mut findings = diagnose(&scenario.evidence).findings;
    assert_eq!(findings.len(), 1, "{findings:#?}");
    findings.remove(0)
}

/// The firewall of `a` rejects UDP and TCP from these peers. Its own connections work.
fn rejecting(n: usize, peers: &[usize]) -> Scenario {
    Scenario::of(n).reports(|from, to, peer| match (from, to) {
        (_, 0) if peers.contains(&from) => drop_acks(peer, StreamTrial::Refused),
        (0, _) if peers.contains(&to) => drop_acks(peer, StreamTrial::Answered),
        _ => {}
    })
}

#[test]
fn each_group_of_peers_gets_its_own_result() {
    // Most peers, half of them, and a few.
    for (n, others) in [(6, "e and f"), (7, "e, f and g"), (8, "e, f, g and h")] {
        let scenario = rejecting(n, &[1, 2, 3]);
        scenario.assert_findings(&[("udp", "a")]);
        let Finding { seen, advice, by, .. } = only_finding(&scenario);
        let expected = std::format!(
            "Only some members can reach this member. From b, c and d: UDP fails, TCP is refused. From {others}: \
             UDP works, TCP works."
        );
        assert_eq!(seen, expected);
        assert!(advice.starts_with("Allow UDP and TCP between 10.0.0.1:7946 and b, c and d,"), "{advice}");
        assert_eq!(by, ["b", "c", "d"]);
    }
}

#[test]
fn a_peer_without_a_report_is_grouped_by_the_probe_that_it_received() {
    let seen = only_finding(&rejecting(6, &[1, 2, 3]).silent(&[3])).seen;
    assert!(seen.contains("From b and c: UDP fails, TCP is refused. To d: UDP fails, TCP works."), "{seen}");
}

#[test]
fn tcp_is_said_to_pass_only_for_the_peers_that_connected() {
    let without_udp = |stream: fn(usize) -> StreamTrial| {
        let scenario = Scenario::of(4).reports(|from, to, peer| {
            if from == 0 || to == 0 {
                drop_acks(peer, stream(from))
            }
        });
        only_finding(&scenario).seen
    };
    assert_eq!(
        without_udp(|_| StreamTrial::Answered),
        "This member does not respond to UDP probes. TCP works."
    );
    assert_eq!(
        without_udp(|from| if from == 3 { StreamTrial::Answered } else { StreamTrial::Silent }),
        "This member does not respond to UDP probes. From b and c: UDP fails, TCP cannot connect. From d: UDP \
         fails, TCP works."
    );
}

#[test]
fn a_single_link_has_a_tcp_result_for_each_direction() {
    assert_eq!(
        only_finding(&rejecting(5, &[1])).seen,
        "UDP fails in both directions between a and b. TCP from b to a is refused. TCP from a to b works."
    );
}

#[test]
fn connections_that_fail_for_some_peers_name_those_peers() {
    let without_tcp = |n, fails: fn(usize, usize) -> bool| {
        let scenario = Scenario::of(n).reports(|from, to, peer| {
            if fails(from, to) {
                peer.stream = StreamTrial::Refused
            }
        });
        only_finding(&scenario).seen
    };
    assert_eq!(
        without_tcp(5, |from, to| to == 0 && from < 4),
        "TCP connections from b, c and d to a fail, but UDP works. Traffic from e is not affected."
    );
    assert_eq!(
        without_tcp(5, |from, to| from == 0 && to < 3),
        "TCP connections from a to b and c fail, but UDP works. Traffic to d and e is not affected."
    );
}

#[test]
fn a_member_that_sends_pings_is_not_down_although_it_refuses_connections() {
    let scenario = Scenario::of(4).silent(&[2]).reports(|_, to, peer| {
        if to == 2 {
            drop_acks(peer, StreamTrial::Refused);
            peer.heard = true;
        }
    });
    scenario.assert_findings(&[("udp", "c")]);
    assert_eq!(
        only_finding(&scenario).seen,
        "This member can send UDP packets, but does not receive any. TCP is \
        refused."
    );
}
