//! A replicated store meets another store: an old copy of its own data, or one that other replicas have created.

use std::fs;

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal::Terminate;

use super::{problems, status};
use crate::harness::{World, secs};

const DUPLICATE: &str = "multiple agents host a store";

#[track_caller]
fn reads(world: &mut World, host: usize, value: &str) {
    world.eventually(value, |world| world.value(host, "x") == value);
}

fn delete_files(world: &World, host: usize, names: &[&str]) {
    world.disk(host, |disk| names.iter().for_each(|name| fs::remove_file(disk.dir.join(name)).unwrap()));
}

#[test]
fn a_copy_from_before_the_conversion_is_ignored() {
    for (restored_setting, has_absent) in [(json!(3), true), (json!(true), false)] {
        let mut world = World::new(1, None);
        let (a, client) = (world.launch("a", json!({"store": true})), world.launch("client", json!({})));
        let absent = world.launch("absent", json!({}));
        world.set(absent, "x", "old");
        world.run(secs(2));
        if has_absent {
            world.crash(absent);
        }
        world.stop(a, Terminate);
        let dir = world.disk(a, |disk| disk.dir.clone());
        let files = fs::read_dir(&dir).unwrap().map(|it| it.unwrap().path());
        let copy: Vec<_> = files.map(|path| (fs::read(&path).unwrap(), path)).collect();

        world.hosts[a].config = json!({"store": 3});
        world.come_back(a);
        let [b, _] = ["b", "c"].map(|name| world.launch(name, json!({"store": 3})));
        world.converge(secs(30)).unwrap();
        world.set(client, "x", "new");
        world.run(secs(2));

        world.wipe(a);
        copy.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
        world.hosts[a].config = json!({"store": restored_setting});
        world.come_back(a);
        for _ in 0..20 {
            assert_ne!(world.value(a, "x"), "old");
            world.run(secs(1) / 2);
        }
        assert!(world.value(a, "x").starts_with(DUPLICATE));
        world.come_back(absent);
        let new = world.launch("new", json!({}));
        assert_eq!([b, client, absent, new].map(|host| world.value(host, "x")), ["new"; 4]);
        assert!(problems(&mut world, client).contains(&"store-stray [a]".to_owned()));
        let advice = status(&mut world, client)["warnings"][0]["advice"].to_string();
        assert!(advice.contains("store.log, replica.log and known-store.json"), "{advice}");

        world.stop(a, Terminate);
        delete_files(&world, a, &["store.log", "known-store.json"]);
        let _ = fs::remove_file(dir.join("replica.log"));
        world.hosts[a].config = json!({"store": 3});
        world.come_back(a);
        world.converge(secs(90)).unwrap();
        reads(&mut world, a, "new");
        world.eventually("nothing is wrong", |world| problems(world, client).is_empty());
    }
}

#[test]
fn in_an_outage_a_stray_is_ignored_only_while_its_host_is_down() {
    let mut world = World::new(1, None);
    let voters = ["a", "b", "c"].map(|name| world.launch(name, json!({"store": 3})));
    let client = world.launch("client", json!({}));
    world.converge(secs(30)).unwrap();
    world.set(client, "x", "kept");
    let stray = world.launch("stray", json!({"store": true}));
    world.eventually("it is reported", |world| problems(world, client) == ["store-stray [stray]"]);
    let read = |world: &mut World| world.get(client, "/v1/kv/x?raw&stale").text().to_owned();
    let mentions_restore = |world: &mut World| {
        world.get(client, "/v1/agent/problems").text().contains("If you restored a backup on stray")
    };
    assert_eq!(read(&mut world), "kept");
    assert!(!mentions_restore(&mut world));

    world.crash(stray);
    world.run(secs(10));
    voters.iter().for_each(|host| world.crash(*host));
    for _ in 0..15 {
        world.run(secs(2));
        assert_eq!(read(&mut world), "kept");
    }
    assert!(mentions_restore(&mut world));

    world.come_back(stray);
    world.eventually("it is reported", |world| world.value(client, "x").starts_with(DUPLICATE));
    for name in ["a", "b", "c"] {
        assert_eq!(world.put(client, &format!("/v1/agent/force-leave/{name}"), "").status, 200);
    }
    world.eventually("it is used", |world| world.put(client, "/v1/kv/x", "new").status == 200);
    reads(&mut world, stray, "new");
}

#[test]
fn two_replicated_stores_are_described_and_the_advice_works() {
    let mut world = World::new(1, None);
    let [kept, dropped] = ["a", "b"].map(|set| {
        let client = world.launch(&format!("{set}-client"), json!({"retry_join": []}));
        let config = json!({"store": 3, "retry_join": [world.address(client)]});
        (client, [1, 2, 3].map(|n| world.launch(&format!("{set}{n}"), config.clone())))
    });
    world.run(secs(20));
    ["x", "y"].iter().for_each(|key| world.set(kept.0, key, "a"));
    world.set(dropped.0, "x", "b");
    let [first, second] =
        [kept.0, dropped.0].map(|host| status(&mut world, host)["id"].as_str().unwrap()[..8].to_owned());
    world.put(kept.0, &format!("/v1/agent/join/{}", world.address(dropped.0)), "");

    let expected = format!(
        r#"{DUPLICATE}: "a1", "a2", "a3" (store {first}, 2 keys) and "b1", "b2", "b3" (store {second}, 1 key). "#
    );
    for host in world.all() {
        world.eventually(&expected, |world| world.value(host, "x").starts_with(&expected));
        assert!(world.count_logged(host, &expected) > 0);
    }
    let problem = status(&mut world, kept.0)["problem"].clone();
    assert!(problem["advice"].as_str().unwrap().contains(&expected[1..]), "{problem}");

    dropped.1.iter().for_each(|host| world.stop(*host, Terminate));
    world.eventually("they are no longer alive", |world| {
        let members = world.get(kept.0, "/v1/agent/members").json();
        members.as_array().unwrap().iter().filter(|it| it["Status"] == 1).count() == 5
    });
    for name in ["b1", "b2", "b3"] {
        assert_eq!(world.put(kept.0, &format!("/v1/agent/force-leave/{name}"), "").status, 200);
    }
    [kept.0, dropped.0].into_iter().for_each(|host| reads(&mut world, host, "a"));
    for host in dropped.1 {
        delete_files(&world, host, &["store.log", "replica.log", "known-store.json"]);
        world.come_back(host);
        reads(&mut world, host, "a");
    }
    world.eventually("nothing is wrong", |world| problems(world, dropped.0).is_empty());
}
