//! Agents whose ACLs differ.

use super::{first_finding, wait_until_healthy};
use crate::support::Agent;
use crate::support::access::config;

#[test]
fn the_agent_on_which_a_token_was_removed_is_named() {
    // `doctor` runs without a token here.
    let tokens = [("anonymous", r#"agent_prefix "" { policy = "read" }"#), ("ci", r#"operator = "read""#)];
    let member = |name| Agent::named(name).fixed_addresses().config(&config(&tokens)).data_dir();
    let a = member("a").arg("-store").start();
    let [b, c] = ["b", "c"].map(|name| member(name).arg(format!("-join={}", a.gossip())).start());
    c.wait_until_ready();
    wait_until_healthy(&c);

    b.write_config(&config(&tokens[..1]));
    b.signal("HUP");
    for host in [&a, &b] {
        first_finding(
            host,
            "b (access): Agents have 2 different sets of access rules: a, c (enforced); b (enforced). KV and session \
             requests are authorized by the store host, a.",
        );
    }
    b.write_config(&config(&tokens));
    b.signal("HUP");
    wait_until_healthy(&a);
}
