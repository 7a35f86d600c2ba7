//! `-check-config` reports what prevents a start as an error, and what is only dangerous as a warning.

use std::fs;

use crate::support::start::host::assert_has;
use crate::support::{start_alpha, start_tidings};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const OTHER_KEY: &str = "ZWlnaHQgYW5kIGVpZ2h0IQ==";

/// Checks the files, in the directory `conf`. Returns the exit status and the output.
fn check(files: &[(&str, &str)], flags: &[&str]) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("conf")).unwrap();
    for (name, text) in files {
        fs::write(dir.path().join("conf").join(name), text).unwrap();
    }
    let words = ["agent", "-check-config", "-config-dir=conf", "-bind=127.0.0.1"].iter().chain(flags);
    start_tidings(dir.path(), &words.map(|word| (*word).to_owned()).collect::<Vec<_>>()).end()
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
        let (status, output) = check(&[("a.hcl", &hcl), ("b.json", &json)], &[]);
        let warning = format!(
            "Warning: '{key}' has different values in 'conf/a.hcl' and 'conf/b.json'. The value in 'conf/b.json' takes"
        );
        assert!(status == Some(0) && output.contains(&warning), "{output}");
        assert!(!output.contains(KEY) && !output.contains(OTHER_KEY), "{output}");
    }
    let scripts = [("a.hcl", "enable_script_checks = true"), ("b.hcl", "enable_script_checks = false")];
    assert_has(&check(&scripts, &[]).1, &["The value in 'conf/a.hcl' takes effect, because false never"]);
    let (first, second) = (format!("wan_encrypt = [{KEY:?}]"), format!("wan_encrypt = [{OTHER_KEY:?}]"));
    let (_, output) =
        check(&[("a.hcl", &first), ("b.hcl", &second)], &["-datacenter=x", "-wan-bind=127.0.0.1"]);
    assert_has(&output, &["'wan_encrypt' has different values", "'conf/a.hcl' comes first"]);
}

#[test]
fn deliberate_overrides_and_repeated_values_cause_no_warning() {
    let files = [
        ("a.hcl", r#"datacenter = "Paris" node_name = "a" log_level = "info" rpc_auth = "a""#),
        ("b.hcl", r#"datacenter = "paris" node_name = "b" log_level = "debug" rpc_auth = """#),
        ("c.json", "{}"),
    ];
    assert_eq!(
        check(&files, &["-node=c", "-log-level=warn"]),
        (Some(0), "==> The configuration is valid\n".to_owned())
    );
}

#[test]
fn a_start_and_a_reload_warn_about_files_too() {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [("a.hcl", "datacenter = \"a\""), ("access.hcl", ""), ("b.hcl", "datacenter = \"b\"")]
    {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let agent = start_alpha(dir.path(), &["-config-dir=."]);
    agent.wait_for("Log data will now stream", 1);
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
        let (actual, output) = check(&files, &[]);
        assert!(actual == Some(status) && output.contains(expected), "{text}\n{actual:?}: {output}");
    }
}
