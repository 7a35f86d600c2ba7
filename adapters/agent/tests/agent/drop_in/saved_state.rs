//! The gossip keys and tokens that Consul has saved in its data directory.

use std::fs;

use super::site::{KEY, OTHER_KEY, Site};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, needs, own_ip};

const THIRD_KEY: &str = "ICEiIyQlJicoKSorLC0uLw==";
const KEY_OF_OURS: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";

#[test]
fn consuls_keyring_seeds_ours_and_doctor_reports_a_retired_key() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    let keyring = format!("{ip}/serf/local.keyring");
    site.write(&keyring, &format!(r#"["{OTHER_KEY}"]"#));
    site.write("overlay.hcl", r#"data_dir = "own""#);
    let flags = format!("-server -bootstrap -encrypt={KEY} -consul-overlay=overlay.hcl");
    let keys = |agent: &Agent| agent.get("/v1/operator/keyring").send().text();
    let doctor = site.shell(&format!("consul doctor -http-addr={ip}"));
    let mut agent = site.start(ip, &flags);
    assert!(keys(&agent).contains(OTHER_KEY) && !keys(&agent).contains(KEY), "{}", keys(&agent));
    // A key that Consul never had is not retired.
    site.shell(&format!("consul keys -http-addr={ip} -install={KEY_OF_OURS}")).succeeds();
    until("doctor finds nothing", || doctor.run().is_success());

    agent.kill();
    site.write(&keyring, &format!(r#"["{THIRD_KEY}"]"#));
    agent.start();
    assert!(keys(&agent).contains(OTHER_KEY) && !keys(&agent).contains(THIRD_KEY), "{}", keys(&agent));
    doctor.fails_with(1).stdout_has("(retired-key)");
    for step in [format!("use={KEY_OF_OURS}"), format!("remove={OTHER_KEY}")] {
        site.shell(&format!("consul keys -http-addr={ip} -{step}")).succeeds();
    }
    until("doctor finds nothing", || doctor.run().is_success());
    site.write(&keyring, "damaged");
    site.shell(&format!("consul doctor -http-addr={ip} 2>&1"))
        .succeeds()
        .stdout_has("Not checked: whether Consul has retired a gossip key");
}

#[test]
fn a_check_reads_the_keyring_that_the_start_uses() {
    let site = Site::new();
    site.write("d/keyring", "{}");
    site.shell("consul agent -consul -check-config -data-dir=d -bind=127.0.0.1")
        .fails_with(1)
        .stdout_has("d/keyring");
}

#[test]
fn a_saved_default_token_overrides_the_files_and_outlasts_consuls_data() {
    needs!(MANY_IPS);
    let (site, ip, secret) = (Site::new(), own_ip(), "the-token-that-consul-saved");
    site.shell(&format!(
        "echo {secret} | consul token create all -policy=global-management -stdin >acls.hcl"
    ))
    .succeeds();
    site.write(
        "acl.hcl",
        r#"acl { enabled = true enable_token_persistence = true tokens { default = "old" } }"#,
    );
    site.write("overlay.hcl", &format!(r#"data_dir = "own" store_key = "{KEY}""#));
    let tokens = format!("{ip}/acl-tokens.json");
    site.write(&tokens, r#"{"default": "an-earlier-token"}"#);
    let flags =
        "-server -bootstrap -config-file=acl.hcl -consul-overlay=acls.hcl -consul-overlay=overlay.hcl";
    let mut agent = site.start(ip, flags);
    let request = agent.get("/v1/agent/self");
    request.send().has_status(403);
    site.write(&tokens, &format!(r#"{{"default": "{secret}"}}"#));
    agent.signal("HUP");
    request.until(|response| response.status == 200);
    let copy = site.path("own/consul-tokens.json");
    until("the token is copied", || fs::read_to_string(&copy).unwrap().contains(secret));

    agent.kill();
    fs::remove_dir_all(site.path(&ip.to_string())).unwrap();
    agent.start();
    request.send().ok();
    site.write(
        "overlay.hcl",
        &format!(r#"data_dir = "own" store_key = "{KEY}" default_token = "anonymous""#),
    );
    agent.signal("HUP");
    request.until(|response| response.status == 403);

    site.write("data/acl-tokens.json", r#"{"default": SECRET}"#);
    let error = site
        .translate("acl { enabled = true enable_token_persistence = true }", r#"data_dir = "x" access {}"#)
        .fails_with(1)
        .text();
    assert!(error.contains("acl-tokens.json") && !error.contains("SECRET"), "{error}");
}
