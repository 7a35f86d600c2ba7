//! Secrets in URLs stay out of logs, listings, errors and the catalog.

use serde_json::json;

use super::{get, put, shell};
use crate::support::doctor::Host;
use crate::support::own_addr;

#[test]
fn handlers_and_checks_do_not_reveal_their_urls() {
    let (dir, host, closed) = (tempfile::tempdir().unwrap(), Host::new(), own_addr());
    let targets = [
        format!("http://{closed}/hooks/SECRET1?key=SECRET"),
        format!("http://{closed}/hooks/SECRET2"),
        format!("https:/u:SECRET@{closed}"),
        format!("HTTP://SECRET@{closed}"),
        format!("htps://u:SECRET@{closed}/SECRET"),
    ];
    let flags = targets.each_ref().map(|target| format!("-event-handler=user={target}"));
    let flags: Vec<&str> = flags.iter().map(String::as_str).chain(["-log-level=trace"]).collect();
    let agent = host.start(dir.path(), "a", &flags);
    host.run_with_stderr(&["event", "deploy"]);
    agent.wait_for("Error invoking handler", 4);
    agent.wait_for("script output", 1);
    for kind in ["HTTP", "TCP", "UDP", "GRPC"] {
        let url = format!("http://u:SECRET@{closed}/health?token=SECRET");
        put(
            host,
            "agent/check/register",
            &json!({"Name": kind, kind: url, "Interval": "1h", "Status": "passing"}),
        );
    }
    agent.wait_for("is now critical", 4);

    let run = |words: &[&str]| format!("{:?}", host.run_with_stderr(words));
    let ambiguous = run(&["handlers", "remove", &format!("http://{closed}/***")]);
    assert!(ambiguous.contains("several handlers"), "{ambiguous}");
    let removed = run(&["handlers", "remove", &targets[1]]);
    let unknown = run(&["handlers", "remove", &targets[1]]);
    let listed = run(&["handlers"]);
    assert_eq!(listed.matches("runs=").count(), 4, "{listed}");
    for shown in [
        removed,
        unknown,
        listed,
        run(&["handlers", "-format=json"]),
        run(&["info"]),
        get(host, "health/state/any").text(),
        agent.printed(),
    ] {
        assert!(!shown.contains("SECRET"), "{shown}");
    }
}

#[test]
fn commands_do_not_print_the_credentials_in_an_address() {
    let (dir, closed) = (tempfile::tempdir().unwrap(), own_addr());
    for url in [format!("http://u:SECRET@{closed}"), format!("{closed}/?token=SECRET")] {
        for command in ["services", "kv get a", "members -token=t", "leave", "watch web", "lock l true"] {
            let (status, printed) = shell(dir.path(), &format!("CONSUL_HTTP_ADDR='{url}' \"$T\" {command}"));
            assert!(status != 0 && !printed.to_uppercase().contains("SECRET"), "{command}: {printed}");
        }
    }
}
