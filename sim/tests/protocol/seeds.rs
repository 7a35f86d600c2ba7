//! Hosts, networks and names that come up in any order: seeds lead to one cluster, however late.

use std::time::Duration;

use tidings_core::{Command, Event, Seeds, SeedsTried, Status};
use tidings_sim::{Cluster, FaultKind, HostId, Pick, Shape, Start, address};

use crate::protocol::{held, node, secs};

/// A host looks for the cluster at these addresses.
fn seek(cluster: &mut Cluster, host: HostId, addresses: &[String]) {
    let seeds = Seeds::new(addresses, secs(1));
    cluster.ask(host, Command::Seek(seeds)).unwrap();
}

fn addresses(hosts: &[HostId]) -> Vec<String> {
    hosts.iter().map(|host| address(*host).to_string()).collect()
}

/// What the rounds of a host have come to.
fn rounds(cluster: &Cluster, host: HostId) -> Vec<SeedsTried> {
    let events = cluster.host(host).events().iter();
    let tried = events.filter_map(|(_, event)| match event {
        Event::SeedsTried(tried) => Some(tried.clone()),
        _ => None,
    });
    tried.collect()
}

fn dialled(cluster: &Cluster) -> u64 {
    (0..cluster.hosts().len()).map(|host| node(cluster, host).metrics().streams_dialled).sum()
}

/// All links are down for a while.
fn no_network(cluster: &mut Cluster, time: Duration) {
    for host in 0..cluster.hosts().len() {
        let shape = Shape::Apart(Pick::These(vec![host]));
        cluster.trouble(time, FaultKind::Partition { shape });
    }
    cluster.run(Duration::ZERO);
}

#[test]
fn hosts_that_start_before_their_network_become_one_cluster() {
    for (n, late) in [(3, 6), (3, 45), (12, 20)] {
        for seed in 0..5 {
            let mut cluster = Cluster::lan(n).seed(seed).alone().start();
            no_network(&mut cluster, secs(late));
            // As many seeds as there often are, the hosts themselves among them.
            let seeds = addresses(&[0, 1, 2]);
            (0..n).for_each(|host| seek(&mut cluster, host, &seeds));
            cluster.run(secs(late));
            assert!((0..n).all(|host| node(&cluster, host).view().len() == 1));
            cluster.eventually(secs(20), |c| c.converged());
        }
    }
}

#[test]
fn a_host_that_was_cut_off_gets_the_events_it_missed() {
    for seed in 0..10 {
        let mut cluster = Cluster::lan(3).seed(seed).start();
        seek(&mut cluster, 2, &addresses(&[0, 1]));
        cluster.run(secs(5)).partition(&[2]).run(secs(40));
        cluster.event(0, "deploy", b"v2");
        cluster.run(secs(20)).heal().run(secs(60));
        assert_eq!(cluster.user_events(2, "deploy").len(), 1, "seed {seed}");
    }
}

#[test]
fn hosts_that_start_one_after_another_become_one_cluster() {
    let orders: [[HostId; 4]; 4] = [[0, 1, 2, 3], [3, 2, 1, 0], [2, 0, 3, 1], [1, 3, 0, 2]];
    for order in orders {
        // Only two of them are seeds, and one of these has none itself.
        let mut cluster = Cluster::lan(4).alone().start();
        (0..4).for_each(|host| {
            cluster.crash(host);
        });
        for host in order {
            cluster.run(secs(7));
            cluster.start(host, Start::Fresh);
            if host != 1 {
                seek(&mut cluster, host, &addresses(&[0, 1]));
            }
        }
        cluster.eventually(secs(20), |c| c.converged());
    }
}

#[test]
fn the_pause_between_retries_doubles_up_to_the_interval() {
    let mut cluster = Cluster::lan(2).alone().start();
    cluster.crash(1);
    cluster.ask(0, Command::Seek(Seeds::new(addresses(&[1]), secs(30)))).unwrap();
    cluster.run(secs(200));
    let pauses: Vec<Duration> = rounds(&cluster, 0).iter().take(7).map(|round| round.next).collect();
    assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30].map(secs));
}

#[test]
fn parts_that_have_company_find_each_other() {
    let mut cluster = Cluster::lan(6).alone().start();
    cluster.partition(&[0, 1, 2]);
    (0..6).for_each(|host| seek(&mut cluster, host, &addresses(&[0, 3])));
    cluster.run(secs(120));
    assert!((0..6).all(|host| node(&cluster, host).view().len() == 3), "two parts");
    cluster.heal();
    cluster.eventually(secs(10), |c| c.converged());
}

#[test]
fn a_name_is_looked_up_again_each_time() {
    let mut cluster = Cluster::lan(3).alone().start();
    // At first it leads to a host that is down, then to the host itself.
    cluster.name_resolves_to("seeds.example", &[address(9).ip()]);
    seek(&mut cluster, 2, &["seeds.example".into()]);
    cluster.run(secs(30));
    cluster.name_resolves_to("seeds.example", &[address(2).ip()]);
    cluster.run(secs(30));
    assert!(rounds(&cluster, 2).last().is_some_and(|round| round.itself && round.alone));
    cluster.name_resolves_to("seeds.example", &[address(2).ip(), address(0).ip()]);
    cluster.eventually(secs(5), |c| c.status(2, 0) == Some(Status::Alive));
    // All others stop at once, and their replacements have new addresses.
    cluster.crash(0);
    cluster.eventually(secs(60), |c| c.status(2, 0) == Some(Status::Failed));
    cluster.name_resolves_to("seeds.example", &[address(1).ip()]);
    cluster.eventually(secs(5), |c| c.status(2, 1) == Some(Status::Alive));
}

#[test]
fn in_a_complete_cluster_no_seed_is_dialled() {
    let mut cluster = Cluster::lan(5).configure(|_, config| config.push_pull.interval = None).start();
    (0..5).for_each(|host| seek(&mut cluster, host, &addresses(&[0, 1, 2])));
    cluster.run(secs(600));
    assert_eq!(dialled(&cluster), 0);
    // A seed that stays down is retried at long intervals.
    cluster.crash(2);
    cluster.run(secs(120));
    let before = rounds(&cluster, 0).len();
    cluster.run(secs(60));
    let more = rounds(&cluster, 0).len() - before;
    assert!((10..=16).contains(&more), "{more} rounds in a minute, one in four seconds is right");
}

#[test]
fn a_search_ends_with_the_leave_and_with_an_empty_list() {
    let mut cluster = Cluster::lan(3).alone().start();
    for host in [0, 1] {
        seek(&mut cluster, host, &addresses(&[2]));
    }
    cluster.crash(2);
    cluster.run(secs(5));
    seek(&mut cluster, 0, &[]);
    cluster.ask(1, Command::Leave).unwrap();
    cluster.run(secs(15));
    cluster.start(2, Start::Fresh);
    cluster.run(secs(60));
    assert_eq!(node(&cluster, 2).view().len(), 1);
    assert!(held(&cluster, 0, "n2").is_none());
}

/// The clients have lost their seed, and look for the last host with the agent's default interval. It has never run.
fn with_lost_seed(clients: usize, seed: u64, name: &str) -> Cluster {
    let mut cluster = Cluster::lan(clients + 2).seed(seed).alone().start();
    let [old, new] = [clients, clients + 1];
    cluster.crash(new);
    (0..clients).for_each(|host| seek(&mut cluster, host, &addresses(&[old])));
    cluster.run(secs(10)).crash(old).run(secs(60));
    cluster.name_resolves_to(name, &[address(new).ip()]);
    for host in 0..clients {
        cluster.ask(host, Command::Seek(Seeds::new([name], secs(30)))).unwrap();
    }
    cluster
}

fn count_rounds(cluster: &Cluster, hosts: usize) -> usize {
    (0..hosts).map(|host| rounds(cluster, host).len()).sum()
}

#[test]
fn a_replacement_for_lost_seeds_is_found_within_15_seconds() {
    for (clients, seed) in [1, 2, 5, 20].into_iter().flat_map(|n| (0..4).map(move |seed| (n, seed))) {
        let (mut cluster, new) = (with_lost_seed(clients, seed, "seed.example"), clients + 1);
        cluster.run(secs(120 + 17 * seed)).start(new, Start::Fresh);
        cluster.eventually(secs(15), |c| node(c, new).view().get("n0").is_some());
    }
}

#[test]
fn the_departure_of_the_last_seed_starts_the_faster_search() {
    for seed in 0..4 {
        let mut cluster = Cluster::lan(4).seed(seed).alone().start();
        cluster.name_resolves_to("seed.example", &[address(2).ip()]);
        for host in [0, 1] {
            cluster.ask(host, Command::Seek(Seeds::new(["seed.example"], secs(30)))).unwrap();
        }
        cluster.run(secs(250)).crash(2);
        cluster.name_resolves_to("seed.example", &[address(3).ip()]);
        cluster.eventually(secs(30), |c| c.status(0, 2) == Some(Status::Failed));
        cluster.eventually(secs(15), |c| c.status(0, 3) == Some(Status::Alive));
    }
}

#[test]
fn members_share_the_faster_search_and_leave_custom_lookups_out() {
    for (name, clients, expected) in
        [("seed.example", 4, 60..=400), ("seed.example", 30, 60..=400), ("exec=list", 4, 8..=20)]
    {
        let mut cluster = with_lost_seed(clients, 1, name);
        let before = count_rounds(&cluster, clients);
        cluster.run(secs(300));
        let count = count_rounds(&cluster, clients) - before;
        assert!(expected.contains(&count), "{clients} members made {count} rounds for {name} in 300 s");
    }
}

#[test]
fn one_live_seed_keeps_the_search_slow() {
    let mut cluster = Cluster::lan(3).start();
    cluster.crash(2).run(secs(60));
    cluster.ask(0, Command::Seek(Seeds::new(addresses(&[1, 2]), secs(30)))).unwrap();
    cluster.run(secs(300));
    let pauses: Vec<Duration> = rounds(&cluster, 0).iter().take(3).map(|round| round.next).collect();
    assert_eq!(pauses, [30, 60, 120].map(secs));
}
