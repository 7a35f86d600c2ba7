//! Events and queries that a node sends before it has the cluster's Lamport clocks.

use tidings_core::{Command, CommandError, Event, QueryParams, Reply, Seeds};
use tidings_sim::{Cluster, HostId, Start, address};

use crate::protocol::{ms, secs};

const NEWCOMER: HostId = 2;
/// A host that accepts connections, and never responds.
const SILENT: HostId = 3;
const CRASHED: HostId = 4;
/// A host that runs, but has not joined either.
const LONE: HostId = 5;

fn query(name: &str) -> QueryParams {
    QueryParams { name: name.into(), ..QueryParams::default() }
}

/// Hosts 0 and 1 form a cluster that has seen this many events and queries.
fn cluster(history: usize) -> Cluster {
    let mut cluster = Cluster::lan(6).alone().start();
    cluster.freeze(SILENT).crash(CRASHED).join(1, &[0]);
    for _ in 0..history {
        cluster.run(ms(20)).event(0, "old", b"");
        cluster.query(0, query("old"));
    }
    cluster.run(secs(10));
    cluster
}

fn seek(hosts: &[HostId]) -> Command {
    Command::Seek(Seeds::new(hosts.iter().map(|host| address(*host).to_string()), secs(1)))
}

fn rejoin(host: HostId) -> Command {
    Command::Rejoin { addresses: vec![format!("n{host}/{}", address(host))] }
}

#[test]
fn events_and_queries_during_a_join_reach_an_old_cluster() {
    let join = Command::Join { addresses: vec![address(0).to_string()], replay: false };
    for command in [seek(&[0]), seek(&[SILENT, CRASHED, NEWCOMER, LONE, 0]), join, rejoin(0)] {
        let mut cluster = cluster(600);
        cluster.command(NEWCOMER, command);
        (0..3).for_each(|number| _ = cluster.event(NEWCOMER, "new", &[number]));
        cluster.query(NEWCOMER, query("new"));
        cluster.run(secs(1));
        for host in 0..=NEWCOMER {
            let mut events = cluster.user_events(host, "new");
            events.sort_by_key(|it| it.ltime);
            assert_eq!(events.iter().map(|it| it.payload[0]).collect::<Vec<_>>(), [0, 1, 2]);
            let mut events = cluster.host(host).events().iter();
            assert!(events.any(|(_, it)| matches!(it, Event::Query(query) if &*query.name == "new")));
        }
    }
}

#[test]
fn an_event_waits_while_the_members_of_a_snapshot_are_tried_in_turn() {
    let mut cluster = cluster(600);
    cluster.command(NEWCOMER, rejoin(CRASHED));
    cluster.event(NEWCOMER, "new", b"");
    cluster.run(ms(20)).command(NEWCOMER, rejoin(0));
    assert_eq!(cluster.run(secs(1)).user_events(1, "new").len(), 1);
}

#[test]
fn the_same_event_after_a_restart_is_not_a_duplicate() {
    let mut cluster = cluster(0);
    for run in 1..=3 {
        cluster.crash(NEWCOMER).start(NEWCOMER, Start::Fresh);
        cluster.command(NEWCOMER, seek(&[0]));
        cluster.event(NEWCOMER, "started", b"");
        assert_eq!(cluster.run(secs(5)).user_events(1, "started").len(), run);
    }
}

#[test]
fn a_lone_member_waits_only_for_its_first_round() {
    for (seed, wait) in [(NEWCOMER, ms(1)), (CRASHED, ms(20)), (SILENT, ms(10_001))] {
        let mut cluster = cluster(0);
        cluster.command(NEWCOMER, seek(&[seed]));
        for wait in [wait].into_iter().chain([ms(1); 20]) {
            let token = cluster.event(NEWCOMER, "new", b"");
            assert_eq!(cluster.run(wait).reply(NEWCOMER, token), Some(&Ok(Reply::Done)));
            cluster.run(secs(1));
        }
    }
}

#[test]
fn repeated_joins_hold_a_limited_number_of_events_for_a_limited_time() {
    let mut cluster = cluster(0);
    cluster.join(NEWCOMER, &[SILENT]);
    let tokens: Vec<_> = (0..1025).map(|_| cluster.event(NEWCOMER, "new", b"")).collect();
    assert!(cluster.answer(NEWCOMER, tokens[1024]).is_err());
    (0..20).for_each(|_| _ = cluster.run(secs(1)).join(NEWCOMER, &[SILENT]));
    assert_eq!(cluster.user_events(NEWCOMER, "new").len(), 1024);
}

#[test]
fn a_leave_sends_a_waiting_event_or_fails_it() {
    for (seeds, expected) in
        [(&[0, SILENT][..], Ok(Reply::Done)), (&[SILENT], Err(CommandError::SendAfterLeave))]
    {
        let mut cluster = cluster(0);
        cluster.command(NEWCOMER, seek(seeds));
        let token = cluster.event(NEWCOMER, "new", b"");
        let _ = cluster.run(ms(50)).ask(NEWCOMER, Command::Leave);
        assert_eq!(cluster.reply(NEWCOMER, token), Some(&expected));
        assert_eq!(cluster.user_events(1, "new").len(), usize::from(expected.is_ok()));
    }
}
