//! `-check-config` reports what prevents a start as an error, and what is only dangerous as a warning.

use super::host::{self, VETH};
use super::like_serf;
use crate::support::{Output, assert_contains, needs};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const OTHER_KEY: &str = "ZWlnaHQgYW5kIGVpZ2h0IQ==";

/// Checks the files, in the directory `conf`.
#[track_caller]
fn check(files: &[(&str, &str)], flags: &str) -> Output {
    let mut agent = like_serf("a").without_defaults().flags("-check-config -config-dir=conf -bind=127.0.0.1");
    for (name, text) in files {
        agent = agent.file(&format!("conf/{name}"), text);
    }
    agent.flags(flags).spawn().end()
}

#[test]
fn files_that_disagree_are_both_named() {
    for (key, first, second) in [
        ("datacenter", "paris", "tokyo"),
        ("node_name", "a", "b"),
        ("cluster_name", "a", "b"),
        ("encrypt_key", KEY, OTHER_KEY),
        ("rpc_auth", KEY, OTHER_KEY),
    ] {
        let (hcl, json) = (format!("{key} = {first:?}"), format!("{{{key:?}: {second:?}}}"));
        let warning = format!(
            "Warning: '{key}' has different values in 'conf/a.hcl' and 'conf/b.json'. The value in 'conf/b.json' takes"
        );
        let output = check(&[("a.hcl", &hcl), ("b.json", &json)], "").succeeds().stdout_has(&warning).stdout;
        assert!(!output.contains(KEY) && !output.contains(OTHER_KEY), "{output}");
    }
    let scripts = [("a.hcl", "enable_script_checks = true"), ("b.hcl", "enable_script_checks = false")];
    check(&scripts, "").stdout_has("The value in 'conf/a.hcl' takes effect, because false never");
    let (first, second) = (format!("wan_encrypt = [{KEY:?}]"), format!("wan_encrypt = [{OTHER_KEY:?}]"));
    check(&[("a.hcl", &first), ("b.hcl", &second)], "-datacenter=x -wan-bind=127.0.0.1")
        .stdout_has("'wan_encrypt' has different values")
        .stdout_has("'conf/a.hcl' comes first");
}

#[test]
fn deliberate_overrides_and_repeated_values_cause_no_warning() {
    let files = [
        ("a.hcl", r#"datacenter = "Paris" node_name = "a" log_level = "info" rpc_auth = "a""#),
        ("b.hcl", r#"datacenter = "paris" node_name = "b" log_level = "debug" rpc_auth = """#),
        ("c.json", "{}"),
    ];
    assert_eq!(
        check(&files, "-node=c -log-level=warn").succeeds().stdout,
        "==> The configuration is valid\n"
    );
}

#[test]
fn a_start_and_a_reload_warn_about_files_too() {
    let agent = like_serf("alpha")
        .file("a.hcl", r#"datacenter = "a""#)
        .file("access.hcl", "")
        .file("b.hcl", r#"datacenter = "b""#)
        .flags("-config-dir=.")
        .start();
    agent.signal("HUP");
    agent.wait_for("'datacenter' has different values", 2);
    agent.wait_for("'./access.hcl' has no settings", 2);
}

#[test]
fn what_cannot_start_is_an_error_and_what_can_is_a_warning() {
    let gateway = "datacenter = \"x\" wan_bind = \"127.0.0.1\"";
    let long_name = format!("{gateway} node_name = \"{}\"", "n".repeat(255));
    let shared_key = format!("{gateway} wan_encrypt = [{KEY:?}] keyring_file = \"conf/.keyring\"");
    let shared_store_key =
        format!(r#"store = 3 data_dir = "d" store_key = {KEY:?} keyring_file = "conf/.keyring""#);
    for (text, status, expected) in [
        (
            r#"datacenter = "x" wan_bind = "127.0.0.1:7946""#,
            1,
            "and 'wan_bind' (127.0.0.1:7946) use the same",
        ),
        (
            r#"http_addr = "127.0.0.1:53530" dns_addr = "0.0.0.0:53530""#,
            1,
            "'http_addr' (127.0.0.1:53530) and",
        ),
        (r#"dns_addr = "192.0.2.1""#, 1, "192.0.2.1 is not an address of this host"),
        (r#"start_join = ["a,b"]"#, 1, "give each address as a separate"),
        (r#"data_dir = "conf/a.hcl""#, 1, "not a directory"),
        (r#"data_dir = "conf" store = true"#, 1, "conf/store.log: "),
        (r#"rpc_addr = "unix://run/rpc.sock""#, 1, "must be absolute"),
        (r#"rpc_addr = "unix:///dev/null""#, 1, "not a socket"),
        (r#"cluster_name = "a b""#, 1, "Invalid cluster_name"),
        (&long_name, 1, "The gateway cannot join the WAN pool"),
        (&shared_store_key, 0, "Warning: 'store_key' is also in 'keyring_file'"),
        (&shared_key, 0, "Warning: 'wan_encrypt' has a key that is also in 'keyring_file'"),
        (&format!(r#"{gateway} wan_join = ["a,b"]"#), 0, "Warning: Cannot join address 1 of 'wan_join'"),
        (r#"retry_join = ["127.0.0.2", "a,b"]"#, 0, "Warning: Cannot join address 2 of 'retry_join'"),
        (r#"start_join = ["127.0.0.2", "a,b"]"#, 0, "Warning: Cannot join address 2 of 'start_join'"),
        ("", 0, "Warning: 'conf/a.hcl' has no settings"),
        ("# Access rules.", 0, "Warning: 'conf/a.hcl' has no settings"),
        (r#"encrypt_key = """#, 0, "Warning: 'encrypt_key' is empty in 'conf/a.hcl'"),
        (r#"tags_file = "missing/tags""#, 0, "Warning: changes to tags will not be saved"),
        (r#"tags_file = "x" snapshot_path = "x""#, 0, "will overwrite each other"),
        (r#"event_handlers = ["user=/missing/deploy now"]"#, 0, "will fail: run /missing/deploy"),
        (
            r#"store { endpoints = ["127.0.0.1"] ca_file = "missing" }"#,
            0,
            "Warning: the agent cannot connect to",
        ),
        (r#"check { name = "a" tcp = "db" interval = "1s" }"#, 0, "Warning: check \"a\" can never pass"),
        (r#"service { name = "a.b" }"#, 0, "contains a dot"),
    ] {
        let keyring = format!("[{OTHER_KEY:?}, {KEY:?}]");
        let files = [("a.hcl", text), (".keyring", &keyring), ("store.log", "the log of another program\n")];
        let output = check(&files, "");
        assert!(output.status == Some(status) && output.stdout.contains(expected), "{text}\n{output}");
    }
}

#[test]
fn addresses_are_checked_against_the_host() {
    needs!(IP, VETH);
    let script = r#"
tidings agent -check-config; echo "alone: $?"
tidings agent -check-config -bind=127.0.0.1:x | sed 's/^/typo: /'
tidings agent -check-config -retry-join=127.0.0.2; echo "waits: $?"
tidings agent -check-config -bind=127.0.0.1 -datacenter=x -wan-bind=127.0.0.1 -wan-join=gateway.invalid
"#;
    let output = host::run(script);
    let unknown = "Warning: cannot resolve 'gateway.invalid' in wan_join yet";
    assert_contains(
        &output,
        &["Cannot start: this host has no", "alone: 1", "will wait", "waits: 0", unknown],
    );
    assert_contains(&output, &["typo: ==> Found 1 problem"]);
}

#[test]
fn root_checks_the_permissions_of_the_service_user() {
    needs!(IP, VETH);
    let script = r#"
mkdir etc && mount --bind etc /etc && mkdir /etc/tidings
printf 'root:x:0:0::/:/bin/sh\ntidings:x:900:900::/:/bin/sh\nother:x:901:901::/:/bin/sh\n' > /etc/passwd
printf 'tidings:x:900:\nkeys:x:902:tidings\n' > /etc/group
echo 'keyring_file = "keyring"' > /etc/tidings/a.hcl
echo "[\"$(tidings keygen)\"]" > keyring; chmod 600 keyring
check() { echo "[$1]"; tidings agent -check-config -bind=127.0.0.1 -config-dir=/etc/tidings -data-dir=data; echo "status $?"; }
check 'no data directory'
mkdir data; chown 901 data; check 'another owner'
chown 900 data; check keyring
chgrp 902 keyring; chmod 660 keyring; check 'supplementary group'
touch data/lock; chmod 600 data/lock /etc/tidings/a.hcl; check 'left by root'
"#;
    let output = host::run(script);
    let case = |name: &str| output.split(&format!("[{name}]\n")).nth(1).unwrap().split("\n[").next().unwrap();
    let warning =
        |user: &str| format!("Warning: if the agent runs as user '{user}': stat keyring: permission");
    assert_contains(case("no data directory"), &[&warning("tidings"), "status 0"]);
    assert_contains(case("another owner"), &[&warning("other"), "status 0"]);
    assert_contains(
        case("keyring"),
        &["==> As user 'tidings', which runs the agent: stat keyring", "status 1"],
    );
    assert_eq!(
        case("supplementary group"),
        "==> The configuration is valid\nNot checked: whether the ports will be free, and whether the addresses to join respond\nstatus 0"
    );
    assert_contains(
        case("left by root"),
        &["open data/lock: permission denied", "a.hcl: permission denied", "status 1"],
    );
}
