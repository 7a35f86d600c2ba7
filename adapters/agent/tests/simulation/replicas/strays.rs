//! A replicated store meets another store: an old copy of its own data, or one that other replicas have created.

use std::fs;

use serde_json::json;

use super::{problems, status};
use crate::daemon::signals::AgentSignal::Terminate;
use crate::simulation::harness::{World, secs};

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
