//! An etcd that requires TLS with client certificates.

use serde_json::json;

use super::certificates::Certificates;
use crate::support::etcd::Etcd;
use crate::support::{Agent, Http as _, needs};

#[tokio::test]
async fn certificates_open_the_door_both_ways() {
    needs!(MANY_IPS, ETCD, ETCDCTL);
    let dir = tempfile::tempdir().unwrap();
    let Certificates { ca, cert, key, ip, flags } = Certificates::new(dir.path());
    let etcd = Etcd::at(ip, &flags.each_ref().map(|flag| &**flag));
    let start = async |store: serde_json::Value| {
        let config = json!({ "http_addr": "127.0.0.1:0", "store": store });
        Agent::named("alpha").without("-http-addr").config(&config).start_in_process().await
    };
    let endpoints = [etcd.client.clone()];
    let good = start(json!({
        "endpoints": endpoints, "ca_file": ca, "cert_file": cert, "key_file": key,
    }));
    let good = good.await;
    assert_eq!(good.put("/v1/kv/a", "1").await.text(), "true");
    assert_eq!(good.get("/v1/kv/a?raw").await.text(), "1");
    assert!(etcd.dir().join("data").exists());
    // Without a certificate, without TLS, and without the CA.
    for store in [
        json!({ "endpoints": endpoints, "ca_file": ca }),
        json!({ "endpoints": endpoints }),
        json!({ "endpoints": [format!("https://{}", etcd.client)] }),
    ] {
        let answer = start(store).await.get("/v1/kv/a").await;
        assert_eq!((answer.status, &*answer.text()), (500, "No cluster leader"));
    }
}
