//! Prepared queries, coordinates of nodes that are no agents, definitions of their checks, the host, and
//! the page for people.

use serde_json::{Value, json};

use crate::support::{Agent, Cluster, Http as _, InProcessAgent};

/// The IDs of the instances that a query finds.
async fn found(agent: &InProcessAgent, query: &str) -> Vec<String> {
    let nodes = agent.get(&format!("/v1/query/{query}")).await.ok().json()["Nodes"].take();
    let mut ids: Vec<String> =
        nodes.as_array().unwrap().iter().map(|it| it["Service"]["ID"].as_str().unwrap().to_owned()).collect();
    ids.sort();
    ids
}

#[tokio::test]
async fn prepared_queries_are_kept_changed_and_carried_out() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (id, tags, status, meta) in [
        ("good", json!(["a", "x"]), "passing", json!({"v": "1"})),
        ("so-so", json!(["a"]), "warning", json!({"v": "1"})),
        ("bad", json!(["a", "X"]), "critical", json!({"v": "2"})),
    ] {
        let check = json!({"CheckID": format!("c-{id}"), "TTL": "1h", "Status": status});
        let body = json!({"ID": id, "Name": "api", "Tags": tags, "Meta": meta, "Check": check});
        agent.put("/v1/agent/service/register", body).await.ok();
    }
    let mut ids = Vec::new();
    for (name, service, expected) in [
        ("all", json!({"Service": "api"}), &["good", "so-so"][..]),
        ("passing", json!({"Service": "api", "OnlyPassing": true}), &["good"]),
        ("tagged", json!({"Service": "api", "Tags": ["x"]}), &["good"]),
        ("not-tagged", json!({"Service": "api", "Tags": ["!x"]}), &["so-so"]),
        ("lenient", json!({"Service": "api", "IgnoreCheckIDs": ["c-bad"]}), &["bad", "good", "so-so"]),
        ("meta", json!({"Service": "api", "ServiceMeta": {"v": "1"}, "Near": "_agent"}), &["good", "so-so"]),
        ("nowhere", json!({"Service": "api", "NodeMeta": {"rack": "9"}}), &[]),
        ("unknown", json!({"Service": "none"}), &[]),
    ] {
        let made =
            agent.post("/v1/query", json!({"Name": name, "Service": service, "DNS": {"TTL": "10s"}})).await;
        let id = made.json()["ID"].as_str().unwrap().to_owned();
        for by in [name, &*id] {
            assert_eq!(found(&agent, &format!("{by}/execute")).await, expected, "{name}");
        }
        ids.push(id);
    }
    assert_eq!(found(&agent, "all/execute?limit=1").await.len(), 1);
    assert_eq!(found(&agent, "all/execute?passing-only").await, ["good"]);
    let done = agent.get("/v1/query/all/execute").await.json();
    assert_eq!(
        (&done["DNS"]["TTL"], &done["Service"], &done["Failovers"]),
        (&json!("10s"), &json!("api"), &json!(0))
    );

    let one = format!("/v1/query/{}", ids[0]);
    let listed = agent.get("/v1/query").await;
    assert_eq!(listed.json().as_array().unwrap().len(), 8);
    let path = format!("/v1/query?index={}&wait=60s", listed.index());
    let waiting = tokio::spawn(agent.get(&path).into_future());
    agent.put(&one, json!({"Name": "renamed", "Service": {"Service": "none"}})).await.ok();
    assert_eq!(waiting.await.unwrap().status, 200, "the blocking query returns");
    assert_eq!(agent.get(&one).await.json()[0]["Name"], json!("renamed"));
    assert_eq!(agent.get("/v1/query/renamed/explain").await.json()["Query"]["ID"], json!(ids[0]));
    agent.get("/v1/query/all/execute").await.has_status(404);
    let deleted = format!("/v1/query/{}", ids[1]);
    agent.delete(&deleted).await.ok();
    let again = agent.delete(&deleted).await;
    let words = format!("Cannot modify non-existent prepared query: '{}'", ids[1]);
    assert_eq!((again.status, again.text()), (500, words));
    let again = agent.post("/v1/query", json!({"Name": "renamed", "Service": {"Service": "a"}})).await;
    assert_eq!((again.status, again.text()), (500, "name 'renamed' aliases an existing query name".into()));
}

#[tokio::test]
async fn a_template_answers_for_all_names_that_begin_with_its_own() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (id, tag) in [("db1", "master"), ("db2", "slave")] {
        agent.put("/v1/agent/service/register", json!({"ID": id, "Name": "db", "Tags": [tag]})).await.ok();
    }
    let kind = "name_prefix_match";
    for (name, regexp, service) in [
        // As clients send it that have none.
        ("plain", json!({"Type": null, "RegExp": null}), json!({"Service": "db"})),
        ("", json!({"Type": kind}), json!({"Service": "${name.full}"})),
        ("geo-", json!({"Type": kind, "Regexp": "^geo-(.*)$"}), json!({"Service": "${match(1)}"})),
        (
            "geo-of-",
            json!({"Type": kind, "Regexp": "^geo-of-(.*?)-([^-]+)$", "RemoveEmptyTags": true}),
            json!({"Service": "${match(1)}", "Tags": ["${match(2)}", "${match(3)}"]}),
        ),
    ] {
        let body = json!({"Name": name, "Template": regexp, "Service": service});
        agent.post("/v1/query", body).await.ok();
    }
    for (name, expected) in [
        ("plain", &["db1", "db2"][..]),
        ("db", &["db1", "db2"]),
        ("DB", &["db1", "db2"]),
        ("geo-of-db-master", &["db1"]),
        ("geo-nothing", &[]),
    ] {
        assert_eq!(found(&agent, &format!("{name}/execute")).await, expected, "{name}");
    }
    let shown = agent.get("/v1/query/geo-db/explain").await.json();
    assert_eq!(
        (&shown["Query"]["Name"], &shown["Query"]["Service"]["Service"]),
        (&json!("geo-"), &json!("db"))
    );
}

#[tokio::test]
async fn prepared_queries_that_make_no_sense_are_refused() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (body, status, words) in [
        (
            json!({"Name": "n"}).to_string(),
            500,
            "Invalid prepared query: Must provide a Service name to query",
        ),
        (
            json!({"Service": {"Service": "a"}, "Template": {"Type": "x"}}).to_string(),
            500,
            "Invalid prepared query: Bad Template.Type 'x'",
        ),
        (
            json!({"Service": {"Service": "a"}, "DNS": {"TTL": "10"}}).to_string(),
            500,
            "Bad DNS TTL '10': it must be a duration such as 10s, and not negative",
        ),
        (
            json!({"Service": "a"}).to_string(),
            400,
            "Request decode failed: json: cannot unmarshal string into Go struct field",
        ),
        (String::new(), 400, "Request decode failed: EOF"),
    ] {
        let answer = agent.post("/v1/query", body).await.has_status(status);
        assert!(answer.text().starts_with(words), "{}\nfor {words}", answer.text());
    }
    agent.request("PATCH", "/v1/query").await.has_status(405);
    assert_eq!(agent.get("/v1/query").await.json(), json!([]));
    agent.post("/v1/query", json!({"Name": "all", "Service": {"Service": "a"}})).await.ok();
    agent.get("/v1/query/all/execute?limit=x").await.has_status(400);
}

/// A coordinate as the API returns it.
fn place(node: &str, x: f64) -> Value {
    let vec = [x, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0];
    json!({"Node": node, "Coord": {"Vec": vec, "Error": 1.5, "Adjustment": 0, "Height": 1e-5}})
}

#[tokio::test]
async fn a_blocking_query_for_coordinates_returns_when_one_changes() {
    let agent = Agent::named("alpha").start_in_process().await;
    agent.put("/v1/catalog/register", json!({"Node": "near", "Address": "192.0.2.1"})).await.ok();
    agent.put("/v1/coordinate/update", place("near", 0.1)).await.ok();
    let before = agent.get("/v1/coordinate/nodes").await.index();
    let path = format!("/v1/coordinate/nodes?index={before}&wait=50s");
    let waiting = tokio::spawn(agent.get(&path).into_future());
    agent.put("/v1/coordinate/update", place("near", 0.2)).await.ok();
    let returned = waiting.await.unwrap();
    assert!(returned.index() > before);
    let near = returned.json().as_array().unwrap().iter().find(|it| it["Node"] == "near").unwrap().clone();
    assert_eq!(near["Coord"]["Vec"][0], json!(0.2));
    // A client with an old index does not block.
    assert_eq!(agent.get(&path).await.json(), returned.json());
}

#[tokio::test]
async fn nodes_that_are_no_agents_have_positions_and_definitions() {
    let agent = Agent::named("alpha").start_in_process().await;
    let given = json!({"HTTP": "http://x/", "Interval": "30s", "Timeout": "5s", "DeregisterCriticalServiceAfter": "1m30s",
        "Header": {"X-A": ["1"]}, "TLSSkipVerify": true});
    let check =
        json!({"CheckID": "c", "Name": "c", "Status": "passing", "Type": "http", "Definition": given});
    for (node, check) in [("near", check), ("far", json!({"CheckID": "c", "Definition": {}}))] {
        let service = json!({"Service": "db"});
        let body = json!({"Node": node, "Address": "192.0.2.1", "Service": service, "Check": check});
        agent.put("/v1/catalog/register", body).await.ok();
    }
    let checks = agent.get("/v1/health/node/near").await.json();
    assert_eq!((&checks[0]["Type"], &checks[0]["Definition"]), (&json!("http"), &given));
    let checks = agent.get("/v1/health/node/far").await.json();
    assert_eq!((&checks[0]["Type"], &checks[0]["Definition"]), (&json!(""), &json!({})));

    agent.put("/v1/coordinate/update", place("near", 0.1)).await.ok();
    agent.put("/v1/coordinate/update", place("far", 0.9)).await.ok();
    agent.put("/v1/coordinate/update", place("nobody", 0.1)).await.ok();
    assert_eq!(agent.get("/v1/coordinate/node/near").await.json()[0]["Coord"]["Vec"][0], json!(0.1));
    agent.get("/v1/coordinate/node/nobody").await.has_status(404);
    for near in ["near", "far"] {
        let found = agent.get(&format!("/v1/catalog/service/db?near={near}")).await.json();
        assert_eq!(found[0]["Node"], json!(near));
    }
    let bad = json!({"Node": "near", "Coord": {"Vec": [0.1], "Error": 1.5}});
    let answer = agent.put("/v1/coordinate/update", &bad).await;
    assert_eq!((answer.status, answer.text()), (500, "incompatible coordinate".into()));
    let empty = agent.put("/v1/coordinate/update", "").await;
    assert_eq!((empty.status, empty.text()), (400, "Request decode failed: EOF".into()));
}

#[tokio::test]
async fn the_host_is_described() {
    let agent = Agent::named("alpha").start_in_process().await;
    let host = agent.get("/v1/agent/host").await.json();
    for part in ["Memory", "CPU", "Host", "Disk", "CollectionTime", "Errors"] {
        assert!(host.get(part).is_some(), "no {part}");
    }
    assert_eq!(host["Host"]["os"], json!(std::env::consts::OS));
    assert!(host["CollectionTime"].as_u64().unwrap() > 0);
}

#[tokio::test]
async fn the_page_is_there_when_enabled_and_shows_nothing_without_the_token() {
    let agents = [Agent::named("alpha").arg("-ui"), Agent::named("beta")];
    let cluster = Cluster::of(agents).flags("-http-token=s3cret").start_in_process().await;
    let (agent, without) = (&cluster[0], &cluster[1]);
    for (path, status, place) in [
        ("/", 301, "/ui/"),
        ("/ui", 301, "/ui/"),
        ("/ui/dc1/services/web", 301, "/ui/#/dc1/services/web"),
        ("/ui/../v1/agent/self", 301, "/v1/agent/self"),
        ("/v1/agent/self", 403, ""),
    ] {
        let answer = agent.get(path).await;
        assert_eq!((answer.status, answer.header("location").unwrap_or_default()), (status, place), "{path}");
    }
    for (path, kind, part) in [
        ("/ui/", "text/html; charset=utf-8", "<script src=\"page.js\" type=\"module\"></script>"),
        ("/ui/page.js", "text/javascript; charset=utf-8", "followCluster"),
        ("/ui/api.js", "text/javascript; charset=utf-8", "X-Consul-Token"),
        ("/ui/store.js", "text/javascript; charset=utf-8", "/v1/kv/"),
        ("/ui/page.css", "text/css; charset=utf-8", ".critical"),
    ] {
        let answer = agent.get(path).await;
        assert_eq!((answer.status, answer.header("content-type").unwrap_or_default()), (200, kind), "{path}");
        assert!(answer.text().contains(part), "{path}");
        let policy = answer.header("content-security-policy").unwrap_or_default();
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    }
    agent.put("/ui/", "").await.has_status(405);
    for path in ["/", "/ui/", "/ui/page.js"] {
        assert_eq!(without.get(path).await.status, 403, "{path}");
        let answer = without.get(path).token("s3cret").await;
        assert_eq!(answer.status, 404, "{path}");
    }
}
