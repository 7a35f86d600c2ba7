//! ACLs in an etcd that several agents write to.

use serde_json::json;

use crate::support::etcd::Etcd;
use crate::support::{Agent, Http as _, needs};

#[tokio::test]
async fn a_revoked_manager_can_neither_read_nor_create_tokens_through_another_agent() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let config = json!({
        "access": {"api": true}, "initial_management_token": "root", "rpc_auth": "key",
        "store": format!("etcd://{}", etcd.client),
    });
    let a = Agent::named("a").config(&config).start_in_process().await;
    let b = Agent::named("b").config(&config).start_in_process().await;
    let manager = r#"{"Policies": [{"Name": "global-management"}]}"#;
    for (method, path, body) in
        [("PUT", "acl/token", manager), ("GET", "acl/tokens", ""), ("GET", "snapshot", "")]
    {
        let token = a.put("/v1/acl/token?token=root", manager).await.json();
        let [id, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap());
        b.get(&format!("/v1/acl/tokens?token={secret}")).await.ok();
        a.delete(&format!("/v1/acl/token/{id}?token=root")).await.ok();
        b.request(method, &format!("/v1/{path}?token={secret}")).body(body).await.has_status(403);
    }
}
