//! Agents whose ACLs differ.

use crate::support::access::config;
use crate::support::doctor::Host;

#[test]
fn the_agent_on_which_a_token_was_removed_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, tokens: &[(&str, &str)]| {
        std::fs::write(dir.path().join(format!("{name}.json")), config(tokens).to_string()).unwrap();
    };
    // `doctor` runs without a token here.
    let tokens = [("anonymous", r#"agent_prefix "" { policy = "read" }"#), ("ci", r#"operator = "read""#)];
    let [a, b, c] = [(); 3].map(|()| Host::new());
    let join = format!("-join={}", a.gossip);
    let agents = [(a, "a", "-store"), (b, "b", &join), (c, "c", &join)].map(|(host, name, flag)| {
        write(name, &tokens);
        host.start(
            dir.path(),
            name,
            &[flag, &format!("-config-file={name}.json"), &format!("-data-dir={name}")],
        )
    });
    c.wait_until_ready();
    c.wait_until_healthy();

    write("b", &tokens[..1]);
    agents[1].signal("HUP");
    for host in [a, b] {
        host.first_finding(
            "b (access): Agents have 2 different sets of access rules: a, c (enforced); b (enforced). KV and session \
             requests are authorized by the store host, a.",
        );
    }
    write("b", &tokens);
    agents[1].signal("HUP");
    a.wait_until_healthy();
}
