//! Input that the recordings of Consul 1.8.7 cannot cover: newer keys, our own format, overlays and running agents.

use serde_json::json;

use super::site::{KEY, Site};
use crate::routine::dns_status;
use crate::support::{Http as _, needs, own_ip};
use crate::tls::certificates::make;

const HTTPS: &str = r#"ports { https = 8501 } cert_file = "c" key_file = "k" ca_file = "ca""#;

#[test]
fn a_link_into_a_missing_volume_stops_the_start_in_both_formats() {
    let site = Site::new();
    site.link("conf/acl.hcl", "../volume/acl.hcl");
    site.link("conf/.#edited.hcl", "user@host.1");
    for mode in ["-consul", "-consul=false", "-consul-overlay=conf"] {
        let dir = if mode.contains("overlay") { "" } else { "-config-dir=conf" };
        site.shell(&format!("consul agent {mode} {dir} -data-dir=d -check-config"))
            .fails_with(1)
            .stdout_has("conf/acl.hcl: no such file");
    }
    site.write("volume/acl.hcl", r#"node_name = "mounted""#);
    assert_eq!(
        site.translation("", "-data-dir=d -config-dir=conf").succeeds().json()["node_name"],
        "mounted"
    );
}

#[test]
fn the_images_directory_is_not_ignored_under_consuls_name() {
    let site = Site::new();
    site.link("missing", "volume");
    site.write("broken/acl.hcl", "acl {");
    site.write("valid/acl.hcl", r#"acl { enabled = true down_policy = "allow" }"#);
    site.write("valid/server.json", "{}");
    for (dir, flags, expected) in [
        ("missing", "-data-dir=d", "no such file"),
        ("missing", "-dev", "no such file"),
        ("broken", "-data-dir=d", "missing '}'"),
        ("valid", "-dev -config-file=valid/server.json", "down_policy"),
    ] {
        site.shell(&format!("CONSUL_CONFIG_DIR={dir} consul agent -check-config {flags}"))
            .fails_with(1)
            .stdout_has(expected);
    }
}

#[test]
fn no_protection_is_lost_in_unusual_sources() {
    let site = Site::new();
    site.write("conf/._key.hcl", &format!(r#"encrypt = "{KEY}""#));
    site.write("conf/._other.hcl", "\0\u{5}\u{16}\u{7}");
    site.write("overlay/1.hcl", "http_require_client_cert = true");
    site.write("overlay/2.hcl", "http_require_client_cert = false");
    let translation =
        site.translation("", "-data-dir=d -config-dir=conf -consul-overlay=overlay").succeeds().json();
    assert_eq!(translation["encrypt_key"], KEY);
    assert_eq!(translation["http_require_client_cert"], true);

    let writers = r#"http_config { allow_write_http_from = ["127.0.0.0/8"] }"#;
    let socket = format!(r#"{writers} addresses {{ http = "unix:///s" }}"#);
    site.translate(&socket, "").fails_with(1).stderr_has("rejects all writes on a Unix socket");
    site.translate(&socket, writers).succeeds().json();
}

#[test]
fn the_size_limit_applies_to_a_pipe() {
    Site::new()
        .shell("consul agent -consul=false -check-config -config-file=/dev/zero")
        .fails_with(1)
        .stdout_has("the file is too large");
}

#[test]
fn old_keys_are_renamed_within_each_source() {
    let site = Site::new();
    site.write(
        "overlay.hcl",
        &format!(r#"accept_gossip_encryption = true encrypt_key = "{KEY}" access {{}}"#),
    );
    let translate = |first: &str, second: &str| {
        site.write("1.hcl", &format!("{HTTPS} {first}"));
        site.write("2.hcl", second);
        site.translation("", "-data-dir=d -config-file=1.hcl -config-file=2.hcl -consul-overlay=overlay.hcl")
    };
    let (off, on) = ("tls { https { verify_incoming = false } }", "verify_incoming_https = true");
    assert_eq!(translate(off, on).succeeds().json()["http_require_client_cert"], true);
    assert_eq!(translate(on, off).succeeds().json()["http_require_client_cert"], json!(null));
    let new_ca = format!(r#"{on} tls {{ defaults {{ ca_file = "new" }} }}"#);
    assert_eq!(translate(&new_ca, "").succeeds().json()["http_client_ca_file"], "new");
    assert_eq!(translate(&new_ca, r#"ca_file = "later""#).succeeds().json()["http_client_ca_file"], "later");
    for (first, second) in [
        (r#"acl { enabled = false } acl_datacenter = "dc1""#, ""),
        ("verify_incoming = true", "verify_incoming_https = false"),
        (r#"acl { enabled = true tokens { default = "a" } }"#, r#"acl_token = "b""#),
    ] {
        translate(first, second).fails_with(1).stderr_has("Consul versions disagree");
    }
    translate(r#"acl_datacenter = "dc1""#, "acl { enabled = false }").succeeds().json();
}

#[test]
fn addresses_and_seeds_follow_consul() {
    let site = Site::new();
    for (consul, overlay, key, expected) in [
        ("", r#"rpc_addr = ":7373""#, "rpc_addr", json!("127.0.0.1:7373")),
        (r#"client_addr = "10.0.0.1 127.0.0.1""#, r#"rest_addr = ":1""#, "rest_addr", json!("127.0.0.1:1")),
        (r#"client_addr = """#, "", "http_addr", json!(null)),
        (r#"retry_join = ["a"] start_join = ["b"]"#, "", "retry_join", json!(["a", "b"])),
        (r#"start_join = ["b"]"#, "", "start_join", json!(null)),
        (r#"start_join = ["b"]"#, r#"retry_join = ["c"]"#, "retry_join", json!(["c", "b"])),
        (r#"retry_join = ["provider=aws"]"#, r#"retry_join = ["srv=a"]"#, "retry_join", json!(["srv=a"])),
        (r#"log_file = "f" log_rotate_bytes = 9"#, "", "log_rotate_bytes", json!(9)),
    ] {
        assert_eq!(site.translate(consul, overlay).succeeds().json()[key], expected, "{consul}");
    }
    let error =
        site.translate(r#"retry_join = ["provider=aws secret_access_key=SECRET"]"#, "").fails_with(1).text();
    assert!(error.contains(r#"retry_join = ["exec=COMMAND"]"#) && !error.contains("SECRET"), "{error}");
    let error = site.translation("CONSUL_BIND=10.0.0.1", "-data-dir=d").fails_with(1).stderr;
    assert!(error.contains("CONSUL_BIND must contain flags, as in CONSUL_BIND=-bind="), "{error}");
    site.translation("CONSUL_BIND=10.0.0.1", "-data-dir=d -bind=10.0.0.1").succeeds().json();
}

#[test]
fn harmless_input_is_accepted_with_a_warning() {
    let site = Site::new();
    for (text, warning) in [
        (r#"{"node_name": "a", "node_name": "b"}"#, "Only its last value"),
        (r#"{"check": {"id": "c", "ttl": "1s"}}"#, "named after its 'id'"),
        (r#"{"services": [{"name": "a"}, {"name": "a"}]}"#, "this one replaces the other"),
        (r#"{"service": {"name": "a", "weights": {}}}"#, "both are 1"),
        (r#"{"retry_join": [null, "127.0.0.1"]}"#, "an empty entry of 'retry_join'"),
        (r#"{"gossip_lan": {"probe_interval": "100ms"}}"#, "'gossip_lan' is ignored"),
        (r#"{"log_level": "WARNING"}"#, "is read as \"warn\""),
        (r#"{"check_output_max_size": 1000000}"#, "lowered to its limit"),
        (r#"{"default_intention_policy": "deny", "http_config": {"idle_timeout": "1s"}}"#, "no effect"),
        (r#"{"feature_gates": {"bootstrap": {"consul-ai": true}}}"#, "no effect"),
        (
            r#"{"limits": {"grpc_max_conns_per_client": 9, "http_max_request_body_size": 1048576}}"#,
            "no effect",
        ),
        (r#"{"token_dirs": "/run/secrets", "audit": {"rpc_enabled": false}}"#, "no effect"),
        (r#"{"service": {"name": "a", "ai": {"role": "mcp-server"}}}"#, "AI is ignored"),
        (
            r#"{"disable_kv_key_validation": true, "federation_state_anti_entropy_sync_interval": "1s"}"#,
            "no effect",
        ),
    ] {
        site.write("a.json", text);
        site.shell("consul validate -consul -data-dir=d -bind=127.0.0.1 a.json")
            .succeeds()
            .stdout_has(warning);
    }
    let script = r#"check { name = "c" args = ["true"] interval = "1s" }"#;
    let flags = "enable_script_checks = true enable_local_script_checks = false";
    site.translate(&format!("{flags} {script}"), "").fails_with(1).stderr_has("'enable_local_script_checks'");
}

#[test]
fn a_file_that_is_named_twice_gives_a_check_its_first_status_and_its_last_definition() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    site.write("conf/a.hcl", r#"check { id = "disk" name = "a" ttl = "1h" }"#);
    site.write("conf/b.hcl", r#"check { id = "disk" name = "b" ttl = "1h" status = "passing" }"#);
    let agent = site.start(ip, "-config-dir=conf -config-file=conf/a.hcl");
    let check = &agent.get("/v1/agent/checks").send().json()["disk"];
    assert_eq!([&check["Name"], &check["Status"]], ["a", "critical"]);
}

#[test]
fn blocked_endpoints_are_closed_under_our_paths_too() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    site.write(
        "b.hcl",
        r#"http_config { block_endpoints = ["/v1/catalog", "/v1/kv", "/v1/agent/metrics"] }"#,
    );
    let agent = site.start(ip, "-server -bootstrap -config-file=b.hcl");
    for path in ["/metrics", "/v1/agent/overview", "/v1/session/locks", "/v1/health/services"] {
        assert_eq!(agent.get(path).send().status, 403, "{path}");
    }
    agent.get("/v1/session/list").until(|response| response.status == 200);
}

#[test]
fn a_client_serves_no_lookups_until_it_has_joined() {
    needs!(MANY_IPS);
    let (site, [server, client, early]) = (Site::new(), [(); 3].map(|()| own_ip()));
    let client_agent = site.start(client, "");
    let early_agent = site.start(early, &format!("-join={server} -retry-interval=1s"));
    client_agent.get("/v1/health/service/consul").send().has_status(500);
    assert_eq!(dns_status((client, 8600).into(), &["consul.service.consul"]), "SERVFAIL");
    site.shell(&format!("consul doctor -http-addr={client}"))
        .fails_with(1)
        .stdout_has("knows no other agent");

    let _server = site.start(server, &format!("-server -bootstrap -join={client}"));
    for agent in [&client_agent, &early_agent] {
        agent.get("/v1/health/service/consul").until(|response| response.text().contains("\"Port\":8300"));
    }
}

#[test]
fn commands_honor_consuls_variables_for_tls() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    site.write("cas/notes.txt", "");
    make(&site.path("cas"), "server");
    make(site.dir(), "other");
    let _agent = site
        .agent(ip)
        .arg("-https-port=8501")
        .arg(r#"-hcl=cert_file = "cas/server.crt" key_file = "cas/server.key""#)
        .start();
    let members = |variables: &str| {
        site.shell(&format!(
            "{variables} consul members -http-addr=https://{ip}:8501 -tls-server-name=127.0.0.1"
        ))
    };
    members("").fails_with(1);
    members("CONSUL_CAPATH=cas").succeeds();
    members("CONSUL_HTTP_SSL_VERIFY=false").succeeds();
    members("CONSUL_HTTP_SSL_VERIFY=false TIDINGS_HTTP_CA_FILE=other.crt").fails_with(1);
    members("CONSUL_HTTP_SSL_VERIFY=maybe").fails_with(1).stdout_has("must be true or false");
}

#[test]
fn the_services_of_a_file_that_is_named_again_win_again() {
    needs!(MANY_IPS);
    let (site, ip) = (Site::new(), own_ip());
    site.write("a.json", r#"{"service": {"id": "db", "name": "a"}}"#);
    site.write("b.json", r#"{"service": {"id": "db", "name": "b"}}"#);
    let agent = site.start(ip, "-server -config-file=a.json -config-file=b.json -config-file=./a.json");
    let services = agent.get("/v1/agent/services").send().json();
    assert_eq!(services["db"]["Service"], "a");
}
