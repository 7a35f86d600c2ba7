//! A query ends when no member can respond any more, and not before.

use std::time::Duration;

use serde_json::json;
use tidings_client::Client;
use tidings_client::protocol::{Query, QueryRecordKind, StreamRecord};
use tidings_core::Event;
use tidings_tokio::Notice;
use tokio::time::{sleep, timeout};

use crate::support::Agent;
use crate::support::wait::{TIMEOUT, until_async};

/// Ample time for a member to decline by mistake.
const LATER: Duration = Duration::from_millis(500);

/// The number of acks and the responses of a query that ends before its time-out.
async fn query(client: &Client, name: &str, request_ack: bool) -> (usize, Vec<String>) {
    let mut records =
        client.query(Query { name: name.into(), request_ack, ..Query::default() }).await.unwrap();
    let (mut acks, mut responses) = (0, Vec::new());
    while let Some(record) = timeout(TIMEOUT, records.next()).await.expect("an early end").unwrap() {
        match record.kind {
            QueryRecordKind::Ack => acks += 1,
            QueryRecordKind::Response => responses.push(record.from),
            QueryRecordKind::Done => break,
        }
    }
    (acks, responses)
}

#[tokio::test]
async fn a_query_waits_only_for_members_that_may_respond() {
    // Makes the default timeout of a query longer than `TIMEOUT`.
    let slow = json!({"timings": {"queries": {"timeout_mult": 1000}}});
    let alpha = Agent::named("alpha").without("-http-addr").config(&slow).start();
    let client = Client::connect(&alpha.rpc().to_string(), None).await.unwrap();
    let beta = Agent::named("beta")
        .without("-http-addr")
        .arg(format!("-join={}", alpha.gossip()))
        .args(["-event-handler=query:load=sleep 0.5; echo 1", "-event-handler=query:quiet=true"])
        .start();
    let other = Client::connect(&beta.rpc().to_string(), None).await.unwrap();
    until_async("alpha knows beta", async || client.members().await.unwrap().len() >= 2).await;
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

    let embedded = Agent::named("embedded").without("-http-addr").start_in_process().await;
    let node = embedded.control().node();
    let mut events = node.subscribe();
    embedded.join(alpha.gossip()).await;
    until_async("alpha knows the embedded agent", async || client.members().await.unwrap().len() >= 3).await;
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
