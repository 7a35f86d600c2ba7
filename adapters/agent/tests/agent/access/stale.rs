//! Which tokens get a cached response while the store host is unreachable.

use super::cluster::{STORE, join};
use super::{NO_TOKEN, Node};
use crate::support::access::{OPERATOR, config};

const ALL: &str = r#"key_prefix "" { policy = "read" }"#;
const WITHOUT_B: &str = r#"key_prefix "" { policy = "read" } key "app/b" { policy = "deny" }"#;
const PATHS: [&str; 4] = ["app/a?stale", "app/b?stale", "app/?recurse&stale", "app/?keys&stale"];

#[test]
fn a_cached_response_needs_the_consent_of_the_store_host_and_of_the_current_rules() {
    let at_store = config(&[("kept", ALL), ("narrowed", ALL), ("revoked", ALL), ("local", "")]);
    let store = Node::start("alpha", &at_store, STORE);
    let beta =
        join("beta", &config(&[("kept", ALL), ("narrowed", ALL), ("revoked", ALL), ("local", ALL)]), &store);
    store.put("/v1/kv/app/a", "1");
    store.put("/v1/kv/app/b", "2");
    for token in ["kept", "narrowed", "revoked"] {
        assert_eq!(PATHS.map(|path| beta.get(token, &format!("/v1/kv/{path}")).status), [200; 4]);
    }
    assert_eq!(beta.get("local", "/v1/kv/app/a?stale").status, 403);
    drop(store);
    assert_eq!(beta.reload(&config(&[("kept", ALL), ("narrowed", WITHOUT_B), ("local", ALL)])).status, 200);

    let expected = [
        ("kept", [200; 4]),
        ("narrowed", [200, 500, 500, 500]),
        ("revoked", [500; 4]),
        ("local", [500; 4]),
        (OPERATOR, [500; 4]),
        (NO_TOKEN, [500; 4]),
    ];
    // Each failure takes 7 s, so all requests run at once.
    let open = |token, path| super::open(beta.http, token, "GET", &format!("/v1/kv/{path}"), &[], "");
    let requests = expected.map(|(token, _)| PATHS.map(|path| open(token, path)));
    for ((token, statuses), requests) in expected.into_iter().zip(requests) {
        assert_eq!(requests.map(|mut request| super::read_answer(&mut request).status), statuses, "{token}");
    }
}
