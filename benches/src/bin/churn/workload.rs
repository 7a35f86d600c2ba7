//! What is replaced, and the requests that do it.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use tidings_benches::cluster::{call, connect, wait_for};
use tidings_benches::fleet::Failure;
use tidings_benches::web::Connection;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use crate::{CLIENT, members};

const ALIVE: usize = 200;
/// Clients that replace things at the same time. They are spread over all hosts.
const WRITERS: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Instances,
    Members,
    Keys,
    Sessions,
    Tokens,
    Events,
}

pub(crate) const KINDS: [Kind; 6] =
    [Kind::Instances, Kind::Members, Kind::Keys, Kind::Sessions, Kind::Tokens, Kind::Events];

/// Something that was created.
struct Thing {
    /// As it appears in its kind's list.
    id: String,
    lookup: String,
    /// The method and path that remove it.
    removal: Option<(&'static str, String)>,
}

impl Kind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Kind::Instances => "instances",
            Kind::Members => "members",
            Kind::Keys => "keys",
            Kind::Sessions => "sessions",
            Kind::Tokens => "tokens",
            Kind::Events => "events",
        }
    }

    pub(crate) const fn count(self, replacements: usize) -> usize {
        match self {
            Kind::Instances => replacements,
            Kind::Members => replacements / 100,
            _ => replacements / 10,
        }
    }

    /// The configuration file of every agent.
    pub(crate) const fn config(self) -> &'static str {
        match self {
            Kind::Members => members::CONFIG,
            Kind::Tokens => {
                "access { api = true }\n\
                 encrypt_key = \"q3Zr1mV0c9yQ7kLw2hT5nB8xJ4fD6sGa0uEiPoYtRcM=\"\n\
                 store_key = \"Xb7Nw2Kq9LmT4vRz1cYh6JdF3sGp8AeU5oIiB0tWnQk=\"\n\
                 initial_management_token = \"6f1c0d52-5a0e-4c43-9d3b-0a8b7e2f4c11\"\n\
                 default_token = \"6f1c0d52-5a0e-4c43-9d3b-0a8b7e2f4c11\"\n"
            }
            _ => "",
        }
    }

    /// Creates [`ALIVE`] things and makes `count` replacements. Returns the IDs of those that are left.
    pub(crate) async fn replace(
        self,
        count: usize,
        rate: usize,
        done: Rc<Cell<usize>>,
    ) -> Result<BTreeSet<String>, Failure> {
        if self == Kind::Members {
            return members::come_and_go(count, done).await.map(|()| BTreeSet::new());
        }
        let mut writers = JoinSet::new();
        for writer in 0..WRITERS {
            writers.spawn_local(self.write(writer % (CLIENT + 1), count, rate, Rc::clone(&done)));
        }
        let mut alive = BTreeSet::new();
        while let Some(ended) = writers.join_next().await {
            alive.extend(ended.map_err(|error| error.to_string())??);
        }
        Ok(alive)
    }

    async fn write(
        self,
        host: usize,
        count: usize,
        rate: usize,
        done: Rc<Cell<usize>>,
    ) -> Result<Vec<String>, Failure> {
        let (mut connection, mut alive) = (connect(host).await?, VecDeque::new());
        while alive.len() < ALIVE / WRITERS {
            alive.push_back(self.create(&mut connection).await?);
        }
        let mut pace =
            interval(Duration::from_secs_f64(WRITERS as f64 / rate as f64).max(Duration::from_nanos(1)));
        pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while done.get() < count {
            done.set(done.get() + 1);
            pace.tick().await;
            alive.push_back(self.create(&mut connection).await?);
            if let Some((method, path)) = alive.pop_front().and_then(|oldest| oldest.removal) {
                call(&mut connection, method, &path, "").await?;
            }
            // Lookups fill the caches.
            if host == CLIENT {
                call(&mut connection, "GET", &alive[0].lookup, "").await?;
            }
        }
        Ok(alive.into_iter().map(|it| it.id).collect())
    }

    async fn create(self, connection: &mut Connection) -> Result<Thing, Failure> {
        let name = format!("churn-{}", uuid());
        let mut put = async |path: &str, body: Value| {
            call(connection, "PUT", path, &body.to_string()).await?;
            Ok::<Value, Failure>(serde_json::from_str(&connection.body()).unwrap_or_default())
        };
        let text = |value: &Value| value.as_str().map(str::to_owned).ok_or("a response lacks an ID");
        let (id, lookup, removal) = match self {
            Kind::Instances => {
                let (id, check_id) = instance_ids();
                let check = json!({"CheckID": check_id, "TTL": "1h", "Status": "passing"});
                let tags = ["http".to_owned(), format!("build-{}", uuid())];
                let body = json!({"ID": id, "Name": name, "Port": 8080, "Tags": tags, "Check": check});
                put("/v1/agent/service/register", body).await?;
                let removal = ("PUT", format!("/v1/agent/service/deregister/{id}"));
                (id, format!("/v1/health/service/{name}?passing"), Some(removal))
            }
            Kind::Keys => {
                let path = format!("/v1/kv/{name}");
                put(&path, json!("x".repeat(100))).await?;
                (name, path.clone(), Some(("DELETE", path)))
            }
            Kind::Sessions => {
                let body = json!({"Name": name, "TTL": "1h", "Behavior": "delete"});
                let id = text(&put("/v1/session/create", body).await?["ID"])?;
                put(&format!("/v1/kv/{name}?acquire={id}"), json!("leader")).await?;
                let removal = ("PUT", format!("/v1/session/destroy/{id}"));
                (name, format!("/v1/session/info/{id}"), Some(removal))
            }
            Kind::Tokens => {
                let body = json!({"Description": name, "ServiceIdentities": [{"ServiceName": name}]});
                let token = put("/v1/acl/token", body).await?;
                let lookup = format!("/v1/health/service/{name}?token={}", text(&token["SecretID"])?);
                (name, lookup, Some(("DELETE", format!("/v1/acl/token/{}", text(&token["AccessorID"])?))))
            }
            Kind::Events => {
                put(&format!("/v1/event/fire/{name}"), json!("x".repeat(100))).await?;
                (String::new(), format!("/v1/event/list?name={name}"), None)
            }
            Kind::Members => return Err("members are not created over HTTP".into()),
        };
        Ok(Thing { id, lookup, removal })
    }

    /// Waits until a host lists exactly these IDs. Events are not listed for long, so a new one must arrive instead.
    pub(crate) async fn verify(self, host: usize, alive: &BTreeSet<String>) -> Result<(), Failure> {
        let (path, field) = match self {
            Kind::Instances => ("/v1/health/state/passing", "/ServiceID"),
            Kind::Members => ("/v1/agent/members", "/Name"),
            Kind::Keys => ("/v1/kv/?recurse", "/Key"),
            Kind::Sessions => ("/v1/session/list", "/Name"),
            Kind::Tokens => ("/v1/acl/tokens", "/Description"),
            Kind::Events => {
                wait_for(host, "/v1/kv/none", |status, _| status == 404).await?;
                let event = self.create(&mut connect(0).await?).await?;
                return wait_for(host, &event.lookup, |status, body| {
                    status == 200 && body.contains("churn-")
                })
                .await;
            }
        };
        wait_for(host, path, |status, body| {
            let Ok(Value::Array(list)) = serde_json::from_str(body) else { return false };
            let ids = list.iter().filter_map(|it| it.pointer(field)?.as_str());
            let ours = ids.filter(|id| id.starts_with("churn-") || id.starts_with("_nomad-"));
            status == 200 && list.len() > CLIENT && BTreeSet::from_iter(ours.map(str::to_owned)) == *alive
        })
        .await
    }
}

/// The IDs of an instance and its check, in the form that either Nomad or Kubernetes would give them. They contain the
/// name of one of 100 jobs.
fn instance_ids() -> (String, String) {
    const WORDS: &str = "checkout payment order inventory search billing shipping ledger fraud media";
    let word = || fastrand::choice(Vec::from_iter(WORDS.split(' '))).unwrap_or_default();
    let job = format!("{}-{}-api", word(), word());
    if fastrand::bool() {
        let check_id = format!("_nomad-check-{:032x}{:08x}", fastrand::u128(..), fastrand::u32(..));
        return (format!("_nomad-task-{}-group-{job}-{job}-http", uuid()), check_id);
    }
    let random = |len| String::from_iter((0..len).map(|_| fastrand::digit(36)));
    let id = format!("churn-{job}-{}-{}-{job}", random(10), random(5));
    let check_id = format!("production/{id}/kubernetes-health-check");
    (id, check_id)
}

pub(crate) fn uuid() -> String {
    let hex = format!("{:032x}", fastrand::u128(..));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
