//! What the consumers of a catalog make of the placeholder for a check that cannot arrive.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::site::{Site, noise};
use super::{TCP_CONNECTIONS, in_sandbox};
use crate::drill::fleet::tested_program;
use crate::support::Response;
use crate::support::sandbox::{self, Cut};
use crate::support::wait::until;

const PLACEHOLDER: &str = "_pending_checks:web";
const OWNER: usize = 0;
const READER: usize = 1;

#[test]
fn watchers_see_a_placeholder_come_and_go() {
    in_sandbox("placeholder::watchers_see_a_placeholder_come_and_go", 2, |hosts| {
        let site = Site::start("placeholder", hosts, &[&tested_program()], &json!({}));
        let get = |path: &str| site.get(READER, &format!("/v1/{path}"));
        let get_next = |path: &str, last: &Response| get(&format!("{path}?wait=30s&index={}", last.index()));
        let add_check = |notes: &str| {
            let check = json!({"Name": "ready", "ServiceID": "web", "TTL": "1h", "Notes": notes});
            site.put(OWNER, "check/register", &check.to_string());
        };
        site.put(OWNER, "service/register", r#"{"Name": "web"}"#);
        until("the instance arrives", || get("health/service/web?passing").json() != json!([]));
        sandbox::cut_only(&hosts[READER], Cut::All, TCP_CONNECTIONS);
        let (overview, critical) = (get("agent/overview"), get("health/state/critical"));

        let start = Instant::now();
        thread::scope(|scope| {
            let blocking = scope.spawn(|| get_next("health/state/critical", &critical));
            thread::sleep(Duration::from_millis(500));
            // With these notes, the check needs TCP.
            add_check(&noise(3000));
            assert_eq!(blocking.join().unwrap().json()[0]["CheckID"], PLACEHOLDER);
        });
        assert!(start.elapsed() < Duration::from_secs(20), "the blocking query did not wake up");
        assert_eq!(get("health/service/web?passing").json(), json!([]));
        assert_eq!(get("agent/checks").json(), json!({}));
        let overview = get_next("agent/overview", &overview);
        assert_eq!(overview.json()["Nodes"]["h0"]["Checks"][PLACEHOLDER]["State"], "critical");

        site.put(READER, "check/register", r#"{"Name": "alias", "AliasNode": "h0", "AliasService": "web"}"#);
        until("the alias fails", || get("agent/checks").text().contains("Pending Checks"));

        add_check("");
        until("the web UI is told to remove the placeholder", || {
            get_next("agent/overview", &overview).json()["Nodes"]["h0"]["Checks"].get(PLACEHOLDER)
                == Some(&Value::Null)
        });
    });
}
