//! ACLs in an etcd that several agents write to.

use serde_json::json;

use super::http;
use super::server::{Etcd, is_installed};
use crate::support::web::{get, put, send};
use crate::support::{Spec, agent};

#[tokio::test]
async fn a_revoked_manager_can_neither_read_nor_create_tokens_through_another_agent() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let file = etcd.dir().join("acl.json");
    let config = json!({
        "access": {"api": true}, "initial_management_token": "root", "rpc_auth": "key",
        "store": format!("etcd://{}", etcd.client),
    });
    std::fs::write(&file, config.to_string()).unwrap();
    let flags = ["-http-addr=127.0.0.1:0", &format!("-config-file={}", file.display())];
    let agents = [agent(&Spec::new("a", &flags)).await, agent(&Spec::new("b", &flags)).await];
    let [a, b] = agents.each_ref().map(http);
    let manager = r#"{"Policies": [{"Name": "global-management"}]}"#;
    for (method, path, body) in
        [("PUT", "acl/token", manager), ("GET", "acl/tokens", ""), ("GET", "snapshot", "")]
    {
        let token = put(a, "/v1/acl/token?token=root", manager).await.json();
        let [id, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap());
        assert_eq!(get(b, &format!("/v1/acl/tokens?token={secret}")).await.status, 200);
        assert_eq!(send(a, "DELETE", &format!("/v1/acl/token/{id}?token=root"), &[], "").await.status, 200);
        assert_eq!(
            send(b, method, &format!("/v1/{path}?token={secret}"), &[], body).await.status,
            403,
            "{path}"
        );
    }
}
