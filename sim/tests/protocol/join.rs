//! Entering a cluster.

use std::net::SocketAddr;

use tidings_core::{Command, CommandError, Config, MemberEventKind, Reply, Status, Tags, Time, Versions};
use tidings_sim::{Cluster, HostId, Latency, address};

use crate::protocol::{
    assert_never_reported, assert_no_open_streams, assert_reported_once, ms, node, reported_members, secs,
};

/// A host joins through these addresses.
fn join_at(cluster: &mut Cluster, host: HostId, addresses: &[&str]) -> Result<Reply, CommandError> {
    let addresses = addresses.iter().map(ToString::to_string).collect();
    cluster.ask(host, Command::Join { addresses, replay: false })
}

#[test]
fn a_lone_node_is_its_own_member() {
    let mut cluster = Cluster::lan(1).alone().start();
    cluster.run(secs(5));
    cluster.assert(|c| c.converged());
    assert_eq!(reported_members(&cluster, 0, MemberEventKind::Join), ["n0"]);
    assert_eq!(cluster.net().datagrams, 0, "there is no other member");
}

#[test]
fn two_nodes_see_each_other_at_once() {
    let mut cluster =
        Cluster::lan(2).configure(|i, config| config.tags.insert("role", format!("r{i}"))).alone().start();
    let token = cluster.join(1, &[0]);
    assert_eq!(cluster.answer(1, token), Ok(Reply::Joined { contacted: 1, failures: Vec::new() }));
    assert!(cluster.now() <= Time::ZERO + ms(50), "a join takes a few round trips, not {}", cluster.now());
    cluster.run(ms(10));
    cluster.assert(|c| c.converged());
    for (host, other) in [(0, 1), (1, 0)] {
        assert_reported_once(&cluster, &[host], MemberEventKind::Join, other);
        let member = cluster.member(host, other).unwrap();
        let mut tags = Tags::new();
        tags.insert("role", format!("r{}", 1 - host));
        assert_eq!(member.tags(), tags);
        assert_eq!(member.addr(), address(1 - host));
        assert_eq!(member.identity().versions, Versions::ours(5));
        assert_eq!(member.incarnation(), 1);
    }
}

#[test]
fn every_member_is_announced_exactly_once() {
    for n in [2, 5, 30] {
        let mut cluster = Cluster::lan(n).alone().start();
        for host in 1..n {
            cluster.join(host, &[host / 2]);
            cluster.run(ms(30));
        }
        cluster.eventually(secs(90), |c| c.converged());
        cluster.run(secs(40));
        cluster.assert(|c| c.converged());
        let all_members: Vec<usize> = (0..n).collect();
        for host in 0..n {
            assert_reported_once(&cluster, &all_members, MemberEventKind::Join, host);
        }
        for kind in [MemberEventKind::Failed, MemberEventKind::Leave, MemberEventKind::Reap] {
            assert_never_reported(&cluster, kind);
        }
        cluster.run(secs(1));
    }
}

#[test]
fn exchanges_close_their_streams() {
    let mut cluster = Cluster::lan(5).start();
    for _ in 0..20 {
        cluster.run(secs(10));
        cluster.eventually(secs(1), |c| c.hosts().iter().all(|host| host.streams().next().is_none()));
    }
    assert_no_open_streams(&cluster);
    assert!(node(&cluster, 0).metrics().push_pulls > 0);
}

#[test]
fn a_join_through_a_host_without_an_agent_reports_it() {
    let mut cluster = Cluster::lan(2).alone().start();
    cluster.crash(0);
    let reply = join_at(&mut cluster, 1, &["10.0.0.1:7946"]);
    let Err(CommandError::Join(failures)) = reply else { panic!("it cannot work") };
    assert_eq!(failures.len(), 1);
    assert!(failures[0].address.contains("10.0.0.1:7946"), "{failures:?}");
    assert!(failures[0].reason.contains("connection refused"), "{failures:?}");
    assert_eq!(node(&cluster, 1).view().len(), 1);
}

#[test]
fn one_address_that_answers_is_enough() {
    let mut cluster = Cluster::lan(3).alone().start();
    cluster.join(1, &[0]);
    cluster.run(secs(1));
    let addresses = ["10.9.9.9:7946", &address(0).to_string(), &address(1).to_string()];
    let reply = join_at(&mut cluster, 2, &addresses);
    let Ok(Reply::Joined { contacted, failures }) = reply else { panic!("it must work") };
    assert_eq!((contacted, failures.len()), (2, 1));
    cluster.run(secs(2));
    cluster.assert(|c| c.converged());
}

#[test]
fn a_port_is_the_own_one_unless_given() {
    let mut cluster = Cluster::lan(2).alone().start();
    let reply = join_at(&mut cluster, 1, &["10.0.0.1"]);
    assert_eq!(reply, Ok(Reply::Joined { contacted: 1, failures: Vec::new() }));
}

#[test]
fn host_names_are_looked_up_and_all_their_addresses_tried() {
    let mut cluster = Cluster::lan(3).alone().start();
    cluster.name_resolves_to("seeds.example", &[0, 1, 7].map(|host| address(host).ip()));
    let reply = join_at(&mut cluster, 2, &["seeds.example:7946"]);
    let Ok(Reply::Joined { contacted, failures }) = reply else { panic!("it must work") };
    assert_eq!((contacted, failures.len()), (2, 1));

    let reply = join_at(&mut cluster, 2, &["nowhere.example"]);
    let Err(CommandError::Join(failures)) = reply else { panic!("it cannot work") };
    assert!(failures[0].reason.contains("no such host"), "{failures:?}");
}

#[test]
fn a_name_before_the_address_is_taken_along() {
    let mut cluster = Cluster::lan(2).alone().start();
    let reply = join_at(&mut cluster, 1, &["n0/10.0.0.1:7946"]);
    assert_eq!(reply, Ok(Reply::Joined { contacted: 1, failures: Vec::new() }));
    cluster.run(secs(1));
    cluster.assert(|c| c.converged());
}

#[test]
fn a_silent_seed_is_given_up_at_the_stream_deadline() {
    let mut cluster = Cluster::lan(2).alone().start();
    cluster.partition(&[0]);
    let token = cluster.join(1, &[0]);
    assert!(cluster.answer(1, token).is_err());
    let took = cluster.now().since(Time::ZERO);
    assert!(took >= secs(9) && took <= secs(11), "it took {took:?}");
}

#[test]
fn a_seed_that_dies_in_the_exchange_fails_the_join() {
    let mut cluster = Cluster::lan(2).latency(Latency::Constant(ms(1))).alone().start();
    let token = cluster.join(1, &[0]);
    cluster.run(ms(2));
    cluster.crash(0);
    assert!(matches!(cluster.answer(1, token), Err(CommandError::Join(_))));
    assert_eq!(node(&cluster, 1).view().len(), 1);
}

#[test]
fn joining_merges_two_clusters() {
    let mut cluster = Cluster::lan(6).alone().start();
    for (host, seed) in [(1, 0), (2, 0), (4, 3), (5, 3)] {
        cluster.join(host, &[seed]);
    }
    cluster.run(secs(5));
    assert_eq!(node(&cluster, 1).view().len(), 3);
    cluster.join(5, &[1]);
    // Gossip may miss a member; push/pull does not.
    cluster.eventually(secs(90), |c| c.converged());
}

#[test]
fn after_a_leave_there_is_no_way_back() {
    let mut cluster = Cluster::lan(2).start();
    cluster.ask(1, Command::Leave).unwrap();
    let token = cluster.join(1, &[0]);
    assert_eq!(cluster.answer(1, token), Err(CommandError::JoinAfterLeave));
}

#[test]
fn rejoining_tries_one_after_the_other_until_one_answers() {
    let mut cluster = Cluster::lan(3).alone().start();
    let addresses = vec!["gone/10.9.9.9:7946".into(), "n0/10.0.0.1:7946".into(), "n1/10.0.0.2:7946".into()];
    let reply = cluster.ask(2, Command::Rejoin { addresses });
    assert!(matches!(reply, Ok(Reply::Joined { contacted: 1, .. })), "{reply:?}");
    cluster.run(secs(2));
    assert_eq!(node(&cluster, 2).view().len(), 2, "the first that answered was enough");
}

#[test]
fn ipv6_works_as_well() {
    let mut cluster = Cluster::lan(4)
        .configure(|i, config| {
            config.advertise = format!("[2001:db8::{}]:7946", i + 1).parse().unwrap();
        })
        .alone()
        .start();
    cluster.join_all(0).eventually(secs(90), |c| c.converged());
    cluster.crash(3);
    cluster.eventually(secs(40), |c| c.all_hold(3, Some(Status::Failed)));
}

#[test]
fn the_other_profiles_work_as_well() {
    type Profile = fn(String, SocketAddr) -> Config;
    let profiles: [Profile; 2] =
        [|name, addr| Config::wan(name, addr), |name, addr| Config::local(name, addr)];
    for profile in profiles {
        let mut cluster = Cluster::lan(5)
            .configure(|_, config| {
                *config = profile(config.name.clone(), config.advertise);
            })
            .alone()
            .start();
        cluster.join_all(0).eventually(secs(200), |c| c.converged());
        cluster.crash(4);
        cluster.eventually(secs(300), |c| c.all_hold(4, Some(Status::Failed)));
    }
}

#[test]
fn a_member_that_sets_a_tag_right_after_joining_is_reported_as_a_join_with_the_tag() {
    let rule = tidings_core::config::Coalesce { period: secs(3), quiescent: secs(1) };
    let mut cluster = Cluster::lan(2).alone().configure(|_, it| it.members.coalesce = Some(rule)).start();
    cluster.run(secs(5)).join(1, &[0]);
    cluster.run(ms(100)).set_tags(1, &[("role", "web")]);
    cluster.run(secs(5));
    let last = cluster.host(0).events().iter().rev().find_map(|(_, event)| match event {
        tidings_core::Event::Members(it) => Some((it.kind, it.members[0].tags())),
        _ => None,
    });
    assert_eq!(last, Some((MemberEventKind::Join, cluster.member(1, 1).unwrap().tags())));
}
