//! What crosses the border, and what does not.

use serde_json::{Value, json};
use tidings_client::Client;

use super::{Datacenter, dig, ids, register_web};
use crate::support::wait::until_async;
use crate::support::{Agent, Http as _, needs};

const WEB: &str = "/v1/health/service/web?dc=dc2";

/// Two datacenters with two agents each. The first one already sees an instance of `web` in the second one.
async fn two() -> (Datacenter, Datacenter) {
    let one = Datacenter::named("dc1", None, ["g1", "a1"]).await;
    let two = Datacenter::named("dc2", Some(&one), ["g2", "a2"]).await;
    register_web(&two, "web-1", "10.2.0.1").await;
    // The node's record, which has its ID, can reach the gateway after the instance and change the response once more.
    let is_complete = |list: &Value| ids(list) == ["web-1"] && list[0]["Node"]["ID"] != "";
    one.get(WEB).until_async(|it| it.status == 200 && is_complete(&it.json())).await;
    (one, two)
}

#[tokio::test]
async fn reads_are_answered_as_the_other_gateway_answers_them() {
    let (one, two) = two().await;
    for path in [
        "/v1/catalog/nodes?",
        "/v1/catalog/services?",
        "/v1/catalog/service/web?tag=v1.a",
        "/v1/catalog/node/a2?",
        "/v1/catalog/node-services/a2?",
        "/v1/health/service/web?filter=Service.Port==80",
        "/v1/health/service/web?filter=Nothing==1",
        "/v1/health/service/?",
        "/v1/health/state/any?",
        "/v1/health/node/g2?",
        "/v1/health/services?",
        "/v1/status/peers?",
        "/v1/query/nothing/execute?",
    ] {
        let there = two.agents[0].get(path).await;
        for agent in &one.agents {
            let here = agent.get(&format!("{path}&dc=DC2")).await;
            assert_eq!((here.status, here.text()), (there.status, there.text()), "{path}");
        }
    }
    assert_eq!(one.get("/v1/catalog/datacenters").await.json(), json!(["dc1", "dc2"]));
    assert_eq!(one.get("/v1/catalog/services").await.json(), json!({}), "no gateway is listed");
    assert_eq!(one.get("/v1/agent/overview?dc=dc2").await.json()["Agent"]["Datacenter"], "dc2");

    let pool = one.agents[0].get("/v1/agent/members?wan=1").await.json();
    let mut pool: Vec<_> =
        pool.as_array().unwrap().iter().map(|it| format!("{} {}", it["Name"], it["Tags"]["dc"])).collect();
    pool.sort();
    assert_eq!(pool, [r#""g1.dc1" "dc1""#, r#""g2.dc2" "dc2""#]);
    assert_eq!(one.get("/v1/agent/members?wan=1").await.text(), "null");
    let refusal = one.put("/v1/agent/join/127.0.0.1:1?wan=1", "").await.text();
    assert!(
        refusal.contains(r#"this agent is not a gateway; send the request to one of these: "g1""#),
        "{refusal}"
    );
}

#[tokio::test]
async fn clients_share_one_copy_which_wakes_them_and_outlasts_the_gateway() {
    let (one, mut two) = two().await;
    let index = one.get(WEB).await.index();
    let requests = async || {
        let text = one.get("/metrics").await.text();
        text.lines().find_map(|line| line.strip_prefix("tidings_wan_requests ")?.parse::<u64>().ok()).unwrap()
    };
    let before = requests().await;
    let waiting = format!("{WEB}&index={index}&stale");
    let clients = Vec::from_iter((0..20).map(|_| tokio::spawn(one.get(&waiting).into_future())));
    let unchanged = one.get(&format!("{waiting}&wait=100ms")).await;
    assert_eq!(unchanged.index(), index);
    register_web(&two, "web-2", "10.2.0.2").await;
    for client in clients {
        let answer = client.await.unwrap();
        assert_eq!(ids(&answer.json()), ["web-1", "web-2"]);
        assert!(answer.index() > index);
    }
    assert!(requests().await - before <= 3, "one change takes one request, or a few on a busy machine");

    two.agents.remove(0).shutdown(false).await;
    let last = one.get(WEB).until_async(|it| it.headers.contains_key("age")).await;
    assert_eq!((ids(&last.json()).len(), &*last.headers["x-consul-knownleader"]), (2, "false"));
    assert_ne!(last.headers["x-consul-lastcontact"], "0");
    assert_eq!(dig(&one.agents[1], "x.service.dc2.consul").await.0, "SERVFAIL");
    for path in [&format!("{WEB}&consistent"), "/v1/health/service/other?dc=dc2"] {
        let answer = one.get(path).await;
        assert!(answer.status == 500 && answer.text().starts_with("No path to datacenter"), "{answer:?}");
    }
}

#[tokio::test]
async fn nothing_that_changes_something_crosses() {
    let (one, two) = two().await;
    let node = r#"{"Node": "x", "Address": "10.0.0.9"}"#;
    for (method, path, body) in [
        ("PUT", "/v1/agent/leave", ""),
        ("PUT", "/v1/agent/service/deregister/web-1", ""),
        ("PUT", "/v1/catalog/register", node),
        ("PUT", "/v1/event/fire/deploy", ""),
        ("PUT", "/v1/session/create", ""),
        ("PUT", "/v1/txn", "[]"),
        ("POST", "/v1/query", "{}"),
        ("DELETE", "/v1/query/x/execute", ""),
        ("POST", "/v1/control/leave", ""),
        ("GET", "/v1/control/stats", ""),
    ] {
        let answer = one.request(method, &format!("{path}?dc=dc2")).body(body).await;
        let expected = format!(
            "{method} \"{path}\" cannot be forwarded to another datacenter, so nothing was done: send it to \
             an agent in dc2, \
             such as the one on 127.0.0.1"
        );
        assert_eq!((answer.status, answer.text()), (400, expected));
    }
    let in_body = one.put("/v1/catalog/register", node.replace('{', r#"{"Datacenter": "dc2", "#)).await;
    assert!(in_body.status == 400 && in_body.text().contains("an agent in dc2"), "{in_body:?}");
    for cluster in [&one, &two] {
        assert_eq!(cluster.get("/v1/catalog/nodes").await.json().as_array().unwrap().len(), 2);
    }
    assert_eq!(ids(&one.get(WEB).await.json()), ["web-1"]);

    let unknown = one.get("/v1/catalog/nodes?dc=dc9").await;
    assert_eq!((unknown.status, unknown.text().as_str()), (500, "No path to datacenter"));
    assert_eq!(
        unknown.headers["x-tidings-warning"],
        r#"unknown datacenter "dc9"; known datacenters: dc1, dc2"#
    );
}

#[tokio::test]
async fn the_srv_target_of_a_remote_node_with_capitals_is_its_address() {
    let (one, two) = two().await;
    for (node, address) in [("DB1", "10.2.0.8"), ("db2", "10.2.0.9")] {
        let body = json!({"Node": node, "Address": address, "Service": {"Service": "db", "Port": 1}});
        two.put("/v1/catalog/register", &body).await.ok();
    }
    one.get("/v1/health/service/db?dc=dc2")
        .until_async(|it| it.status == 200 && ids(&it.json()).len() == 2)
        .await;
    let expected = ["0a020008.addr", "db2.node"]
        .map(|it| format!("db.service.dc2.consul. 0 IN SRV 1 1 1 {it}.dc2.consul."));
    assert_eq!(dig(&one.agents[0], "db.service.dc2.consul SRV").await.1, expected);
}

#[tokio::test]
async fn dns_answers_as_it_does_there() {
    let (one, two) = two().await;
    for question in [
        "web.service.dc2.consul",
        "web.service.dc2.consul SRV",
        "v1.a.web.service.dc2.consul",
        "a.web.service.dc2.consul",
        "v2.web.service.dc2.consul",
        "_web._tcp.service.dc2.dc.consul SRV",
        "web.service.dc2.consul AAAA",
        "db.service.dc2.consul",
        "a2.node.dc2.consul ANY",
        "a1.node.dc2.consul",
        "0a020001.addr.dc2.consul",
        "service.dc2.consul",
        "dc2.consul",
    ] {
        assert_eq!(dig(&one.agents[1], question).await, dig(&two.agents[0], question).await, "{question}");
    }
    let expected = "web.service.dc2.consul. 0 IN SRV 1 1 80 0a020001.addr.dc2.consul.";
    assert_eq!(
        dig(&one.agents[1], "web.service.dc2.consul SRV").await,
        ("NOERROR", vec![expected.to_owned()])
    );
    assert_eq!(dig(&one.agents[1], "web.service.dc9.consul").await.0, "NXDOMAIN");
}

#[tokio::test]
async fn wan_addresses_are_shown_to_those_who_translate() {
    let translates = Agent::named("a1").config(&json!({"translate_wan_addrs": true}));
    let one = Datacenter::of("dc1", None, [Agent::named("g1"), translates]).await;
    let advertises = Agent::named("a2").arg("-wan-advertise=192.0.2.7");
    let two = Datacenter::of("dc2", Some(&one), [Agent::named("g2"), advertises]).await;
    register_web(&two, "web-1", "10.2.0.1").await;
    for (agent, node, service) in [(0, "127.0.0.1", "10.2.0.1"), (1, "192.0.2.7", "192.0.2.9")] {
        let agent = &one.agents[agent];
        let found = agent.get(WEB).until_async(|it| it.status == 200 && it.text() != "[]").await.json();
        assert_eq!(
            (&found[0]["Node"]["Address"], &found[0]["Service"]["Address"]),
            (&json!(node), &json!(service))
        );
        assert_eq!(
            dig(agent, "web.service.dc2.consul").await.1,
            [format!("web.service.dc2.consul. 0 IN A {service}")]
        );
    }
    let query = r#"{"Name": "near-web", "Service": {"Service": "web"}}"#;
    two.agents[0].post("/v1/query", query).await.ok();
    for (path, node, service, port) in [
        ("catalog/service/web", "/0/Address", "/0/ServiceAddress", "/0/ServicePort"),
        ("catalog/node/a2", "/Node/Address", "/Services/web-1/Address", "/Services/web-1/Port"),
        (
            "query/near-web/execute",
            "/Nodes/0/Node/Address",
            "/Nodes/0/Service/Address",
            "/Nodes/0/Service/Port",
        ),
    ] {
        let found =
            one.agents[1].get(&format!("/v1/{path}?dc=dc2")).until_async(|it| it.status == 200).await.json();
        let found = [node, service, port].map(|field| found.pointer(field).cloned());
        assert_eq!(json!(found), json!(["192.0.2.7", "192.0.2.9", 443]), "{path}");
    }
    // A local client cannot ask for them, and does not get them from the cache.
    let local =
        two.agents[0].get("/v1/catalog/service/web?wan-addresses").until_async(|it| it.status == 200).await;
    assert_eq!(local.json()[0]["ServiceAddress"], "10.2.0.1");
}

#[tokio::test]
async fn force_leave_over_rpc_removes_a_gateway_from_the_wan_pool() {
    needs!(FULL_RUN);
    let (one, mut two) = two().await;
    let gateway = &one.agents[0];
    let status = async || {
        let pool = gateway.get("/v1/agent/members?wan=1").await.json();
        let remote = pool.as_array().unwrap().iter().find(|it| it["Name"] == "g2.dc2");
        remote.map(|it| it["Status"].as_u64().unwrap())
    };
    assert_eq!(status().await, Some(1), "it is alive");
    two.agents.remove(0).shutdown(false).await;
    until_async("the gateway is no longer alive", async || status().await != Some(1)).await;
    assert!(status().await.is_some());

    let client = Client::connect(&gateway.rpc().to_string(), None).await.unwrap();
    client.force_leave("g2.dc2", true).await.unwrap();
    until_async("the gateway is pruned", async || status().await.is_none()).await;
}
