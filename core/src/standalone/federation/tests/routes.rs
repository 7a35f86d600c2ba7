use core::net::SocketAddr;
use std::format;
use std::string::{String, ToString as _};
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::ms;
use crate::config::Config;
use crate::interface::time::Time;
use crate::interface::view::View;
use crate::members::member::{Member, Status};
use crate::node::Node;
use crate::registry::service::{Meta, Text};
use crate::standalone::federation::{
    DATACENTERS_MAX, GatewayPolicy, PEERS_TAG, Routes, datacenter_of, peers_tag, strangers, wan_config,
};

fn address(number: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 1 + number as u16))
}

/// The node of `me.home` in a pool with these members, each with its tag.
fn pool(members: impl IntoIterator<Item = (String, String)>) -> Node {
    let mut configs = Vec::from([wan_config("me", "home", address(0))]);
    configs[0].hash_seed = Some(1);
    for (name, tag) in members {
        let mut config = Config { name, ..wan_config("", "", address(configs.len())) };
        config.tags.insert(PEERS_TAG, tag);
        configs.push(config);
    }
    let view = View::converged(1, &configs);
    Node::converged(configs.swap_remove(0), [1; 32], Time::ZERO, &view).unwrap()
}

/// Each route as `name state gateways...`.
fn summary(routes: &Routes) -> Vec<String> {
    let lines = routes.by_distance().into_iter();
    lines
        .map(|(name, route)| format!("{name} {} {}", route.state(), route.gateways.join(" ")).trim().into())
        .collect()
}

/// Each gateway is a letter, followed by the gateways that its tag lists.
fn routes_of(lists: &str) -> Routes {
    let member = |text: &str| {
        let (name, listed) = text.split_once(':').unwrap();
        (format!("{name}.dc"), peers_tag("dc", listed.split("").filter(|it| !it.is_empty())))
    };
    Routes::of_pool(&pool(lists.split(' ').map(member)))
}

#[test]
fn a_gateway_is_asked_only_if_most_of_its_name_list_it() {
    for (lists, expected) in [
        ("a:", "dc up a.dc"),
        ("a:abc b:abc c:abc", "dc up a.dc b.dc c.dc"),
        ("a:a b:abc c:abc", "dc up a.dc b.dc c.dc"),
        ("a:ab b:ab x:x", "dc up a.dc b.dc"),
        ("a:ab b:ab x:abx", "dc up a.dc b.dc"),
        ("a:a x:x", "dc disputed"),
        ("a:ab b:ab x:xy y:xy", "dc disputed"),
    ] {
        assert_eq!(summary(&routes_of(lists)), [expected], "{lists}");
    }
}

#[test]
fn a_disputed_route_keeps_its_gateways_for_ten_seconds() {
    let mut policy = GatewayPolicy::new("home", Vec::new());
    for (millis, lists, expected) in [
        (0, "a:a b:b", "dc disputed"),
        (1_000, "a:a", "dc up a.dc"),
        (2_000, "a:a b:b", "dc up a.dc"),
        (3_000, "a:ab b:ab", "dc up a.dc b.dc"),
        (4_000, "a:ab b:ab x:xy y:xy", "dc up a.dc b.dc"),
        (12_999, "a:ab b:ab x:xy y:xy", "dc up a.dc b.dc"),
        (13_000, "a:ab b:ab x:xy y:xy", "dc disputed"),
    ] {
        let routes = policy.stable_routes(Time::ZERO + ms(millis), routes_of(lists));
        assert_eq!(summary(&routes), [expected], "after {millis} ms");
    }
}

#[quickcheck]
fn no_tag_of_a_minority_changes_a_route(tag: String) -> bool {
    let honest = |name: &str| (format!("{name}.dc"), peers_tag("dc", ["a", "b"]));
    let hostile = ("x.dc".into(), tag.chars().take(100).collect());
    summary(&Routes::of_pool(&pool([honest("a"), honest("b"), hostile]))) == ["dc up a.dc b.dc"]
}

#[test]
fn members_of_our_name_are_never_asked_and_those_of_another_cluster_are_named() {
    let wan =
        pool(["peer.home", "other.home", "nameless", "a.Not Valid"].map(|name| (name.into(), String::new())));
    assert_eq!(Routes::of_pool(&wan), Routes::default());
    let lan = View::converged(1, &[Config::lan("me", address(0)), Config::lan("peer", address(1))]);
    let named: Vec<&str> = strangers(wan.members(), &lan, "home").into_iter().map(Member::name).collect();
    assert_eq!(named, ["other.home"]);
}

#[test]
fn the_datacenter_is_the_last_label_of_a_name() {
    let long = format!("a.{}", "d".repeat(64));
    for (name, expected) in
        [("a.b.dc-1", Some("dc-1")), ("a", None), ("a.", None), ("a.DC", None), (&long, None)]
    {
        assert_eq!(datacenter_of(name), expected, "{name}");
    }
}

#[test]
fn a_large_pool_is_bounded() {
    let routes = Routes::of_pool(&pool((0..300).map(|n| (format!("a.dc{n}"), String::new()))));
    assert_eq!(routes.by_distance().len(), DATACENTERS_MAX);
    let names: Vec<String> = (0..300).map(|n| n.to_string()).collect();
    let mut config = wan_config("me", "home", address(0));
    config.tags.insert(PEERS_TAG, peers_tag("home", names.iter().map(String::as_str)));
    assert_eq!(config.validate(), Ok(()));
}

/// The routes from the announcements of gateways `g0`, `g1` and so on.
fn announced(gateways: &[(Status, Meta)]) -> Routes {
    let configs: Vec<Config> =
        (0..gateways.len()).map(|n| Config::lan(format!("g{n}"), address(n))).collect();
    let view = View::converged(1, &configs);
    let member = |(config, (status, _)): (&Config, &(Status, Meta))| Member {
        status: *status,
        ..view.get(&config.name).unwrap().clone()
    };
    let members: Vec<Member> = configs.iter().zip(gateways).map(member).collect();
    Routes::of_announcements(members.iter().zip(gateways.iter().map(|(_, meta)| meta)))
}

fn about(datacenter: &str, summary: &str) -> Meta {
    [(datacenter.into(), summary.into())].into()
}

#[test]
fn agents_ask_the_live_gateways_that_reach_a_datacenter() {
    use Status::{Alive, Failed};
    type Announcements<'a> = &'a [(Status, &'a str)];
    let table: [(Announcements<'_>, &[&str]); 7] = [
        (&[(Alive, "up 9ms"), (Alive, "down 9ms"), (Failed, "up 9ms")], &["dc up g0"]),
        (&[(Failed, "up 9ms")], &["dc down"]),
        (&[(Alive, "disputed 9ms"), (Alive, "down 9ms")], &["dc disputed"]),
        (&[(Alive, "disputed 9ms"), (Alive, "up 9ms")], &["dc up g1"]),
        (&[(Alive, "up 9ms and more")], &["dc up g0"]),
        (&[(Alive, "sideways 9ms")], &["dc down"]),
        (
            &[(Alive, ""), (Alive, "up"), (Alive, "up -1ms"), (Alive, "up 99999999999ms"), (Alive, "up 9s")],
            &[],
        ),
    ];
    for (gateways, expected) in table {
        let metas: Vec<_> =
            gateways.iter().map(|(status, summary)| (*status, about("dc", summary))).collect();
        assert_eq!(summary(&announced(&metas)), expected, "{gateways:?}");
    }
}

#[test]
fn announcements_cannot_crowd_out_or_multiply_a_gateway() {
    let many: Meta = (0..300).map(|n| (Text::from(format!("a{n}")), "up 1ms".into())).collect();
    let mut gateways = std::vec![(Status::Failed, many); 60];
    let repeated = ["dc", "dc", "No Name"].map(|name| (name.into(), "up 1ms".into()));
    gateways.push((Status::Alive, repeated.into()));
    let routes = announced(&gateways);
    assert_eq!(routes.get("dc").unwrap().gateways, ["g60".into()]);
    assert_eq!((routes.by_distance().len(), routes.get("No Name")), (DATACENTERS_MAX, None));
}

#[test]
fn only_notable_changes_are_announced() {
    let routes = |name: &str, gateway: &str, millis| -> Routes {
        let gateways = gateway.split_terminator(' ').map(Text::from).collect();
        [(name.into(), gateways, ms(millis))].into_iter().collect()
    };
    let before = routes("dc", "a", 100);
    for (now, differs) in [
        (routes("dc", "b", 125), false),
        (routes("dc", "a", 126), true),
        (routes("dc", "", 100), true),
        (routes("other", "a", 100), true),
        (Routes::default(), true),
    ] {
        assert_eq!(now.differ_from(&before), differs, "{now:?}");
    }
    assert_eq!(announced(&[(Status::Alive, before.announcement().meta)]), routes("dc", "g0", 100));
}
