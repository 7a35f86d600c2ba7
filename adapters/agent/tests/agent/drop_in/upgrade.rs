//! A data directory from 0.4.0 keeps its data and its identity, and gains no listener or access.

use serde_json::json;

use super::copy_stored;
use super::site::{KEY, Site};
use crate::support::{Agent, Http as _, needs, own_ip};

/// A site whose directory `old` was written by 0.4.0.
fn upgraded_site() -> Site {
    let site = Site::new();
    copy_stored("0.4.0/translated", &site.path("old"));
    site
}

#[test]
fn consuls_order_applies_only_where_it_restricts() {
    let site = upgraded_site();
    site.write("image/server.json", "{}");
    site.write(
        "image/more.hcl",
        r#"enable_local_script_checks = true http_config { block_endpoints = ["/v1/event"] }"#,
    );
    let image = ("CONSUL_CONFIG_DIR=image", "-config-file=image/server.json");
    let open = (
        "",
        r#"-client=127.0.0.1 -hcl='client_addr = "10.0.0.1" enable_script_checks = true node_name = "b"' \
                       -enable-script-checks=false -node=a"#,
    );
    let closed = (
        "",
        r#"-client=0.0.0.0 -enable-script-checks -hcl='client_addr = "127.0.0.1" enable_script_checks = false'"#,
    );
    for ((variables, flags), key, upgraded, new) in [
        (open, "http_addr", json!("127.0.0.1:8500"), json!("10.0.0.1:8500")),
        (open, "enable_script_checks", json!(false), json!(true)),
        (open, "node_name", json!("a"), json!("b")),
        (closed, "http_addr", json!("127.0.0.1:8500"), json!("127.0.0.1:8500")),
        (closed, "enable_script_checks", json!(false), json!(false)),
        (("CONSUL_CLIENT=-client=10.0.0.1", ""), "dns_addr", json!("127.0.0.1:8600"), json!("10.0.0.1:8600")),
        (image, "enable_local_script_checks", json!(null), json!(true)),
        (image, "http_control", json!(false), json!(false)),
    ] {
        let value = |dir| {
            site.translation(variables, &format!("{flags} -data-dir={dir}")).succeeds().json()[key].clone()
        };
        assert_eq!([value("old"), value("new")], [upgraded, new], "{key} with {variables} {flags}");
    }
    assert_eq!(
        site.translation("", "-client=0.0.0.0 -data-dir=old").succeeds().json()["http_addr"],
        "0.0.0.0:8500"
    );
}

#[test]
fn a_file_that_0_4_0_overlooked_grants_nothing() {
    let site = upgraded_site();
    site.write(
        "image/server.json",
        r#"{"server": true, "bind_addr": "127.0.0.1", "unix_sockets": {"mode": "0600"}}"#,
    );
    site.write("overlay.hcl", &format!(r#"access {{}} store_key = "{KEY}" wan_encrypt = ["{KEY}"]"#));
    let translate = || {
        let flags = "-data-dir=old -config-file=image/server.json -consul-overlay=overlay.hcl";
        site.translation("CONSUL_CONFIG_DIR=image", flags).succeeds().json()
    };
    let before = translate();
    for text in [
        r#"acl { enabled = true tokens { default = "wide" } }"#,
        r#"serf_wan = "0.0.0.0""#,
        "disable_keyring_file = true",
        r#"ui = true recursors = ["10.0.0.1"] retry_join = ["10.0.0.1"]"#,
        r#"http_config { response_headers { Access-Control-Allow-Origin = "*" } }"#,
        r#"watches { type = "nodes" args = ["true"] }"#,
        r#"enable_script_checks = true check { name = "c" args = ["true"] interval = "1s" }"#,
    ] {
        site.write("image/more.hcl", text);
        assert_eq!(translate(), before, "{text}");
    }
    let mode = |flag: &str, local: &str| {
        site.write("modes/z.hcl", &format!(r#"unix_sockets {{ mode = "{flag}" }}"#));
        let variables = format!(
            r#"CONSUL_CONFIG_DIR=modes CONSUL_LOCAL_CONFIG='{{"unix_sockets": {{"mode": "{local}"}}}}'"#
        );
        site.translation(&variables, "-data-dir=old").succeeds().json()["rpc_socket_mode"].clone()
    };
    assert_eq!([mode("0666", "0600"), mode("0600", "0666")], ["0600", "0600"]);
}

#[test]
fn an_upgrade_stops_if_neither_value_is_safe() {
    let site = upgraded_site();
    site.write("overlay.hcl", "access {}");
    site.write("theirs/acl-tokens.json", r#"{"default": "saved"}"#);
    site.write("own.hcl", r#"data_dir = "old""#);
    let acls = "-data-dir=theirs -consul-overlay=overlay.hcl -consul-overlay=own.hcl \
                -hcl='acl { enabled = true enable_token_persistence = true }'";
    assert_eq!(site.translation("", acls).succeeds().json()["default_token"], json!(null));
    for flags in [
        &format!(r#"{acls} -hcl='acl_token = "older"'"#),
        r#"-data-dir=old -client=10.0.0.1 -hcl='client_addr = "10.0.0.2"'"#,
        "-data-dir=old -hcl='ports { http = 0443 }'",
    ] {
        site.translation("", flags).fails_with(1).stderr_has("before the upgrade");
    }
}

#[test]
fn what_was_safe_keeps_running() {
    let site = upgraded_site();
    site.write("overlay.hcl", "accept_gossip_encryption = true");
    site.write(
        "consul.conf",
        &format!(
            r#"encrypt = "{KEY}" retry_join = ["provider=aws"] ports {{ https = 8501 }}
        cert_file = "c" key_file = "k" ca_file = "ca" verify_incoming = true verify_incoming_https = false"#
        ),
    );
    let translate = |dir| {
        site.translation("", &format!("-data-dir={dir} -config-file=consul.conf -consul-overlay=overlay.hcl"))
    };
    assert_eq!(translate("old").succeeds().json()["http_require_client_cert"], true);
    assert_eq!(translate("new").fails_with(1).text().lines().count(), 3);
}

#[test]
fn data_outside_the_volume_is_kept_and_doctor_suggests_moving_it() {
    needs!(MANY_IPS);
    let (site, ip) = (upgraded_site(), own_ip());
    site.write("a.hcl", r#"data_dir = "old" server = true bootstrap = true"#);
    let mut agent =
        site.agent(ip).env("CONSUL_DATA_DIR", "volume").flags("-node=translated -config-file=a.hcl").build();
    agent.remove_flag("-data-dir");
    let start = |agent: &mut Agent| {
        agent.start();
        assert_eq!(agent.get("/v1/agent/services").send().json()["web"]["Port"], 80);
    };
    let doctor = || site.shell(&format!("consul doctor -http-addr={ip}")).run().text();
    start(&mut agent);
    assert!(doctor().contains("(consul-mode, suggestion): The agent's data is in old"), "{}", doctor());
    agent.kill();
    std::fs::rename(site.path("old"), site.path("volume")).unwrap();
    start(&mut agent);
    assert!(!doctor().contains("The agent's data is in"), "{}", doctor());
}
