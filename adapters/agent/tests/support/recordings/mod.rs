//! Replays requests that were recorded from Consul's store against one of ours.

pub(crate) mod differences;
mod replay;
mod unrecorded;

use serde_json::json;

pub(crate) use self::replay::{Indexes, Replay};
use super::{Agent, Http as _};

/// The first recordings, replayed against an agent with this flag for its store. Returns how many cases were compared.
pub(crate) async fn early(store: &str, indexes: Indexes) -> usize {
    let alpha =
        Agent::named("alpha").data_dir().flags("-node-meta=rack=r1 -node-meta=os=linux").arg(store).start();
    // What other recordings left.
    let ttl = |id: &str, status| json!({"CheckID": id, "Name": "Service 'api' check", "TTL": "1h", "Status": status});
    for service in [
        json!({"ID": "api1", "Name": "api", "Tags": ["a", "x"], "Check": ttl("api1-chk", "passing")}),
        json!({"ID": "api3", "Name": "api", "Check": ttl("api3-chk", "critical")}),
        json!({"ID": "web1", "Name": "web", "Tags": ["primary", "v3"], "Port": 8080, "Address": "10.1.1.1"}),
    ] {
        alpha.put("/v1/agent/service/register", service).await.ok();
    }
    alpha.put("/v1/catalog/register", json!({"Node": "ext1", "Address": "192.0.2.10"})).await.ok();
    let mut replay = Replay::new(alpha.http(), None, indexes, Box::new(|_| {}));
    replay.play("kv", "put", "kv-PATCH").await;
    replay.play("session", "create-empty", "create-GET").await;
    replay.play("txn", "set-get", "neither").await;
    replay.end()
}

/// Those at depth, with a second agent that has no store.
pub(crate) async fn at_depth(store: &str, indexes: Indexes) -> usize {
    let kilo = Agent::named("kilo").data_dir().arg(store).start();
    let http = kilo.http();
    let mut lima = Agent::named("lima").data_dir().join(kilo.gossip()).start();
    // A session can belong to a node only once the first agent knows that node.
    http.get("/v1/catalog/node/lima").until_async(|it| !it.json().is_null()).await;
    let fate = move |what: &str| match what {
        "start" => {
            lima.start();
            http.get("/v1/health/node/lima").until(|it| it.json()[0]["Status"] == "passing");
        }
        "kill" => lima.kill(),
        _ => lima.stop("INT"),
    };
    let replay = Replay::new(http, None, indexes, Box::new(fate));
    replay.play_in_depth().await
}
