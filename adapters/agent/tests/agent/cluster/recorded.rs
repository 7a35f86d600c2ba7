//! Replays the requests recorded from Consul against an agent without a store.

use super::{member, wait_for_store};
use crate::support::recordings::{Indexes, Replay};
use crate::support::{Http as _, needs};

#[tokio::test]
async fn every_recorded_request_is_answered_through_an_agent_without_a_store() {
    needs!(FULL_RUN);
    let holder = member("holder").arg("-store").start();
    let kilo = member("kilo").join(holder.gossip()).start();
    wait_for_store(&kilo);
    let mut lima = member("lima").join(holder.gossip()).start();
    let second = lima.http();
    holder.get("/v1/catalog/node/lima").until(|response| !response.json().is_null());
    wait_for_store(&lima);
    let fate = move |what: &str| match what {
        "start" => lima.start(),
        "kill" => lima.kill(),
        _ => lima.stop("INT"),
    };
    let replay = Replay::new(kilo.http(), Some(second), Indexes::OfChanges, Box::new(fate));
    assert_eq!(replay.play_in_depth().await, 363);
}
