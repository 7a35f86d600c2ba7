//! `watch` with KV keys and other datacenters.

use serde_json::{Value, json};
use tidings_test_support::wait::poll;

use super::{Agent, Shell, TOKEN, with_acls};
use crate::support::own_addr;

#[test]
fn a_watch_follows_a_key_or_a_prefix() {
    let agent = Agent::with_certificate(&json!({}), &["-store", "-data-dir=data"]);
    let shell = Shell::new(&[("TIDINGS_HTTP_ADDR", &agent.http)]);
    shell.run("kv put app/old 0").unwrap();
    shell.write("handler", "echo \"$TIDINGS_KEY $(cat)\"");
    let prefix = shell.start("watch -prefix=app/");
    let key = shell.start("watch -key=/app/a sh -e handler");
    // A URL cannot hold this key.
    let odd = shell.start("watch -key=app//b");
    prefix.wait_for("\n", 1);
    key.wait_for("app/a null\n", 1);
    for line in ["kv put apple 1", "kv put app/ab 1", "kv put app/a 1"] {
        shell.run(line).unwrap();
    }
    prefix.wait_for("+ app/a 1\n", 1);
    key.wait_for("\n", 2);
    for (line, changes) in [("kv put app/a 2", 3), ("kv delete app/a", 4)] {
        shell.run(line).unwrap();
        prefix.wait_for("\n", changes + 1);
        key.wait_for("\n", changes);
    }
    assert!(prefix.printed().ends_with("~ app/a 2\n- app/a\n") && !prefix.printed().contains("apple"));
    let inputs = key.printed();
    let inputs = inputs.lines().map(|line| serde_json::from_str::<Value>(&line["app/a ".len()..]).unwrap());
    let values: Value = inputs.map(|entry| entry["Value"].clone()).collect();
    assert_eq!(values, json!([null, "MQ==", "Mg==", null]));
    shell.run("kv put app//b 3").unwrap();
    odd.wait_for("\n", 1);
    assert_eq!(odd.printed(), "+ app//b 3\n");
    for (flags, expected) in [
        ("-key=a -prefix=b", "not both"),
        ("-key=", "must not be empty"),
        (&format!("-key=a -store=tidings://{}", agent.http), "cannot be combined"),
    ] {
        assert!(shell.run(&format!("watch {flags}")).unwrap_err().contains(expected), "{flags}");
    }
}

#[test]
fn a_watch_follows_another_datacenter() {
    let (wan, key) = (own_addr(), "-wan-encrypt=ZmVkY2JhOTg3NjU0MzIxMA==");
    // Gateways pass on KV requests only if they enforce ACLs.
    let gateway = |flags: &[&str]| Agent::with_certificate(&with_acls(), &[&[key], flags].concat());
    let west = gateway(&["-datacenter=west", &format!("-wan-bind={wan}"), "-store", "-data-dir=data"]);
    let east =
        gateway(&["-datacenter=east", &format!("-wan-bind={}", own_addr()), &format!("-wan-join={wan}")]);
    let [at_west, at_east] = [&west, &east]
        .map(|agent| Shell::new(&[("TIDINGS_HTTP_ADDR", &agent.http), ("TIDINGS_HTTP_TOKEN", &TOKEN)]));
    poll(|| at_east.run("nodes -datacenter=west"));
    let service = at_east.start("watch -datacenter=west web");
    let keys = at_east.start("watch -datacenter=west -prefix=app/ -format=json");
    keys.wait_for("[]\n", 1);
    at_east.run("register -name=web -port=81").unwrap();
    at_west.run("register -name=web -port=80").unwrap();
    at_west.run("kv put app/a 1").unwrap();
    service.wait_for(":80 passing", 1);
    keys.wait_for(r#""Value":"MQ==""#, 1);
    assert!(!service.printed().contains(":81"));
}
