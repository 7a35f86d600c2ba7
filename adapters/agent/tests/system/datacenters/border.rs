//! The `datacenters::border` tests that need other programs, root or long timers.

use tidings_client::Client;
use tidings_test_support::wait::until_async;

use crate::support::datacenters::border::two;
use crate::support::datacenters::http;
use crate::support::web::get;

#[tokio::test]
async fn force_leave_over_rpc_removes_a_gateway_from_the_wan_pool() {
    let (one, mut two) = two().await;
    let gateway = &one.agents[0];
    let status = async || {
        let pool = get(http(gateway), "/v1/agent/members?wan=1").await.json();
        let remote = pool.as_array().unwrap().iter().find(|it| it["Name"] == "g2.dc2");
        remote.map(|it| it["Status"].as_u64().unwrap())
    };
    assert_eq!(status().await, Some(1), "it is alive");
    two.agents.remove(0).shutdown(false).await;
    until_async("the gateway is no longer alive", async || status().await != Some(1)).await;
    assert!(status().await.is_some());

    let client = Client::connect(&gateway.server().local_addr().to_string(), None).await.unwrap();
    client.force_leave("g2.dc2", true).await.unwrap();
    until_async("the gateway is pruned", async || status().await.is_none()).await;
}
