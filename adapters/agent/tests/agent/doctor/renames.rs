//! What `doctor` says about the former name of a store host.

use super::first_finding;
use crate::support::wait::until;
use crate::support::{Agent, Http as _};

#[test]
fn the_advice_for_a_renamed_store_host_works() {
    let client = Agent::named("client").fixed_addresses().start();
    let mut host =
        Agent::named("old").fixed_addresses().store().arg(format!("-join={}", client.gossip())).start();
    client.put("/v1/kv/x", "1").until(|it| it.status == 200);
    until("the host has saved its name", || host.path("old/known-store.json").exists());
    host.set_flags(["-node=new"]);
    host.restart("KILL");
    let finding = first_finding(&client, "old (former-name)");
    assert!(finding.contains("`tidings force-leave old`") && !finding.contains("no action"), "{finding}");
    assert_eq!(client.get("/v1/kv/x?raw").send().text(), "1");
    client.command("force-leave old").succeeds();
    assert_eq!(client.get("/v1/kv/x?raw").send().text(), "1");
}
