//! Clients that record what they observe. Each request goes once to a random agent, which does all routing and retrying.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tidings_agent_runtime::util::mutex::lock;
use tidings_sim::SeededRng;
use tidings_test_support::linear::{self, Call, FENCED, KEYS, LOCK, Request, Returned, Version};
use tokio::time::{sleep, timeout};

use crate::harness::http::Reply;
use crate::harness::process::Shared;
use crate::harness::store::Dump;
use crate::harness::{millis, secs};

/// Clients move on to new keys once a history has this many calls, because the checker takes only short histories.
const CALLS_MAX: usize = 100;
/// Longer than an agent retries, so that clients also see its errors.
pub(super) const TIMEOUT: Duration = secs(8);
/// A holder relies on its lock for this long after it has sent a renewal. The rest of its lease of 2 s allows for drift.
const LEASE: Duration = millis(1800);

/// A time in which a client relied on holding the lock.
#[derive(Clone, Debug)]
struct Hold {
    from: Duration,
    until: Duration,
    token: u64,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) tokens: super::tokens::History,
    /// The hosts that clients call. They stop when there is none.
    pub(super) agents: Vec<usize>,
    histories: Vec<Vec<Call>>,
    holds: Vec<Hold>,
    /// The response to the only write of each of these keys, unless its outcome is unknown.
    creations: BTreeMap<String, Returned>,
    /// For values and sessions.
    last_number: u32,
}

impl Record {
    /// Returns the number of successful calls and of holders.
    pub(super) fn check(&mut self, (_, entries, _): &Dump) -> Result<(usize, usize), String> {
        for (key, returned) in &self.creations {
            match (returned, entries.iter().any(|entry| entry.key == *key)) {
                (Returned::Done(_), true) | (Returned::Failed, false) => {}
                (Returned::Done(_), false) => {
                    return Err(format!("durable: the acknowledged key {key} is lost"));
                }
                _ => {
                    return Err(format!(
                        "once: the only write of {key} was applied, but returned {returned:?}"
                    ));
                }
            }
        }
        for calls in &self.histories {
            linear::check(calls)
                .and_then(|()| linear::check_indexes(calls))
                .map_err(|wrong| format!("order: {wrong}"))?;
        }
        self.holds.retain(|hold| hold.from < hold.until);
        self.holds.sort_by_key(|hold| hold.from);
        if let Some(pair) =
            self.holds.windows(2).find(|it| it[1].from < it[0].until || it[1].token <= it[0].token)
        {
            return Err(format!("lock: two holders, or a token that has not increased: {pair:?}"));
        }
        let answers = self.histories.iter().flatten().filter_map(|call| call.answer.as_ref());
        Ok((answers.filter(|it| **it != Returned::Failed).count(), self.holds.len()))
    }
}

pub(super) struct Client {
    pub(super) shared: Shared,
    pub(super) record: Arc<Mutex<Record>>,
    pub(super) rng: SeededRng,
}

/// What a request without a usable response has done. `None`: that is unknown.
type Unserved = Option<Returned>;

impl Client {
    fn is_done(&self) -> bool {
        lock(&self.record).agents.is_empty()
    }

    fn number(&self) -> u32 {
        let mut record = lock(&self.record);
        record.last_number += 1;
        record.last_number
    }

    async fn send(&mut self, method: &str, target: &str, body: String) -> Result<Reply, Unserved> {
        let agents = lock(&self.record).agents.clone();
        let host = agents.get(self.rng.index(agents.len().max(1))).ok_or(Returned::Failed)?;
        match timeout(TIMEOUT, self.shared.send(*host, method, target, body)).await {
            Ok(Ok(reply @ Reply { status: 200 | 404 | 409, .. })) => Ok(reply),
            Ok(Ok(reply)) if !reply.is_unknown() => {
                // An agent without a memory of the store returns 501 while it is cut off.
                assert!(matches!(reply.status, 0 | 500 | 501), "{method} {target}: {reply:?}");
                Err(Some(Returned::Failed))
            }
            _ => Err(None),
        }
    }

    async fn transact(&mut self, operations: Vec<Value>) -> Result<Returned, Unserved> {
        let steps: Value = operations.into_iter().map(|it| json!({"KV": it})).collect();
        let outcome = self.send("PUT", "/v1/txn", steps.to_string()).await?.json();
        let last = outcome["Results"].as_array().and_then(|results| results.last());
        Ok(last.map_or(Returned::Refused, |result| Returned::Done(version(&result["KV"]).index)))
    }

    /// Writes a new key on the condition that it does not exist. A second execution would report a conflict.
    pub(super) async fn create_once(mut self) {
        let key = format!("once/{}", self.number());
        let result = self.transact(vec![json!({"Verb": "cas", "Key": key})]).await;
        lock(&self.record)
            .creations
            .extend(result.map_or_else(|it| it, Some).map(|returned| (key, returned)));
    }

    /// Reads, writes and locks a few keys that all clients share.
    pub(super) async fn use_keys(mut self) {
        let (mut history, mut known, mut session) = (0, [Version::default(); KEYS.len()], None);
        while !self.is_done() {
            sleep(self.rng.between(millis(20), secs(1))).await;
            let (number, latest) = (self.number(), self.latest_history());
            if latest != history {
                (history, known) = (latest, Default::default());
            }
            let request = match (&session, self.rng.below(12)) {
                (None, 0..2) => Request::Begin(number),
                (Some((session, _)), 0) => Request::Lock(*session, number),
                (Some((session, _)), 1) => Request::Fenced(*session, number),
                (Some((session, _)), 2) => Request::Unlock(*session, number),
                (_, 0..7) => Request::Read(self.rng.index(2)),
                (_, 7) => Request::ReadAll,
                (_, 8) => Request::Swap(vec![(0, known[0], number), (1, known[1], number)]),
                (_, 9) => Request::Swap(vec![(0, known[0], number)]),
                _ => Request::Write(vec![(self.rng.index(2), number)]),
            };
            match (self.record_call(history, &request, &mut session).await, request) {
                (Some(Returned::Read(version, _)), Request::Read(key)) => known[key] = version,
                (Some(Returned::All(all)), _) => known = all,
                _ => {}
            }
        }
    }

    pub(super) async fn read_once(mut self) {
        self.record_call(self.latest_history(), &Request::ReadAll, &mut None).await;
    }

    fn latest_history(&self) -> usize {
        let histories = &mut lock(&self.record).histories;
        if histories.last().is_none_or(|calls| calls.len() >= CALLS_MAX) {
            histories.push(Vec::new());
        }
        histories.len() - 1
    }

    async fn record_call(
        &mut self,
        history: usize,
        request: &Request,
        session: &mut Option<(u32, String)>,
    ) -> Option<Returned> {
        let sent = self.shared.now().as_nanos() as u64;
        let answer = self.execute(history, request, session).await.map_or_else(|it| it, Some);
        let answered = answer.as_ref().map(|_| self.shared.now().as_nanos() as u64);
        let call = Call { request: request.clone(), sent, reached: true, answer: answer.clone(), answered };
        lock(&self.record).histories[history].push(call);
        answer
    }

    /// The model's values are stored as the flags of the keys.
    async fn execute(
        &mut self,
        history: usize,
        request: &Request,
        session: &mut Option<(u32, String)>,
    ) -> Result<Returned, Unserved> {
        let (key, id) =
            (|at: usize| format!("{history}/{}", KEYS[at]), session.clone().unwrap_or_default().1);
        let step = |verb: &str, at, value: &u32, index: u64| json!({"Verb": verb, "Key": key(at), "Flags": value, "Index": index, "Session": id});
        let find = |reply: &Reply, at| {
            let entries = if reply.status == 200 { reply.json() } else { json!([]) };
            entries
                .as_array()
                .unwrap()
                .iter()
                .find(|it| it["Key"] == key(at))
                .map(version)
                .unwrap_or_default()
        };
        let operations = match request {
            Request::Read(at) => {
                let reply = self.send("GET", &format!("/v1/kv/{}", key(*at)), String::new()).await?;
                return Ok(Returned::Read(find(&reply, *at), Some(reply.index())));
            }
            Request::ReadAll => {
                let reply = self.send("GET", &format!("/v1/kv/{history}/?recurse"), String::new()).await?;
                return Ok(Returned::All(std::array::from_fn(|at| find(&reply, at))));
            }
            Request::Begin(number) => {
                *session = Some((*number, self.create_lease("24h").await?));
                return Ok(Returned::Done(0));
            }
            Request::Write(writes) => writes.iter().map(|(at, value)| step("set", *at, value, 0)).collect(),
            Request::Swap(swaps) => {
                swaps.iter().map(|(at, known, value)| step("cas", *at, value, known.index)).collect()
            }
            Request::Lock(_, value) => vec![step("lock", LOCK, value, 0)],
            Request::Unlock(_, value) => vec![step("unlock", LOCK, value, 0)],
            Request::Fenced(_, value) => {
                vec![step("check-session", LOCK, &0, 0), step("set", FENCED, value, 0)]
            }
            Request::Renew(_) | Request::End(_) => unreachable!("these clients keep their sessions"),
        };
        self.transact(operations).await
    }

    async fn create_lease(&mut self, time: &str) -> Result<String, Unserved> {
        Ok(self.send("PUT", "/v1/session/create", json!({"Lease": time}).to_string()).await?.id())
    }

    /// Takes the lock again and again, and keeps it for a while. It never releases the lock, so every handover is an expiry.
    pub(super) async fn contend(mut self) {
        while !self.is_done() {
            sleep(self.rng.between(millis(20), millis(400))).await;
            let Ok(read) = self.send("GET", "/v1/kv/leader", String::new()).await else { continue };
            if read.status == 200 && read.json()[0]["Session"].is_string() {
                continue;
            }
            let sent = self.shared.now();
            let Ok(id) = self.create_lease("2s").await else { continue };
            let acquire = vec![json!({"Verb": "lock", "Key": "leader", "Session": id})];
            let Ok(Returned::Done(token)) = self.transact(acquire).await else { continue };
            let mut hold = Hold { from: self.shared.now(), until: sent + LEASE, token };
            let (end, renew) =
                (hold.from + self.rng.between(Duration::ZERO, secs(15)), format!("/v1/session/renew/{id}"));
            while self.shared.now() < hold.until.min(end) {
                sleep(millis(300)).await;
                let sent = self.shared.now();
                if let Ok(Reply { status: 200, .. }) = self.send("PUT", &renew, String::new()).await {
                    hold.until = sent + LEASE;
                }
            }
            lock(&self.record).holds.push(hold);
        }
    }
}

fn version(entry: &Value) -> Version {
    Version { value: entry["Flags"].as_u64().unwrap() as u32, index: entry["ModifyIndex"].as_u64().unwrap() }
}
