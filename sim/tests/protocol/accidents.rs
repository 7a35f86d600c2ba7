//! Everyday accidents: replaced hosts, reused addresses, firewalls that reject, and restarted seeds.

use std::time::Duration;

use tidings_core::{Command, CommandError, Event, MemberEventKind, Seeds, Status, Time};
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick, Start, address};

use crate::protocol::{assert_never_reported, draw, ms, node, secs};
use crate::support::each_seed;

const VICTIM: HostId = 1;

fn join(cluster: &mut Cluster, host: HostId, via: HostId) {
    cluster.ask(host, Command::Join { addresses: vec![address(via).to_string()], replay: false }).unwrap();
}

fn names(cluster: &Cluster, host: HostId) -> Vec<String> {
    let mut names: Vec<String> =
        node(cluster, host).members().iter().map(|it| it.name().to_owned()).collect();
    names.sort();
    names
}

fn victim() -> Pick {
    Pick::These(vec![VICTIM])
}

#[test]
fn a_new_node_gets_only_later_events_whichever_side_connects() {
    for (from, to, replay, old) in [(2, 0, false, 0), (0, 2, false, 0), (0, 2, true, 3)] {
        for order_within in [Duration::ZERO, secs(1)] {
            let plan = Cluster::lan(3).alone().configure(move |_, config| {
                (config.events.order_within, config.events.replay) = (order_within, replay);
            });
            let mut cluster = plan.start();
            join(&mut cluster, 1, 0);
            for payload in [b"1", b"2", b"3"] {
                cluster.run(secs(1)).event(0, "old", payload);
            }
            // Being alone for a long time does not make a node a former member.
            cluster.run(secs(60));
            join(&mut cluster, from, to);
            cluster.event(1, "new", &[]);
            cluster.run(secs(120));
            let delivered = ["old", "new"].map(|name| cluster.user_events(2, name).len());
            assert_eq!(delivered, [old, 1], "n{from} joins n{to}, replay: {replay}, order: {order_within:?}");
        }
    }
}

#[test]
fn a_former_member_catches_up_when_the_cluster_connects_first() {
    let plan = Cluster::lan(3).alone().configure(|_, config| {
        (config.snapshot, config.events.order_within) = (true, secs(1));
    });
    let mut cluster = plan.start();
    join(&mut cluster, 1, 0);
    join(&mut cluster, 2, 0);
    cluster.run(secs(20)).crash(VICTIM).run(secs(10)).event(0, "missed", &[]);
    let links = LinkPick { from: victim(), to: Pick::All, both: false };
    cluster.trouble(secs(1000), FaultKind::Reject { links }).run(secs(20)).start(VICTIM, Start::Restored);
    cluster.eventually(secs(200), |cluster| cluster.user_events(VICTIM, "missed").len() == 1);
}

#[test]
fn a_busy_cluster_does_not_merge_with_the_node_that_took_over_an_address() {
    each_seed(0..8, |seed| {
        let mut cluster = Cluster::lan(4).seed(seed).traced().start();
        cluster
            .trouble(secs(1000), FaultKind::ReuseAddress { members: victim(), after: secs(3) })
            .run(secs(4));
        for turn in 0..60 {
            cluster.event(0, "deploy", &[turn]);
            let set = vec![("turn".into(), turn.to_string())];
            cluster.command(2, Command::UpdateTags { delete: Vec::new(), set, replace: false });
            cluster.run(secs(3));
        }
        let tried =
            |host| cluster.host(host).events().iter().any(|it| matches!(it.1, Event::Reconnecting { .. }));
        assert!([0, 2, 3].into_iter().any(tried));
        assert_eq!((names(&cluster, VICTIM).len(), cluster.user_events(VICTIM, "deploy").len()), (1, 0));
        assert_eq!(names(&cluster, 0), ["n0", "n1", "n2", "n3"]);
    });
}

#[test]
fn a_returning_member_is_not_announced_to_the_node_that_took_over_an_address() {
    each_seed(0..8, |seed| {
        let mut cluster = Cluster::lan(4).seed(seed).traced().configure(|_, it| it.snapshot = true).start();
        cluster.run(secs(2)).crash(2);
        cluster.trouble(secs(1000), FaultKind::ReuseAddress { members: victim(), after: secs(10) });
        cluster.run(secs(11)).start(2, Start::Restored);
        join(&mut cluster, 2, 0);
        // The pause makes n3 refute a suspicion.
        cluster.run(secs(2)).freeze(3).run(secs(3)).thaw(3).run(secs(60));
        assert_eq!(cluster.status(0, 2), Some(Status::Alive));
        assert_eq!(names(&cluster, VICTIM).len(), 1);
        assert_eq!(names(&cluster, 0), ["n0", "n1", "n2", "n3"]);
    });
}

#[test]
fn a_rejoin_needs_the_named_member_or_one_that_both_know() {
    // n0 and n1 are one cluster; n2 and n3 are alone.
    for (name, at, is_joined) in
        [("n0", 0, true), ("n1", 0, false), ("gone", 0, false), ("gone", 3, false), ("n3", 3, true)]
    {
        for as_seed in [false, true] {
            let mut cluster = Cluster::lan(4).alone().start();
            join(&mut cluster, 1, 0);
            let addresses = vec![format!("{name}/{}", address(at))];
            if as_seed {
                let mut seeds = Seeds::new(addresses, secs(1));
                seeds.former_members = true;
                cluster.ask(2, Command::Seek(seeds)).unwrap();
            } else {
                let result = cluster.ask(2, Command::Rejoin { addresses });
                assert_eq!(!matches!(result, Err(CommandError::Join(_))), is_joined, "{result:?}");
            }
            cluster.run(secs(60));
            let known = [cluster.status(2, at), cluster.status(at, 2)].map(|status| status.is_some());
            assert_eq!(known, [is_joined; 2], "{name} at the address of n{at}");
        }
    }
}

#[test]
fn hosts_that_swapped_addresses_find_each_other_through_their_snapshots() {
    let mut cluster = Cluster::lan(3).alone().configure(|_, config| config.snapshot = true).start();
    join(&mut cluster, 1, 0);
    cluster.run(secs(5)).crash(0).crash(1).start(1, Start::Fresh);
    cluster.trouble(secs(1), FaultKind::Reject { links: LinkPick::default() }).run(ms(0));
    cluster.start(0, Start::Restored);
    cluster.run(secs(2));
    // n0 expects another member at the address where n1, which it remembers, answers.
    cluster.ask(0, Command::Rejoin { addresses: vec![format!("n2/{}", address(1))] }).unwrap();
    cluster.eventually(secs(1), |cluster| cluster.status(1, 0) == Some(Status::Alive));
}

/// A cluster that the victim has just joined, from behind a firewall that lasts for `time`.
fn firewalled(members: usize, seed: u64, time: Duration) -> Cluster {
    let mut cluster = Cluster::lan(members).seed(seed).traced().start();
    cluster.crash(VICTIM).run(secs(5));
    let links = LinkPick { from: Pick::All, to: victim(), both: false };
    cluster.trouble(time, FaultKind::Reject { links }).start(VICTIM, Start::Fresh);
    join(&mut cluster, VICTIM, 0);
    cluster.run(ms(2000 + draw(seed).below(1000)));
    cluster
}

#[test]
fn a_pause_behind_a_firewall_is_no_crash() {
    each_seed(0..8, |seed| {
        for members in [3, 4, 10, 200] {
            let mut cluster = firewalled(members, seed, secs(1000));
            for pause in [2000, 4000, 3000] {
                cluster.freeze(VICTIM).run(ms(pause)).thaw(VICTIM).run(secs(15));
            }
            for host in (0..members).filter(|host| *host != VICTIM) {
                let failures = cluster.heard(host, MemberEventKind::Failed, VICTIM);
                assert_eq!(failures.len(), 1, "n{host} of {members} saw more than the crash: {failures:?}");
            }
        }
    });
}

/// Members without the TCP fallback test no ports, like those of 0.2.0.
#[test]
fn a_firewall_is_found_whichever_member_tests_no_ports() {
    each_seed(0..4, |seed| {
        for passive in [0, 2, 3, 4, 5] {
            let plan = Cluster::lan(6).seed(seed).traced();
            let mut cluster =
                plan.configure(move |host, config| config.probe.stream_fallback = host != passive).start();
            let links = LinkPick { from: Pick::All, to: victim(), both: false };
            cluster.trouble(secs(1000), FaultKind::Reject { links }).run(secs(65));
            cluster.freeze(VICTIM).run(secs(3)).thaw(VICTIM).run(secs(15));
            assert_never_reported(&cluster, MemberEventKind::Failed);
        }
    });
}

#[test]
fn a_firewall_slows_only_its_own_hosts_crash_and_only_while_it_lasts() {
    each_seed(0..8, |seed| {
        for (crashed, firewall, within) in [(2, 1000, 3000), (VICTIM, 1000, 6100), (VICTIM, 10, 3000)] {
            let mut cluster = firewalled(10, seed, secs(firewall));
            cluster.run(secs(40)).crash(crashed);
            cluster.eventually(ms(within), |cluster| cluster.all_hold(crashed, Some(Status::Failed)));
        }
    });
}

#[test]
fn a_member_that_still_sends_pings_is_not_declared_dead_for_its_closed_port() {
    each_seed(0..8, |seed| {
        let mut cluster = Cluster::lan(6).seed(seed).traced().start();
        let links = LinkPick { from: Pick::All, to: victim(), both: false };
        cluster.run(secs(3)).reject_connections();
        cluster.trouble(secs(3), FaultKind::Block { datagrams: true, streams: true, links }).run(secs(30));
        assert_never_reported(&cluster, MemberEventKind::Failed);
    });
}

#[test]
fn retries_count_whole_intervals_and_jitter_is_proportional() {
    each_seed(0..8, |seed| {
        let mut cluster = Cluster::lan(1).seed(seed).alone().start();
        cluster.ask(0, Command::Seek(Seeds::new(["seed.invalid"], secs(15)))).unwrap();
        cluster.run(secs(40));
        let rounds = cluster.host(0).events().iter().filter_map(|(at, event)| match event {
            Event::SeedsTried(round) => Some((*at, round.retries, round.next)),
            _ => None,
        });
        let rounds: Vec<_> = rounds.collect();
        assert_eq!(rounds.iter().map(|round| round.1).collect::<Vec<_>>(), [0, 0, 0, 0, 1, 2]);
        for pair in rounds.windows(2) {
            let (waited, announced) = (pair[1].0.since(pair[0].0), pair[0].2);
            assert!(
                (announced..=announced * 9 / 8 + ms(2)).contains(&waited),
                "{waited:?} for {announced:?}"
            );
        }
    });
}

#[test]
fn restarted_seeds_rejoin_within_two_seconds_without_old_events() {
    each_seed(0..16, |seed| {
        for seeds in [vec![0], vec![0, 1]] {
            let mut cluster = Cluster::lan(5).seed(seed).traced().start();
            cluster.event(4, "old", &[]);
            cluster.run(secs(20));
            let (members, restarted) = (Pick::These(seeds.clone()), cluster.now());
            cluster.trouble(ms(100), FaultKind::RestartAlone { members, retry: None }).run(ms(100));
            if seeds.len() == 2 {
                join(&mut cluster, 1, 0);
            }
            cluster.eventually(secs(2), |cluster| seeds.iter().all(|host| names(cluster, *host).len() == 5));
            cluster.run(secs(60));
            let is_old = |it: &(Time, Event)| it.0 >= restarted && matches!(it.1, Event::User(_));
            assert!(seeds.len() == 2 || !cluster.host(0).events().iter().any(is_old));
        }
    });
}
