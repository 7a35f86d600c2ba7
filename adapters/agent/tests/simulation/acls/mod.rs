//! ACLs in the store.

mod caching;
mod clocks;
mod doctor;
mod full_store;
mod lifecycle;
mod logins;
mod mixed_settings;
mod outages;
mod policies;
mod recovery;
mod service_files;

use serde_json::{Value, json};

use crate::harness::http::Reply;
use crate::harness::{World, secs};

pub(crate) const GOSSIP_KEY: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";
const ROOT: &str = "root-secret";
/// The store host, and two other agents.
const HOST: usize = 0;
const A: usize = 1;
const B: usize = 2;

fn world(settings: Value) -> World {
    let mut world = World::new(1, None);
    world.defaults =
        json!({"encrypt_key": GOSSIP_KEY, "access": {"api": true}, "initial_management_token": ROOT});
    world.defaults.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
    world
}

fn cluster(settings: Value) -> World {
    let mut world = world(settings);
    for (name, is_host) in [("host", true), ("a", false), ("b", false)] {
        world.launch(name, json!({"store": is_host}));
    }
    world.run(secs(5));
    world
}

/// The hosts of a [`replicated_cluster`] that have a replica.
const REPLICAS: [usize; 3] = [HOST, 3, 4];

fn replicated_cluster(settings: Value) -> World {
    let mut world = world(settings);
    let replica = json!({"store": 3, "store_key": crate::replicas::STORE_KEY});
    for name in ["r0", "a", "b", "r1", "r2"] {
        world.launch(name, if name.starts_with('r') { replica.clone() } else { json!({}) });
    }
    world.converge(secs(30)).unwrap();
    world.run(secs(3));
    world
}

struct Token {
    path: String,
    secret: String,
}

impl Token {
    #[track_caller]
    fn of(json: &Value) -> Token {
        Token {
            path: format!("token/{}", json["AccessorID"].as_str().unwrap()),
            secret: json["SecretID"].as_str().unwrap().to_owned(),
        }
    }
}

impl World {
    /// A request by the operator, through agent A.
    fn acl(&mut self, method: &str, path: &str, body: &Value) -> Reply {
        self.request(
            A,
            method,
            &format!("/v1/acl/{path}?token={ROOT}"),
            if body.is_null() { String::new() } else { body.to_string() },
        )
    }

    #[track_caller]
    fn put_acl(&mut self, path: &str, body: Value) -> Value {
        self.acl("PUT", path, &body).json()
    }

    #[track_caller]
    fn delete_acl(&mut self, path: &str) {
        assert_eq!(self.acl("DELETE", path, &Value::Null).text(), "true");
    }

    fn management_token(&mut self) -> Token {
        Token::of(&self.put_acl("token", json!({"Policies": [{"Name": "global-management"}]})))
    }

    /// The status of a request that needs `agent:read`, and that the agent serves by itself.
    fn status_for(&mut self, host: usize, secret: &str) -> u16 {
        self.get(host, &format!("/v1/agent/version?token={secret}")).status
    }

    /// The status of a lookup. One that succeeds must list the agent itself.
    #[track_caller]
    fn lookup_status(&mut self, host: usize, secret: &str) -> u16 {
        let reply = self.get(host, &format!("/v1/catalog/nodes?token={secret}"));
        assert!(
            reply.status != 200 || reply.text().contains(&format!("{:?}", self.hosts[host].name)),
            "{reply:?}"
        );
        reply.status
    }

    fn crash_and_restart(&mut self, host: usize) {
        self.crash(host);
        self.come_back(host);
        self.run(secs(10));
    }

    fn backup(&mut self) -> Vec<u8> {
        self.get(A, &format!("/v1/snapshot?token={ROOT}")).body.into()
    }

    /// The reserved keys of tokens in a backup, including those of their secrets.
    fn token_records(&mut self) -> usize {
        let (backup, _) = tidings_agent_store::backup::archive::read(&self.backup()).unwrap();
        backup.entries.iter().filter(|it| it.key.starts_with(b"\0tidings/acl/token")).count()
    }
}

#[track_caller]
fn assert_error(reply: &Reply, status: u16, text: &str) {
    assert!(reply.status == status && reply.text().contains(text), "{reply:?} is not {status} {text}");
}
