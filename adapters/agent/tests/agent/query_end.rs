//! A query ends when no member can respond any more, and not before.

use std::net::SocketAddr;
use std::time::Duration;

use tidings_client::Client;
use tidings_client::protocol::{Query, QueryRecordKind, StreamRecord};
use tidings_core::Event;
use tidings_test_support::wait::poll_async;
use tidings_tokio::Notice;
use tokio::time::{sleep, timeout};

use crate::support::{Process, Spec, agent, own_addr, start_alpha};

const LIMIT: Duration = Duration::from_secs(60);
/// Makes the default time-out of a query longer than [`LIMIT`].
const SLOW: &str = r#"{"timings": {"queries": {"timeout_mult": 1000}}}"#;
/// Ample time for a member to decline by mistake.
const LATER: Duration = Duration::from_millis(500);

/// The number of acks and the responses of a query that ends before its time-out.
async fn query(client: &Client, name: &str, request_ack: bool) -> (usize, Vec<String>) {
    let mut records =
        client.query(Query { name: name.into(), request_ack, ..Query::default() }).await.unwrap();
    let (mut acks, mut responses) = (0, Vec::new());
    while let Some(record) = timeout(LIMIT, records.next()).await.expect("an early end").unwrap() {
        match record.kind {
            QueryRecordKind::Ack => acks += 1,
            QueryRecordKind::Response => responses.push(record.from),
            QueryRecordKind::Done => break,
        }
    }
    (acks, responses)
}

async fn connect(agent: &Process) -> Client {
    Client::connect(&agent.shown::<SocketAddr>("RPC addr").to_string(), None).await.unwrap()
}

async fn until_members(client: &Client, count: usize) {
    poll_async(async || {
        if client.members().await.unwrap().len() >= count {
            Ok(())
        } else {
            Err("the agents do not find each other".to_owned())
        }
    })
    .await;
}

#[tokio::test]
async fn a_query_waits_only_for_members_that_may_respond() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("slow.json"), SLOW).unwrap();
    let rpc = || format!("-rpc-addr={}", own_addr());
    let alpha = start_alpha(dir.path(), &["-config-file=slow.json", &rpc()]);
    let client = connect(&alpha).await;
    let join = format!("-join={}", client.members().await.unwrap()[0].gossip_addr());
    let handlers = ["-event-handler=query:load=sleep 0.5; echo 1", "-event-handler=query:quiet=true"];
    let beta = start_alpha(dir.path(), &[&["-node=beta", &join, &rpc()], &handlers[..]].concat());
    let other = connect(&beta).await;
    until_members(&client, 2).await;
    for (name, responses) in [("load", &["beta"][..]), ("quiet", &[]), ("unknown", &[])] {
        for (ack, acks) in [(true, 2), (false, 0)] {
            let found = query(&client, name, ack).await;
            assert!(found.0 == acks && found.1 == responses, "{name} {ack}: {found:?}");
        }
    }

    // A handler that prints nothing does not end it either.
    let mut stream = other.stream("query:quiet").await.unwrap();
    let respond = async {
        let Some(StreamRecord::Query { id, .. }) = stream.next().await.unwrap() else { panic!("no query") };
        sleep(LATER).await;
        other.respond(id, "late".into()).await.unwrap();
    };
    assert_eq!(tokio::join!(query(&client, "quiet", true), respond).0, (2, vec!["beta".to_owned()]));
    assert_eq!(query(&client, "unknown", true).await, (2, vec![]));

    let embedded = agent(&Spec::new("embedded", &[])).await;
    let (node, seed) = (embedded.control().node(), join.trim_start_matches("-join="));
    let mut events = node.subscribe();
    embedded.control().join(vec![seed.to_owned()], false).await.unwrap();
    until_members(&client, 3).await;
    let respond = async {
        while let Some(notice) = events.next().await {
            if let Notice::Event(event) = notice
                && let Event::Query(query) = &*event
                && &*query.name == "program"
            {
                sleep(LATER).await;
                return node.respond(query.id, "late").await.unwrap();
            }
        }
    };
    assert_eq!(tokio::join!(query(&client, "program", true), respond).0, (3, vec!["embedded".to_owned()]));
}
