//! Replays the requests recorded from Consul against our store: `Replay::play` for each recording. What the recorded
//! agents made up (IDs, indexes) is matched with what ours make up.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::differences::{reason, recorded};
use super::unrecorded::{When, steps};
use crate::support::{Http as _, Response};

/// After so long happens what a recorded request waits for.
const MEANWHILE: Duration = Duration::from_millis(400);
/// After so long a request has surely arrived.
const ARRIVAL: Duration = Duration::from_millis(200);
/// Header lines that are compared as they are.
const HEADERS: [&str; 5] =
    ["Content-Type", "Allow", "Location", "Content-Security-Policy", "X-Content-Type-Options"];

/// What becomes of the second agent, `lima`, when the recording has `kill`, `start` or `leave`.
pub(crate) type Fate = Box<dyn FnMut(&str) + Send>;

/// What the index of an answer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Indexes {
    /// As Consul's: that of the last change of the requested data.
    OfChanges,
    /// The same for a key that is there; else that of the moment, as etcd keeps no trace of deletes.
    OfMoments,
}

/// A request that waits for a later line of its recording.
struct BlockingQuery {
    case: Value,
    /// The recorded index that it waits on.
    since: u64,
    /// The same request without that index.
    path: String,
    body_before: String,
    response: JoinHandle<Response>,
}

/// Recordings under way.
pub(crate) struct Replay {
    indexes_are: Indexes,
    /// Indexes of moments, by the recorded ones.
    moments: HashMap<u64, u64>,
    /// The agent that stands in for the first recorded one.
    target: SocketAddr,
    /// The agent that stands in for `lima`; `None`: the first agent, for sessions on that node.
    second: Option<SocketAddr>,
    fate: Fate,
    /// Ours by the recorded ones.
    ids: HashMap<String, String>,
    indexes: BTreeMap<u64, u64>,
    /// When a session was made or renewed.
    times: HashMap<String, Instant>,
    /// When the latest request was sent. A TTL starts between that and the response, which waits for the disk.
    sent: Instant,
    wrong: Vec<String>,
    /// Cases that may differ, and whether one of that name does.
    excused: BTreeMap<String, bool>,
    compared: usize,
}

impl Replay {
    pub(crate) fn new(
        target: SocketAddr,
        second: Option<SocketAddr>,
        indexes_are: Indexes,
        fate: Fate,
    ) -> Replay {
        Replay {
            indexes_are,
            moments: HashMap::new(),
            target,
            second,
            fate,
            ids: HashMap::new(),
            indexes: BTreeMap::new(),
            times: HashMap::new(),
            sent: Instant::now(),
            wrong: Vec::new(),
            excused: BTreeMap::new(),
            compared: 0,
        }
    }

    /// Plays the cases of a recording from one to another, both included.
    pub(crate) async fn play(&mut self, recording: &str, from: &str, to: &str) {
        let cases = recorded(recording);
        let place =
            |id: &str| cases.iter().position(|case| case["id"] == id).unwrap_or_else(|| panic!("{id}"));
        let mut waiting: Vec<BlockingQuery> = Vec::new();
        let mut target = Vec::new();
        for case in &cases[place(from)..=place(to)] {
            let id = case["id"].as_str().unwrap();
            for step in steps(recording, id, When::Before) {
                match step.strip_prefix("ask ") {
                    Some(id) => {
                        let case = &cases[place(id)];
                        waiting.push(self.start_blocking(case).await);
                        target.push(id);
                    }
                    None => self.step(step).await,
                }
            }
            if target.contains(&id) {
                continue;
            }
            // A server that never has a leader.
            if case["at"] == "mike" {
                continue;
            }
            if !case["path"].is_string() {
                self.expiry(recording, case).await;
                continue;
            }
            let blocks = case["elapsed_s"].is_number() && case["path"].as_str().unwrap().contains("index=");
            if blocks && id.starts_with("cli-") && !id.ends_with("try-10") {
                // Several clients at once: what it waits for is a later line.
                waiting.push(self.start_blocking(case).await);
            } else if blocks && !id.starts_with("cli-") {
                self.blocked(recording, case).await;
            } else {
                self.sent = Instant::now();
                let answer = self.send_case(case).await;
                self.compare(recording, case, &answer);
            }
            if waiting.iter().any(|query| query.case["id"] == id) {
                tokio::time::sleep(ARRIVAL).await;
            }
            // What has come about is answered before anything else happens.
            for query in std::mem::take(&mut waiting) {
                if self.is_due(&query).await {
                    self.compare(recording, &query.case, &query.response.await.unwrap());
                } else {
                    waiting.push(query);
                }
            }
        }
        for query in waiting {
            self.wrong.push(format!("{recording} {}: it waits forever", query.case["id"]));
        }
    }

    async fn start_blocking(&self, case: &Value) -> BlockingQuery {
        let (path, query) = case["path"].as_str().unwrap().split_once('?').unwrap();
        let (since, others): (Vec<_>, Vec<_>) = query.split('&').partition(|pair| pair.starts_with("index="));
        let path = self.translated(&format!("{path}?{}", others.join("&")));
        BlockingQuery {
            case: case.clone(),
            since: since[0].strip_prefix("index=").unwrap().parse().unwrap(),
            body_before: self.target.get(&path).await.text(),
            path,
            response: tokio::spawn(self.send_case(case)),
        }
    }

    /// Whether the change that a query waits for has happened. Its response may still be on the way.
    async fn is_due(&self, query: &BlockingQuery) -> bool {
        let now = self.target.get(&query.path).await;
        match self.indexes_are {
            Indexes::OfChanges => {
                now.headers["x-consul-index"].parse::<u64>().unwrap() > self.index(query.since)
            }
            // This index also advances for other keys.
            Indexes::OfMoments => now.text() != query.body_before || query.response.is_finished(),
        }
    }

    /// Plays the recordings of the store at depth, in the order in which they were made. Returns what
    /// [`end`](Self::end) does.
    pub(crate) async fn play_in_depth(mut self) -> usize {
        self.play("kv_store", "eq-1", "put-512k+1").await;
        self.play("session_store", "create-ttl-9s", "ttl-expiry-3").await;
        self.play("txn_store", "all-set", "session-op").await;
        self.play("session_store", "lima-create", "lima-left-sessions").await;
        self.play("kv_store", "cli-lock-1", "no-leader-stale").await;
        self.play("session_store", "delay-before-session", "delay-cap").await;
        self.play("kv_store", "cli-prune-1", "cli-prune-12").await;
        self.end()
    }

    /// All differences are those of the table, and the table has no others. Returns how many cases were compared.
    pub(crate) fn end(mut self) -> usize {
        // The table is about the store on one's own machine.
        let same =
            self.excused.iter().filter(|(_, differs)| !**differs && self.indexes_are == Indexes::OfChanges);
        self.wrong.extend(same.map(|(id, _)| format!("{id} does not differ any more")));
        assert!(self.wrong.is_empty(), "{} differ\n{}", self.wrong.len(), self.wrong.join("\n"));
        self.compared
    }

    /// Does what was not recorded.
    async fn step(&mut self, step: &str) {
        let (word, rest) = step.split_once(' ').unwrap_or((step, ""));
        let (first, second) = rest.split_once(' ').unwrap_or((rest, ""));
        self.sent = Instant::now();
        match word {
            "kill" | "start" | "leave" => {
                let (mut fate, word) = (std::mem::replace(&mut self.fate, Box::new(|_| {})), word.to_owned());
                // It may take its time, as processes do.
                self.fate = tokio::task::spawn_blocking(move || {
                    fate(&word);
                    fate
                })
                .await
                .unwrap();
            }
            "sleep" => {
                let time = Duration::from_millis(rest.parse().unwrap());
                // Lock-delays in etcd end half a second late.
                let is_delay = time > Duration::from_secs(3) && self.indexes_are == Indexes::OfMoments;
                tokio::time::sleep(if is_delay { time + Duration::from_secs(2) } else { time }).await;
            }
            "index" => {
                let path = format!("/v1/kv/{first}");
                let entry = self.target.get(&path).await.json();
                self.indexes.insert(second.parse().unwrap(), entry[0]["ModifyIndex"].as_u64().unwrap());
            }
            "session" => {
                let answer = self.target.put("/v1/session/create", second).await;
                assert_eq!(answer.status, 200, "{step}: {}", answer.text());
                self.learn(first, &answer);
            }
            "until" => {
                let (path, body) = second.split_once(' ').unwrap();
                self.until((first, &self.translated(path), body), "true").await;
            }
            "ended" => {
                self.until(("GET", &self.translated(&format!("/v1/session/info/{first}")), ""), "[]").await
            }
            _ => {
                let path = self.translated(&first.replace("LONG", &"k".repeat(8192)));
                let answer = self.target.request(word, &path).body(second).await;
                assert_eq!(answer.status, 200, "{step}: {}", answer.text());
                if let Some(id) = first.strip_prefix("/v1/session/renew/") {
                    self.times.insert(id.to_owned(), self.sent);
                }
            }
        }
    }

    /// Retries until this is the answer.
    async fn until(&self, (method, path, body): (&str, &str, &str), awaited: &str) {
        self.target.request(method, path).body(body).until_async(|it| it.text().trim() == awaited).await;
    }

    fn learn(&mut self, recorded: &str, answer: &Response) {
        let ours = answer.json()["ID"].as_str().unwrap().to_owned();
        self.ids.insert(recorded.to_owned(), ours);
        self.times.insert(recorded.to_owned(), self.sent);
    }

    /// A recorded text with our IDs.
    fn translated(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (recorded, ours) in &self.ids {
            text = text.replace(recorded.as_str(), ours);
        }
        text
    }

    /// Ours for a recorded index: that which is known, or as far from the last one known.
    fn index(&self, recorded: u64) -> u64 {
        let before = self.indexes.range(..=recorded).next_back();
        before.map_or(recorded, |(known, ours)| ours + (recorded - known))
    }

    /// The response to a blocking query.
    fn known(&self, recorded: u64) -> u64 {
        let known = [self.moments.get(&recorded), self.indexes.get(&recorded)];
        known.into_iter().flatten().max().copied().unwrap_or_else(|| self.index(recorded))
    }

    /// Sends the recorded request.
    fn send_case(&self, case: &Value) -> impl Future<Output = Response> + Send + use<> {
        let (path, query) = case["path"].as_str().unwrap().split_once('?').unzip();
        let mut path = self.translated(path.unwrap_or(case["path"].as_str().unwrap()));
        if let Some(start) = path.find("kkkk").filter(|_| path.contains("...")) {
            path.replace_range(start.., &"k".repeat(8192));
        }
        if let Some(query) = query {
            let pairs = query.split('&').map(|pair| match pair.split_once('=') {
                Some((name @ ("cas" | "index"), number)) => match number.parse() {
                    Ok(0) | Err(_) => pair.to_owned(),
                    Ok(number) if name == "index" => format!("index={}", self.known(number)),
                    Ok(number) => format!("{name}={}", self.index(number)),
                },
                _ => pair.to_owned(),
            });
            path = format!("{path}?{}", self.translated(&pairs.collect::<Vec<_>>().join("&")));
        }
        let mut body = self.body(case);
        let mut addr = self.target;
        if case["at"] == "lima" {
            match self.second {
                Some(second) => addr = second,
                None if path == "/v1/session/create" => {
                    let mut fields: Value = serde_json::from_slice(&body).unwrap();
                    fields["Node"] = json!("lima");
                    body = fields.to_string().into();
                }
                None => {}
            }
        }
        addr.request(case["method"].as_str().unwrap(), &path).body(body).into_future()
    }

    fn body(&self, case: &Value) -> Vec<u8> {
        let text = match &case["request_body"] {
            Value::Null => return Vec::new(),
            Value::String(text) => text,
            other => return self.with_indexes(other.clone()).to_string().into(),
        };
        let set = |bytes: usize| json!({"KV": {"Verb": "set", "Key": "tx/big", "Value": STANDARD.encode(vec![b'b'; bytes])}});
        let times = |count: usize, verb: &str| vec![json!({"KV": {"Verb": verb, "Key": "none/"}}); count];
        let list = match text.as_str() {
            "(524288 x b)" | "524288 times b" => return vec![b'b'; 524_288],
            "(524289 x b)" | "524289 times b" => return vec![b'b'; 524_289],
            "set of 390000 bytes, 520 kB as base64" => vec![set(390_000)],
            "set of 524289 bytes" => vec![set(524_289)],
            "two sets of 300000 bytes" => vec![set(300_000), set(300_000)],
            "64 times get-tree" => times(64, "get-tree"),
            "65 times get-tree" => times(65, "get-tree"),
            text if text.starts_with("(65 x ") => times(65, "get-or-empty"),
            // Each character is a byte.
            text if text.chars().all(|c| u32::from(c) < 256) => {
                return text.chars().map(|c| c as u8).collect();
            }
            text => return text.as_bytes().to_vec(),
        };
        let mut body = json!(list).to_string();
        // The answer contains how long it was, which depends on the blanks in it.
        let translated = case["body_text"].as_str().and_then(|text| text.strip_prefix("Request body("));
        if let Some((length, _)) = translated.and_then(|text| text.split_once(" bytes")) {
            body += &" ".repeat(length.parse::<usize>().unwrap() - body.len());
        }
        body.into()
    }

    /// A body with our indexes and IDs.
    fn with_indexes(&self, body: Value) -> Value {
        match body {
            Value::Object(map) => {
                let translated = map.into_iter().map(|(key, value)| match value.as_u64() {
                    Some(index) if key == "Index" && index > 0 => (key, json!(self.index(index))),
                    _ => (self.translated(&key), self.with_indexes(value)),
                });
                Value::Object(translated.collect())
            }
            Value::Array(list) => list.into_iter().map(|value| self.with_indexes(value)).collect(),
            Value::String(text) => json!(self.translated(&text)),
            other => other,
        }
    }

    /// A request that waits while something happens. It must wait if it did, and wake if it did.
    async fn blocked(&mut self, recording: &str, case: &Value) {
        let (id, begun) = (case["id"].as_str().unwrap(), Instant::now());
        let waiting = tokio::spawn(self.send_case(case));
        tokio::time::sleep(MEANWHILE).await;
        for step in steps(recording, id, When::During) {
            self.step(step).await;
        }
        let answer = waiting.await.unwrap();
        let path = case["path"].as_str().unwrap();
        let wait = path.split_once("wait=").unwrap().1.split('&').next().unwrap();
        let wait: f64 = wait.strip_suffix('s').unwrap().parse().unwrap();
        let woken = |elapsed: f64| elapsed < wait;
        let elapsed = begun.elapsed().as_secs_f64();
        if woken(elapsed) == woken(case["elapsed_s"].as_f64().unwrap()) {
            self.compare(recording, case, &answer);
        } else {
            // Later requests use the index, whenever it was returned.
            let _ = self.of_answer(case, &answer);
            self.note(recording, case, Some(format!("answered after {elapsed:.2} s")));
        }
    }

    /// A session whose time is over, and what became of its key.
    async fn expiry(&mut self, recording: &str, case: &Value) {
        let Some(which) = case["id"].as_str().unwrap().strip_prefix("ttl-expiry-") else { return };
        let path = format!("/v1/kv/ttl/{which}");
        let made = self.times[&format!("00000000-0000-0000-0000-00000000000{which}")];
        let answer = self.target.get(&path).until_async(|it| it.json()[0].get("Session").is_none()).await;
        let lived = made.elapsed().as_secs_f64();
        // The first is looked for in time, the others may have expired before that.
        let on_time = lived >= 19.9 && (which != "1" || lived < 40.0);
        let difference = (!on_time).then(|| format!("it lived {lived:.2} s"));
        let (ours, recorded) = (&answer.json()[0], &case["body"]);
        let same =
            ["LockIndex", "Key", "Flags", "Value", "Session"].iter().all(|key| ours[key] == recorded[key]);
        let difference = difference.or_else(|| (!same).then(|| format!("{ours}\n  for {recorded}")));
        self.note(recording, case, difference);
    }

    fn compare(&mut self, recording: &str, case: &Value, answer: &Response) {
        let made = case["path"] == "/v1/session/create" && answer.status == 200;
        if let (true, Some(id)) = (made, case["body"]["ID"].as_str()) {
            self.learn(id, answer);
        }
        let difference = self.of_answer(case, answer);
        self.note(recording, case, difference);
    }

    fn note(&mut self, recording: &str, case: &Value, difference: Option<String>) {
        self.compared += 1;
        let id = case["id"].as_str().unwrap();
        match (reason(recording, id), difference) {
            (Some(reason), difference) => {
                let is_as_documented = difference.is_some() || reason.starts_with("at times: ");
                *self.excused.entry(format!("{recording} {id}")).or_default() |= is_as_documented;
            }
            (None, Some(difference)) => {
                self.wrong
                    .push(format!("{recording} {id} {} {}\n  {difference}", case["method"], case["path"]));
            }
            (None, None) => {}
        }
    }

    fn of_answer(&mut self, case: &Value, answer: &Response) -> Option<String> {
        if json!(answer.status) != case["status"] {
            return Some(format!("status {} for {}: {}", answer.status, case["status"], answer.text()));
        }
        let headers = case["headers"].as_object()?;
        for name in HEADERS {
            let expected = headers.get(name).and_then(Value::as_str);
            let found = answer.headers.get(&name.to_lowercase()).map(String::as_str);
            if found != expected {
                return Some(format!("{name} {found:?} for {expected:?}"));
            }
        }
        let number = |text: Option<&str>| text.and_then(|text| text.parse().ok());
        let expected = number(headers.get("X-Consul-Index").and_then(Value::as_str));
        let found = number(answer.headers.get("x-consul-index").map(String::as_str));
        match (expected, found) {
            (Some(expected), Some(found)) if self.indexes_are == Indexes::OfMoments => {
                if let Some(difference) = self.of_moment(case, answer, expected, found) {
                    return Some(difference);
                }
            }
            (Some(expected), Some(found)) if !self.is_same_index(expected, found) => {
                return Some(format!(
                    "index {found} for {expected}, which is {:?}",
                    self.indexes.get(&expected)
                ));
            }
            (None, Some(_)) | (Some(_), None) => return Some(format!("index {found:?} for {expected:?}")),
            _ => {}
        }
        if case["truncated"] == true {
            return None;
        }
        if let Some(expected) = case.get("body") {
            return self.difference("", &answer.json(), expected);
        }
        let expected = self.translated(case["body_text"].as_str().unwrap_or_default());
        // The words of an answer to a bare 400 were not kept, and a hint at Consul's settings is not for our users.
        let expected = expected.split(" See https://").next().unwrap_or_default();
        let is_returned = !expected.is_empty() || answer.status == 200;
        (is_returned && answer.text() != expected).then(|| format!("{:?}\n  for {expected:?}", answer.text()))
    }

    /// The index of an answer: that of the requested key, or none that is older than all that is known.
    fn of_moment(&mut self, case: &Value, answer: &Response, expected: u64, found: u64) -> Option<String> {
        self.moments.insert(expected, found);
        let path = case["path"].as_str().unwrap();
        let is_key = path.starts_with("/v1/kv/") && !path.contains("recurse") && !path.contains("keys");
        if is_key && answer.status == 200 && !path.contains("raw") {
            let own = &answer.json()[0]["ModifyIndex"];
            return (*own != found).then(|| format!("index {found} of a key that has {own}"));
        }
        let newest = self.indexes.values().max().copied().unwrap_or(0);
        (found < newest && !path.contains("raw")).then(|| format!("index {found} after {newest}"))
    }

    /// Whether ours stands for a recorded index: always the same one, and all in their order.
    fn is_same_index(&mut self, recorded: u64, ours: u64) -> bool {
        if let Some(known) = self.indexes.get(&recorded) {
            return *known == ours;
        }
        let before = self.indexes.range(..recorded).next_back().is_none_or(|(_, before)| *before <= ours);
        let after = self.indexes.range(recorded..).next().is_none_or(|(_, after)| *after >= ours);
        if before && after {
            self.indexes.insert(recorded, ours);
        }
        before && after
    }

    /// Where two values differ first, and how.
    fn difference(&mut self, place: &str, found: &Value, expected: &Value) -> Option<String> {
        let differs = || Some(format!("{place}: {found}\n  for {expected}"));
        match (found, expected) {
            (Value::Object(ours), Value::Object(recorded)) => {
                // What the registry shows has indexes of its own.
                let is_stored = recorded.contains_key("LockIndex") || recorded.contains_key("LockDelay");
                if !ours.keys().eq(recorded.keys()) {
                    return differs();
                }
                ours.iter().zip(recorded.values()).find_map(|((key, ours), recorded)| {
                    let place = format!("{place}/{key}");
                    match (key.as_str(), ours.as_u64(), recorded.as_u64()) {
                        ("CreateIndex" | "ModifyIndex", Some(ours), Some(recorded)) => {
                            let same = !is_stored || self.is_same_index(recorded, ours);
                            (!same).then(|| {
                                format!(
                                    "{place}: {ours} for {recorded}, which is {:?}",
                                    self.indexes.get(&recorded)
                                )
                            })
                        }
                        ("Value", ..) => (plain(ours) != plain_in(self, recorded))
                            .then(|| format!("{place}: {ours} for {recorded}")),
                        // A node's, which is drawn.
                        ("ID", ..) if place.ends_with("/Node/ID") => None,
                        _ => self.difference(&place, ours, recorded),
                    }
                })
            }
            (Value::Array(ours), Value::Array(recorded)) if ours.len() == recorded.len() => {
                let (mut ours, mut recorded) = (ours.clone(), recorded.clone());
                if recorded.iter().all(|it| it["LockDelay"].is_number()) {
                    // In the order of IDs, which differ.
                    ours.sort_by_key(|it| it["ID"].to_string());
                    recorded.sort_by_key(|it| self.translated(&it["ID"].to_string()));
                }
                if recorded.iter().all(|it| it["Key"].is_string()) {
                    // Some have IDs in them.
                    recorded.sort_by_key(|it| self.translated(it["Key"].as_str().unwrap()));
                }
                let mut pairs = ours.iter().zip(&recorded).enumerate();
                pairs.find_map(|(at, (ours, recorded))| {
                    self.difference(&format!("{place}/{at}"), ours, recorded)
                })
            }
            (Value::String(ours), Value::String(recorded)) => {
                (*ours != self.with_our_indexes(&self.translated(recorded))).then(differs).flatten()
            }
            _ => (found != expected).then(differs).flatten(),
        }
    }

    /// The one text with indexes in it: `current modify index 167 != 168`.
    fn with_our_indexes(&self, text: &str) -> String {
        let Some((before, numbers)) = text.split_once("current modify index ") else { return text.into() };
        let numbers = numbers.split(" != ").map(|number| self.index(number.parse().unwrap()).to_string());
        format!("{before}current modify index {}", numbers.collect::<Vec<_>>().join(" != "))
    }
}

/// A value as it was written; JSON in whatever order.
fn plain(value: &Value) -> Value {
    let bytes = STANDARD.decode(value.as_str().unwrap_or_default()).unwrap();
    serde_json::from_slice(&bytes).unwrap_or_else(|_| json!(bytes))
}

/// A recorded value, with our IDs.
fn plain_in(replay: &Replay, value: &Value) -> Value {
    match plain(value) {
        object @ Value::Object(_) => serde_json::from_str(&replay.translated(&object.to_string())).unwrap(),
        other => other,
    }
}
