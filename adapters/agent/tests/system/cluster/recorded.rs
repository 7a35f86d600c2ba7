//! Replays the requests recorded from Consul against an agent without a store.

use tidings_test_support::wait::until_async;

use crate::support::cluster::agents::Agent;
use crate::support::cluster::elsewhere::finds_the_store;
use crate::support::store::{Indexes, Replay};
use crate::support::web::get;

#[tokio::test]
async fn every_recorded_request_is_answered_through_an_agent_without_a_store() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let kilo = Agent::start(dir.path(), "kilo", &[], &[&holder]);
    finds_the_store(&kilo).await;
    let (path, seed) = (dir.path().to_owned(), format!("-retry-join={}", holder.gossip));
    let mut lima = Agent::start(&path, "lima", &[&seed], &[]);
    let second = lima.http;
    until_async("lima is known", async || !get(holder.http, "/v1/catalog/node/lima").await.json().is_null())
        .await;
    finds_the_store(&lima).await;
    let fate = move |what: &str| match what {
        "start" => lima.come_back(),
        "kill" => lima.kill(),
        _ => lima.stop("INT"),
    };
    let replay = Replay::new(kilo.http, Some(second), Indexes::OfChanges, Box::new(fate));
    assert_eq!(replay.play_in_depth().await, 363);
}
