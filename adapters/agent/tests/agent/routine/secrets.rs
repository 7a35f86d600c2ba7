//! Secrets in URLs stay out of logs, listings, errors and the catalog.

use serde_json::json;

use crate::support::{Agent, Http as _, own_addr, tidings};

#[test]
fn handlers_and_checks_do_not_reveal_their_urls() {
    let closed = own_addr();
    let targets = [
        format!("http://{closed}/hooks/SECRET1?key=SECRET"),
        format!("http://{closed}/hooks/SECRET2"),
        format!("https:/u:SECRET@{closed}"),
        format!("HTTP://SECRET@{closed}"),
        format!("htps://u:SECRET@{closed}/SECRET"),
    ];
    let flags = targets.each_ref().map(|target| format!("-event-handler=user={target}"));
    let agent = Agent::named("a").fixed_addresses().args(flags).arg("-log-level=trace").start();
    agent.command("event deploy").run();
    agent.wait_for("Error invoking handler", 4);
    agent.wait_for("script output", 1);
    for kind in ["HTTP", "TCP", "UDP", "GRPC"] {
        let url = format!("http://u:SECRET@{closed}/health?token=SECRET");
        agent
            .put(
                "/v1/agent/check/register",
                json!({"Name": kind, kind: url, "Interval": "1h", "Status": "passing"}),
            )
            .send()
            .ok();
    }
    agent.wait_for("is now critical", 4);

    let remove = |target: &str| agent.command("handlers remove").arg(target).run().text();
    let ambiguous = remove(&format!("http://{closed}/***"));
    assert!(ambiguous.contains("several handlers"), "{ambiguous}");
    let removed = remove(&targets[1]);
    let unknown = remove(&targets[1]);
    let listed = agent.command("handlers").run().text();
    assert_eq!(listed.matches("runs=").count(), 4, "{listed}");
    for shown in [
        removed,
        unknown,
        listed,
        agent.command("handlers -format=json").run().text(),
        agent.command("info").run().text(),
        agent.get("/v1/health/state/any").send().text(),
        agent.printed(),
    ] {
        assert!(!shown.contains("SECRET"), "{shown}");
    }
}

#[test]
fn commands_do_not_print_the_credentials_in_an_address() {
    let closed = own_addr();
    for url in [format!("http://u:SECRET@{closed}"), format!("{closed}/?token=SECRET")] {
        for command in ["services", "kv get a", "members -token=t", "leave", "watch web", "lock l true"] {
            let output = tidings(command).env("CONSUL_HTTP_ADDR", &url).run();
            assert!(output.code() != 0 && !output.text().to_uppercase().contains("SECRET"), "{output}");
        }
    }
}
