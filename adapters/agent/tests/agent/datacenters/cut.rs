//! What the commands say right after a datacenter has stopped responding, long before gossip declares its gateways failed.

use super::{Datacenter, WAN_KEY, register_web};
use crate::support::{Agent, Http as _, own_addr};

const EXECUTE: &str = "/v1/query/q/execute?dc=dc2&cached";

async fn state_of_dc2(cluster: &Datacenter) -> String {
    let table = cluster.last().command("datacenters").run_async().await.succeeds().stdout;
    table.lines().find_map(|line| line.strip_prefix("dc2")?.split_whitespace().next()).unwrap().to_owned()
}

/// A client that limits the age of a cached response gets an error instead of an older one.
async fn assert_age_limits_apply(cluster: &Datacenter, list: &str) {
    cluster.get(EXECUTE).until_async(|it| it.headers.contains_key("age")).await;
    let status = async |path: &str, cache_control: &str| {
        cluster.get(path).header("Cache-Control", cache_control).await.status
    };
    let [strict, lenient, cached] =
        ["max_stale=1ms", "max_stale=1h", "cached"].map(|it| format!("{list}&{it}"));
    let statuses = tokio::join!(
        status(&strict, ""),
        status(&lenient, ""),
        status(&cached, "max-age=0"),
        status(EXECUTE, "max-age=0"),
        status(EXECUTE, "max-age=0, stale-if-error=3600"),
    );
    assert_eq!(statuses, (500, 200, 200, 500, 200));
}

#[tokio::test]
async fn a_datacenter_that_does_not_respond_is_down_and_its_cached_data_has_a_warning() {
    let one = Datacenter::named("dc1", None, ["g1", "a1"]).await;
    let (bind, join) = (format!("-wan-bind={}", own_addr()), format!("-wan-join={}", one.wan));
    let two = Agent::named("alpha").args(["-datacenter=dc2", WAN_KEY, &bind, &join]).start();
    register_web(&two, "web-1", "10.2.0.1").await;
    let path = "/v1/catalog/services?dc=dc2";
    one.get(path).until_async(|it| it.text().contains("web")).await;
    let query = r#"{"Name": "q", "Service": {"Service": "web"}}"#;
    two.post("/v1/query", query).await.ok();
    one.get(EXECUTE).until_async(|it| it.text().contains("web-1")).await;
    assert_eq!(state_of_dc2(&one).await, "up");
    let services = one.last().command("services -datacenter=dc2");
    services.run_async().await.succeeds().without_stderr();

    two.signal("STOP");
    let (state, output) = tokio::join!(state_of_dc2(&one), services.run_async());
    let warning = output.succeeds().stderr;
    assert_eq!(state, "down");
    assert!(warning.starts_with("Warning: datacenter dc2 is not responding; this is a cached"), "{warning}");
    one.get(path).until_async(|it| it.headers.contains_key("age")).await;
    let output = services.run_async().await.succeeds().stderr_has("cached response, last confirmed");
    assert!(output.stdout.starts_with("web"), "{output}");
    assert_age_limits_apply(&one, path).await;

    two.signal("CONT");
    one.get(path).until_async(|it| !it.headers.contains_key("age")).await;
    assert_eq!(state_of_dc2(&one).await, "up");
}
