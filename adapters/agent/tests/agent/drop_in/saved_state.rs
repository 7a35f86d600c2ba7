//! The gossip keys and tokens that Consul has saved in its data directory.

use std::fs;

use super::site::{KEY, OTHER_KEY, call};
use crate::support::drop_in::site::Site;
use crate::support::{many_ips_or_skip, own_ip, until};

const THIRD_KEY: &str = "ICEiIyQlJicoKSorLC0uLw==";
const KEY_OF_OURS: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";

#[test]
fn consuls_keyring_seeds_ours_and_doctor_reports_a_retired_key() {
    if !many_ips_or_skip() {
        return;
    }
    let (site, ip) = (Site::new(), own_ip());
    let keyring = format!("{ip}/serf/local.keyring");
    site.write(&keyring, &format!(r#"["{OTHER_KEY}"]"#));
    site.write("overlay.hcl", r#"data_dir = "own""#);
    let flags = format!("-server -bootstrap -encrypt={KEY} -consul-overlay=overlay.hcl");
    let keys = || call(ip, "GET", "operator/keyring").text();
    let doctor = || site.run(&format!("consul doctor -http-addr={ip}"));
    let agent = site.start(ip, &flags);
    assert!(keys().contains(OTHER_KEY) && !keys().contains(KEY), "{}", keys());
    // A key that Consul never had is not retired.
    site.run(&format!("consul keys -http-addr={ip} -install={KEY_OF_OURS}")).unwrap();
    until("doctor finds nothing", || doctor().is_ok());

    drop(agent);
    site.write(&keyring, &format!(r#"["{THIRD_KEY}"]"#));
    let _agent = site.start(ip, &flags);
    assert!(keys().contains(OTHER_KEY) && !keys().contains(THIRD_KEY), "{}", keys());
    assert!(doctor().unwrap_err().contains("(retired-key)"));
    for step in [format!("use={KEY_OF_OURS}"), format!("remove={OTHER_KEY}")] {
        site.run(&format!("consul keys -http-addr={ip} -{step}")).unwrap();
    }
    until("doctor finds nothing", || doctor().is_ok());
    site.write(&keyring, "damaged");
    let printed = site.run(&format!("consul doctor -http-addr={ip} 2>&1")).unwrap();
    assert!(printed.contains("Not checked: whether Consul has retired a gossip key"), "{printed}");
}

#[test]
fn a_check_reads_the_keyring_that_the_start_uses() {
    let site = Site::new();
    site.write("d/keyring", "{}");
    let error = site.run("consul agent -consul -check-config -data-dir=d -bind=127.0.0.1").unwrap_err();
    assert!(error.contains("d/keyring"), "{error}");
}

#[test]
fn a_saved_default_token_overrides_the_files_and_outlasts_consuls_data() {
    if !many_ips_or_skip() {
        return;
    }
    let (site, ip, secret) = (Site::new(), own_ip(), "the-token-that-consul-saved");
    site.run(&format!("echo {secret} | consul token create all -policy=global-management -stdin >acls.hcl"))
        .unwrap();
    site.write(
        "acl.hcl",
        r#"acl { enabled = true enable_token_persistence = true tokens { default = "old" } }"#,
    );
    site.write("overlay.hcl", &format!(r#"data_dir = "own" store_key = "{KEY}""#));
    let tokens = format!("{ip}/acl-tokens.json");
    site.write(&tokens, r#"{"default": "an-earlier-token"}"#);
    let flags =
        "-server -bootstrap -config-file=acl.hcl -consul-overlay=acls.hcl -consul-overlay=overlay.hcl";
    let status = || call(ip, "GET", "agent/self").status;
    let agent = site.start(ip, flags);
    assert_eq!(status(), 403);
    site.write(&tokens, &format!(r#"{{"default": "{secret}"}}"#));
    agent.signal("HUP");
    until("the reload reads the token", || status() == 200);
    let copy = site.0.path().join("own/consul-tokens.json");
    until("the token is copied", || fs::read_to_string(&copy).unwrap().contains(secret));

    drop(agent);
    fs::remove_dir_all(site.0.path().join(ip.to_string())).unwrap();
    let agent = site.start(ip, flags);
    assert_eq!(status(), 200);
    site.write(
        "overlay.hcl",
        &format!(r#"data_dir = "own" store_key = "{KEY}" default_token = "anonymous""#),
    );
    agent.signal("HUP");
    until("the overlay wins", || status() == 403);

    site.write("data/acl-tokens.json", r#"{"default": SECRET}"#);
    let error = site
        .translate("acl { enabled = true enable_token_persistence = true }", r#"data_dir = "x" access {}"#);
    assert!(
        error.as_ref().is_err_and(|it| it.contains("acl-tokens.json") && !it.contains("SECRET")),
        "{error:?}"
    );
}
