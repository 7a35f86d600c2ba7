//! An etcd that requires TLS with client certificates.

use serde_json::json;

use super::certificates::Certificates;
use super::http;
use super::server::{Etcd, is_installed};
use crate::support::web::{get, put};
use crate::support::{Spec, agent, many_ips_or_skip};

#[tokio::test]
async fn certificates_open_the_door_both_ways() {
    if !many_ips_or_skip() {
        return;
    }
    if !is_installed() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let Certificates { ca, cert, key, ip, flags } = Certificates::new(dir.path());
    let etcd = Etcd::at(ip, &flags.each_ref().map(|flag| &**flag));
    let start = async |store: serde_json::Value| {
        let json = json!({ "http_addr": "127.0.0.1:0", "store": store }).to_string();
        agent(&Spec { name: "alpha", json: Some(json.leak()), ..Spec::default() }).await
    };
    let endpoints = [etcd.client.clone()];
    let good = start(json!({
        "endpoints": endpoints, "ca_file": ca, "cert_file": cert, "key_file": key,
    }));
    let good = good.await;
    assert_eq!(put(http(&good), "/v1/kv/a", "1").await.text(), "true");
    assert_eq!(get(http(&good), "/v1/kv/a?raw").await.text(), "1");
    assert!(etcd.dir().join("data").exists());
    // Without a certificate, without TLS, and without the CA.
    for store in [
        json!({ "endpoints": endpoints, "ca_file": ca }),
        json!({ "endpoints": endpoints }),
        json!({ "endpoints": [format!("https://{}", etcd.client)] }),
    ] {
        let answer = get(http(&start(store).await), "/v1/kv/a").await;
        assert_eq!((answer.status, &*answer.text()), (500, "No cluster leader"));
    }
}
