//! What 0.5.0 stored as a server with Consul's configuration keeps its meaning.

use std::fs;

use tidings_test_support::wait::until_async;

use super::site::{KEY, OTHER_KEY};
use super::{copy_stored, stored_answer};
use crate::support::drop_in::site::Site;
use crate::support::web::send;
use crate::support::{many_ips_or_skip, own_ip, start_alpha, until};

const MANAGEMENT: &str = "00000000-0000-4000-8000-00000000000a";
const EXPIRING: &str = "00000000-0000-4000-8000-00000000000c";
const RECOVERY: &str = "00000000-0000-4000-8000-00000000000d";

#[tokio::test]
async fn a_server_keeps_the_acls_tokens_and_gossip_keys_of_0_5_0() {
    if !many_ips_or_skip() {
        return;
    }
    let (site, ip) = (Site::new(), own_ip());
    copy_stored("0.5.0/translated", &site.0.path().join("own"));
    site.write(
        "acl.hcl",
        r#"acl { enabled = true default_policy = "deny" enable_token_persistence = true }"#,
    );
    site.write(&format!("{ip}/serf/local.keyring"), &format!(r#"["{KEY}"]"#));
    // Only `store-keyless` lets this replica start without a `store_key`.
    site.write("overlay.hcl", r#"data_dir = "own""#);
    let _agent = site
        .start(ip, "-node=translated -server -bootstrap -config-file=acl.hcl -consul-overlay=overlay.hcl");
    let addr = (ip, 8500).into();
    let get = async |token: &str, path: &str| {
        send(addr, "GET", &format!("/v1/{path}"), &[("X-Consul-Token", token)], "").await
    };
    until_async("the store is ready", async || get(MANAGEMENT, "kv/app/name").await.status == 200).await;
    for list in ["policies", "roles", "tokens", "auth-methods", "binding-rules"] {
        let mut found = get(MANAGEMENT, &format!("acl/{list}")).await.json();
        found.as_array_mut().unwrap().retain(|it| it["ExpirationTime"].is_null());
        assert_eq!(found, stored_answer("0.5.0", list));
    }
    // Whether this token has expired depends on the host's clock.
    let expiring = get(EXPIRING, "acl/token/self").await;
    assert!(expiring.status == 403 || expiring.json()["ExpirationTime"].is_string());

    let request = stored_answer("0.5.0", "login-request").to_string();
    let logins =
        [stored_answer("0.5.0", "login"), send(addr, "POST", "/v1/acl/login", &[], &request).await.json()];
    let [old_login, new_login] = logins.each_ref().map(|it| it["SecretID"].as_str().unwrap());
    for (token, path, status) in [
        (MANAGEMENT, "acl/policy/name/read-app", 200),
        (MANAGEMENT, "acl/role/name/reader", 200),
        (old_login, "kv/app/name", 200),
        (new_login, "kv/app/name", 200),
        // From `consul-tokens.json`.
        ("", "kv/app/name", 200),
        ("", "kv/other", 403),
        // From `agent-tokens.json`.
        (RECOVERY, "agent/self", 200),
    ] {
        assert_eq!(get(token, path).await.status, status, "{path} with {token:?}");
    }
    assert_eq!(send(addr, "PUT", "/v1/acl/bootstrap", &[], "").await.status, 403);

    // `consul-mode` says that this key came from Consul, which no longer has it.
    assert!(get(MANAGEMENT, "operator/keyring").await.text().contains(OTHER_KEY));
    let findings = site.run(&format!("consul doctor -http-addr={ip} -token={MANAGEMENT}")).unwrap_err();
    assert!(findings.contains("(retired-key)"), "{findings}");
}

#[test]
fn rotation_recognizes_a_log_file_of_0_5_0() {
    let dir = tempfile::tempdir().unwrap();
    copy_stored("0.5.0/logs", &dir.path().join("logs"));
    let old = fs::read_dir(dir.path().join("logs")).unwrap().next().unwrap().unwrap().path();
    let _agent = start_alpha(
        dir.path(),
        &["-log-file=logs/agent.log", "-log-rotate-bytes=1", "-log-rotate-max-files=-1"],
    );
    until("the old file is deleted", || !old.exists());
}
