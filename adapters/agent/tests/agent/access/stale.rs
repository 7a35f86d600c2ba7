//! Which tokens get a cached response while the store host is unreachable.

use super::cluster::{STORE, join};
use super::{NO_TOKEN, reload};
use crate::support::access::{OPERATOR, config};
use crate::support::{Agent, Http as _, Response};

const ALL: &str = r#"key_prefix "" { policy = "read" }"#;
const WITHOUT_B: &str = r#"key_prefix "" { policy = "read" } key "app/b" { policy = "deny" }"#;
const PATHS: [&str; 4] = ["app/a?stale", "app/b?stale", "app/?recurse&stale", "app/?keys&stale"];

#[test]
fn a_cached_response_needs_the_consent_of_the_store_host_and_of_the_current_rules() {
    let at_store = config(&[("kept", ALL), ("narrowed", ALL), ("revoked", ALL), ("local", "")]);
    let store = Agent::named("alpha").config(&at_store).flags(STORE).start();
    let beta =
        join("beta", &config(&[("kept", ALL), ("narrowed", ALL), ("revoked", ALL), ("local", ALL)]), &store);
    store.put("/v1/kv/app/a", "1").by(OPERATOR).send().ok();
    store.put("/v1/kv/app/b", "2").by(OPERATOR).send().ok();
    for token in ["kept", "narrowed", "revoked"] {
        assert_eq!(PATHS.map(|path| beta.get(&format!("/v1/kv/{path}")).by(token).send().status), [200; 4]);
    }
    beta.get("/v1/kv/app/a?stale").by("local").send().has_status(403);
    drop(store);
    reload(&beta, &config(&[("kept", ALL), ("narrowed", WITHOUT_B), ("local", ALL)])).ok();

    let expected = [
        ("kept", [200; 4]),
        ("narrowed", [200, 500, 500, 500]),
        ("revoked", [500; 4]),
        ("local", [500; 4]),
        (OPERATOR, [500; 4]),
        (NO_TOKEN, [500; 4]),
    ];
    // Each failure takes 7 s, so all requests run at once.
    let open = |token, path| beta.get(&format!("/v1/kv/{path}")).by(token).open();
    let requests = expected.map(|(token, _)| PATHS.map(|path| open(token, path)));
    for ((token, statuses), requests) in expected.into_iter().zip(requests) {
        assert_eq!(requests.map(|mut request| Response::read(&mut request).status), statuses, "{token}");
    }
}
