//! Sorting by distance from the agent and from the client.

use hickory_proto::op::Message;
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
use serde_json::json;
use tokio::net::UdpSocket;

use super::{create, nodes, register_node};
use crate::datacenters::register_web;
use crate::dns::client::Question;
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Http as _, InProcessAgent, needs};

/// Registers a node with the service `web`, at a coordinate `x` seconds from the origin.
async fn place(agent: &InProcessAgent, node: &str, address: &str, x: f64, height: f64) {
    register_node(agent, node, address, "web").await;
    let coordinate =
        json!({"Vec": [x, 0, 0, 0, 0, 0, 0, 0], "Error": 1.5, "Adjustment": 0, "Height": height});
    let body = json!({"Node": node, "Coord": coordinate});
    agent.put("/v1/coordinate/update", &body).await.ok();
}

#[tokio::test]
async fn the_origin_comes_before_a_node_with_a_lower_estimate() {
    let agent = Agent::named("alpha").dns().start_in_process().await;
    register_web(&agent, "web-1", "10.1.0.1").await;
    // A lone agent is at the origin with a height of 10 µs, so its estimate is 20 µs to itself and 10 µs to `a-flat`.
    place(&agent, "a-flat", "192.0.2.1", 0.0, 0.0).await;
    place(&agent, "tall", "192.0.2.2", 0.0, 0.5).await;
    create(&agent, &json!({"Name": "q", "Service": {"Service": "web", "Near": "_agent"}})).await;
    let found = agent.get("/v1/query/q/execute").until_async(|it| nodes(it).len() == 3).await;
    assert_eq!(nodes(&found), ["alpha", "a-flat", "tall"]);
    for (near, first) in [("_agent", "alpha"), ("tall", "tall")] {
        for path in ["catalog/nodes", "catalog/service/web"] {
            assert_eq!(
                agent.get(&format!("/v1/{path}?near={near}")).await.json()[0]["Node"],
                first,
                "{path}"
            );
        }
    }
}

#[tokio::test]
async fn instances_are_sorted_by_distance_from_the_client() {
    needs!(MANY_IPS);
    let agent = Agent::named("alpha").dns().start_in_process().await;
    for (node, address, x) in [("a", "192.0.2.1", 0.1), ("b", "127.0.0.2", 0.5), ("c", "10.7.0.3", 0.6)] {
        place(&agent, node, address, x, 1e-5).await;
    }
    create(&agent, &json!({"Name": "q", "Service": {"Service": "web", "Near": "_ip"}})).await;
    create(&agent, &json!({"Name": "any", "Service": {"Service": "web"}})).await;
    let addresses = async |client: &str, words: &[&str]| {
        let socket = UdpSocket::bind((client, 0)).await.unwrap();
        socket.send_to(&Question::of(words).bytes(), agent.dns()).await.unwrap();
        let mut response = [0; 1232];
        let len = tokio::time::timeout(TIMEOUT, socket.recv(&mut response)).await.unwrap().unwrap();
        let answers = Message::from_vec(&response[..len]).unwrap().answers;
        answers.iter().map(|record| record.data.to_string()).collect::<Vec<_>>()
    };
    // A shuffled list is in the right order once in six times.
    for _ in 0..4 {
        assert_eq!(nodes(&agent.get("/v1/query/q/execute").await), ["a", "b", "c"], "from the agent's host");
        for path in ["/v1/query/q/execute", "/v1/query/any/execute?near=_ip"] {
            let proxied = agent.get(path).header("X-Forwarded-For", "10.7.0.3, 192.0.2.1").await;
            assert_eq!(nodes(&proxied), ["c", "b", "a"], "{path}");
        }
        assert_eq!(addresses("127.0.0.2", &["q.query.consul"]).await, ["127.0.0.2", "10.7.0.3", "192.0.2.1"]);
        let with_subnet = addresses("127.0.0.2", &["q.query.consul", "+subnet=10.0.0.0/8"]).await;
        assert_eq!(with_subnet, ["10.7.0.3", "127.0.0.2", "192.0.2.1"]);
    }
}

#[tokio::test]
async fn the_scope_of_a_client_subnet_is_0_unless_the_answer_depends_on_it() {
    let agent = Agent::named("alpha").dns().start_in_process().await;
    place(&agent, "a", "10.7.0.3", 0.1, 1e-5).await;
    for (name, service, near) in
        [("near", "web", "_ip"), ("agent", "web", "_agent"), ("any", "web", ""), ("empty", "gone", "_ip")]
    {
        create(&agent, &json!({"Name": name, "Service": {"Service": service, "Near": near}})).await;
    }
    let alias = json!({"Name": "alias", "Address": "near.query.consul"});
    agent.put("/v1/agent/service/register", &alias).await.ok();
    for (name, scope) in [
        ("near.query", 8),
        ("alias.service", 8),
        ("agent.query", 0),
        ("any.query", 0),
        ("empty.query", 0),
        ("web.service", 0),
        ("gone.service", 0),
        ("a.node", 0),
    ] {
        let question = Question::of(&[&format!("{name}.consul"), "+subnet=10.0.0.0/8"]);
        let edns = question.send(agent.dns()).await.message.edns.unwrap();
        let Some(EdnsOption::Subnet(subnet)) = edns.option(EdnsCode::Subnet) else {
            panic!("{name}: {edns:?}")
        };
        assert_eq!((subnet.source_prefix(), subnet.scope_prefix()), (8, scope), "{name}");
    }
}
