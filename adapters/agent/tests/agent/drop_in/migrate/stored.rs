//! A migration that a release started continues. The proxy replays what the real Consul responded at that time.

use serde_json::json;

use super::{Pair, store_host};
use crate::drop_in::{copy_stored, stored_answer};
use crate::support::{Http as _, assert_contains};

fn start(release: &str) -> Pair {
    let mut tidings = store_host().build();
    copy_stored(&format!("{release}/migrated"), &tidings.path("data"));
    tidings.start();
    Pair::with(tidings)
}

#[test]
fn an_import_record_of_a_release_tells_which_system_changed_a_key() {
    for release in ["0.4.0", "0.5.0", "0.6.0"] {
        let pair = start(release);
        assert_eq!(
            pair.tidings.get("/v1/kv/?recurse").send().ok().json(),
            stored_answer(release, "migrated-keys")
        );
        let mut keys = stored_answer(release, "consul-keys");
        pair.respond("kv/app/", [keys.clone()]);
        pair.migrate("keys app/ -dry-run").succeeds().stdout_has("0 written, 0 deleted, 2 unchanged");

        // Without `TidingsIndex`, this would be a conflict.
        (keys[0]["Value"], keys[0]["ModifyIndex"]) = (json!("bmV3"), json!(1000));
        pair.respond("kv/app/", [keys]);
        pair.migrate("keys app/ -dry-run").succeeds().stdout_has("1 written, 0 deleted, 1 unchanged");

        // Without `ConsulIndex`, this key would seem to be new in Consul.
        pair.tidings.delete("/v1/kv/app/size").send().ok();
        pair.migrate("keys app/ -dry-run")
            .fails_with(1)
            .stderr_has("have changed in Tidings")
            .stderr_has("app/size");
    }
}

#[test]
fn the_mirror_recognizes_the_marks_of_a_release_at_both_agents() {
    for release in ["0.4.0", "0.5.0", "0.6.0"] {
        let pair = start(release);
        let (mut services, mut checks) =
            (stored_answer(release, "consul-services"), stored_answer(release, "consul-checks"));
        pair.respond("agent/services", [services.clone()]);
        pair.respond("agent/checks", [checks.clone()]);
        pair.tidings.put("/v1/agent/check/pass/tidings-mirror:db", "").send().ok();
        pair.migrate("mirror -dry-run").succeeds().stdout_has("Changes due: 0");

        services.as_object_mut().unwrap().remove("db");
        checks.as_object_mut().unwrap().remove("_node_maintenance");
        pair.respond("agent/services", [services]);
        pair.respond("agent/checks", [checks]);
        pair.tidings.put("/v1/agent/service/maintenance/web?enable=false", "").send().ok();
        let due = [
            "remove the copy of \"db\" from Tidings",
            "end maintenance of the node in Tidings",
            "end maintenance of \"web\" in Consul",
        ];
        assert_contains(&pair.migrate("mirror -dry-run").succeeds().stdout, &due);
        pair.tidings.put("/v1/agent/service/deregister/web", "").send().ok();
        pair.migrate("mirror -dry-run").succeeds().stdout_has("remove the copy of \"web\" from Consul");
    }
}

#[test]
fn the_import_of_the_remaining_keys_by_a_release_is_remembered() {
    for release in ["0.5.0", "0.6.0"] {
        let pair = start(release);
        pair.respond("kv/", [stored_answer(release, "all-consul-keys")]);
        pair.tidings.delete("/v1/kv/rest").send().ok();
        pair.migrate("keys -remaining / -dry-run")
            .fails_with(1)
            .stderr_has("have changed in Tidings")
            .stderr_has("rest");
    }
}

#[test]
fn a_result_of_verify_from_a_release_is_read() {
    for release in ["0.5.0", "0.6.0"] {
        let pair = start(release);
        // On the same host, this run would replace the result.
        pair.respond("agent/self", [super::identity("dc1", "beta")]);
        pair.migrate("verify")
            .fails_with(2)
            .stdout_has("alpha: the Consul agent has restarted or reloaded since the last run");
    }
}

#[test]
fn a_copy_of_a_release_passes_its_status_to_the_checks_that_it_lists() {
    for release in ["0.5.0", "0.6.0"] {
        let pair = start(release);
        pair.tidings.put("/v1/agent/check/warn/tidings-mirror:db", "").send().ok();
        pair.tidings
            .put(
                "/v1/agent/service/register",
                json!({"Name": "db", "Check": {"CheckID": "alive", "TTL": "1h"}}),
            )
            .send()
            .ok();
        assert_eq!(pair.tidings.get("/v1/agent/checks").send().ok().json()["alive"]["Status"], "warning");
    }
}
