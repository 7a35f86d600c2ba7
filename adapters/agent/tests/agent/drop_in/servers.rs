//! The translation of Consul's servers. The agent's simulation tests what their store then does.

use serde_json::{Value, json};

use super::site::Site;
use crate::support::Output;

const AGENT_TLS: &str = r#"verify_outgoing = true encrypt = "AAECAwQFBgcICQoLDA0ODw==""#;
const ACCEPT: &str = "accept_gossip_encryption = true";
const STORE_KEY: &str = r#"store_key = "EBESExQVFhcYGRobHB0eHw==""#;

/// Translates for a data directory that has these files.
fn translate(consul: &str, overlay: &str, files: &[&str]) -> Output {
    let site = Site::new();
    files.iter().for_each(|name| site.write(&format!("data/{name}"), "content"));
    site.translate(consul, overlay)
}

#[test]
fn a_server_gets_the_kind_of_store_that_its_data_directory_allows() {
    let (tls, with_key) = (format!("bootstrap = true {AGENT_TLS}"), format!("{ACCEPT} {STORE_KEY}"));
    let (single, keyless, replica) =
        (["store.log"], ["store.log", "replica.log", "store-keyless"], ["store.log", "replica.log"]);
    let cases: [(&str, &str, &[&str], Value); 17] = [
        ("bootstrap = true", "", &[], json!([1, null])),
        ("bootstrap = true", "", &replica, json!([1, null])),
        ("bootstrap = true", "", &single, json!([true, null])),
        ("bootstrap_expect = 1", "", &single, json!([true, null])),
        ("bootstrap = true", "store = 3", &single, json!([3, null])),
        ("", "", &single, json!([true, false])),
        ("", "", &[], json!([3, false])),
        ("bootstrap_expect = 2", "", &[], json!([3, null])),
        ("bootstrap_expect = 7", "", &[], json!([5, null])),
        ("bootstrap_expect = 3 read_replica = true", "", &[], json!([false, null])),
        ("bootstrap = true", "access {}", &[], json!([1, null])),
        ("", "access {}", &keyless, json!([3, false])),
        (&tls, ACCEPT, &[], json!([1, null])),
        (&tls, ACCEPT, &single, json!([true, null])),
        (&tls, ACCEPT, &keyless, json!([1, null])),
        (&tls, &with_key, &keyless, json!([1, null])),
        (&tls, &with_key, &single, json!([true, null])),
    ];
    for (consul, overlay, files, expected) in cases {
        let settings = translate(&format!("server = true {consul}"), overlay, files).succeeds().json();
        assert_eq!(
            json!([settings["store"], settings["store_bootstrap"]]),
            expected,
            "{consul} {overlay} {files:?}"
        );
    }
}

#[test]
fn invalid_servers_get_an_error_about_their_own_settings() {
    let tls = |settings| format!("server = true {settings} {AGENT_TLS}");
    let cases: [(&str, &str, &[&str], &str); 7] = [
        ("bootstrap = true", "", &[], "require 'server'"),
        ("server = true bootstrap_expect = -1", "", &[], "must not be negative"),
        ("server = true bootstrap = true bootstrap_expect = 3", "", &[], "cannot be combined"),
        ("server = true", "access {}", &[], "'store_key'"),
        (&tls("bootstrap_expect = 3"), ACCEPT, &[], "'store_key'"),
        (&tls("bootstrap = true"), ACCEPT, &["store.log", "replica.log"], "'store_key'"),
        (&tls(""), &format!("{ACCEPT} store = 3"), &[], "'store_key'"),
    ];
    for (consul, overlay, files, expected) in cases {
        let error = translate(consul, overlay, files).fails_with(1).text();
        assert!(error.contains(expected) && !error.contains("-store="), "{consul}: {error}");
    }
}
