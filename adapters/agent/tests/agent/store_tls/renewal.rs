//! Certificates that are renewed on disk, with `auto_reload_config`.

use std::fs;
use std::os::unix::fs::symlink;

use super::{CA, SERVER, create_certificates, settings};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, tidings};

#[test]
fn renewed_certificates_take_effect_without_a_signal() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    ["first", "second"].iter().for_each(|name| create_certificates(&dir.join(name)));
    let second = dir.join("second");
    let install = |number: usize, suffix: &str| {
        fs::copy(
            second.join(format!("dc1-server-consul-{number}{suffix}")),
            second.join(format!("{SERVER}{suffix}")),
        )
        .unwrap();
    };
    for days in [100, 200] {
        tidings(&format!("tls cert create -server -days={days}")).dir(&second).succeeds();
    }
    [".pem", "-key.pem"].iter().for_each(|suffix| install(1, suffix));
    symlink("first", dir.join("..data")).unwrap();
    let mut config = settings("require", &format!("..data/{CA}"), &format!("..data/{SERVER}"));
    config["auto_reload_config"] = true.into();
    let agent = Agent::named("alpha").dir(dir).config(&config).store().start();
    let days_left = || {
        let metrics = agent.get("/metrics").send().text();
        let expiry =
            metrics.lines().find_map(|it| it.strip_prefix("tidings_store_tls_expiry_timestamp_seconds "));
        (expiry.unwrap().parse::<i64>().unwrap() - chrono::Utc::now().timestamp() + 43_200) / 86_400
    };
    // The reload waits for the main loop, which takes the first fingerprint.
    agent.put("/v1/agent/reload", "").send();
    assert_eq!(days_left(), 365);

    symlink("second", dir.join("next")).unwrap();
    fs::rename(dir.join("next"), dir.join("..data")).unwrap();
    until("the swapped link is noticed", || days_left() == 100);

    install(2, ".pem");
    agent.wait_for("Failed to reload", 1);
    assert_eq!(days_left(), 100);
    install(2, "-key.pem");
    until("the key completes the renewal", || days_left() == 200);

    config["service"] = serde_json::json!({"name": "web"});
    agent.write_config(&config);
    agent.get("/v1/agent/services").until(|response| response.text().contains("web"));
}
