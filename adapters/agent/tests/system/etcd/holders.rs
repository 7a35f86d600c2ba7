//! Every agent on an etcd knows which host holds a lock, and since when.

use chrono::{DateTime, SubsecRound as _, Utc};
use serde_json::json;

use super::on;
use crate::support::etcd::Etcd;
use crate::support::{Http as _, needs};

#[tokio::test]
async fn a_lock_shows_its_host_and_time_at_another_agent() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let store = format!("etcd://{}", etcd.client);
    let (alpha, beta) = (on("alpha", &store).await, on("beta", &store).await);
    let created = beta.put("/v1/session/create", r#"{"Lease": "1h"}"#).await.json();
    let (session, before) = (created["ID"].as_str().unwrap(), Utc::now().trunc_subsecs(0));
    assert_eq!(beta.put(&format!("/v1/kv/job?acquire={session}"), "").await.text(), "true");
    let locks = alpha.get("/v1/session/locks?detailed").await.json();
    let since = &locks[session][0]["Since"];
    assert_eq!(locks, json!({ session: [{"Key": "job", "Agent": "beta", "Since": since, "Exact": true}] }));
    assert!((before..=Utc::now()).contains(&since.as_str().unwrap().parse::<DateTime<Utc>>().unwrap()));
}
