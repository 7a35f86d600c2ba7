//! Helpers of the `cluster::elsewhere` tests that both programs use.

use tidings_test_support::wait::until_async;

use crate::support::cluster::agents::Agent;
use crate::support::web::get;

/// Until an agent knows which member has the store.
pub(crate) async fn finds_the_store(agent: &Agent) {
    until_async("the store is found", async || get(agent.http, "/v1/kv/?keys").await.status != 501).await;
}
