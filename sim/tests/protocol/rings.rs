//! Gossip on rings: three copies to each member, whatever is lost is found, and members that do not know of rings miss
//! nothing.

use std::time::Duration;

use tidings_core::wire::digest;
use tidings_core::{Event, MemberEventKind, Output, QueryParams, Status};
use tidings_sim::{Cluster, FaultKind, HostId, Latency, LinkPick, Pick, Plan, address};

use crate::protocol::{ms, node, secs};

/// A cluster whose members from `rings` on know of rings.
fn mixed(members: usize, old: usize) -> Plan {
    Cluster::lan(members).configure(move |host, config| {
        config.gossip.rings = host >= old;
        config.push_pull.interval = None;
        config.packet.compression = false;
    })
}

/// Copies of an event that each member has received.
fn copies(cluster: &mut Cluster, by: HostId, name: &'static str) -> Vec<usize> {
    let members = cluster.hosts().len();
    let packets = cluster.capture();
    cluster.event(by, name, b"");
    cluster.run(secs(3));
    let mut received = vec![0; members];
    for packet in packets.take() {
        let held = packet.payload.windows(name.len()).filter(|bytes| *bytes == name.as_bytes()).count();
        if let Some(to) = (0..members).find(|host| address(*host) == packet.to) {
            received[to] += held;
        }
    }
    received
}

#[test]
fn members_get_three_copies_and_nothing_goes_back() {
    for members in [5, 20, 60] {
        let mut cluster = mixed(members, 0).seed(1).start();
        cluster.run(secs(5));
        let received = copies(&mut cluster, 1, "three-copies");
        let all: usize = received.iter().sum();
        // The originator sends to four more, and gets no copy back. In a small cluster some are next to a few more than
        // others.
        assert!(all <= 3 * members + 4, "{members}: {received:?}");
        assert!((0..members).all(|host| cluster.user_events(host, "three-copies").len() == 1));
    }
}

#[test]
fn what_is_lost_is_found_by_digests() {
    for members in [3, 10, 50] {
        let mut cluster = mixed(members, 0).seed(2).start();
        cluster.loss(0.2).run(secs(1));
        for i in 0..100 {
            cluster.event(i % members, &format!("lossy{i}"), b"");
            cluster.run(ms(30));
        }
        cluster.run(secs(2));
        for i in 0..100 {
            let name = format!("lossy{i}");
            assert!(
                (0..members).all(|host| cluster.user_events(host, &name).len() == 1),
                "{name} of {members}"
            );
        }
    }
}

#[test]
fn members_without_rings_get_as_much_as_before() {
    for old in [2, 10, 18] {
        let mut without = mixed(20, 20).seed(3).start();
        let mut with = mixed(20, old).seed(3).start();
        let expected: usize =
            (0..5).map(|by| copies(&mut without, by, "mixed-news").iter().sum::<usize>()).sum();
        let received: usize =
            (0..5).map(|by| copies(&mut with, by, "mixed-news")[..old].iter().sum::<usize>()).sum();
        let (expected, received) = (expected as f64 / 20.0, received as f64 / old as f64);
        assert!(received > 0.8 * expected, "{old} of 20: {received} copies, {expected} without rings");
    }
}

#[test]
fn an_upgrade_member_by_member_loses_no_event_and_accuses_no_member() {
    const MEMBERS: usize = 12;
    let mut cluster = mixed(MEMBERS, MEMBERS).seed(4).start();
    let mut sent = 0;
    let mut run = |cluster: &mut Cluster, time: Duration, absent: Option<HostId>| {
        let until = cluster.now() + time;
        while cluster.now() < until {
            let by = (0..MEMBERS).cycle().skip(sent * 5).find(|host| Some(*host) != absent).unwrap_or(0);
            let name = format!("during{sent}");
            cluster.event(by, &name, b"");
            cluster.run(ms(250));
            sent += 1;
        }
        cluster.run(secs(2));
        for nth in sent.saturating_sub(time.as_millis() as usize / 250)..sent {
            let name = format!("during{nth}");
            let there = (0..MEMBERS).filter(|host| Some(*host) != absent);
            let missed: Vec<_> = there.filter(|host| cluster.user_events(*host, &name).is_empty()).collect();
            assert!(missed.is_empty(), "{name} missed {missed:?} while {absent:?} was absent");
        }
    };
    for host in 0..MEMBERS {
        run(&mut cluster, secs(2), None);
        let token = cluster.leave(host);
        cluster.answer(host, token).unwrap();
        cluster.crash(host);
        run(&mut cluster, secs(1), Some(host));
        cluster.reconfigure(host, |config| config.gossip.rings = true);
        cluster.restart(host);
        cluster.eventually(secs(30), |c| c.converged());
        cluster.forget_events();
    }
    run(&mut cluster, secs(5), None);
    for host in 0..MEMBERS {
        assert!((0..MEMBERS).all(|of| cluster.heard(host, MemberEventKind::Failed, of).is_empty()));
    }
}

/// The suspicions carry their age, so they run out at all members at the same time.
#[test]
fn all_know_of_a_crash_at_the_same_time() {
    let mut cluster = mixed(100, 0).seed(5).start();
    let known = cluster.collect(|at, _, output| match output {
        Output::Event(Event::Members(changes)) if changes.kind == MemberEventKind::Failed => {
            Some((changes.members[0].name().to_owned(), at))
        }
        _ => None,
    });
    cluster.run(secs(3));
    let crashed = [7, 40, 41, 42, 77];
    for host in crashed {
        cluster.crash(host);
    }
    cluster.eventually(secs(60), |c| crashed.iter().all(|of| c.all_hold(*of, Some(Status::Failed))));
    let known = known.take();
    for host in crashed {
        let times = known.iter().filter(|(name, _)| *name == format!("n{host}")).map(|(_, at)| *at);
        let (first, last) = (times.clone().min().unwrap(), times.max().unwrap());
        assert!(last.since(first) < ms(400), "n{host}: known to all {:?} after the first", last.since(first));
    }
}

#[test]
fn non_members_get_no_updates_and_cannot_direct_traffic() {
    let mut cluster = mixed(5, 0).seed(6).start();
    cluster.event(0, "secret", b"");
    cluster.run(ms(200));
    let packets = cluster.capture();
    let ids = || (0..100).map(|id| id * 7919);
    let non_member = address(99);
    for name in ["stranger", "n3", ""] {
        let (mut want, mut have) = (Vec::new(), Vec::new());
        digest::encode_want(name, ids(), &mut want);
        digest::encode_have(name, ids(), &mut have);
        cluster.inject(non_member, 1, &want);
        cluster.inject(non_member, 1, &have);
    }
    cluster.run(ms(5));
    let sent = packets.take();
    assert!(sent.iter().all(|packet| packet.to != non_member), "{sent:?}");
    // An impersonated member gets only small requests, and a bounded number of them.
    cluster.run(secs(2));
    let requested =
        packets.take().into_iter().filter(|packet| packet.from == 1 && packet.to == address(3)).count();
    assert!(requested < 30, "{requested} packets");
    assert!(node(&cluster, 1).metrics().updates_missed > 0);
}

/// What an old query was to change may have been changed since: a key that was removed must not come back.
#[test]
fn no_member_gets_a_query_from_before_its_join() {
    for snapshot in [false, true] {
        let mut cluster =
            Cluster::lan(5).configure(move |_, config| config.snapshot = snapshot).seed(2).start();
        let ask = |cluster: &mut Cluster, name: &str| {
            cluster.query(0, QueryParams { name: name.into(), ..QueryParams::default() });
        };
        cluster.crash(4);
        ask(&mut cluster, "old");
        cluster.run(ms(700)).restart(4).run(secs(4));
        ask(&mut cluster, "new");
        cluster.run(secs(1));
        let received = cluster.host(4).events().iter().filter_map(|(_, event)| match event {
            Event::Query(query) => Some(query.name.to_string()),
            _ => None,
        });
        assert_eq!(received.collect::<Vec<_>>(), ["new"], "with a snapshot: {snapshot}");
    }
}

/// The requests for each update that a member misses, and the copies that it is given: the means of a cluster in which
/// it receives no datagrams while an event spreads.
fn repairs(members: usize, latency: Latency, measures: bool) -> [f64; 2] {
    const EVENTS: usize = 5;
    let plan =
        mixed(members, 0).seed(3).latency(latency).configure(|_, config| config.coordinates = measures);
    let mut cluster = plan.start();
    let links = LinkPick { from: Pick::All, to: Pick::These(vec![0]), both: false };
    let block = FaultKind::Block { datagrams: true, streams: false, links };
    cluster.run(secs(5));
    let before = node(&cluster, 0).metrics().updates_missed;
    let packets = cluster.capture();
    for i in 0..EVENTS {
        cluster.trouble(ms(450), block.clone()).run(ms(1));
        cluster.event(1 + i % (members - 1), &format!("far{i}"), b"");
        cluster.run(secs(4));
        assert_eq!(cluster.user_events(0, &format!("far{i}")).len(), 1);
    }
    let is_given = |payload: &[u8]| {
        payload.windows(3).any(|it| it == b"far") && payload.windows(3).any(|it| it == [8, digest::TYPE, 2])
    };
    let given = packets.take().iter().filter(|it| it.to == address(0) && is_given(&it.payload)).count();
    [(node(&cluster, 0).metrics().updates_missed - before) as f64, given as f64]
        .map(|all| all / EVENTS as f64)
}

#[test]
fn over_long_distances_a_missing_update_is_requested_and_given_once() {
    // Of 30 members most have not been probed yet.
    for (members, one_way) in [(8, 25), (8, 100), (30, 50)] {
        let latency = Latency::Uniform { min: ms(one_way) * 9 / 10, max: ms(one_way) };
        let [with, without] = [true, false].map(|measures| repairs(members, latency.clone(), measures));
        println!("{members} members, {one_way} ms: {with:?}; without round trips {without:?}");
        assert!(with == [1.0, 1.0] && without.iter().all(|mean| *mean >= 3.0), "{with:?}, {without:?}");
    }
}
