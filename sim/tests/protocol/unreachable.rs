//! A member that can call out, but that nobody can reach, stays a member while its instances leave all lookups.

use std::time::Duration;

use tidings_core::registry::check::{CheckSpec, Health};
use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::{Command, CommandError, MemberEventKind, Status};
use tidings_sim::registry::Registration;
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick, Plan, RestartMode};

use crate::protocol::registry::write;
use crate::protocol::{assert_never_reported, held, ms, reported_members, secs};
use crate::support::each_seed;

const HOST: HostId = 1;
const CHECK: &str = "_node_unreachable";
const DEADLINE: Duration = secs(20);

fn links(from: Pick, to: Pick, both: bool) -> LinkPick {
    LinkPick { from, to, both }
}

fn host() -> Pick {
    Pick::These(vec![HOST])
}

/// Every host has an instance of `web`.
fn start(plan: Plan) -> Cluster {
    let mut cluster = plan.registry().configure(|_, config| config.registry.durable = true).start();
    for host in cluster.living() {
        cluster.register(host, Registration::of("web"));
    }
    cluster.run(secs(5));
    cluster
}

fn block_udp(cluster: &mut Cluster, lasts: Duration) {
    cluster.trouble(
        lasts,
        FaultKind::Block { datagrams: true, streams: false, links: links(host(), Pick::All, true) },
    );
}

/// Leaves the host only the connections that it opens itself. Its port looks closed, as after a crash.
fn block_incoming(cluster: &mut Cluster, lasts: Duration) {
    block_udp(cluster, lasts);
    cluster.trouble(lasts, FaultKind::Reject { links: links(Pick::All, host(), false) });
}

#[track_caller]
fn assert_health_for(cluster: &mut Cluster, time: Duration, health: Health) {
    for step in 0..time.as_millis() / 100 {
        assert!(cluster.run(ms(100)).all_hold_health(HOST, "web", Some(health)), "step {step}");
    }
}

fn failures(cluster: &Cluster) -> usize {
    cluster.living().into_iter().map(|at| reported_members(cluster, at, MemberEventKind::Failed).len()).sum()
}

fn check_output(cluster: &Cluster, at: HostId) -> Option<String> {
    let registry = cluster.host(at).node().unwrap().registry();
    let record = registry.records().iter().find(|it| *it.key().id == *CHECK)?;
    Some(record.check()?.output.to_string())
}

#[test]
fn its_instances_leave_all_lookups_and_return_with_its_address() {
    for members in [2, 3, 8, 40] {
        each_seed(0..3, |seed| {
            let mut cluster = start(Cluster::lan(members).seed(seed));
            block_incoming(&mut cluster, secs(60));
            let failed_at_first = failures(cluster.run(DEADLINE));
            let addr = cluster.host(HOST).node().unwrap().advertised().to_string();
            assert!(check_output(&cluster, 0).unwrap().contains(&addr));

            cluster.register(0, Registration::of("new"));
            assert_health_for(&mut cluster, secs(39), Health::Critical);
            assert_eq!(cluster.health(HOST, 0, "new"), Some(Health::Passing));
            assert!(cluster.all_hold_health(0, "web", Some(Health::Passing)));

            assert_health_for(cluster.run(secs(5)), secs(10), Health::Passing);
            assert_eq!((check_output(&cluster, 0), failures(&cluster)), (None, failed_at_first));
        });
    }
}

#[test]
fn it_stays_a_member_of_a_large_cluster() {
    let mut cluster = Cluster::lan(300).registry().start();
    cluster.have_registered(|_| Vec::new()).register(HOST, Registration::of("web"));
    block_incoming(cluster.run(secs(2)), secs(100));
    let failed_at_first = failures(cluster.run(DEADLINE));
    assert_eq!(cluster.health(0, HOST, "web"), Some(Health::Critical));
    assert_eq!(failures(cluster.run(secs(30))), failed_at_first);
}

#[test]
fn it_is_still_declared_failed_when_it_crashes() {
    let mut cluster = start(Cluster::lan(5));
    block_incoming(&mut cluster, secs(100));
    cluster.run(DEADLINE).crash(HOST).run(secs(8));
    assert_eq!(held(&cluster, 0, "n1").unwrap().status(), Status::Failed);
}

#[test]
fn one_working_protocol_or_peer_keeps_it_healthy() {
    let pair = |other| links(host(), Pick::These(vec![other]), true);
    each_seed(0..4, |seed| {
        let other = [0, 2, 3, 4][seed as usize];
        let cut = FaultKind::Block { datagrams: true, streams: true, links: pair(other) };
        let rejected = FaultKind::Reject { links: links(Pick::All, host(), false) };
        for (has_udp, fault) in
            [(false, None), (true, Some(rejected)), (true, Some(cut.clone())), (false, Some(cut))]
        {
            let mut cluster = start(Cluster::lan(5).seed(seed));
            if !has_udp {
                block_udp(&mut cluster, secs(100));
            }
            fault.into_iter().for_each(|fault| _ = cluster.trouble(secs(100), fault));
            assert_health_for(&mut cluster, secs(40), Health::Passing);
            assert_never_reported(&cluster, MemberEventKind::Failed);
        }
    });
}

#[test]
fn a_member_that_is_cut_off_keeps_its_own_instances_throughout() {
    each_seed(0..4, |seed| {
        let mut cluster = start(Cluster::lan(5).seed(seed));
        cluster.trouble(
            secs(10 + 20 * seed),
            FaultKind::Block { datagrams: true, streams: true, links: links(host(), Pick::All, true) },
        );
        for _ in 0..1200 {
            assert_eq!(cluster.run(ms(100)).health(HOST, HOST, "web"), Some(Health::Passing));
        }
        assert!(cluster.all_hold_health(HOST, "web", Some(Health::Passing)));
    });
}

#[test]
fn peers_that_probe_rarely_do_not_make_it_unreachable() {
    each_seed(0..8, |seed| {
        let mut cluster = start(Cluster::lan(12).seed(seed));
        let no_udp = FaultKind::Block { datagrams: true, streams: false, links: LinkPick::default() };
        let pauses = FaultKind::Pauses { members: Pick::All, on: ms(1300), off: ms(300) };
        cluster.trouble(secs(100), no_udp).trouble(secs(100), pauses);
        for _ in 0..300 {
            cluster.run(ms(200));
            assert!(cluster.living().into_iter().all(|at| check_output(&cluster, at).is_none()));
        }
    });
}

/// The manual states these times. Such a member probes one peer every 8 s, and nobody confirms its suspicions.
#[test]
fn a_member_that_is_cut_off_drops_the_others_one_by_one() {
    for (members, limit) in [(5, 60), (20, 240)] {
        each_seed(0..10, |seed| {
            let mut cluster = start(Cluster::lan(members).seed(seed));
            cluster.partition(&[HOST]);
            let is_alone = |it: &Cluster| {
                it.instances(HOST, "web").iter().filter(|it| it.health == Health::Passing).count() == 1
            };
            cluster.eventually(secs(limit), is_alone);
        });
    }
}

#[test]
fn instances_of_the_previous_run_are_not_offered_at_a_new_address() {
    each_seed(0..8, |seed| {
        let mut cluster = start(Cluster::lan(5).seed(seed));
        let old = cluster.host(HOST).addr();
        cluster.crash_for(HOST, ms(200), RestartMode::NewAddress);
        cluster.eventually(secs(10), |it| held(it, 0, "n1").is_some_and(|member| member.addr() != old));
        cluster.eventually(secs(5), |it| it.all_hold_health(HOST, "web", None));
    });
}

#[test]
fn the_check_can_be_turned_off() {
    let mut cluster =
        start(Cluster::lan(5).configure(|at, config| config.probe.check_reachability = at != HOST));
    block_incoming(&mut cluster, secs(100));
    assert_health_for(cluster.run(secs(10)), secs(30), Health::Passing);
}

#[test]
fn a_restart_does_not_offer_its_instances_again_and_the_check_is_not_stored() {
    for downtime in [1, 60] {
        let mut cluster = start(Cluster::lan(5));
        block_incoming(&mut cluster, secs(200));
        cluster.run(DEADLINE).crash(HOST).run(secs(downtime));
        let log = cluster.host(HOST).disk().registrations().to_vec();
        assert!(
            !log.windows(CHECK.len()).any(|it| it == CHECK.as_bytes()),
            "a rollback would keep it forever"
        );
        cluster.restart(HOST);
        for _ in 0..300 {
            assert_eq!(cluster.run(ms(100)).health(0, HOST, "web"), Some(Health::Critical));
        }
        assert_eq!(held(&cluster, 0, "n1").unwrap().status(), Status::Alive);
    }
}

#[test]
fn clients_can_neither_remove_nor_define_the_check() {
    let mut cluster = start(Cluster::lan(3));
    block_incoming(&mut cluster, secs(100));
    write(cluster.run(DEADLINE), HOST, RegistryCommand::DeregisterCheck(CHECK.into()));
    assert_health_for(&mut cluster, secs(3), Health::Critical);
    let spec = CheckSpec { id: CHECK.into(), name: "mine".into(), ..CheckSpec::default() };
    let result = cluster.ask(0, Command::Registry(RegistryCommand::RegisterCheck(spec).into()));
    assert_eq!(result, Err(CommandError::Registry(RegistryError::Reserved(CHECK.into()))));
}
