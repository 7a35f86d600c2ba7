//! A host restarts with a log that lacks its last changes, because its disk accepted no writes.

use tidings_core::Command;
use tidings_core::registry::check::{Check, CheckSpec, Health, Probe};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::Service;
use tidings_sim::registry::Registration;
use tidings_sim::{Cluster, FaultKind, HostId, Pick};

use crate::protocol::registry::instances;
use crate::protocol::{ms, secs};

const OWNER: HostId = 2;

fn command(cluster: &mut Cluster, command: RegistryCommand) {
    // The change takes effect even if it cannot be saved.
    let _ = cluster.ask(OWNER, Command::Registry(Box::new(command)));
}

/// Makes `saved` changes and then `lost` ones, and restarts the owner after `downtime` seconds.
fn restarted(seed: u64, downtime: u64, saved: impl Fn(&mut Cluster), lost: impl Fn(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::lan(4).seed(seed).registry().start();
    cluster.have_registered(|_| Vec::new()).run(secs(5));
    saved(&mut cluster);
    cluster.run(secs(10));
    cluster.trouble(secs(10), FaultKind::FullDisk { members: Pick::These(vec![OWNER]) }).run(secs(1));
    lost(&mut cluster);
    cluster.run(secs(8));
    cluster.crash(OWNER).run(secs(downtime));
    cluster.restart(OWNER);
    cluster
}

#[test]
fn removed_drained_and_failed_instances_are_never_offered_again() {
    let removed = || (0..200).map(|n| format!("removed-{n}"));
    let saved = |cluster: &mut Cluster| {
        for name in removed().chain(["drained", "checked", "kept"].map(String::from)) {
            cluster.register(OWNER, Registration::of(&name));
        }
        cluster.register(OWNER, Registration::of("failed").ttl(secs(3600)));
        cluster.register(OWNER, Registration::of("probed").probed(secs(1)));
    };
    let lost = |cluster: &mut Cluster| {
        for name in removed().chain(["probed".into()]) {
            cluster.deregister(OWNER, &name);
        }
        cluster.maintain(OWNER, Some("drained"), Some("upgrade"));
        cluster.refresh(OWNER, "failed", Health::Critical);
        let (id, service_id, probe) = ("new".into(), "checked".into(), Probe::Ttl(secs(60)));
        let check = CheckSpec { id, name: "new".into(), service_id, probe, ..CheckSpec::default() };
        command(cluster, RegistryCommand::RegisterCheck(check));
    };
    for (seed, downtime) in [(0, 2), (1, 2), (2, 60), (3, 60)] {
        let mut cluster = restarted(seed, downtime, saved, lost);
        for _ in 0..50 {
            cluster.run(ms(100));
            for name in ["removed-0", "removed-199", "probed", "drained", "failed", "checked"] {
                assert_ne!(cluster.health(0, OWNER, name), Some(Health::Passing), "{name}, seed {seed}");
            }
        }
        assert!(removed().chain(["probed".into()]).all(|name| cluster.all_hold_health(OWNER, &name, None)));
        assert!(cluster.all_hold_health(OWNER, "kept", Some(Health::Passing)));

        // The recovered changes are saved, and can be undone as usual.
        cluster.crash(OWNER).restart(OWNER).run(secs(5));
        let failing = ["drained", "failed", "checked"];
        assert!(failing.iter().all(|name| cluster.all_hold_health(OWNER, name, Some(Health::Critical))));
        cluster.maintain(OWNER, Some("drained"), None);
        cluster.refresh(OWNER, "failed", Health::Passing);
        command(&mut cluster, RegistryCommand::DeregisterCheck("new".into()));
        cluster.run(secs(3));
        assert!(failing.iter().all(|name| cluster.all_hold_health(OWNER, name, Some(Health::Passing))));
    }
}

#[test]
fn a_change_after_the_restart_wins_over_a_lost_one() {
    let saved = |cluster: &mut Cluster| {
        cluster.register(OWNER, Registration::of("web"));
        cluster.register(OWNER, Registration::of("db").ttl(secs(3600)));
    };
    let mut cluster = restarted(0, 2, saved, |cluster| {
        cluster.deregister(OWNER, "web");
        cluster.refresh(OWNER, "db", Health::Critical);
    });
    cluster.register(OWNER, Registration::of("web"));
    cluster.refresh(OWNER, "db", Health::Passing);
    cluster.run(secs(10));
    assert!(["web", "db"].iter().all(|name| cluster.all_hold_health(OWNER, name, Some(Health::Passing))));
}

#[test]
fn restarts_without_peers_do_not_revive_instances() {
    let saved = |cluster: &mut Cluster| {
        for name in ["removed", "drained", "returned"] {
            cluster.register(OWNER, Registration::of(name));
        }
        cluster.register(OWNER, Registration::of("failed").ttl(secs(3600)));
    };
    let lost = |cluster: &mut Cluster| {
        cluster.deregister(OWNER, "removed");
        cluster.deregister(OWNER, "returned");
        cluster.maintain(OWNER, Some("drained"), Some("upgrade"));
        cluster.refresh(OWNER, "failed", Health::Critical);
        cluster.run(secs(1)).partition(&[OWNER]);
    };
    for (seed, restarts) in [(0, 1), (1, 3)] {
        let mut cluster = restarted(seed, 2, saved, lost);
        cluster.register(OWNER, Registration::of("returned"));
        for _ in 0..restarts {
            cluster.run(secs(2)).crash(OWNER).restart(OWNER);
        }
        cluster.run(secs(2)).heal().run(secs(60));
        assert!(cluster.all_hold_health(OWNER, "removed", None));
        assert!(cluster.all_hold_health(OWNER, "drained", Some(Health::Critical)));
        assert!(cluster.all_hold_health(OWNER, "failed", Some(Health::Critical)));
        assert!(cluster.all_hold_health(OWNER, "returned", Some(Health::Passing)));
    }
}

#[test]
fn a_demoted_primary_and_a_drained_node_stay_so() {
    let register = |tag| move |it: &mut Cluster| _ = it.register(OWNER, Registration::of("db").tags(&[tag]));
    let mut cluster = restarted(0, 2, register("primary"), |cluster| {
        register("replica")(cluster);
        cluster.maintain(OWNER, None, Some(""));
    });
    cluster.run(secs(10));
    assert_eq!(instances(&cluster, 0)[0].2, "replica");
    assert!(cluster.all_hold_health(OWNER, "db", Some(Health::Critical)));
}

#[test]
fn external_instances_stay_removed_and_failed() {
    let write = |cluster: &mut Cluster, node: &str, id: &str, status| {
        let check = Check { service_id: id.into(), status, ..Check::default() };
        let write = Write {
            node: node.into(),
            info: Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() }),
            service: Some((id.into(), Service { name: id.into(), ..Service::default() })),
            checks: vec![(id.into(), check)],
        };
        command(cluster, RegistryCommand::Write(write));
    };
    let all = [("rds", "kept"), ("rds", "failed"), ("rds", "removed"), ("gone", "on-gone")];
    let saved =
        |cluster: &mut Cluster| all.iter().for_each(|(node, id)| write(cluster, node, id, Health::Passing));
    let mut cluster = restarted(0, 2, saved, |cluster| {
        write(cluster, "rds", "failed", Health::Critical);
        for (node, what) in [("rds", Erased::Service("removed".into())), ("gone", Erased::Node)] {
            command(cluster, RegistryCommand::Erase(Erase { node: node.into(), what }));
        }
    });
    cluster.run(secs(10));
    for host in [0, OWNER] {
        let health = all.map(|(_, id)| cluster.instances(host, id).first().map(|it| it.health));
        assert_eq!(health, [Some(Health::Passing), Some(Health::Critical), None, None]);
    }
}
