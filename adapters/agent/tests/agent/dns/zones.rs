//! `dns_config.zone_key`. An instance in the Nth zone has an address in `10.0.N.0/24`.

use serde_json::{Value, json};

use super::client::Question;
use crate::support::wait::until;
use crate::support::{Agent, Http as _};

/// The last one stands for nodes without a zone.
const ZONES: [&str; 4] = ["a", "b", "c", ""];

fn config(zone: usize, key: &str) -> Value {
    json!({"node_meta": {"az": ZONES[zone]}, "dns_addr": "127.0.0.1:0", "dns_config": {"zone_key": key}})
}

fn answers(agent: &Agent, name: &str, kind: &str) -> Vec<String> {
    let question = Question::of(&[&format!("{name}.consul"), kind, "+tcp"]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(question.send(agent.dns())).answers()
}

/// The number of A records in each zone.
fn by_zone(agent: &Agent, name: &str) -> [usize; 4] {
    let records = answers(agent, name, "A");
    [0, 1, 2, 3].map(|zone| records.iter().filter(|it| it.contains(&format!(" 10.0.{zone}."))).count())
}

fn register(agent: &Agent, zone: usize, number: usize, service: Value) {
    let (node, address) = (format!("n{zone}-{number}"), format!("10.0.{zone}.{number}"));
    let body = json!({"Node": node, "Address": address, "NodeMeta": {"az": ZONES[zone]}, "Service": service});
    agent.put("/v1/catalog/register", body).send().ok();
}

fn reload(agent: &Agent, config: &Value) -> u16 {
    agent.write_config(config);
    agent.put("/v1/agent/reload", Value::Null).send().status
}

#[test]
fn a_zone_keeps_its_traffic_with_two_thirds_of_an_even_share() {
    let agent = Agent::named("alpha").config(&config(0, "az")).start();
    for (counts, is_local) in [
        ([3, 3, 3, 0], true),
        ([2, 3, 3, 0], true),
        ([2, 3, 4, 0], true),
        ([2, 4, 4, 0], false),
        ([1, 2, 2, 0], false),
        ([1, 1, 1, 0], true),
        ([1, 3, 0, 0], false),
        ([0, 1, 1, 0], false),
        ([2, 2, 2, 1], true),
        ([1, 0, 0, 4], false),
    ] {
        let name = counts.map(|it: usize| it.to_string()).concat();
        for (zone, count) in counts.into_iter().enumerate() {
            (0..count).for_each(|number| register(&agent, zone, number, json!({"Service": name})));
        }
        let expected = if is_local { [counts[0], 0, 0, 0] } else { counts };
        assert_eq!(by_zone(&agent, &format!("{name}.service")), expected);
        assert_eq!(answers(&agent, &format!("_{name}._tcp"), "SRV").len(), expected.iter().sum::<usize>());
        assert_eq!(by_zone(&agent, &format!("{name}.all-zones.dc1")), counts);
    }
    let (all, local) = ([3, 3, 3, 0], [0, 3, 0, 0]);
    for (zone, key, status, expected) in
        [(0, "", 200, all), (1, "az", 200, local), (0, "az=a", 500, local), (3, "az", 200, all)]
    {
        assert_eq!((reload(&agent, &config(zone, key)), by_zone(&agent, "3330.service")), (status, expected));
    }
    agent.wait_for("DNS prefers no zone", 1);
}

/// An instance's zone, its `Passing` and `Warning` weights, and its status.
type Weighted = (usize, (u16, u16), &'static str);

/// Registers a service, and returns its A records by zone.
fn answers_for(agent: &Agent, name: &str, instances: &[Weighted]) -> [usize; 4] {
    for (number, (zone, (passing, warning), status)) in instances.iter().enumerate() {
        let body = json!({
            "Node": format!("n{zone}-{number}"), "Address": format!("10.0.{zone}.{number}"), "NodeMeta": {"az": ZONES[*zone]},
            "Service": {"Service": name, "Weights": {"Passing": passing, "Warning": warning}},
            "Check": {"CheckID": name, "Name": name, "ServiceID": name, "Status": status},
        });
        agent.put("/v1/catalog/register", body).send().ok();
    }
    let found = by_zone(agent, &format!("{name}.service"));
    assert_eq!(answers(agent, &format!("{name}.service"), "SRV").len(), found.iter().sum::<usize>());
    found
}

#[test]
fn the_share_of_a_zone_counts_weights() {
    let agent = Agent::named("alpha").config(&config(0, "az")).start();
    let passing = |zone, weight| (zone, (weight, 1), "passing");
    let warning = |zone, weight| (zone, (10, weight), "warning");
    for (name, instances, expected) in [
        ("canary", vec![passing(0, 1), passing(1, 99)], [1, 1, 0, 0]),
        ("warning", vec![warning(0, 1), warning(0, 1), passing(1, 10), passing(1, 10)], [2, 2, 0, 0]),
        (
            "large",
            vec![passing(0, 4), passing(1, 1), passing(1, 1), passing(1, 1), passing(1, 1)],
            [1, 0, 0, 0],
        ),
        ("drained", [vec![passing(0, 1), passing(1, 1)], vec![warning(1, 0); 4]].concat(), [1, 0, 0, 0]),
        ("drained-zone", vec![passing(0, 1), passing(1, 3), warning(2, 0)], [1, 1, 1, 0]),
        ("all-drained", vec![warning(0, 0), warning(1, 0)], [1, 1, 0, 0]),
        ("heaviest", vec![passing(0, 65535), passing(0, 65535), passing(1, 65535)], [2, 0, 0, 0]),
    ] {
        assert_eq!(answers_for(&agent, name, &instances), expected, "{name}");
    }
}

/// The purpose of the rule, in terms of load: each zone that can serve requests also sends one unit of them. Keeping them
/// local must not give an instance more than 1.5 times the load that its weight would get it without zones.
fn may_stay_local(instances: &[Weighted]) -> bool {
    let weight = |(_, (passing, warning), status): &Weighted| match *status {
        "passing" => f64::from(*passing),
        "warning" => f64::from(*warning),
        _ => 0.0,
    };
    let by_zone =
        [0, 1, 2, 3].map(|zone| instances.iter().filter(|it| it.0 == zone).map(weight).sum::<f64>());
    let requests = by_zone.iter().filter(|it| **it > 0.0).count() as f64;
    by_zone[0] > 0.0
        && instances.iter().filter(|it| it.0 == 0).map(weight).all(|weight| {
            let (if_local, if_spread) =
                (weight / by_zone[0], requests * weight / by_zone.iter().sum::<f64>());
            if_local <= 1.5 * if_spread + 1e-12
        })
}

#[test]
fn generated_layouts_stay_local_exactly_if_no_instance_is_overloaded() {
    let (agent, mut rng) =
        (Agent::named("alpha").config(&config(0, "az")).start(), fastrand::Rng::with_seed(1));
    let mut outcomes = [0; 2];
    for layout in 0..200 {
        let zones = rng.usize(2..=ZONES.len());
        let instances = Vec::from_iter((0..rng.usize(2..10)).map(|_| {
            let weights = (rng.choice([1, 1, 2, 3, 10, 99]).unwrap(), rng.choice([0, 0, 1, 5]).unwrap());
            (
                rng.usize(..zones),
                weights,
                rng.choice(["passing", "passing", "warning", "warning", "critical"]).unwrap(),
            )
        }));
        let is_local = may_stay_local(&instances);
        let expected = [0, 1, 2, 3].map(|zone| {
            instances
                .iter()
                .filter(|it| it.0 == zone && it.2 != "critical" && (zone == 0 || !is_local))
                .count()
        });
        assert_eq!(answers_for(&agent, &format!("s{layout}"), &instances), expected, "{instances:?}");
        outcomes[usize::from(is_local)] += 1;
    }
    assert!(outcomes.iter().all(|count| *count >= 50), "{outcomes:?}");
}

#[test]
fn the_preference_never_hides_the_only_matching_instances() {
    let mut config = config(0, "az");
    let rules = r#"node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } node "n0-9" { policy = "deny" }"#;
    let agent = Agent::named("alpha").config(&config).store().start();
    for (name, number, address) in
        [("web", 1, ""), ("v6", 1, "fd00::1"), ("named", 1, "gone.node.consul"), ("hidden", 9, "")]
    {
        register(&agent, 0, number, json!({"Service": name, "Address": address}));
        register(&agent, 1, 1, json!({"Service": name, "Tags": ["primary"]}));
    }
    for name in ["primary.web.service", "v6.service", "named.service"] {
        assert_eq!(by_zone(&agent, name), [0, 1, 0, 0], "{name}");
    }
    agent.post("/v1/query", r#"{"Name": "web", "Service": {"Service": "web"}}"#).send();
    assert_eq!(by_zone(&agent, "web.query"), [1, 1, 0, 0]);

    assert_eq!(by_zone(&agent, "hidden.service"), [1, 0, 0, 0]);
    config["access"] = json!({"policy": {"p": {"rules": rules}}, "token": {"dns": {"policies": ["p"]}}});
    assert_eq!(reload(&agent, &config), 200);
    assert_eq!(by_zone(&agent, "hidden.service"), [0, 1, 0, 0]);
}

#[test]
fn nine_agents_stay_local_until_instances_fail() {
    let mut agents: Vec<Agent> = Vec::new();
    for number in 0..9 {
        let mut config = config(number / 3, "az");
        let check = json!({"ttl": "1h", "status": "passing"});
        config["service"] =
            json!({"name": "web", "address": format!("10.0.{}.{number}", number / 3), "check": check});
        let agent = Agent::named(&format!("n{number}")).config(&config).data_dir().arg("-profile=lan");
        let join = agents.first().map(|first| format!("-join={}", first.gossip()));
        agents.push(agent.args(join).args([3, 4, 6].contains(&number).then_some("-store=3")).start());
    }
    // The preference must be right in the first response after an agent knows of a change.
    let expect = |agent: &Agent, healthy: [usize; 4], expected: [usize; 4]| {
        until("the agent knows", || by_zone(agent, "web.all-zones") == healthy);
        assert_eq!(by_zone(agent, "web.service"), expected);
    };
    for (number, agent) in agents.iter().enumerate() {
        expect(agent, [3, 3, 3, 0], [0, 1, 2, 3].map(|zone| if zone == number / 3 { 3 } else { 0 }));
    }

    let doctor = agents[0].command(&format!("doctor -http-addr={}", agents[0].http())).merged();
    until("doctor warns", || {
        let report = doctor.run();
        !report.is_success() && report.stdout.contains("Zone \"b\" has 2 of the store's 3 voters")
    });

    agents[1].put("/v1/agent/check/fail/service:web", Value::Null).send();
    expect(&agents[0], [2, 3, 3, 0], [2, 0, 0, 0]);
    agents[2].signal("KILL");
    expect(&agents[0], [1, 3, 3, 0], [1, 3, 3, 0]);
    expect(&agents[8], [1, 3, 3, 0], [0, 0, 3, 0]);
    agents[1].put("/v1/agent/check/pass/service:web", Value::Null).send();
    expect(&agents[0], [2, 3, 3, 0], [2, 0, 0, 0]);

    assert_eq!(reload(&agents[4], &config(0, "az")), 200);
    until("each zone has a voter", || {
        let report = doctor.run().stdout;
        report.contains("responded") && !report.contains("store-")
    });
}
