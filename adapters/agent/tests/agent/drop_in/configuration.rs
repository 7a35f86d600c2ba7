//! Consul's flags, files and variables: their translation, and agents that run it.

use std::fs;

use serde_json::{Value, json};

use super::site::{KEY, OTHER_KEY, Site};
use super::{ISOLATED, STORED, copy_stored};
use crate::routine::dns_status;
use crate::support::{Http as _, needs, own_ip, shell};

#[test]
fn settings_are_translated() {
    let site = Site::new();
    let tls = r#"ports { https = 8501 } cert_file = "c" key_file = "k" ca_file = "ca" "#;
    for (consul, overlay, expected) in [
        (
            "",
            "",
            json!({"bind": "0.0.0.0:8301", "http_addr": "127.0.0.1:8500", "rpc_addr": "off", "store": false}),
        ),
        ("", "", json!({"leave_on_terminate": true, "https_addr": null, "http_open": null})),
        ("server = true", "", json!({"leave_on_terminate": false})),
        (
            r#"server = true services = { name = "consul" } services = { name = "b" }"#,
            "",
            json!({"services": [{"name": "consul"}, {"name": "b"}]}),
        ),
        (r#"watches { type = "nodes" args = ["true"] }"#, "watches = []", json!({"watches": []})),
        (r#"recursors = ["10.0.0.1"] ports { dns = -1 }"#, "", json!({"recursors": null})),
        (
            r#"client_addr = "10.0.0.1 ::1""#,
            "",
            json!({"dns_addr": "10.0.0.1:8600 [::1]:8600", "http_open": true}),
        ),
        (
            "ports { dns = -1 } ports { http = 80 }",
            "",
            json!({"dns_addr": null, "http_addr": "127.0.0.1:80"}),
        ),
        (r#"addresses { http = "unix:///s" }"#, "", json!({"http_addr": "unix:///s"})),
        ("", r#"http_addr = [":1", "127.0.0.2:2"]"#, json!({"http_addr": "127.0.0.1:1 127.0.0.2:2"})),
        (
            r#"bind_addr = "10.0.0.1" retry_join = ["a:8301", "b:9", "::8301"]"#,
            r#"bind = ":7946""#,
            json!({"bind": "10.0.0.1:7946", "retry_join": ["a", "b:9", "::8301"]}),
        ),
        (
            r#"ui = true retry_join = ["a"]"#,
            r#"ui = false retry_join = ["b"]"#,
            json!({"ui": false, "retry_join": ["b"]}),
        ),
        (
            r#"node_meta { a = "${X}" }"#,
            r#"node_meta { b = "2" }"#,
            json!({"node_meta": {"a": "${X}", "b": "2"}}),
        ),
        (r#"cert_file = "c" key_file = "k""#, "", json!({"http_cert_file": null})),
        (tls, "", json!({"https_addr": "127.0.0.1:8501", "http_client_ca_file": null})),
        (
            &format!(r#"{tls} verify_incoming = true encrypt = "{KEY}""#),
            "accept_gossip_encryption = true",
            json!({"http_require_client_cert": true, "http_client_ca_file": "ca"}),
        ),
        (
            &format!("{tls} tls {{ https {{ verify_incoming = true }} }}"),
            "",
            json!({"http_require_client_cert": true}),
        ),
        (
            r#"acl { enabled = true tokens { default = "s" } }"#,
            "access {}",
            json!({"default_token": "s", "access": [{}]}),
        ),
        (r#"http_config { block_endpoints = ["/v1/agent/leave"] }"#, "", json!({"http_control": false})),
    ] {
        let translated = site.translate(consul, overlay).succeeds().json();
        for (key, value) in expected.as_object().unwrap() {
            assert_eq!(translated[key], *value, "{key} for {consul}");
        }
    }
}

#[test]
fn what_cannot_be_honored_stops_the_start() {
    let (site, accept) = (Site::new(), "accept_gossip_encryption = true");
    let https = r#"ports { https = 8501 } cert_file = "c" key_file = "k" "#;
    let agent_tls = format!(r#"verify_outgoing = true encrypt = "{KEY}""#);
    for (consul, overlay, expected) in [
        (&*agent_tls, "", "set accept_gossip_encryption"),
        ("tls { internal_rpc { verify_server_hostname = true } }", accept, "Set a gossip key"),
        (&format!("{agent_tls} encrypt_verify_incoming = false"), accept, "Set a gossip key"),
        (&format!(r#"{https} verify_incoming_https = true ca_path = "d""#), "", "one PEM file"),
        (&format!(r#"{https} tls_min_version = "tls13""#), "", "'tls_min_version'"),
        (
            &format!(r#"{https} tls {{ defaults {{ tls_ecdh_curves = "P-384" }} }}"#),
            "",
            "setting 'tls.defaults.tls_ecdh_curves'",
        ),
        ("audit { rpc_enabled = true }", "", "no audit sinks"),
        (r#"acl { enabled = true } primary_datacenter = "other""#, "", "not replicated"),
        (r#"acl_datacenter = "other" acl_master_token = "SECRET""#, "", "not replicated"),
        (r#"acl_token = "SECRET" acl_down_policy = "allow""#, "", "'acl.down_policy'"),
        (r#"acl { enabled = true tokens { dns = "SECRET" } }"#, "access {}", "'acl.tokens.dns'"),
        ("acl { enable_key_list_policy = true }", "access {}", "may also list"),
        (r#"serf_lan_allowed_cidrs = ["10.0.0.0/8"]"#, "", "which hosts can join"),
        (r#"server = true retry_join_wan = ["a"]"#, "", "'wan_encrypt'"),
        (r#"verify_incoming = "true""#, "", "must be true or false"),
        ("acl { enabeld = true }", "", "'acl.enabeld' is not a Consul setting"),
        (r#"encrypt = ["SECRET"]"#, "", "must be a string"),
        (r#"store_key = "SECRET""#, "", "-consul-overlay"),
        ("ports { http = 70000 }", "", "at most 65535"),
    ] {
        let error = site.translate(consul, overlay).fails_with(1).text();
        assert!(error.contains(expected) && !error.contains("SECRET"), "{consul}: {error}");
    }
    site.write("data/serf/local.keyring", "");
    site.shell("consul agent -data-dir=data").fails_with(1).stdout_has("contains Consul's data");
    site.translate("", r#"data_dir = "new""#).fails_with(1).stderr_has("'encrypt'");
    assert_eq!(fs::read_dir(site.path("data")).unwrap().count(), 1);
}

#[test]
fn sources_merge_as_in_consul_and_the_output_is_a_valid_file() {
    let site = Site::new();
    site.write("d/1.json", r#"{"ui": true, "node_name": "a", "ui_dir": "f", "service": {"name": "web"}}"#);
    site.write("d/2.hcl", "ui = false connect { enabled = true }");
    let migrate = site.shell(
        r#"CONSUL_CONFIG_DIR=d CONSUL_DATA_DIR=data CONSUL_LOCAL_CONFIG='{"datacenter": "x", "domain": "x"}' \
           consul migrate config -node b -hcl 'domain = "y"' -bind 127.0.0.1 2>&1 >out.json"#,
    );
    assert_eq!(
        migrate.succeeds().stdout,
        "Warning: these Consul settings have no effect in Tidings: connect, ui_dir\n"
    );
    let file: Value = serde_json::from_slice(&fs::read(site.path("out.json")).unwrap()).unwrap();
    let values = ["ui", "node_name", "datacenter", "domain", "services"].map(|key| &file[key]);
    assert_eq!(json!(values), json!([false, "b", "x", "y", [{"name": "web"}]]));
    site.shell("consul validate out.json").succeeds();
    site.shell("consul validate -quiet d").fails_with(1).stdout_has("'data_dir' is required");
}

#[test]
fn the_name_alone_does_not_change_a_setup_with_our_settings() {
    let site = Site::new();
    site.write("ours.hcl", r#"rpc_addr = "127.0.0.1:1""#);
    site.write("theirs.hcl", "ports { http = 1 }");
    for file in ["old/registrations.log", "translated/registrations.log", "translated/consul-mode"] {
        site.write(file, "");
    }
    for (flags, is_translated) in [
        ("-dev", false),
        ("-data-dir=old", false),
        ("-data-dir=new -http-addr=127.0.0.1", false),
        ("-data-dir=new -bind=127.0.0.1:7946", false),
        ("-data-dir=new -config-file=ours.hcl", false),
        ("-data-dir=new -consul=false", false),
        ("-dev -consul", true),
        ("-dev -client=127.0.0.1", true),
        ("-data-dir=new", true),
        ("-data-dir=translated", true),
        ("-data-dir=old -config-file=theirs.hcl", true),
    ] {
        let printed =
            site.shell(&format!("consul validate -bind=127.0.0.1 -protocol=4 {flags}")).succeeds().stdout;
        assert_eq!(printed.contains("no effect in Tidings: protocol"), is_translated, "{flags}: {printed}");
    }
}

#[test]
fn a_directory_that_0_4_0_translated_stays_translated_and_keeps_its_keyring() {
    needs!(MANY_IPS);
    let (site, a, b) = (Site::new(), own_ip(), own_ip());
    copy_stored("0.4.0/translated", &site.path(&a.to_string()));
    copy_stored("0.4.0/other", &site.path("untranslated"));
    for (dir, is_translated) in [(a.to_string(), true), ("untranslated".to_owned(), false)] {
        let printed = site
            .shell(&format!("consul validate -bind=127.0.0.1 -protocol=4 -data-dir={dir}"))
            .succeeds()
            .stdout;
        assert_eq!(printed.contains("no effect in Tidings: protocol"), is_translated, "{dir}: {printed}");
    }

    let agent = site.start(a, &format!("-node=translated -encrypt={KEY}"));
    agent.wait_for("Restored keyring with 2 keys", 1);
    let node_id = fs::read_to_string(format!("{STORED}/0.4.0/translated/node-id")).unwrap();
    assert_eq!(agent.get("/v1/agent/self").send().json()["Config"]["NodeID"], node_id);
    assert_eq!(agent.get("/v1/agent/services").send().json()["web"]["Port"], 80);
    // The stored primary key is used instead of the one in the flag.
    let peer = site.start(b, &format!("-join={a} -encrypt={OTHER_KEY}"));
    peer.get("/v1/agent/members").until(|response| response.json().as_array().unwrap().len() == 2);
}

#[test]
fn a_server_keeps_its_store_and_keyring_through_leave() {
    needs!(MANY_IPS);
    let (site, a, b) = (Site::new(), own_ip(), own_ip());
    let mut server = site.start(a, &format!("-server -bootstrap -encrypt={KEY}"));
    let client = site.start(b, &format!("-join={a} -encrypt={KEY}"));
    client.put("/v1/kv/k", "value").until(|response| response.status == 200);
    assert_eq!(dns_status((b, 8600).into(), &["consul.service.consul"]), "NOERROR");
    for step in [format!("install={OTHER_KEY}"), format!("use={OTHER_KEY}"), format!("remove={KEY}")] {
        site.shell(&format!("consul keys -http-addr={a} -{step}")).succeeds();
    }
    site.shell(&format!("consul leave -http-addr={a}")).succeeds();
    server.end().succeeds();
    assert!(!site.shell(&format!("consul members -http-addr={b}")).succeeds().stdout.contains("left"));
    client.get("/v1/kv/k").send().has_status(500);

    let _server = site.start(a, &format!("-server -encrypt={KEY}"));
    client.get("/v1/kv/k?raw").until(|response| response.text() == "value");

    // Like Consul's agents, this one has the key but no label.
    let stranger =
        format!("consul agent -bind={} -rpc-addr=off -encrypt={OTHER_KEY} -join={a}:8301", own_ip());
    site.shell(&stranger).fails_with(1).stdout_has("Failed to join");
}

#[test]
fn a_default_token_applies_only_on_its_host() {
    needs!(MANY_IPS);
    let (site, [a, b, c], secret) = (Site::new(), [(); 3].map(|()| own_ip()), "the-secret-of-two-hosts");
    site.shell(&format!(
        "echo {secret} | consul token create all -policy=global-management -stdin >acls.hcl"
    ))
    .succeeds();
    site.write("acl.hcl", r#"acl { enabled = true default_policy = "deny" }"#);
    site.write("token.hcl", &format!(r#"acl {{ tokens {{ default = "{secret}" }} }}"#));
    let flags = "-config-file=acl.hcl -consul-overlay=acls.hcl";
    let server = site.start(a, &format!("{flags} -config-file=token.hcl -server -bootstrap"));
    let without = site.start(b, &format!("{flags} -join={a}"));
    let with = site.start(c, &format!("{flags} -config-file=token.hcl -join={a}"));
    without.put(&format!("/v1/kv/k?token={secret}"), "value").until(|response| response.status == 200);
    for (agent, status, dns) in
        [(&server, 200, "NOERROR"), (&without, 403, "REFUSED"), (&with, 200, "NOERROR")]
    {
        agent.get("/v1/kv/k").send().has_status(status);
        agent.get("/v1/kv/k?token=wrong").send().has_status(403);
        assert_eq!(dns_status((agent.http().ip(), 8600).into(), &["consul.service.consul"]), dns);
    }
    site.write("token.hcl", "{}");
    with.signal("HUP");
    with.get("/v1/kv/k").until(|response| response.status == 403);
}

#[test]
fn a_configuration_check_counts_every_problem() {
    let site = Site::new();
    site.write("own.json", r#"{"node_name": 1, "bind": 2, "tags": 3}"#);
    site.write(
        "consul.hcl",
        r#"server = true retry_join_wan = ["a"] serf_lan_allowed_cidrs = ["10.0.0.0/8"]"#,
    );
    for (flags, count) in [("-config-file=consul.hcl", 2), ("-consul-overlay=own.json", 3)] {
        site.shell(&format!("consul agent -check-config -data-dir=data {flags}"))
            .fails_with(1)
            .stdout_has(&format!("Found {count} problems"));
    }
}

#[test]
fn commands_named_consul_reach_the_agent_without_flags() {
    needs!(NAMESPACES, IP);
    let site = Site::new();
    let script = "set -e; ip link set lo up
        ./consul agent -dev -client=127.0.0.1 & until ./consul members; do sleep 0.2; done
        ./consul reload; ./consul leave; wait $!";
    shell(script).under(ISOLATED).dir(site.dir()).succeeds();
}
