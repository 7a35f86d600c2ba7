//! IPv4 addresses that are not four decimal numbers. `0177.0.0.1` is the octal form of 127.0.0.1.

use serde_json::json;

use super::{CHECK, SERVICE, assert_rejected, dev_agent, wait_for_check};
use crate::support::{Http as _, tidings};

const MESSAGE: &str = "is not a standard IPv4 address";

#[test]
fn the_api_rejects_a_nonstandard_address_in_every_kind_of_target() {
    let agent = dev_agent().start();
    for host in ["127.0.0.010", "127.0.0.01", "127.1", "0x7f.0.0.1", "2130706433"] {
        let named = format!("\"{host}\" {MESSAGE}");
        for (field, target) in [
            ("HTTP", format!("http://u:p@{host}:1/")),
            ("HTTP", format!("{host}:1/health")),
            ("TCP", format!("{host}:1")),
            ("UDP", format!("{host}:1")),
            ("GRPC", format!("{host}:1/a:b")),
        ] {
            let check = json!({"Name": "c", field: target, "Interval": "1h", "TLSServerName": "a"});
            assert_rejected(&agent, CHECK, &check, &format!("{field}: {named}"));
            assert_rejected(&agent, SERVICE, &json!({"Name": "s", "Check": check}), &named);
        }
        let webhook = json!({"http": format!("http://{host}:1/")}).to_string();
        let response = agent.post("/v1/control/add-handler", &webhook).send();
        assert!(response.status >= 400 && response.text().contains(MESSAGE), "{}", response.text());
    }
    assert_eq!(agent.get("/v1/agent/checks").send().json(), json!({}));
}

#[test]
fn a_configuration_with_a_nonstandard_address_starts_with_warnings() {
    let target = dev_agent().start();
    let url = |host: &str, path: &str| format!("http://{host}:{}/v1/{path}", target.http().port());
    let agent = dev_agent()
        .config(&json!({
            "checks": [
                {"name": "octal", "http": url("0177.0.0.1", "agent/self"), "interval": "1s"},
                {"name": "short", "http": url("127.1", "agent/self"), "interval": "1s"},
            ],
            "event_handlers": [format!("user={}", url("0177.0.0.1", "none"))],
        }))
        .start();
    wait_for_check(&agent, "octal", "critical", MESSAGE);
    wait_for_check(&agent, "short", "passing", "200 OK");
    // Each check and the webhook cause a warning at startup, and the event causes a failure.
    agent.wait_for(MESSAGE, 3);
    let before = agent.printed().matches(MESSAGE).count();
    agent.put("/v1/event/fire/deploy", json!({})).send().ok();
    agent.wait_for(MESSAGE, before + 1);

    let check =
        tidings("agent -check-config -bind=127.0.0.1:0 -http-addr=127.0.0.1:0 -config-file=config.json");
    assert_eq!(check.dir(agent.dir()).succeeds().text().matches(MESSAGE).count(), 3);
}
