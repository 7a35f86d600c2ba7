//! Clusters that mix IPv4 and IPv6 addresses.

use super::*;

fn lacks_ipv4(said: &mut MemberReport) {
    said.network.lacks_ipv4 = true;
}

fn lacks_ipv6(said: &mut MemberReport) {
    said.network.lacks_ipv6 = true;
}

#[test]
fn the_rarer_address_family_is_at_fault() {
    let v6 = at("[fd00::1]:7946");
    let scenario = |who| cut_off(who, StreamTrial::Silent).member(who, &v6);
    // Members without IPv6 cannot refute the suspicions of a member that has nothing else.
    let fail = |scenario: Scenario, who| scenario.member(who, |it| it.status = Status::Failed);
    (2..4).fold(scenario(0), fail).edit_report(0, lacks_ipv4).assert_findings(&[("address-family", "a")]);
    scenario(2).edit_report(0, lacks_ipv6).assert_findings(&[("address-family", "c")]);
    let connects = cut_off(2, StreamTrial::Answered).member(2, &v6);
    let connects =
        [0, 1, 3].into_iter().fold(connects, |scenario, who| scenario.edit_report(who, lacks_ipv6));
    connects.assert_findings(&[("address-family", "c")]);
    // All hosts have both families.
    Scenario::of(4).member(2, &v6).assert_findings(&[]);
    scenario(2).assert_findings(&[("unreachable", "c")]);
}

/// `server` has only IPv6. The others have both versions, and advertise IPv4. Only the side of the originator responds.
fn clients_of(server: usize, members: usize) -> Scenario {
    let scenario = Scenario::of(members).member(server, at("[fd00::1]:7946")).reports(|from, about, peer| {
        if from == server {
            drop_acks(peer, StreamTrial::Silent);
        } else if about == server {
            drop_acks(peer, StreamTrial::Answered);
        }
    });
    let scenario = scenario.edit_report(server, lacks_ipv4);
    if server == 0 { scenario.silent(&Vec::from_iter(1..members)) } else { scenario.silent(&[server]) }
}

#[test]
fn dual_stack_clients_of_an_ipv6_only_server_are_at_fault_however_many_they_are() {
    clients_of(0, 2).assert_findings(&[("address-family", "b")]);
    clients_of(1, 2).assert_findings(&[("address-family", "a")]);
    clients_of(0, 4).assert_findings(&[("address-family", "bcd")]);
    clients_of(3, 4).assert_findings(&[("address-family", "abc")]);
}

#[test]
fn clients_that_the_server_considers_failed_are_at_fault_if_they_ping_it_over_tcp() {
    let fail = |scenario: Scenario, who| scenario.member(who, |it| it.status = Status::Failed);
    let failed = || (1..4).fold(clients_of(0, 4), fail);
    failed().reports(|_, _, peer| peer.connects = true).assert_findings(&[("address-family", "bcd")]);
    // They may have only IPv4.
    failed().assert_findings(&[("address-family", "a")]);
}

#[test]
fn the_server_is_not_called_isolated_because_it_misses_its_clients() {
    clients_of(0, 4).edit_report(0, |said| said.health = 7).assert_findings(&[("address-family", "bcd")]);
}

#[test]
fn the_advice_names_both_options_unless_the_blamed_side_has_responded() {
    let advice = |scenario: Scenario| diagnose(&scenario.evidence).findings.remove(0).advice;
    let guess = advice(clients_of(0, 4));
    assert!(guess.contains("If you intend to use IPv4, switch a to IPv4 instead."), "{guess}");
    assert!(!advice(clients_of(3, 4)).contains("instead"));
}

#[test]
fn of_two_members_the_one_that_can_connect_is_at_fault() {
    // The client's gossip socket has only IPv4, because it knows its seeds by name.
    clients_of(1, 2).edit_report(0, lacks_ipv6).assert_findings(&[("address-family", "a")]);
    clients_of(0, 2).member(1, |it| it.status = Status::Failed).assert_findings(&[("address-family", "b")]);
}
