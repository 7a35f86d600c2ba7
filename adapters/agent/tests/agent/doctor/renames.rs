//! What `doctor` says about the former name of a store host.

use tidings_test_support::wait::until;

use crate::support::doctor::Host;
use crate::support::web::request;

#[test]
fn the_advice_for_a_renamed_store_host_works() {
    let (dir, client, host) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let _client = client.start(dir.path(), "client", &[]);
    let flags = ["-store", "-data-dir=data", &format!("-join={}", client.gossip)];
    let old = host.start(dir.path(), "old", &flags);
    until("the key is written", || request(client.http, "PUT", "/v1/kv/x", "1").status == 200);
    until("the host has saved its name", || dir.path().join("data/known-store.json").exists());
    drop(old);
    let _new = host.start(dir.path(), "new", &flags);
    let finding = client.first_finding("old (former-name)");
    assert!(finding.contains("`tidings force-leave old`") && !finding.contains("no action"), "{finding}");
    assert_eq!(request(client.http, "GET", "/v1/kv/x?raw", "").text(), "1");
    assert_eq!(client.run(&["force-leave", "old"]).0, 0);
    assert_eq!(request(client.http, "GET", "/v1/kv/x?raw", "").text(), "1");
}
