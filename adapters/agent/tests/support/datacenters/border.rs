//! Helpers of the `datacenters::border` tests that both programs use.

use crate::support::datacenters::{Datacenter, ids, register, until};

pub(crate) const WEB: &str = "/v1/health/service/web?dc=dc2";

pub(crate) async fn two() -> (Datacenter, Datacenter) {
    let one = Datacenter::start("dc1", None, &[("g1", &[]), ("a1", &[])]).await;
    let two = Datacenter::start("dc2", Some(&one), &[("g2", &[]), ("a2", &[])]).await;
    register(two.http(), "web-1", "10.2.0.1").await;
    // The node's record, which has its ID, can reach the gateway after the instance and change the response once more.
    let is_complete = |list: &serde_json::Value| ids(list) == ["web-1"] && list[0]["Node"]["ID"] != "";
    until(one.http(), WEB, |it| it.status == 200 && is_complete(&it.json())).await;
    (one, two)
}
