//! Intents that come early, late, or about oneself; forgetting members.

use tidings_core::config::Coalesce;
use tidings_core::{Command, CommandError, Event, LamportTime, MemberEventKind, Status, Tags};
use tidings_sim::{Cluster, address};

use crate::protocol::{assert_reported_once, held, ms, node, outsider, reported_members, secs, wire};

#[test]
fn an_intent_may_come_before_its_member() {
    // (intents, status and its time once the member appears): `core/docs/serf.md#intents`.
    let join = |ltime| wire::join_intent("ghost", ltime);
    let leave = |ltime| wire::leave_intent("ghost", ltime, false);
    for (intents, status, ltime) in [
        (vec![], Status::Alive, 0),
        (vec![join(60)], Status::Alive, 60),
        (vec![leave(60)], Status::Leaving, 60),
        (vec![join(60), leave(61)], Status::Leaving, 61),
        (vec![leave(61), join(60)], Status::Leaving, 61),
        (vec![leave(60), join(61)], Status::Alive, 61),
        (vec![leave(60), join(60)], Status::Leaving, 60),
    ] {
        let mut cluster = Cluster::lan(1).alone().start();
        for intent in &intents {
            cluster.inject(outsider(), 0, intent);
        }
        assert_eq!(held(&cluster, 0, "ghost").map(|it| it.status()), None);
        cluster.inject(outsider(), 0, &wire::alive("ghost", outsider(), 1));
        let member = held(&cluster, 0, "ghost").unwrap();
        assert_eq!((member.status(), member.status_ltime()), (status, LamportTime(ltime)), "{intents:02x?}");
        assert_eq!(reported_members(&cluster, 0, MemberEventKind::Join), ["n0", "ghost"]);
    }
}

#[test]
fn early_intents_are_kept_for_their_time_only() {
    let mut cluster = Cluster::lan(1)
        .configure(|_, config| {
            config.members.recent_intent_timeout = secs(20);
            config.members.reap_interval = secs(5);
        })
        .alone()
        .start();
    cluster.inject(outsider(), 0, &wire::leave_intent("ghost", 60, false));
    cluster.run(secs(40));
    cluster.inject(outsider(), 0, &wire::alive("ghost", outsider(), 1));
    assert_eq!(held(&cluster, 0, "ghost").map(|it| it.status()), Some(Status::Alive));
}

#[test]
fn intents_move_a_known_member() {
    // (what comes, status after it): `core/docs/serf.md#intents`.
    let mut cluster = Cluster::lan(1).alone().start();
    cluster.inject(outsider(), 0, &wire::alive("ghost", outsider(), 1));
    for (message, status) in [
        (wire::join_intent("ghost", 10), Some(Status::Alive)),
        (wire::leave_intent("ghost", 10, false), Some(Status::Alive)),
        (wire::leave_intent("ghost", 11, false), Some(Status::Leaving)),
        (wire::join_intent("ghost", 11), Some(Status::Leaving)),
        (wire::join_intent("ghost", 12), Some(Status::Alive)),
        (wire::leave_intent("ghost", 13, false), Some(Status::Leaving)),
        (wire::dead("ghost", 1, "ghost"), Some(Status::Left)),
        (wire::join_intent("ghost", 14), Some(Status::Left)),
        (wire::alive("ghost", outsider(), 2), Some(Status::Alive)),
        (wire::dead("ghost", 2, "n0"), Some(Status::Failed)),
        (wire::leave_intent("ghost", 15, false), Some(Status::Left)),
        (wire::alive("ghost", outsider(), 3), Some(Status::Alive)),
        (wire::dead("ghost", 3, "ghost"), Some(Status::Failed)),
        (wire::leave_intent("ghost", 16, true), None),
    ] {
        cluster.inject(outsider(), 0, &message);
        assert_eq!(held(&cluster, 0, "ghost").map(|it| it.status()), status, "after {message:02x?}");
    }
    let reported: Vec<_> =
        [MemberEventKind::Join, MemberEventKind::Leave, MemberEventKind::Failed, MemberEventKind::Reap]
            .map(|kind| reported_members(&cluster, 0, kind).iter().filter(|name| *name == "ghost").count())
            .into();
    // Failed and then made to leave gives two events; so does the prune of a failed one.
    assert_eq!(reported, [3, 3, 2, 1]);
    assert_eq!(node(&cluster, 0).stats().member_time, 17);
}

#[test]
fn a_leave_of_a_living_node_is_contradicted() {
    let mut cluster = Cluster::lan(3).start();
    cluster.inject(address(1), 0, &wire::leave_intent("n0", 50, false));
    cluster.run(secs(5));
    cluster.assert(|c| c.converged());
    cluster.assert(|c| c.all_hold(0, Some(Status::Alive)));
    assert!(node(&cluster, 0).stats().member_time > 50);

    // At the time of its own last intent, which others may not have received.
    let claimed = cluster.member(0, 0).unwrap().status_ltime();
    cluster.inject(address(1), 0, &wire::leave_intent("n0", claimed.0 - 1, true));
    assert_eq!(cluster.member(0, 0).unwrap().status_ltime(), claimed, "it was contradicted already");
    cluster.inject(address(1), 0, &wire::leave_intent("n0", claimed.0, true));
    cluster.run(secs(5));
    for host in 0..3 {
        assert!(cluster.member(host, 0).unwrap().status_ltime() > claimed, "host {host} has not received it");
    }
}

#[test]
fn a_member_that_is_stuck_in_leaving_is_queried() {
    // Only n2 receives the leave; what it passes on is lost, and the others hold an equal time. No push/pull
    // distinguishes the two.
    let plan = Cluster::lan(3).configure(|_, config| {
        config.push_pull.interval = Some(secs(2));
        // Digests would repair it.
        config.gossip.rings = false;
    });
    let mut cluster = plan.start();
    cluster.partition(&[0, 1]);
    cluster.inject(address(0), 2, &wire::leave_intent("n0", 50, false));
    for host in [0, 1] {
        cluster.inject(address(0), host, &wire::join_intent("n0", 50));
    }
    cluster.run(secs(2));
    cluster.heal();
    cluster.run(secs(8));
    let held = [0, 1, 2].map(|at| cluster.status(at, 0).unwrap());
    assert_eq!(held, [Status::Alive, Status::Alive, Status::Leaving]);
    // A leave takes 11 s at most; it is queried within as much again.
    cluster.run(secs(14)).assert(|c| (0..3).all(|at| c.status(at, 0) == Some(Status::Alive)));
    assert_eq!(cluster.member(1, 0).unwrap().status_ltime(), LamportTime(52));
}

/// A Serf agent never repeats a forced leave, and its push/pulls have only the intent's time.
#[test]
fn a_member_refutes_an_intent_that_it_knows_only_from_a_push_pull() {
    let plan = Cluster::lan(3).configure(|_, config| {
        config.push_pull.interval = Some(secs(2));
        // Digests would deliver the intent itself.
        config.gossip.rings = false;
    });
    let mut cluster = plan.start();
    cluster.partition(&[0]);
    cluster.inject(address(1), 2, &wire::join_intent("n0", 50));
    cluster.run(secs(2));
    cluster.heal();
    cluster.run(secs(60));
    let times = [0, 1, 2].map(|at| cluster.member(at, 0).unwrap().status_ltime());
    assert_eq!(times, [LamportTime(51); 3], "it is refuted exactly once");
}

#[test]
fn the_failed_and_the_left_are_forgotten_in_time() {
    let mut cluster = Cluster::lan(4)
        .configure(|_, config| {
            config.members.reap_interval = secs(5);
            config.members.reconnect_timeout = secs(60);
            config.members.tombstone_timeout = secs(40);
        })
        .start();
    cluster.ask(3, Command::Leave).unwrap();
    let left = cluster.now();
    cluster.crash(3);
    cluster.crash(2);
    cluster.eventually(secs(45), |c| c.all_hold(2, Some(Status::Failed)));
    let failed = cluster.now();
    cluster.eventually(secs(120), |c| (0..2).all(|h| node(c, h).view().len() == 2));
    assert_reported_once(&cluster, &[0, 1], MemberEventKind::Reap, 2);
    assert_reported_once(&cluster, &[0, 1], MemberEventKind::Reap, 3);
    for host in 0..2 {
        let after = cluster.heard(host, MemberEventKind::Reap, 3)[0].since(left);
        assert!((secs(35)..=secs(50)).contains(&after), "left for {after:?}");
        let after = cluster.heard(host, MemberEventKind::Reap, 2)[0].since(failed);
        assert!((secs(55)..=secs(70)).contains(&after), "failed for {after:?}");
    }
    cluster.run(secs(120));
    cluster.assert(|c| c.converged());
}

#[test]
fn tags_change_everywhere() {
    let mut cluster = Cluster::lan(5).configure(|_, config| config.tags.insert("role", "web")).start();
    let token = cluster.set_tags(2, &[("role", "db"), ("dc", "east")]);
    cluster.answer(2, token).unwrap();
    cluster.run(secs(2));
    let mut expected = Tags::new();
    expected.insert("role", "db");
    expected.insert("dc", "east");
    for host in 0..5 {
        assert_eq!(cluster.member(host, 2).unwrap().tags(), expected, "n{host}");
        assert_reported_once(&cluster, &[host], MemberEventKind::Update, 2);
    }
    cluster.run(secs(60));
    assert_reported_once(&cluster, &[0, 1, 2, 3, 4], MemberEventKind::Update, 2);
}

#[test]
fn tags_are_deleted_then_set_or_replaced() {
    let mut cluster = Cluster::lan(2)
        .configure(|_, config| {
            config.tags.insert("a", "1");
            config.tags.insert("b", "2");
        })
        .start();
    let tags = |pairs: &[(&str, &str)]| {
        let mut tags = Tags::new();
        pairs.iter().for_each(|(k, v)| tags.insert(*k, *v));
        tags
    };
    let pairs = |pairs: &[(&str, &str)]| pairs.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
    for (delete, set, replace, expected) in [
        (vec!["a".into()], pairs(&[("c", "3")]), false, tags(&[("b", "2"), ("c", "3")])),
        (vec!["c".into()], pairs(&[("c", "4")]), false, tags(&[("b", "2"), ("c", "4")])),
        (vec![], pairs(&[("z", "9")]), true, tags(&[("z", "9")])),
        (vec!["z".into()], vec![], false, tags(&[])),
    ] {
        cluster.ask(0, Command::UpdateTags { delete, set, replace }).unwrap();
        cluster.run(secs(2));
        assert_eq!(cluster.member(1, 0).unwrap().tags(), expected);
    }
}

#[test]
fn tags_have_512_bytes() {
    let mut cluster = Cluster::lan(2).start();
    let long = "x".repeat(510);
    let token = cluster.set_tags(0, &[("role", &long)]);
    assert_eq!(cluster.answer(0, token), Err(CommandError::TagsTooLarge));
    // ff, map of one, a1 'r', da and two bytes of length: 7 bytes of wrapping.
    let fits = "x".repeat(505);
    let token = cluster.set_tags(0, &[("r", &fits)]);
    assert!(cluster.answer(0, token).is_ok());
    cluster.run(secs(2));
    assert_eq!(cluster.member(1, 0).unwrap().identity().meta.len(), 512);
    let token = cluster.set_tags(0, &[("r", &"x".repeat(506))]);
    assert!(cluster.answer(0, token).is_err());
    assert_eq!(cluster.member(0, 0).unwrap().identity().meta.len(), 512, "the old ones stay");
}

#[test]
fn member_events_are_coalesced_if_configured() {
    let coalesce = Coalesce { period: secs(3), quiescent: secs(1) };
    let mut cluster = Cluster::lan(8)
        .configure(|i, config| {
            config.members.coalesce = (i == 0).then_some(coalesce);
        })
        .alone()
        .start();
    cluster.join_all(0).run(ms(500));
    assert!(reported_members(&cluster, 0, MemberEventKind::Join).is_empty(), "not before the quiet period");
    cluster.run(secs(4));
    let mut names = reported_members(&cluster, 0, MemberEventKind::Join);
    names.sort();
    let mut expected: Vec<String> = (0..8).map(|h| format!("n{h}")).collect();
    expected.sort();
    assert_eq!(names, expected);
    let changes = cluster.host(0).events().iter().filter(|(_, e)| matches!(e, Event::Members(_)));
    assert!(changes.count() <= 2, "one event lists them all");
    assert_eq!(reported_members(&cluster, 1, MemberEventKind::Join).len(), 8, "others report at once");
}

#[test]
fn folded_user_events_keep_the_newest() {
    let coalesce = Coalesce { period: secs(3), quiescent: secs(1) };
    let mut cluster = Cluster::lan(2)
        .configure(|i, config| {
            config.events.coalesce = (i == 1).then_some(coalesce);
        })
        .start();
    for i in 0..5 {
        let payload = vec![b'0' + i].into();
        let command = Command::UserEvent { name: "deploy".into(), payload, coalesce: true };
        cluster.ask(0, command).unwrap();
        cluster.run(ms(100));
    }
    cluster.event(0, "urgent", b"");
    cluster.run(ms(300));
    assert_eq!(cluster.user_events(1, "urgent").len(), 1, "what may not be folded passes at once");
    assert!(cluster.user_events(1, "deploy").is_empty());
    cluster.run(secs(5));
    let received = cluster.user_events(1, "deploy");
    assert_eq!(received.len(), 1);
    assert_eq!(&received[0].payload[..], b"4");
    assert_eq!(cluster.user_events(0, "deploy").len(), 5);
}
