//! One name at two addresses: a host that is back elsewhere, or two hosts with one name.

use tidings_core::{Command, CommandError, Config, Event, MemberEventKind, Refusal, Status};
use tidings_sim::{Cluster, HostId, Start, address};

use crate::protocol::registry::{cluster as with_registry, register, web};
use crate::protocol::{assert_never_reported, node, outsider, secs, wire};

/// Host 3 of `n` crashes and is back at another address after a while, knowing one member. It keeps its old address as
/// well, or that is unused now: then it was given to the last host, which does not run.
fn moves(cluster: &mut Cluster, after: u64, keeps_both: bool) {
    cluster.crash(3).run(secs(after));
    cluster.reconfigure(3, |config| config.advertise = address(77));
    cluster.start(3, Start::Fresh);
    if !keeps_both {
        let last = cluster.hosts().len() - 1;
        cluster.crash(last).reconfigure(last, |config| config.advertise = address(3));
        cluster.start(last, Start::Fresh);
        cluster.crash(last);
    }
    cluster.join(3, &[0]);
}

fn is_there(cluster: &Cluster, n: usize) -> bool {
    (0..n).all(|at| {
        let held = cluster.member(at, 3);
        held.is_some_and(|held| (held.status(), held.addr()) == (Status::Alive, address(77)))
    })
}

fn name_lost(cluster: &Cluster, host: HostId) -> bool {
    cluster.host(host).events().iter().any(|(_, event)| matches!(event, Event::NameLost { .. }))
}

/// Before a probe fails, while it is suspected, when it is held failed, and after SWIM forgot it.
#[test]
fn a_host_that_is_back_elsewhere_is_itself_again_within_seconds() {
    for (n, keeps_both) in [(4, false), (12, false), (4, true)] {
        for after in [0, 3, 12, 40] {
            for seed in 0..5 {
                let mut cluster = Cluster::lan(n + 1).seed(seed).start();
                moves(&mut cluster, after, keeps_both);
                cluster.eventually(secs(6), |c| is_there(c, n));
                cluster.run(secs(60));
                cluster.assert(|c| c.converged());
                assert!((0..n).all(|host| !name_lost(&cluster, host)));
            }
        }
    }
}

/// A client that looks a service up must not be sent to the old address with the new port.
#[test]
fn its_services_move_with_it() {
    let mut cluster = with_registry(5);
    register(&mut cluster, 3, "web", web("old"));
    cluster.run(secs(5));
    cluster.crash(3).run(secs(1));
    cluster.reconfigure(3, |config| config.advertise = address(77));
    cluster.start(3, Start::Fresh);
    register(&mut cluster, 3, "web", web("new"));
    cluster.join(3, &[0]);
    for _ in 0..1000 {
        cluster.run(secs(1) / 100);
        for host in [0, 1, 2, 4] {
            let tag =
                crate::protocol::registry::instances(&cluster, host).first().map(|(.., tag)| tag.clone());
            let moved = cluster.member(host, 3).unwrap().addr() == address(77);
            assert!(moved || tag.as_deref() == Some("old"), "n{host} has {tag:?} at the old address");
        }
    }
    assert!(is_there(&cluster, 5));
    assert_eq!(crate::protocol::registry::instances(&cluster, 0)[0].2, "new");
}

#[test]
fn a_name_whose_owner_answers_stays_with_it() {
    for loss in [0.0, 0.2] {
        for seed in 0..10 {
            let mut cluster = Cluster::lan(5)
                .seed(seed)
                .configure(|host, config| {
                    if host == 4 {
                        config.name = "n0".into();
                    }
                })
                .alone()
                .start();
            (1..4).for_each(|host| {
                cluster.join(host, &[0]);
            });
            cluster.run(secs(10)).loss(loss);
            cluster.join(4, &[1]);
            cluster.run(secs(10));
            assert!(name_lost(&cluster, 4), "seed {seed}: the newcomer has to go");
            assert!(!name_lost(&cluster, 0), "seed {seed}");
            for host in 0..4 {
                assert_eq!(cluster.member(host, 0).unwrap().addr(), address(0), "seed {seed}: n{host}");
            }
        }
    }
}

/// A cluster of datacenter `ams` loses a member, whose address goes to a cluster of `fra`.
fn address_reused(datacenters: [&str; 2]) -> Cluster {
    let mut cluster = Cluster::lan(6)
        .configure(|host, config| config.members.datacenter = datacenters[host / 3].into())
        .alone()
        .start();
    for (host, seed) in [(1, 0), (2, 0), (4, 3)] {
        cluster.join(host, &[seed]);
    }
    cluster.run(secs(10));
    cluster.crash(2).run(secs(3));
    cluster.reconfigure(5, |config| config.advertise = address(2));
    cluster.crash(5);
    cluster.start(5, Start::Fresh);
    cluster.join(5, &[3]);
    cluster.run(secs(300));
    cluster
}

#[test]
fn clusters_of_two_datacenters_stay_two_when_an_address_changes_hands() {
    let cluster = address_reused(["ams", "fra"]);
    for host in [0, 1, 3, 4, 5] {
        let there = node(&cluster, host).view().iter().filter(|it| it.status() == Status::Alive).count();
        assert_eq!(there, if host < 3 { 2 } else { 3 }, "n{host}");
    }
    let warned = |host: HostId, ours: &str, theirs: &str| {
        cluster.host(host).events().iter().any(|(_, event)| match event {
            Event::Refused(refused) => {
                let text = refused.reason.to_string();
                matches!(refused.reason, Refusal::Datacenter { .. })
                    && text.contains(ours)
                    && text.contains(theirs)
            }
            _ => false,
        })
    };
    assert!(warned(0, "ams", "fra") || warned(1, "ams", "fra") || warned(5, "fra", "ams"), "no node warned");
}

#[test]
fn clusters_without_different_datacenters_merge_only_on_a_join() {
    for datacenters in [["", ""], ["ams", "ams"], ["ams", ""]] {
        let mut cluster = address_reused(datacenters);
        assert_eq!([0, 1, 3, 4, 5].map(|host| node(&cluster, host).view().len()), [3; 5]);
        cluster.join(0, &[3]);
        cluster.eventually(secs(120), |c| c.agreement_among(&[0, 1, 3, 4, 5]).is_ok());
    }
}

#[test]
fn joining_another_datacenter_is_refused_by_name() {
    let mut cluster = Cluster::lan(2)
        .configure(|host, config| config.members.datacenter = ["ams", "fra"][host].into())
        .alone()
        .start();
    let addresses = vec![address(0).to_string()];
    let error = cluster.ask(1, Command::Join { addresses, replay: false }).unwrap_err().to_string();
    assert!(error.contains("ams") && error.contains("fra"), "{error}");
    assert_never_reported(&cluster, MemberEventKind::Failed);
    assert!((0..2).all(|host| node(&cluster, host).view().len() == 1));
}

/// Machines behind one router often advertise its address: each then gets what is meant for the other.
#[test]
fn a_member_that_advertises_this_nodes_address_is_named() {
    let mut cluster = Cluster::lan(2).start();
    cluster.inject(outsider(), 0, &wire::alive("twin", address(0), 1));
    cluster.inject(outsider(), 0, &wire::ping(7, "twin"));
    let refused = cluster.host(0).events().iter().find_map(|(_, event)| match event {
        Event::Refused(refused) => Some(refused.reason.clone()),
        _ => None,
    });
    assert_eq!(refused, Some(Refusal::SharedAddress { node: "twin".into(), addr: address(0) }));
}

#[test]
fn a_rejected_join_reports_the_joining_members_name() {
    let mut cluster = Cluster::lan(3).start();
    let double = cluster.add(Config::lan("n2", address(7)));
    cluster.start(double, Start::Fresh);
    let token = cluster.join(double, &[0]);
    cluster.run(secs(30));
    let reply = cluster.reply(double, token);
    assert!(matches!(reply, Some(Err(CommandError::NameTaken { name, .. })) if name == "n2"), "{reply:?}");
}
