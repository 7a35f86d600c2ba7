//! User events delivered once and in order, whatever happens to members and network.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidings_core::serf::told::DeliveredEvents;
use tidings_core::{Command, Event, EventReceipts, LamportTime, Reply};
use tidings_sim::{Checks, Cluster, HostId, Plan, SeededRng};

use crate::protocol::{draw, ms, secs};
use crate::support::each_seed;

/// Members that keep order and a snapshot, as agents do.
fn faithful(n: usize) -> Plan {
    Cluster::lan(n).configure(|_, config| {
        config.events.order_within = secs(1);
        config.snapshot = true;
    })
}

/// The events that a host delivered in all its runs: times and names.
fn delivered(cluster: &Cluster, host: HostId) -> Vec<(u64, String)> {
    let events = cluster.host(host).events().iter().filter_map(|(_, event)| match event {
        Event::User(event) => Some((event.ltime.0, event.name.to_string())),
        _ => None,
    });
    events.collect()
}

/// All hosts delivered the same so many events, in the order of their times and names.
#[track_caller]
fn assert_in_order(cluster: &Cluster, count: usize) {
    let first = delivered(cluster, 0);
    assert!(first.is_sorted(), "{first:?}");
    assert_eq!(first.len(), count);
    for host in 1..cluster.hosts().len() {
        assert_eq!(delivered(cluster, host), first, "n{host}");
    }
}

#[test]
fn events_of_one_moment_are_delivered_in_one_order() {
    let mut late = 0;
    each_seed(0..20, |seed| {
        let mut cluster = faithful(5).seed(seed).start();
        for round in 0..4 {
            for host in 0..5 {
                cluster.event(host, &format!("e{round}-{}", 5 - host), b"");
            }
            cluster.run(ms(30 * round));
        }
        cluster.run(secs(60));
        for host in 0..5 {
            let delivered = delivered(&cluster, host);
            assert_eq!(delivered.len(), 20);
            late += usize::from(!delivered.is_sorted());
        }
    });
    // Of a thousand packets' worth of gossip, one reaches a member only with the next push/pull. That an event is
    // missing does not show where another one has its time.
    assert!(late <= 10, "{late} of 100 members delivered an event late");
}

#[test]
fn loss_hardly_changes_the_order() {
    let mut late = 0;
    each_seed(0..10, |seed| {
        let (mut cluster, mut draw) = (faithful(8).seed(seed).start(), draw(seed));
        cluster.loss(0.05);
        for n in 0..40 {
            cluster.event(draw.index(8), &format!("e{n:02}"), b"");
            cluster.run(draw.between(ms(250), ms(500)));
        }
        cluster.run(secs(90));
        for host in 0..8 {
            let delivered = delivered(&cluster, host);
            assert_eq!(delivered.len(), 40);
            late += usize::from(!delivered.is_sorted());
        }
    });
    // All copies that a sender made may be lost; then no member can forward the event in time.
    assert!(late <= 8, "{late} of 80 members delivered an event late");
}

#[test]
fn a_missing_event_is_fetched_before_later_ones_are_delivered() {
    let mut cluster = faithful(3).start();
    cluster.partition(&[2]);
    cluster.event(0, "b-first", b"");
    cluster.run(secs(1)).heal();
    cluster.event(0, "a-second", b"");
    cluster.run(secs(2));
    assert_in_order(&cluster, 2);
}

/// Random work while something is wrong, or nothing.
fn talk(cluster: &mut Cluster, draw: &mut SeededRng, sent: &mut usize) {
    for _ in 0..draw.below(5) {
        let living = cluster.living();
        cluster.event(living[draw.index(living.len())], &format!("e{sent}"), b"");
        *sent += 1;
        cluster.run(draw.between(ms(0), ms(300)));
    }
}

#[test]
fn none_is_delivered_twice_and_none_that_others_remember_is_missed() {
    const N: usize = 5;
    each_seed(0..10, |seed| {
        let (mut cluster, mut draw) = (faithful(N).alone().seed(seed).traced().start(), draw(seed));
        cluster.watch(Checks::only("S2 at most once"));
        cluster.join_all(0).run(secs(5));
        let (mut sent, mut kills, mut noted) = (0, Vec::new(), BTreeSet::new());
        for _ in 0..12 {
            talk(&mut cluster, &mut draw, &mut sent);
            let victim = draw.index(N);
            match draw.below(4) {
                0 | 1 => {
                    cluster.crash(victim);
                    kills.push((victim, cluster.now()));
                    let past = DeliveredEvents::read(cluster.host(victim).disk().snapshot(), false);
                    let delivered = delivered(&cluster, victim);
                    // It was killed between recording the event and delivering it.
                    let lost = (0..sent).map(|n| format!("e{n}")).filter(|name| {
                        let is_noted = |ltime| past.contains(LamportTime(ltime), name, b"");
                        (1..=sent as u64).any(is_noted) && delivered.iter().all(|(_, it)| it != name)
                    });
                    noted.extend(lost.map(|name| (victim, name)));
                    talk(&mut cluster, &mut draw, &mut sent);
                    cluster.run(draw.between(ms(0), secs(8))).restart(victim);
                }
                2 => {
                    cluster.partition(&[victim]);
                    talk(&mut cluster, &mut draw, &mut sent);
                    cluster.run(draw.between(ms(0), secs(8))).heal();
                }
                _ => {
                    cluster.run(draw.between(ms(0), secs(3)));
                }
            }
        }
        cluster.run(secs(180));
        assert!(noted.len() <= kills.len(), "{noted:?} were lost by the kills {kills:?}");
        let received: Vec<Vec<(u64, String)>> = (0..N).map(|host| delivered(&cluster, host)).collect();
        for (_, name) in received.iter().flatten() {
            let times: Vec<usize> = received
                .iter()
                .map(|delivered| delivered.iter().filter(|(_, it)| it == name).count())
                .collect();
            assert!(times.iter().all(|times| *times <= 1), "{name} was delivered {times:?} times");
            let missed = (0..N).filter(|host| times[*host] == 0 && !noted.contains(&(*host, name.clone())));
            let missed: Vec<HostId> = missed.collect();
            // An event may be lost with those that received it: if they are few, or all are killed before a push/pull.
            let is_killed_soon = |host: HostId| {
                let is_it = |event: &Event| matches!(event, Event::User(event) if *event.name == **name);
                let at =
                    cluster.host(host).events().iter().find(|(_, event)| is_it(event)).map(|(at, _)| *at);
                at.is_none_or(|at| {
                    kills.iter().any(|(victim, when)| *victim == host && (at..at + secs(30)).contains(when))
                })
            };
            let may_be_lost = times.iter().sum::<usize>() < 3 || (0..N).all(is_killed_soon);
            assert!(missed.is_empty() || may_be_lost, "{name} was missed by {missed:?}");
        }
    });
}

#[test]
fn missed_events_are_fetched_but_not_by_a_newcomer() {
    for is_killed in [false, true] {
        let mut cluster = faithful(4).alone().start();
        cluster.join(1, &[0]);
        cluster.join(2, &[0]);
        cluster.run(secs(15));
        cluster.event(0, "before", b"");
        cluster.run(secs(5));
        if is_killed {
            cluster.crash(2)
        } else {
            cluster.partition(&[2])
        };
        for n in 0..5 {
            cluster.event(n % 2, &format!("missed{n}"), b"");
            cluster.run(secs(4));
        }
        // It joins as if it were new, without requesting old events.
        if is_killed {
            cluster.restart(2)
        } else {
            cluster.heal()
        };
        cluster.eventually(secs(90), |c| delivered(c, 2).len() == 6);
        cluster.join(3, &[0]);
        cluster.run(secs(60));
        assert_eq!(delivered(&cluster, 3), []);
        cluster.event(3, "after", b"");
        cluster.run(secs(5));
        assert_eq!(delivered(&cluster, 3), [(7, "after".to_owned())]);
        for host in 0..3 {
            let delivered = delivered(&cluster, host);
            assert!(delivered.len() == 7 && delivered.is_sorted(), "n{host}: {delivered:?}");
        }
    }
}

fn announce(cluster: &mut Cluster, within: u64) -> EventReceipts {
    let within = secs(within);
    let command = Command::Announce { name: "deploy".into(), payload: Bytes::new(), coalesce: true, within };
    match cluster.ask(0, command) {
        Ok(Reply::Heard(report)) => *report,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_sender_of_an_event_gets_receipts() {
    for n in [1, 2, 5, 30] {
        let mut cluster = faithful(n).start();
        let start = cluster.now();
        let report = announce(&mut cluster, 10);
        assert_eq!((report.ltime, report.have), (LamportTime(1), n));
        assert!(report.lack.is_empty() && report.silent.is_empty() && report.cannot_say.is_empty());
        assert!(cluster.now().since(start) < secs(1), "all answer at once");
    }
    let mut cluster = faithful(5).start();
    cluster.partition(&[4]);
    let report = announce(&mut cluster, 2);
    assert_eq!((report.have, report.silent), (4, vec!["n4".into()]));
    cluster.heal();
    let report = announce(&mut cluster, 10);
    assert_eq!((report.have, report.silent), (5, vec![]));
}

#[test]
fn serf_members_send_no_receipts() {
    let mut cluster = faithful(5).configure(|i, config| config.stranger = i > 2).start();
    let start = cluster.now();
    let report = announce(&mut cluster, 10);
    assert_eq!((report.have, report.cannot_say), (3, vec!["n3".into(), "n4".into()]));
    assert!(cluster.now().since(start) < secs(3));
}
