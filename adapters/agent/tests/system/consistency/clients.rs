//! Clients that read, write and lock keys at all agents at once, and note each request and its answer.
//!
//! One client of each agent contend for the same four keys. All calls about these are one history. After a hundred of them
//! the three go on with other keys, as the time that the [check](super::linear) takes grows with the length of a history.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::linear::{Call, KEYS, Request, Returned, Version};
use super::requests::{self, Outcome, Way};
use super::schedule::Draw;
use super::worker::now;
use crate::support::{Http as _, Response, Unanswered, own_addr};

/// Histories that grow side by side, each with a client of each agent.
const HISTORIES: usize = 4;
/// Calls of one history; more follow when all is over.
const CALLS: usize = 100;
/// How long all that is read before and after a run may take.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Below this are keys that are written once.
const MARKS: &str = "marks/";

/// What all clients have sent and received.
#[derive(Default)]
pub(crate) struct Record {
    pub(crate) histories: Vec<Vec<Call>>,
    /// Those that grow.
    open: [usize; HISTORIES],
    /// Sessions by their numbers.
    ids: HashMap<u32, String>,
    /// Keys that were written once, and what became of that.
    pub(crate) marks: BTreeMap<String, Outcome>,
    /// The marks that each agent has in the end.
    pub(crate) found: Vec<Vec<String>>,
    /// When the last request was sent to each agent that the store has answered.
    answered: BTreeMap<SocketAddr, u64>,
    /// Answers that no client can make sense of.
    pub(crate) unclear: Vec<String>,
    /// Requests that were not carried out, by the reason that was given.
    pub(crate) failures: BTreeMap<String, usize>,
}

impl Record {
    /// The history that a client is to go on with.
    fn open(&mut self, place: usize) -> usize {
        if self.histories.get(self.open[place]).is_none_or(|calls| calls.len() >= CALLS) {
            self.open[place] = self.histories.len();
            self.histories.push(Vec::new());
        }
        self.open[place]
    }
}

/// What a client knows of a history's keys.
#[derive(Default)]
struct Known {
    history: usize,
    versions: [Version; KEYS.len()],
    /// To wait with for changes.
    indexes: [u64; KEYS.len()],
    session: Option<u32>,
    /// Its session has got the lock, as far as it knows.
    holds: bool,
}

struct Client<'a> {
    http: SocketAddr,
    draw: Draw,
    clients: &'a Clients,
    /// Which of the histories that grow.
    place: usize,
    known: Known,
}

/// All clients.
#[derive(Default)]
pub(crate) struct Clients {
    record: Mutex<Record>,
    numbers: AtomicU32,
    are_ready: AtomicBool,
    pub(crate) are_over: AtomicBool,
}

fn prefix(history: usize) -> String {
    format!("{history}/")
}

impl Clients {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap()
    }

    /// Waits until the store answers through each agent: they take a while to find each other.
    pub(crate) fn wait_until_ready(&self, thread: &std::thread::JoinHandle<()>) {
        while !self.are_ready.load(Ordering::Relaxed) {
            assert!(!thread.is_finished(), "the clients have failed before the first fault");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Whether the store has answered through each agent since.
    pub(crate) fn are_answered(&self, agents: &[SocketAddr], since: u64) -> bool {
        let answered = &self.record().answered;
        agents.iter().all(|http| answered.get(http).is_some_and(|sent| *sent > since))
    }

    /// What they have noted.
    pub(crate) fn take(&self) -> Record {
        std::mem::take(&mut self.record())
    }

    /// A number for a value or a session.
    fn number(&self) -> u32 {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Has them work until they are over, and then looks at what all agents have.
    #[tokio::main(flavor = "current_thread")]
    pub(crate) async fn run(&'static self, agents: &[SocketAddr], seed: u64) {
        let end = now() + TIMEOUT.as_nanos() as u64;
        for http in agents {
            eventually(*http, "/v1/kv/?keys", end).await;
        }
        self.are_ready.store(true, Ordering::Relaxed);
        let mut tasks = JoinSet::new();
        for (number, http) in (0..HISTORIES).flat_map(|_| agents).enumerate() {
            let (draw, place) = (Draw::new(seed, number as u64), number / agents.len());
            let known = Known { history: usize::MAX, ..Known::default() };
            tasks.spawn(Client { http: *http, draw, clients: self, place, known }.run());
        }
        while !self.are_over.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(50)).await;
            if let Some(ended) = tasks.try_join_next() {
                ended.unwrap();
            }
        }
        tasks.shutdown().await;
        let end = now() + TIMEOUT.as_nanos() as u64;
        for http in agents {
            let histories = self.record().histories.len();
            for history in 0..histories {
                self.read_all(*http, history, end).await;
            }
            let marks = self.marks(*http, end).await;
            self.record().found.push(marks);
        }
    }

    async fn read_all(&self, http: SocketAddr, history: usize, end: u64) {
        let (request, ids) = (Request::ReadAll, HashMap::new());
        let (_, path, _) = requests::written(&request, Way::Plain, &prefix(history), &ids);
        let (answer, sent) = eventually(http, &path, end).await;
        let Ok(Outcome::Answered(answer)) = requests::read(&request, Way::Plain, &answer) else {
            panic!("{answer:?}")
        };
        let (answer, answered) = (Some(answer), Some(now()));
        self.record().histories[history].push(Call { request, sent, reached: true, answer, answered });
    }

    async fn marks(&self, http: SocketAddr, end: u64) -> Vec<String> {
        let (answer, _) = eventually(http, &format!("/v1/kv/{MARKS}?keys"), end).await;
        let keys = if answer.status == 404 { Value::Null } else { answer.json() };
        let keys = keys.as_array().into_iter().flatten();
        keys.filter_map(|key| Some(key.as_str()?.to_owned())).collect()
    }
}

/// Retries a read until it succeeds. Returns the response, and when its request was sent.
///
/// # Panics
/// It has not succeeded by `end`.
async fn eventually(http: SocketAddr, path: &str, end: u64) -> (Response, u64) {
    while now() < end {
        let sent = now();
        let answer = http.get(path).attempt(Duration::from_secs(20)).await;
        if let Some(answer) = answer.ok().filter(|answer| matches!(answer.status, 200 | 404)) {
            return (answer, sent);
        }
        sleep(Duration::from_millis(100)).await;
    }
    panic!("GET {path} at {http} has timed out")
}

#[test]
#[should_panic(expected = "has timed out")]
fn a_final_read_that_times_out_fails_the_test() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(Clients::default().marks(own_addr(), now() + 200_000_000));
}

impl Client<'_> {
    async fn run(mut self) {
        loop {
            // Half of the histories are short, and half long enough for sessions to end by themselves.
            let pause = self.draw.pick(&[0, 20, 100, 300, 600]) * [1, 4][self.place % 2];
            sleep(Duration::from_millis(pause)).await;
            if self.draw.one_in(6) {
                self.mark().await;
                continue;
            }
            let history = self.clients.record().open(self.place);
            if self.known.history != history {
                if let Some(session) = self.known.session {
                    self.call(Request::End(session), Way::Plain).await;
                }
                self.known = Known { history, ..Known::default() };
            }
            let request = self.choose();
            let way = match request {
                Request::Read(key) if self.draw.one_in(4) && self.known.indexes[key] > 0 => {
                    Way::Waiting(self.known.indexes[key])
                }
                _ => self.draw.pick(&[Way::Plain, Way::Other]),
            };
            if let Some(answer) = self.call(request.clone(), way).await {
                self.learn(request, answer);
            }
        }
    }

    /// Writes a key that no other request writes.
    async fn mark(&mut self) {
        let key = format!("{MARKS}{}", self.clients.number());
        // Whatever becomes of this client.
        self.clients.record().marks.insert(key.clone(), Outcome::Unknown);
        let sent = ("PUT", format!("/v1/kv/{key}?cas=0"), String::new());
        let outcome = self.send(&Request::Write(Vec::new()), Way::Plain, sent).await;
        self.clients.record().marks.insert(key, outcome.0);
    }

    fn choose(&mut self) -> Request {
        let Known { versions, session, holds, .. } = self.known;
        let number = self.clients.number();
        let value = if self.draw.one_in(5) { 0 } else { number };
        match (session, self.draw.below(20)) {
            (None, 0..8) => Request::Begin(number),
            (Some(session), 0) => Request::End(self.other_session().unwrap_or(session)),
            (Some(session), 1) => Request::Renew(session),
            (Some(session), 2..8) if holds => Request::Fenced(session, number),
            (Some(session), 8) if holds => Request::Unlock(session, number),
            (Some(session), 2..8) => Request::Lock(session, number),
            (_, 0..14) => Request::Read(self.draw.below(KEYS.len())),
            (_, 14) => Request::ReadAll,
            (_, 15) => Request::Write(vec![(0, value), (1, number)]),
            (_, 16) => Request::Swap(vec![(0, versions[0], number), (1, versions[1], value)]),
            (_, 17) => Request::Write(vec![(self.draw.below(2), value)]),
            _ => {
                let key = self.draw.below(2);
                Request::Swap(vec![(key, versions[key], value)])
            }
        }
    }

    /// The session that had the lock last, whose client does not know that it is about to end.
    fn other_session(&self) -> Option<u32> {
        let record = self.clients.record();
        record.histories[self.known.history].iter().rev().find_map(|call| {
            match (&call.request, &call.answer) {
                (Request::Lock(session, _), Some(Returned::Done(_))) => Some(*session),
                _ => None,
            }
        })
    }

    /// Sends a request, and notes it and its answer. `None`: there is no answer, or the store was not in reach.
    async fn call(&mut self, request: Request, way: Way) -> Option<Returned> {
        let history = self.known.history;
        let (call, written) = {
            let mut record = self.clients.record();
            let written = requests::written(&request, way, &prefix(history), &record.ids);
            let calls = &mut record.histories[history];
            let sent = now();
            if let Request::Begin(session) = request {
                // It may end at any time by itself: when its node fails, for instance.
                let request = Request::End(session);
                calls.push(Call { request, sent, reached: true, answer: None, answered: None });
            }
            calls.push(Call { request: request.clone(), sent, reached: true, answer: None, answered: None });
            (calls.len() - 1, written)
        };
        let (outcome, id) = self.send(&request, way, written).await;
        if let (Request::Begin(session), Some(id)) = (&request, id) {
            self.clients.record().ids.insert(*session, id);
        }
        let call = &mut self.clients.record().histories[history][call];
        match outcome {
            Outcome::Answered(answer) => {
                (call.answer, call.answered) = (Some(answer.clone()), Some(now()));
                Some(answer)
            }
            Outcome::Failed => {
                call.answer = Some(Returned::Failed);
                None
            }
            Outcome::Unknown => None,
        }
    }

    /// The outcome, and the ID in the answer.
    async fn send(
        &mut self,
        request: &Request,
        way: Way,
        (method, path, body): (&str, String, String),
    ) -> (Outcome, Option<String>) {
        let (sent, within) = (now(), Duration::from_secs(self.draw.pick(&[1, 3, 10])));
        let answer = match self.http.request(method, &path).body(&body).attempt(within).await {
            Ok(answer) => answer,
            Err(Unanswered::NotSent) => return (Outcome::Failed, None),
            Err(Unanswered::Lost) => return (Outcome::Unknown, None),
        };
        let mut record = self.clients.record();
        if answer.status >= 500 {
            *record.failures.entry(format!("{} {}", answer.status, answer.text())).or_default() += 1;
        }
        let outcome = requests::read(request, way, &answer).unwrap_or_else(|unclear| {
            record.unclear.push(format!("{method} {path} {body}: {unclear}"));
            Outcome::Unknown
        });
        if matches!(outcome, Outcome::Answered(_)) {
            record.answered.insert(self.http, sent);
        }
        let id = matches!(request, Request::Begin(_)) && answer.status == 200;
        (outcome, id.then(|| answer.json()["ID"].as_str().map(str::to_owned)).flatten())
    }

    fn learn(&mut self, request: Request, answer: Returned) {
        let known = &mut self.known;
        match (request, answer) {
            (Request::Read(key), Returned::Read(found, index)) => {
                known.versions[key] = found;
                known.indexes[key] = index.unwrap_or(known.indexes[key]);
            }
            (Request::ReadAll, Returned::All(found)) => known.versions = found,
            (Request::Begin(session), Returned::Done(_)) => {
                (known.session, known.holds) = (Some(session), false)
            }
            (Request::Renew(_) | Request::Fenced(..), Returned::Refused) => {
                (known.session, known.holds) = (None, false);
            }
            (Request::End(session), _) if known.session == Some(session) => {
                (known.session, known.holds) = (None, false);
            }
            (Request::Lock(..), Returned::Done(_)) => known.holds = true,
            // Its session may have ended.
            (Request::Lock(..), Returned::Refused) if self.draw.one_in(5) => known.session = None,
            (Request::Unlock(..), _) => known.holds = false,
            _ => {}
        }
    }
}
