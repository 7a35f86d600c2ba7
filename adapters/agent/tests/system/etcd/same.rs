//! The same requests get the same answers from a store on this machine and from one in etcd. Only indexes differ, and
//! these grow alike.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::on;
use crate::support::etcd::Etcd;
use crate::support::{Agent, Http as _, needs};

/// Transactions of up to five steps.
const ROUNDS: usize = 250;
const KEYS: [&str; 6] = ["a", "a/", "a/b", "a/c", "b", ""];
const VERBS: [&str; 14] = [
    "set",
    "set",
    "cas",
    "get",
    "get-tree",
    "check-index",
    "check-session",
    "check-not-exists",
    "lock",
    "lock",
    "unlock",
    "delete",
    "delete-tree",
    "delete-cas",
];

/// A sequence of numbers that is the same in every run.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn one_of(&mut self, of: &[&'static str]) -> &'static str {
        of[self.below(of.len())]
    }
}

/// A store, its sessions, and the indexes of its keys as they were read last.
struct Side {
    addr: SocketAddr,
    sessions: Vec<String>,
    indexes: BTreeMap<String, u64>,
}

impl Side {
    fn new(addr: SocketAddr) -> Side {
        Side { addr, sessions: Vec::new(), indexes: BTreeMap::new() }
    }

    async fn begin(&mut self, body: &Value) {
        let created = self.addr.put("/v1/session/create", body).await.json();
        self.sessions.push(created["ID"].as_str().expect("a session").to_owned());
    }

    /// A step as a request to this side, with its own indexes and sessions.
    fn step(&self, step: &Step) -> Value {
        let mut requested = json!({ "Verb": step.verb, "Key": step.key, "Flags": step.flags });
        requested["Value"] = STANDARD.encode(&step.value).into();
        requested["Session"] = self.sessions[step.session].clone().into();
        requested["Index"] =
            if step.knows { self.indexes.get(step.key).copied().unwrap_or(0) } else { 0 }.into();
        json!({ "KV": requested })
    }

    /// An answer with names in place of sessions, and without indexes.
    fn plain(&self, text: &str) -> Value {
        let named = self.sessions.iter().enumerate();
        let text = named.fold(text.to_owned(), |text, (n, id)| text.replace(id, &format!("session-{n}")));
        let mut answer = serde_json::from_str(&text).unwrap_or_else(|_| text.clone().into());
        strip(&mut answer);
        answer
    }

    async fn all(&mut self) -> Vec<Map<String, Value>> {
        let found = self.addr.get("/v1/kv/?recurse").await;
        let found = if found.status == 404 { json!([]) } else { found.json() };
        let found: Vec<Map<String, Value>> = serde_json::from_value(found).unwrap();
        let indexes =
            found.iter().map(|it| (it["Key"].as_str().unwrap(), it["ModifyIndex"].as_u64().unwrap()));
        self.indexes = indexes.map(|(key, index)| (key.to_owned(), index)).collect();
        found
    }
}

fn strip(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| name != "CreateIndex" && name != "ModifyIndex");
            fields.values_mut().for_each(strip);
        }
        Value::Array(values) => values.iter_mut().for_each(strip),
        Value::String(text) if text.contains("current modify index ") => {
            *text = text.split("current modify index ").next().unwrap().to_owned();
        }
        _ => {}
    }
}

#[derive(Debug)]
struct Step {
    verb: &'static str,
    key: &'static str,
    value: String,
    flags: usize,
    session: usize,
    /// Names the index that the key has.
    knows: bool,
}

impl Step {
    fn random(dice: &mut Dice, sessions: usize) -> Step {
        Step {
            verb: dice.one_of(&VERBS),
            key: dice.one_of(&KEYS),
            value: ["", "x", "y"][dice.below(3)].to_owned(),
            flags: dice.below(2),
            session: dice.below(sessions),
            knows: dice.below(4) > 0,
        }
    }
}

/// Which index there is which one here: in the same order, and never two for one.
#[derive(Default)]
struct Pairs(BTreeMap<u64, u64>);

impl Pairs {
    fn add(&mut self, one: &Value, other: &Value) -> bool {
        let (one, other) = (one.as_u64().unwrap(), other.as_u64().unwrap());
        let before = self.0.range(..one).next_back().is_none_or(|(_, index)| *index < other);
        let behind = self.0.range(one + 1..).next().is_none_or(|(_, index)| *index > other);
        before && behind && *self.0.entry(one).or_insert(other) == other
    }
}

#[tokio::test]
async fn random_transactions_get_the_same_answers_here_and_from_etcd() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let local = Agent::named("alpha").store().start_in_process().await;
    let remote = on("alpha", &format!("etcd://{}", etcd.client)).await;
    let mut sides = [Side::new(local.http()), Side::new(remote.http())];
    let (mut dice, mut pairs) = (Dice(7), Pairs::default());
    for round in 0..ROUNDS {
        let count = sides[0].sessions.len();
        // Lock-delays outlive the test, or are none.
        if count < 2 || dice.below(20) == 0 {
            let (delay, behavior) = (dice.one_of(&["0s", "60s"]), dice.one_of(&["release", "delete"]));
            let body = json!({ "LockDelay": delay, "Behavior": behavior, "NodeChecks": [] });
            for side in &mut sides {
                side.begin(&body).await;
            }
        } else if dice.below(15) == 0 {
            let session = dice.below(count);
            for side in &sides {
                let path = format!("/v1/session/destroy/{}", side.sessions[session]);
                assert_eq!(side.addr.put(&path, "").await.text(), "true");
            }
        }
        let count = sides[0].sessions.len();
        let steps: Vec<Step> = (0..=dice.below(5)).map(|_| Step::random(&mut dice, count)).collect();
        let mut answers = Vec::new();
        for side in &sides {
            let body: Value = steps.iter().map(|step| side.step(step)).collect();
            let answer = side.addr.put("/v1/txn", &body).await;
            answers.push((answer.status, side.plain(&answer.text())));
        }
        assert_eq!(answers[0], answers[1], "round {round}: {steps:#?}");
        let [here, there] = &mut sides;
        let (mine, theirs) = (here.all().await, there.all().await);
        assert_eq!(mine.len(), theirs.len(), "round {round}: {steps:#?}");
        for (one, other) in mine.into_iter().zip(theirs) {
            for index in ["CreateIndex", "ModifyIndex"] {
                assert!(pairs.add(&one[index], &other[index]), "round {round}: {one:?} {other:?} {steps:#?}");
            }
            let (one, other) = (Value::from(one).to_string(), Value::from(other).to_string());
            assert_eq!(here.plain(&one), there.plain(&other), "round {round}: {steps:#?}");
        }
    }
    assert!(pairs.0.len() > ROUNDS / 10, "hardly anything was written");
}
