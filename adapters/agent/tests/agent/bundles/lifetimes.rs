//! How long the certificates last.

use std::path::Path;

use chrono::Utc;
use serde_json::Value;
use tidings_agent_command::certificates::NewCa;
use tidings_agent_web::tls::Validity;
use tidings_net::tls::certificates_in;

use super::Desk;
use crate::support::needs;

/// The days for which a bundle's CA, store certificate and HTTPS certificate are valid from now on, rounded.
fn days(desk: &Desk, bundle: &str) -> [Option<i64>; 3] {
    let files = desk.content(bundle)["files"].take();
    ["ca.pem", "cert-and-key.pem", "https-cert-and-key.pem"].map(|name| {
        let chain = certificates_in(Path::new(name), files[name].as_str()?.into()).unwrap();
        Some(((Validity::of(&chain[..1])?.not_after - Utc::now()).num_hours() + 12) / 24)
    })
}

#[test]
fn a_new_cluster_lasts_ten_years_and_shorter_lifetimes_are_remembered() {
    let desk = Desk::new();
    for (script, expected) in [
        ("init -servers=a", [3653, 3652, 824]),
        ("init -offline -renew -cert-days=90", [3653, 90, 90]),
        ("init -offline -renew", [3653, 90, 90]),
        ("init -offline -replace-ca=install -ca-days=30", [3653, 90, 90]),
        ("init -offline -replace-ca=use", [30, 29, 29]),
        ("init -offline -renew-https", [30, 29, 29]),
    ] {
        desk.script(&format!("tidings {script} c")).succeeds();
        assert_eq!(days(&desk, "c/a.bundle"), expected.map(Some), "{script}");
        assert_eq!(days(&desk, "c/client.bundle"), [Some(expected[0]), Some(expected[1]), None], "{script}");
    }
    desk.script("tidings init -servers=a -ca-days=1000 -cert-days=900 short").succeeds();
    assert_eq!(days(&desk, "short/a.bundle"), [1000, 900, 824].map(Some));
}

#[test]
fn renewing_https_changes_nothing_else() {
    let desk = Desk::new();
    desk.script("tidings init -servers=a c").succeeds();
    let (client, mut before) = (desk.read("c/client.bundle"), desk.content("c/a.bundle")["files"].take());
    for _ in 0..2 {
        let printed = desk.script("tidings init -offline -renew-https c").succeeds().stdout;
        assert!(printed.contains("setup a.bundle") && !printed.contains("setup client.bundle"), "{printed}");
        let after = desk.content("c/a.bundle")["files"].take();
        let changed = after.as_object().unwrap().keys().filter(|name| after[name] != before[name]);
        assert_eq!(Vec::from_iter(changed), ["https-cert-and-key.pem"]);
        assert_eq!(desk.read("c/client.bundle"), client);
        before = after;
    }
    desk.script("tidings init -offline -replace-tokens c").succeeds();
    assert_eq!(desk.content("c/client.bundle")["generation"], 4);
}

#[test]
fn a_cluster_from_0_6_0_gets_the_lifetimes_that_its_ca_allows() {
    needs!(MANY_IPS);
    let desk = Desk::new();
    desk.0.link("stored", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/0.6.0/bundles"));
    desk.script("mkdir -p c h/data; cp stored/cluster.json c; cp stored/installed.json h/data").succeeds();
    let printed = desk.script("tidings init -offline -renew c").succeeds();
    printed.stdout_has("No certificate can outlast the CA").stdout_has("Upgrade hosts that run 0.6.0");
    let [ca, store, https] = days(&desk, "c/127.0.0.1.bundle").map(Option::unwrap);
    assert!(ca <= 1825 && (ca - 1..=ca).contains(&store) && https == store.min(824), "{ca} {store} {https}");
    desk.script("tidings setup -dir=h c/client.bundle").succeeds().stdout_has("Installed generation 3");
}

#[test]
fn an_expired_ca_is_replaced_in_one_step() {
    needs!(MANY_IPS);
    for before in [":", "tidings init -offline -replace-ca=install c"] {
        let (desk, _) = Desk::with_cluster();
        desk.script(&format!("tidings setup -dir=h server; {before}")).succeeds();
        let expired =
            NewCa { common_name: None, days: 0, permitted: Vec::new(), uri: None }.create().unwrap();
        let ca = desk.content("c/cluster.json")["ca"]["certificate"].to_string();
        desk.edit("c/cluster.json", &ca, &Value::from(expired.certificate).to_string());
        desk.script("mv edited c/cluster.json; tidings init -offline -update c")
            .succeeds()
            .stdout_has("the CA has expired");
        desk.rejects("init -offline -renew c", "-replace-ca=install");
        let printed = desk
            .script("tidings init -offline -replace-ca=install c; tidings setup -dir=h server")
            .succeeds()
            .stdout;
        assert!(!printed.contains("continue with") && printed.contains("Give the new ca.pem"), "{printed}");
        assert_eq!(days(&desk, "server"), [3653, 3652, 824].map(Some));
    }
}
