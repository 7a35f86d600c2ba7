//! `setup` without a running agent.

use std::fs;
use std::net::TcpListener;

use super::Desk;
use crate::support::needs;

const SETUP: &str = "tidings setup -dir=h server";
const PERMISSION: &str = "h/data/allow-new-store";

#[test]
fn an_invalid_bundle_leaves_nothing_behind() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    let bundle = desk.read("server");
    for (text, message) in [
        (String::new(), "not a Tidings bundle"),
        (desk.read("c/cluster.json"), "not a Tidings bundle"),
        (bundle[..bundle.len() / 2].to_owned(), "damaged or incomplete"),
        (bundle.repeat(2), "damaged or incomplete"),
        (bundle.replace("dc1", "dc2"), "checksum does not match"),
        (bundle.replace("\"format\": 2", "\"format\": 3"), "Upgrade Tidings"),
        (bundle.clone() + &" ".repeat(256 << 10), "larger than 256 KiB"),
    ] {
        desk.0.write("bad", &text);
        desk.rejects("setup -dir=h bad", message);
    }
    for (old, new, message) in [
        ("ca.pem", "../../ca.pem", "unexpected path"),
        ("\"ids\":[", r#""ids":["\" }\nui = false","#, "'history' is invalid"),
        ("v1:", r#"\" }"#, "'operator_token_hash' is invalid"),
        ("\"voters\"", "\"event_handlers\":[],\"voters\"", "damaged"),
        ("\"dc1\"", "\"dc2\"", "server.dc2.consul"),
        ("PRIVATE KEY", "NOTHING", "no private key"),
    ] {
        desk.edit("server", old, new);
        desk.rejects("setup -dir=h edited", message);
    }
}

#[test]
fn a_host_that_does_not_fit_is_left_alone() {
    needs!(MANY_IPS);
    let (desk, ip) = Desk::with_cluster();
    for (file, text, message) in [
        ("data/keyring", "[]", "not set up from a bundle"),
        ("data/node-id", "", "not set up from a bundle"),
        ("config/00-cluster.hcl", "ui = true", "was edited"),
        ("config/mine.hcl", "datacenter = \"other\"", "sets 'datacenter'"),
        ("config/mine.json", r#"{"Store_TLS": "off"}"#, "sets 'store_tls'"),
        ("config/mine.hcl", "unknown = 1", "mine.hcl"),
        ("config/mine.hcl", "backup_keep = -1", "would not work"),
        ("backups", "", "not a directory"),
    ] {
        desk.0.write(&format!("h/{file}"), text);
        desk.rejects("setup -dir=h server", message);
        desk.script("rm -r h").succeeds();
    }
    desk.script(&format!("{SETUP}; tidings init -servers={ip} other")).succeeds();
    desk.rejects("setup -dir=h c/client.bundle", "this host is a server");
    desk.script("tidings init -offline -add-server=127.0.0.2 c").succeeds();
    desk.rejects("setup -dir=h c/127.0.0.2.bundle", "for another server");
    for lost in ["config", "data"] {
        desk.script(&format!("{SETUP}; rm -r h/{lost}")).succeeds();
        desk.rejects(&format!("setup -dir=h other/{ip}.bundle"), "belongs to another cluster");
    }
    let _taken = TcpListener::bind((ip, 8500)).unwrap();
    desk.rejects("setup -dir=new server", "another program listens");
}

#[test]
fn the_operators_settings_are_kept_and_cause_no_warning() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    let own = "ui = false\nbackup_dir = \"elsewhere\"\naccess { token \"anonymous\" {} }\n";
    desk.0.write("h/config/mine.hcl", own);
    let printed = desk
        .script(&format!("{SETUP}; tidings agent -check-config -config-dir=h/config -data-dir=h/data"))
        .succeeds()
        .stdout;
    assert!(!printed.contains("Warning") && desk.read("h/config/mine.hcl") == own, "{printed}");
    desk.script("echo 'ui = true' >> h/config/00-cluster.hcl").succeeds();
    desk.rejects("setup -dir=h server", "was edited");
}

#[test]
fn files_that_turn_off_a_protection_cause_a_warning() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    let token = |name: &str, rules: &str| {
        format!("access {{\n policy \"p\" {{ {rules} }}\n token \"{name}\" {{ policies = [\"p\"] }}\n}}")
    };
    let operator = format!("default_token = {:?}", desk.read("c/operator.token").trim());
    for (text, warning) in [
        (r#"access { default_policy = "allow" }"#, Some("open.hcl sets 'access.default_policy'")),
        ("access { enforce = false }", Some("'access.enforce'")),
        (
            "encrypt_verify_outgoing = false\nencrypt_verify_incoming = false",
            Some("'encrypt_verify_outgoing'"),
        ),
        (r#"rpc_socket_mode = "0666""#, Some("'rpc_socket_mode'")),
        ("enable_script_checks = true", Some("'enable_script_checks'")),
        (r#"access { token "anonymous" { policies = ["global-management"] } }"#, Some("keyring:write")),
        (
            &token("anonymous", r#"service "web" { policy = "write" }"#),
            Some("without a token have service:write"),
        ),
        (&operator, Some("'default_token'")),
        (&token("anonymous", r#"service "web" { policy = "read" }"#), None),
        ("rpc_socket_mode = \"0660\"\nenable_local_script_checks = true", None),
    ] {
        desk.0.write("h/config/open.hcl", text);
        // The agent itself rejects some combinations, and the warning comes first.
        let printed = desk.script(SETUP).run().stdout;
        let found = printed.lines().filter(|it| it.contains("turns off a protection")).collect::<String>();
        assert!(warning.map_or(found.is_empty(), |it| found.contains(it)), "{text}: {printed}");
    }
}

#[test]
fn a_second_run_completes_one_that_stopped_at_any_file() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    desk.script(&format!("umask 077; {SETUP}")).succeeds();
    let complete = desk.files("h");
    assert!(
        desk.script(SETUP).succeeds().stdout.starts_with("Already installed") && desk.files("h") == complete
    );
    for (path, _) in complete.iter().filter(|(_, (_, bytes))| !bytes.is_empty()) {
        let obstacle = path.with_file_name(format!(".{}.tmp", path.file_name().unwrap().display()));
        desk.script(&format!("umask 077; rm -r h; mkdir -p '{}'; ! {SETUP}", obstacle.display())).succeeds();
        fs::remove_dir(&obstacle).unwrap();
        fs::write(obstacle, "half").unwrap();
        desk.script(SETUP).succeeds();
        assert!(desk.files("h") == complete, "{}", path.display());
    }
}

#[test]
fn only_a_fresh_first_bundle_on_a_new_server_allows_a_store() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    desk.edit("server", &desk.content("server")["creates_store_until"].to_string(), "1000");
    for (script, is_allowed) in [
        (SETUP.to_owned(), true),
        (format!("{SETUP}; rm {PERMISSION}; {SETUP}"), false),
        (format!("{SETUP}; rm -r h/data; {SETUP}"), false),
        (format!("mkdir -p h/backups; touch h/backups/a.snap; {SETUP}"), false),
        ("tidings setup -dir=h edited".to_owned(), false),
        (format!("tidings init -renew -offline c; {SETUP}"), false),
    ] {
        desk.script(&format!("rm -rf h; {script}")).succeeds();
        assert_eq!(desk.path(PERMISSION).exists(), is_allowed, "{script}");
    }
}

#[test]
fn a_retired_gossip_key_never_returns() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    desk.script(&format!(
        "{SETUP}; tidings setup -dir=off c/client.bundle; cp h/data/keyring old; cp -R c copy"
    ))
    .succeeds();
    desk.script(r#"echo "[\"$(tidings keygen)\"]" | tee new > h/data/keyring"#).succeeds();
    for change in [":", "tidings init -renew -offline c"] {
        desk.script(&format!("{change}; {SETUP}; cmp new h/data/keyring"))
            .succeeds()
            .stdout_has("keeping this host's gossip key");
    }
    desk.script("tidings init -offline -keyring-file=new c; tidings setup -dir=off c/client.bundle; cmp new off/data/keyring").succeeds();
    let [old, new] = ["old", "new"].map(|name| desk.read(name).replace(['[', ']'], ""));
    desk.0.write("h/data/keyring", &format!("[{new}, {old}]"));
    desk.script(SETUP).succeeds().stdout_has("still accepts a retired gossip key");
    desk.0.write("h/data/keyring", &format!("[{old}, {new}]"));
    desk.script(&format!("{SETUP}; ! cmp new h/data/keyring")).succeeds().stdout_has("lists it as retired");
    desk.script(&format!("tidings init -renew -offline c; {SETUP}; cmp new h/data/keyring")).succeeds();
    desk.rejects("init -offline -keyring-file=old c", "has retired");
    desk.script("rm off/data/keyring; for _ in 2 3 4; do tidings init -renew -offline copy; done").succeeds();
    desk.rejects("setup -dir=off copy/client.bundle", "has retired");
}

#[test]
fn a_retired_ca_never_returns() {
    needs!(MANY_IPS);
    let (desk, ip) = Desk::with_cluster();
    desk.script(&format!("{SETUP}; cp -R c copy; for stage in install use remove; do tidings init -offline -replace-ca=$stage c; done; {SETUP}")).succeeds();
    for message in
        ["already has generation 4", "already has generation 4", "both are generation 4", "has retired"]
    {
        desk.script("tidings init -renew -offline copy").succeeds();
        desk.rejects(&format!("setup -dir=h copy/{ip}.bundle"), message);
    }
}
