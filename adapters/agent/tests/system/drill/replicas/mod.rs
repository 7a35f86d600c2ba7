//! A drill of the maintenance of a replicated store, with ACLs and a `store_key`. While the replicas are upgraded,
//! replaced and run out of disk space, the [`applications`] on two other hosts must keep working.
//!
//! The drill needs root, and the Python interpreter in `TIDINGS_PATRONI`. `TIDINGS_DRILL` selects operations by their names
//! in [`OPERATIONS`]. The upgrade needs `TIDINGS_RELEASED`.

mod applications;
mod site;

use std::env;

use self::applications::Applications;
use self::site::{APPLICATION_HOSTS, CLIENT, REDUNDANCY, REPLICA, Site};
use super::expectations::time_of_day;
use crate::support::needs::Need;
use crate::support::wait::{poll, until};
use crate::support::{Http as _, PROGRAM, needs, sandbox};

type Operation = fn(&mut Site, &mut Applications);

/// The upgrade comes first, so that the last release has created the store.
const OPERATIONS: [(&str, Operation); 7] = [
    ("Upgrade", upgrade),
    ("RefusedLeave", refused_leave),
    ("Leave", replace_with_leave),
    ("Signals", replace_with_signals),
    ("FullDisks", full_disks),
    ("LowDisk", low_disk),
    ("TooMuchData", too_much_data),
];
const OUT_OF_SPACE: &str = "the store is out of space";
const PATRONI: Need =
    Need::Capability("patroni", "TIDINGS_PATRONI does not name a Python interpreter", || {
        env::var_os("TIDINGS_PATRONI").is_some()
    });

#[test]
#[ignore = "takes minutes, and needs root and Patroni: `.ci/long drills` runs it"]
fn applications_survive_replica_maintenance() {
    needs!(NAMESPACES, IP, NFT, PATRONI);
    if !sandbox::is_inside() {
        let test = "drill::replicas::applications_survive_replica_maintenance";
        return assert!(sandbox::passes_inside_as_root(test), "the drill failed; see above");
    }
    let mut operations = OPERATIONS.to_vec();
    if let Ok(only) = env::var("TIDINGS_DRILL") {
        operations.retain(|(name, _)| only.split(',').any(|it| it == *name));
        assert_eq!(operations.len(), only.split(',').count(), "choose from {:?}", OPERATIONS.map(|it| it.0));
    }
    let mut site = match operations[0].0 {
        "Upgrade" => Site::start(&env::var("TIDINGS_RELEASED").expect("TIDINGS_RELEASED is set")),
        _ => Site::start(PROGRAM),
    };
    let mut applications = Applications::start(&site);
    for (name, perform) in operations {
        println!("{} {name}", time_of_day());
        perform(&mut site, &mut applications);
    }
    applications.finish();
}

/// Removes the next replica to work on. The leader goes first and a follower second, so that both roles are covered.
fn take_next(site: &Site, remaining: &mut Vec<&'static str>) -> Option<&'static str> {
    let (leader, wants_leader) = (site.leader(), remaining.len() == 3);
    remaining.sort_by_key(|name| (*name == leader) == wants_leader);
    remaining.pop()
}

/// Waits with `store status`, because 0.3.0 does not have the HTTP checks.
fn upgrade(site: &mut Site, applications: &mut Applications) {
    let (mut replicas, mut others) = (site.replicas(), APPLICATION_HOSTS.into_iter());
    while let Some(name) = take_next(site, &mut replicas).or_else(|| others.next()) {
        let agent = &mut site[name];
        agent.stop("TERM");
        agent.command.program = PROGRAM.into();
        agent.start();
        site.wait_until_healthy();
        site.wait_for_200(name, REDUNDANCY);
        applications.check(site, &format!("{name} is upgraded"));
    }
}

/// With one voter down and no spare, another voter must not leave.
fn refused_leave(site: &mut Site, applications: &mut Applications) {
    let down = site.follower();
    site[down].stop("TERM");
    for name in site.replicas().into_iter().filter(|name| *name != down) {
        site.command(name, "leave").fails_with(1).stdout_has("-force");
        applications.check(site, &format!("{name} has refused to leave"));
        assert!(site[name].is_running());
    }
    site[down].start();
    site.wait_for_200(CLIENT, REDUNDANCY);
}

/// The operator relies on `leave` alone, and does not pause between hosts.
fn replace_with_leave(site: &mut Site, applications: &mut Applications) {
    let mut remaining = site.replicas();
    while let Some(old) = take_next(site, &mut remaining) {
        let new = site.add_replica(PROGRAM);
        site.wait_for_200(new, "/v1/status/ready");
        let http = format!("-http-addr={}", site[old].http());
        match remaining.len() {
            2 => site.succeed(old, "leave -rpc-addr=127.0.0.1:7373"),
            1 => site.succeed(old, &format!("leave {http}")),
            _ => drop(site[old].put("/v1/agent/leave", "").send().ok()),
        }
        let voters = site.voters();
        assert!(voters.iter().any(|it| it == new), "{old} has left, but the voters are {voters:?}");
        until("the agent exits", || !site[old].is_running());
        site.discard(old);
    }
    assert_eq!(site.voters(), site.replicas());
    site.wait_for_200(CLIENT, REDUNDANCY);
    applications.check(site, "all replicas are replaced");
}

/// Like an autoscaler, this relies on the two HTTP checks alone, and never runs `force-leave`.
fn replace_with_signals(site: &mut Site, applications: &mut Applications) {
    let mut remaining = site.replicas();
    while let Some(old) = take_next(site, &mut remaining) {
        // A group may launch the new host before or after it terminates the old one.
        let early = (remaining.len() != 1).then(|| site.add_replica(PROGRAM));
        early.inspect(|new| site.wait_for_200(new, REPLICA));
        site.wait_for_200(CLIENT, REDUNDANCY);
        site[old].stop(if remaining.is_empty() { "INT" } else { "TERM" });
        assert_eq!(site.probe(CLIENT, REDUNDANCY).status, 503, "{old} has stopped");
        site.discard(old);
        let new = early.unwrap_or_else(|| site.add_replica(PROGRAM));
        applications.check(site, &format!("{old} is gone"));
        site.wait_for_200(CLIENT, REDUNDANCY);
        assert_eq!(site.voters(), site.replicas());
        site.wait_for_200(new, REPLICA);
    }
    applications.check(site, "all replicas are replaced");
}

/// Another program takes every byte of a follower's disk, and later of the leader's.
fn full_disks(site: &mut Site, applications: &mut Applications) {
    for choose in [Site::follower, Site::leader] {
        let name = choose(site);
        until("the replica reports its full disk", || {
            site.fill_disk(name, 0);
            site.probe(name, REPLICA).status == 503
        });
        applications.check(site, &format!("the disk of {name} is full"));
        site.probe(name, REPLICA).has_status(503);
        site.probe(CLIENT, REDUNDANCY).has_status(503);
        site.probe(name, "/v1/status/ready").ok();
        site.free_disk(name);
        site.wait_for_200(name, REPLICA);
        site.wait_for_200(CLIENT, REDUNDANCY);
        applications.check(site, &format!("the disk of {name} is free again"));
    }
}

/// Another program leaves less than a replica needs for compaction. Only on a majority does that limit writes.
fn low_disk(site: &mut Site, applications: &mut Applications) {
    const FREE: u64 = 8 << 20;
    let first = site.leader();
    site.fill_disk(first, FREE);
    until("the leader hands over", || site.leader() != first);
    applications.check(site, &format!("{first} is low on space"));
    site[CLIENT].put("/v1/kv/ballast/fixed", "1").send().ok();
    let second = site.leader();
    site.fill_disk(second, FREE);
    grow_until_rejected(site, 1 << 10);
    check_without_space(site, applications);
    site.free_disk(first);
    site.free_disk(second);
    applications.check(site, &format!("{first} and {second} have space again"));
}

/// The store outgrows all three disks, and deleting keys is enough to recover.
fn too_much_data(site: &mut Site, applications: &mut Applications) {
    const SIZE: usize = 256 << 10;
    site[CLIENT].put("/v1/kv/ballast/fixed", "1").send().ok();
    grow_until_rejected(site, SIZE);
    check_without_space(site, applications);
    site[CLIENT].put("/v1/kv/large", "x".repeat(SIZE)).until(|response| response.status == 200);
    site.wait_for_200(CLIENT, REDUNDANCY);
    applications.check(site, "the keys are deleted");
}

fn grow_until_rejected(site: &Site, value_size: usize) {
    let (value, mut count) = ("x".repeat(value_size), 0);
    let rejection = poll(|| {
        count += 1;
        let response = site[CLIENT].put(&format!("/v1/kv/ballast/{count}"), &value).send();
        if response.status == 200 { Err(format!("{count} writes were accepted")) } else { Ok(response) }
    });
    println!("Write {count} of {value_size} bytes: {}", rejection.text());
    assert!(rejection.status == 500 && rejection.text().contains(OUT_OF_SPACE));
}

/// Checks everything that must work while the store is out of space. The last check deletes the ballast.
fn check_without_space(site: &Site, applications: &mut Applications) {
    site[CLIENT].put("/v1/kv/ballast/fixed", "2").send().ok();
    assert_eq!(site[CLIENT].get("/v1/kv/ballast/fixed?raw").send().ok().text(), "2");
    site.succeed(CLIENT, "lock another-job true");
    site.succeed(CLIENT, "backup store.snap");
    site.succeed(CLIENT, "restore -check store.snap");
    applications.outlast_leases();
    site[CLIENT].delete("/v1/kv/ballast/?recurse").send().ok();
}
