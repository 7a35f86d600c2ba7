//! Uses the additions of 0.6.0 that its documentation and examples do not show, and the examples in its API reference.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_conformance::{Check, Failure};
use tidings_core::actor::{Actor, CallId, Command, CommandError, Context, Event, Reply, Time, Token};
use tidings_core::diagnosis::{CatalogReport, CatalogUsage, MemberReport};
use tidings_core::registry::CatalogStatus;
use tidings_core::registry::command::RegistryError;
use tidings_core::{Config, Node};
use tidings_sim::faults::LastingFault;
use tidings_sim::{ActorTest, FaultKind, Scenario, Script};
use tidings_tokio::{Error, Notice, Options, SpawnError};

struct Tickets {
    saves_first: bool,
}

impl Actor for Tickets {
    type Call = ();
    type CallReply = String;

    fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, (): ()) {
        let ticket = format!("{}-{}", cx.name(), cx.storage().len());
        if self.saves_first {
            cx.persist(ticket.as_bytes(), "").unwrap();
            cx.reply(call, ticket);
        } else {
            cx.reply(call, ticket.clone());
            cx.persist(ticket.as_bytes(), "").unwrap();
        }
    }
}

fn ticket_test(saves_first: bool) -> ActorTest<Tickets> {
    ActorTest::new(
        move |plan| plan.actors(move |_| Tickets { saves_first }),
        |_, _| (),
        |cluster| {
            let (history, mut seen) = (cluster.history(), BTreeSet::new());
            for ticket in history.iter().filter_map(|(_, reply)| reply) {
                assert!(seen.insert(ticket), "{ticket} was issued twice");
            }
            Ok(())
        },
    )
}

#[test]
fn an_actor_test_finds_a_reply_that_is_sent_before_the_write() {
    ticket_test(true).run(0..20);
    let violation = (0..100).find_map(|seed| ticket_test(false).try_seed(seed).err()).unwrap();
    assert!(!violation.is_unknown());
}

fn tune(scenario: Scenario) -> ActorTest<Tickets> {
    let _: &Script = &scenario.script;
    ticket_test(true).scenario(scenario).call_interval(Duration::from_secs(1)).report("failure.html")
}

#[test]
fn a_scenario_checks_its_expectations() -> Result<(), String> {
    let text = r#"
        members = 5
        time = "30s"

        [[fault]]
        at = "5s"
        do.power-loss = { members = [3] }

        [[expect]]
        at = "5s"
        within = "10s"
        eventually.membership = { members = [3], status = "failed" }
    "#;
    Scenario::parse(text)?.check(0..5);
    let slow = Scenario::parse(&format!("profile = 'wan'\n{text}"))?;
    assert_eq!(slow.run(1).violation.unwrap().invariant, "expectation");
    Ok(())
}

#[test]
fn a_node_reports_the_state_of_its_catalog() {
    let mut config = Config::lan("a", "127.0.0.1:7946".parse().unwrap());
    config.registry.enabled = true;
    let status = Node::new(config, [1; 32], Time::ZERO).unwrap().catalog_status();
    let report = CatalogReport::from(&status);
    let CatalogStatus { records, records_max, bytes, bytes_max, own_bytes, own_bytes_max, .. } = status;
    assert!(records < records_max && bytes < bytes_max && own_bytes < own_bytes_max);
    assert_eq!((status.evicted_records, status.dropped_outputs, status.evicted_owners.len()), (0, 0, 0));
    assert_eq!((status.stale_for, status.is_tcp_only), (None, false));

    assert!(!report.is_incomplete() && !report.is_stale());
    for usage @ CatalogUsage { used, limit, .. } in [report.records, report.bytes, report.own_bytes] {
        assert!(used < limit && usage.percent() < 100 && !usage.is_near_limit());
    }
    let _: (u64, u64, Duration, Vec<u32>) =
        (report.evicted_records, report.dropped_outputs, report.stale_for, report.evicted_owners);
    let _ = |it: MemberReport| -> Option<CatalogReport> { it.catalog };
}

#[tokio::test]
async fn a_member_keeps_its_state_in_a_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let start = || {
        let mut config = Config::local("a", "127.0.0.1:0".parse().unwrap());
        config.registry.enabled = true;
        let mut options = Options::default();
        options.data_dir = Some(dir.path().into());
        tidings_tokio::spawn(config, options)
    };
    let node = start().unwrap();
    node.set_property("shard", "7").await.unwrap();
    assert!(matches!(start(), Err(SpawnError::DataDir { path, error, .. })));
    node.shutdown().await.unwrap();
    assert_eq!(start().unwrap().property("a", "shard").as_deref(), Some("7"));
}

fn new_variants(failure: Failure, fault: FaultKind, error: RegistryError) {
    use {Check::*, LastingFault::*};
    let _ = (Error::NotSaved(String::new()), Notice::DataDirWarning(String::new()));
    let _ = matches!(error, RegistryError::OverShare { size, max, .. });
    let _ = [failure.check, Datagrams, Events, Timers, Seeds, IncomingStreams, Joins, RefusedStreams];
    let _ = [SlowStreams, HostNames, Queries, Persistence, Leave];
    let _ = [Random, LastingFault::None, NoUdp, NoUdpIn, NoUdpOut, NoTcp, NoTcpIn, NoTcpOut, RejectedTcp];
    let _ = [SmallMtu, SmallMtuIn, Loss, Pauses, SlowLoop, HungProbes, Leak, UnlimitedLeak, Flapping];
    match fault {
        FaultKind::Lasting { kind: NoBatches, members } => {}
        FaultKind::SlowDisk { members, write } => {}
        FaultKind::CrashAtWrite { .. } | FaultKind::CrashAtReply { .. } => {}
        _ => {}
    }
}
