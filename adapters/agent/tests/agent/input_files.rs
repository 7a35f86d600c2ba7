//! Files that are not what a command expects.

use serde_json::json;

use crate::drop_in::site::Site;
use crate::support::{Agent, PROGRAM};

#[test]
fn an_endless_file_is_rejected_with_the_limit() {
    let (agent, site) = (Agent::named("a").store().start(), Site::new());
    site.link("tidings", PROGRAM);
    site.shell("tidings tls ca create").succeeds();
    let check = "agent -check-config -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0";
    for (line, limit) in [
        ("kv import /dev/zero", "1 GiB"),
        ("kv put key - </dev/zero", "at most"),
        ("register /dev/zero", "16 MiB"),
        ("tls cert create -server -ca=/dev/zero", "16 MiB"),
        ("tls cert create -server -key=/dev/zero", "16 MiB"),
        ("nodes -http-addr=https://$TIDINGS_HTTP_ADDR -http-ca-file=/dev/zero", "16 MiB"),
        (&format!("{check} -snapshot=/dev/zero"), "256 MiB"),
        (&format!("{check} -keyring-file=/dev/zero"), "the limit is"),
        (&format!("{check} -tags-file=/dev/zero"), "the limit is"),
    ] {
        // Without a limit, the command fails at 4 GiB instead of taking the machine's memory.
        let command = site.shell(&format!("ulimit -d 4194304 2>/dev/null; tidings {line}")).merged();
        command.env("TIDINGS_HTTP_ADDR", agent.http().to_string()).fails_with(1).stdout_has(limit);
    }
}

#[test]
fn text_around_a_token_gets_a_hint_that_does_not_show_the_token() {
    const SECRET: &str = "the-secret-of-operator-for-tests";
    let mut config = crate::support::access::config::<&str>(&[]);
    config["encrypt_key"] = json!("MDEyMzQ1Njc4OWFiY2RlZg==");
    let agent = Agent::named("a").config(&config).start();
    for (text, hint) in [
        (format!("\"{SECRET}\""), "enclosed in quotes"),
        (format!("SecretID:         {SECRET}"), "starts with a label"),
        (format!("Bearer {SECRET}"), "HTTP header"),
        (format!("export CONSUL_HTTP_TOKEN={SECRET}"), "NAME="),
        (json!({"SecretID": SECRET}).to_string(), "JSON document"),
    ] {
        agent.write("token", format!("{text}\n"));
        let from_file = agent.command("token self -token-file").arg(agent.path("token"));
        for command in [from_file, agent.command("members").env("TIDINGS_HTTP_TOKEN", &text)] {
            assert!(!command.fails_with(1).stderr_has(hint).text().contains(SECRET), "{text}");
        }
    }
    agent.write("token", SECRET);
    agent.command("token self -token-file").arg(agent.path("token")).succeeds().without_stderr();
}

#[test]
fn a_comment_in_consuls_json_is_named_wherever_it_is() {
    let site = Site::new();
    for text in ["// note\n{}", "/* note */ {}", "# note\n{}", "{\n// note\n}", "{} // note"] {
        site.write("consul.json", text);
        for line in ["validate consul.json", "migrate config -data-dir=data -config-file=consul.json"] {
            let command = site.shell(&format!("consul {line}")).merged();
            command.fails_with(1).stdout_has("JSON does not allow comments");
        }
    }
}
