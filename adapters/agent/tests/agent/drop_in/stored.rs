//! What 0.5.0 and later releases stored with Consul's configuration keeps its meaning.

use std::fs;
use std::path::Path;
use std::time::UNIX_EPOCH;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidings_agent_access::sha256;

use super::site::{KEY, OTHER_KEY, Site};
use super::{copy_stored, stored_answer};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, needs, own_ip};

const MANAGEMENT: &str = "00000000-0000-4000-8000-00000000000a";
const EXPIRING: &str = "00000000-0000-4000-8000-00000000000c";
const RECOVERY: &str = "00000000-0000-4000-8000-00000000000d";
/// Since 0.6.0. It has a templated policy for the service `api`, and a policy that was rewritten.
const TEMPLATED: &str = "00000000-0000-4000-8000-00000000000e";
const READ_ONLY: &str = "00000000-0000-4000-8000-00000000000f";
const ACLS: &str = r#"acl { enabled = true default_policy = "deny" enable_token_persistence = true }"#;

fn registration_status(agent: &Agent, token: &str, service: &str) -> u16 {
    agent
        .put("/v1/agent/service/register", json!({"Name": service}))
        .header("X-Consul-Token", token)
        .send()
        .status
}

#[test]
fn a_server_keeps_the_acls_tokens_and_gossip_keys_of_0_5_0() {
    needs!(MANY_IPS);
    keep_the_acls_tokens_and_gossip_keys("0.5.0");
}

#[test]
fn a_server_keeps_the_acls_tokens_and_gossip_keys_of_0_6_0() {
    needs!(MANY_IPS);
    keep_the_acls_tokens_and_gossip_keys("0.6.0");
}

fn keep_the_acls_tokens_and_gossip_keys(release: &str) {
    let (site, ip) = (Site::new(), own_ip());
    copy_stored(&format!("{release}/translated"), &site.path("own"));
    site.write("acl.hcl", ACLS);
    site.write(&format!("{ip}/serf/local.keyring"), &format!(r#"["{KEY}"]"#));
    // Only `store-keyless` lets this replica start without a `store_key`.
    site.write("overlay.hcl", r#"data_dir = "own""#);
    let agent = site
        .start(ip, "-node=translated -server -bootstrap -config-file=acl.hcl -consul-overlay=overlay.hcl");
    let get =
        |token: &str, path: &str| agent.get(&format!("/v1/{path}")).header("X-Consul-Token", token).send();
    agent.get("/v1/kv/app/name").token(MANAGEMENT).until(|response| response.status == 200);
    for list in ["policies", "roles", "tokens", "auth-methods", "binding-rules"] {
        let mut found = get(MANAGEMENT, &format!("acl/{list}")).json();
        found.as_array_mut().unwrap().retain(|it| it["ExpirationTime"].is_null());
        assert_eq!(found, stored_answer(release, list));
    }
    // Whether this token has expired depends on the host's clock.
    let expiring = get(EXPIRING, "acl/token/self");
    assert!(expiring.status == 403 || expiring.json()["ExpirationTime"].is_string());

    let request = stored_answer(release, "login-request");
    let logins = [stored_answer(release, "login"), agent.post("/v1/acl/login", request).send().json()];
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
        assert_eq!(get(token, path).status, status, "{path} with {token:?}");
    }
    agent.put("/v1/acl/bootstrap", "").send().has_status(403);
    if release != "0.5.0" {
        let policy = get(MANAGEMENT, "acl/policy/name/lenient").json();
        assert_eq!(policy, stored_answer(release, "lenient-policy"));
        for (token, statuses) in [(TEMPLATED, [200, 403, 200, 403]), (READ_ONLY, [200, 404, 403, 403])] {
            let found = [
                get(token, "kv/app/name").status,
                get(token, "kv/other").status,
                registration_status(&agent, token, "api"),
                registration_status(&agent, token, "db"),
            ];
            assert_eq!(found, statuses, "{token}");
        }
    }

    // `consul-mode` says that this key came from Consul, which no longer has it.
    assert!(get(MANAGEMENT, "operator/keyring").text().contains(OTHER_KEY));
    site.shell(&format!("consul doctor -http-addr={ip} -token={MANAGEMENT}"))
        .fails_with(1)
        .stdout_has("(retired-key)");
}

/// Starts a client from its directory of 0.6.0, without its server. `edit` may change the directory first.
fn start_client(site: &Site, name: &str, flags: &str, edit: impl FnOnce(&Path)) -> Agent {
    let (ip, dir) = (own_ip(), site.path("own"));
    copy_stored(&format!("0.6.0/{name}"), &dir);
    edit(&dir);
    site.write("overlay.hcl", r#"data_dir = "own""#);
    site.start(ip, &format!("-node={name} -consul-overlay=overlay.hcl {flags}"))
}

#[test]
fn a_client_uses_the_token_cache_of_0_6_0_without_a_server() {
    needs!(MANY_IPS);
    let site = Site::new();
    site.write("acl.hcl", ACLS);
    // The file expires after a week, so it gets the current time.
    let agent = start_client(&site, "cached", "-config-file=acl.hcl", |dir| {
        let with_checksum = |json: &str| format!("{}\n{json}", STANDARD.encode(sha256(&[json.as_bytes()])));
        let text = fs::read_to_string(dir.join("token-cache")).unwrap();
        let (_, json) = text.split_once('\n').unwrap();
        assert_eq!(with_checksum(json), text);
        let mut saved: Value = serde_json::from_str(json).unwrap();
        saved["position"]["seen_at"] = UNIX_EPOCH.elapsed().unwrap().as_secs().into();
        fs::write(dir.join("token-cache"), with_checksum(&saved.to_string())).unwrap();
    });
    until("the token is accepted", || registration_status(&agent, TEMPLATED, "api") == 200);
    assert_ne!(registration_status(&agent, TEMPLATED, "db"), 200);
    assert_eq!(registration_status(&agent, MANAGEMENT, "api"), 500, "the client has never seen this token");
}

#[test]
fn a_client_remembers_from_0_6_0_that_its_servers_enforce_acls() {
    needs!(MANY_IPS);
    let site = Site::new();
    let agent = start_client(&site, "unguarded", "", |_| {});
    // Without the file, or with a damaged one, the client would keep serving discovery.
    assert_eq!(registration_status(&agent, "", "api"), 403);
}

#[test]
fn a_scheduled_backup_of_0_6_0_is_rotated_and_can_be_restored() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    let backups = site.path("backups");
    copy_stored("0.6.0/backups", &backups);
    // Rotation ignores files from the future, and this host's clock may be behind the writer's.
    let name = fs::read_dir(&backups).unwrap().next().unwrap().unwrap().file_name().into_string().unwrap();
    let old = backups.join(name.replacen("tidings-2027", "tidings-2020", 1));
    fs::rename(backups.join(name), &old).unwrap();
    let backup = fs::read(&old).unwrap();
    copy_stored("0.6.0/translated", &site.path("own"));
    site.write("acl.hcl", ACLS);
    site.write("overlay.hcl", r#"data_dir = "own" backup_dir = "backups" backup_keep = 1"#);
    let server = site
        .start(ip, "-node=translated -server -bootstrap -config-file=acl.hcl -consul-overlay=overlay.hcl");
    until("a new backup of the same store replaces it", || !old.exists());

    server.delete("/v1/kv/app/name").token(MANAGEMENT).send().ok();
    server.put("/v1/snapshot", backup).token(MANAGEMENT).send().ok();
    server.get("/v1/kv/app/name?raw").token(MANAGEMENT).until(|response| response.text() == "shop");
}

#[test]
fn rotation_recognizes_a_log_file_of_a_release() {
    for release in ["0.5.0", "0.6.0"] {
        let dir = tempfile::tempdir().unwrap();
        copy_stored(&format!("{release}/logs"), &dir.path().join("logs"));
        let old = fs::read_dir(dir.path().join("logs")).unwrap().next().unwrap().unwrap().path();
        let flags = "-log-file=logs/agent.log -log-rotate-bytes=1 -log-rotate-max-files=-1";
        let _agent = Agent::named("alpha").without("-http-addr").flags(flags).dir(&dir).spawn();
        until("the old file is deleted", || !old.exists());
    }
}
