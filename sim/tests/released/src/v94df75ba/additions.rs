//! Uses the additions of 0.4.0 that its documentation and examples do not show.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidings_async_std::{MemberAnswer, MemberReply, MemberRequest, PropertyChange, PropertyWatch};
use tidings_core::actor::{Actor, Context};
use tidings_core::registry::check::Health;
use tidings_core::{Command, Config, Event, Input, Node, Time, Token};
use tidings_sim::{Cluster, FaultKind, Pick, Script};
use tidings_tokio::Options;

const MINUTE: Duration = Duration::from_secs(60);

fn config(addr: &str) -> Config {
    let mut config = Config::local("a", addr.parse().unwrap());
    config.registry.enabled = true;
    config.registry.host_uptime_secs = 3600;
    config
}

#[tokio::test]
async fn a_handle_lists_and_watches_properties() {
    let node = tidings_tokio::spawn(config("127.0.0.1:0"), Options::default()).unwrap();
    node.set_property_with_ttl("shard/1", "7", 60 * MINUTE).await.unwrap();
    node.set_property("load", "1").await.unwrap();
    assert_eq!(node.list_properties("a", "shard/"), [("shard/1".to_owned(), "7".to_owned())]);
    assert_eq!(Vec::from_iter(node.registry().list_properties("a", "shard/")), [("shard/1", "7")]);
    assert!(node.generation("a").is_some());
    let _: [bool; 2] = [node.is_synced(), node.registry().is_synced()];

    let mut watch: PropertyWatch = node.watch_properties("shard/");
    let PropertyChange { member, key, value, .. } = watch.next().await.unwrap().remove(0);
    assert_eq!((&*member, &*key, value.as_deref()), ("a", "shard/1", Some("7")));
}

#[test]
fn a_node_expires_a_property() {
    let mut node = Node::new(config("10.0.0.1:7946"), [1; 32], Time::ZERO).unwrap();
    let command = Command::SetPropertyWithTtl { key: "load".into(), value: "1".into(), ttl: MINUTE };
    node.handle_input(Time::ZERO, Input::Command { token: Token(0), command }).unwrap();
    assert_eq!(Vec::from_iter(node.list_properties("a", "")), [("load", "1")]);
    let _: (Option<u64>, bool) = (node.generation("a"), node.is_synced());
    node.handle_input(Time::ZERO + 2 * MINUTE, Input::Timeout).unwrap();
    assert_eq!(node.property("a", "load"), None);
}

fn read_context<A: Actor>(cx: &Context<'_, A>) {
    let _: Option<&str> = cx.property("a", "load");
    let _: Vec<(&str, &str)> = cx.list_properties("a", "shard/").collect();
    let _: (Option<u64>, bool) = (cx.generation("a"), cx.is_synced());
}

fn read_event(event: Event) {
    match event {
        Event::CheckChanged { check, status, output, .. } => {
            let _: (Arc<str>, Health, Arc<str>) = (check, status, output);
        }
        Event::Restarted { member, generation, .. } => {
            let _: (Arc<str>, u64) = (member, generation);
        }
        Event::Synced { .. } => {}
        Event::UnreachableAddress { addr, .. } => {
            let _: SocketAddr = addr;
        }
        _ => {}
    }
}

#[test]
fn the_simulator_replaces_a_member() {
    let mut cluster = Cluster::lan(4).seed(1).start();
    cluster.trouble(Duration::from_secs(5), FaultKind::Replace { members: Pick::Random(1), crash: true });
    cluster.run(2 * MINUTE);
    assert_eq!((0..4).filter(|&host| cluster.host(host).name().ends_with("~1")).count(), 1);
}
