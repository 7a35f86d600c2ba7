//! `watch` with KV keys and other datacenters.

use serde_json::{Value, json};

use super::{TOKEN, with_acls};
use crate::support::wait::until;
use crate::support::{Agent, own_addr};

#[test]
fn a_watch_follows_a_key_or_a_prefix() {
    let agent = Agent::named("alpha").store().start();
    agent.command("kv put app/old 0").succeeds();
    agent.write("handler", "echo \"$TIDINGS_KEY $(cat)\"");
    let prefix = agent.command("watch -prefix=app/").merged().spawn();
    let key = agent.command("watch -key=/app/a sh -e handler").merged().spawn();
    // A URL cannot hold this key.
    let odd = agent.command("watch -key=app//b").merged().spawn();
    prefix.wait_for("\n", 1);
    key.wait_for("app/a null\n", 1);
    for line in ["kv put apple 1", "kv put app/ab 1", "kv put app/a 1"] {
        agent.command(line).succeeds();
    }
    prefix.wait_for("+ app/a 1\n", 1);
    key.wait_for("\n", 2);
    for (line, changes) in [("kv put app/a 2", 3), ("kv delete app/a", 4)] {
        agent.command(line).succeeds();
        prefix.wait_for("\n", changes + 1);
        key.wait_for("\n", changes);
    }
    assert!(prefix.printed().ends_with("~ app/a 2\n- app/a\n") && !prefix.printed().contains("apple"));
    let inputs = key.printed();
    let inputs = inputs.lines().map(|line| serde_json::from_str::<Value>(&line["app/a ".len()..]).unwrap());
    let values: Value = inputs.map(|entry| entry["Value"].clone()).collect();
    assert_eq!(values, json!([null, "MQ==", "Mg==", null]));
    agent.command("kv put app//b 3").succeeds();
    odd.wait_for("\n", 1);
    assert_eq!(odd.printed(), "+ app//b 3\n");
    for (flags, expected) in [
        ("-key=a -prefix=b", "not both"),
        ("-key=", "must not be empty"),
        (&format!("-key=a -store=tidings://{}", agent.http()), "cannot be combined"),
    ] {
        agent.command("watch").line(flags).fails_with(1).stderr_has(expected);
    }
}

#[test]
fn a_watch_follows_another_datacenter() {
    let (wan, key) = (own_addr(), "-wan-encrypt=ZmVkY2JhOTg3NjU0MzIxMA==");
    // Gateways pass on KV requests only if they enforce ACLs.
    let gateway = Agent::named("alpha").config(&with_acls()).token(TOKEN).arg(key);
    let west = gateway.clone().store().flags(&format!("-datacenter=west -wan-bind={wan}")).start();
    let east = gateway.flags(&format!("-datacenter=east -wan-bind={} -wan-join={wan}", own_addr())).start();
    until("east reaches west", || east.command("nodes -datacenter=west").run().is_success());
    let service = east.command("watch -datacenter=west web").merged().spawn();
    let keys = east.command("watch -datacenter=west -prefix=app/ -format=json").merged().spawn();
    keys.wait_for("[]\n", 1);
    east.command("register -name=web -port=81").succeeds();
    west.command("register -name=web -port=80").succeeds();
    west.command("kv put app/a 1").succeeds();
    service.wait_for(":80 passing", 1);
    keys.wait_for(r#""Value":"MQ==""#, 1);
    assert!(!service.printed().contains(":81"));
}
