//! A cluster in which two witnesses keep running, while two other members start, leave and stop at random moments.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use tidings_core::registry::RegistryView;
use tidings_core::{CommandError, Config, Event, MemberEventKind, Seeds, Status};
use tidings_sim::{Purpose, SeededRng};
use tidings_tokio::{Error, Events, Handle, MemberRequest, Notice, Options, mpsc};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use super::calls::Caller;
use super::ms;
use super::trace::Trace;
use crate::turmoil::{builder, config, secs};

pub(super) const WITNESSES: [&str; 2] = ["w0", "w1"];
pub(super) const CHURNING: [&str; 2] = ["a", "b"];
const RUNS: u64 = 4;
const CALLERS: u64 = 3;
const HOUR_MS: u64 = 3_600_000;

/// What the tasks of all members have done.
#[derive(Default)]
pub(super) struct Cluster {
    /// The latest run of each member.
    runs: RefCell<BTreeMap<String, Rc<Run>>>,
    /// The bodies of the requests that got a response while their handler's node was running.
    responded: RefCell<BTreeSet<Bytes>>,
    pub(super) failed_requests: RefCell<BTreeMap<Bytes, Error>>,
    /// The user events that members of the cluster have sent.
    pub(super) sent_events: RefCell<Vec<Bytes>>,
}

/// One run of a member.
pub(super) struct Run {
    pub(super) node: Handle,
    pub(super) cluster: Rc<Cluster>,
    /// The properties under `p/`, according to the calls that have succeeded.
    pub(super) written: RefCell<BTreeMap<String, String>>,
    pub(super) is_over: Cell<bool>,
    /// The node has stopped without a leave, so it may not have passed on what it had.
    has_vanished: Cell<bool>,
    /// All events except those about properties.
    events: RefCell<Vec<Arc<Event>>>,
    /// Requests whose response is delayed.
    held: RefCell<Vec<MemberRequest>>,
}

/// The response to a request. That to a `long` one needs flow control.
pub(super) fn response_to(body: &Bytes) -> Bytes {
    if body.starts_with(b"long") { vec![body.len() as u8; 400_000].into() } else { body.clone() }
}

async fn eventually(what: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            sleep(ms(50)).await;
        }
    };
    timeout(secs(90), wait).await.unwrap_or_else(|_| panic!("it never happened that {what}"));
}

impl Cluster {
    fn witnesses(&self) -> [Rc<Run>; 2] {
        WITNESSES.map(|name| self.runs.borrow()[name].clone())
    }
}

impl Run {
    fn start(cluster: &Rc<Cluster>, mut config: Config, seed: u64, trace: &Trace) -> Rc<Run> {
        let (mut options, (sender, requests)) = (Options::default(), mpsc::channel(1024));
        options.requests = Some(sender);
        // Lower limits let smaller bursts exceed them.
        (config.requests.per_member_max, config.queues.depth_max) = (8, 64);
        config.security.keys = Vec::from_iter(seed.is_multiple_of(4).then(|| vec![7; 16].into()));
        let (node, events) = tidings_tokio::turmoil::spawn_with_events(config, options, seed).unwrap();
        let (written, is_over, has_vanished, seen, held) = Default::default();
        let run = Rc::new(Run {
            node,
            cluster: cluster.clone(),
            written,
            is_over,
            has_vanished,
            events: seen,
            held,
        });
        cluster.runs.borrow_mut().insert(run.node.config().name.clone(), run.clone());
        spawn_local(run.clone().follow(events, trace.child("events")));
        spawn_local(run.clone().serve(requests, trace.child("handler")));
        run
    }

    fn start_callers(self: &Rc<Run>, rng: &SeededRng, trace: &Trace) -> Vec<JoinHandle<()>> {
        (0..CALLERS)
            .map(|task| spawn_local(Caller::new(self.clone(), rng.part(task), trace.child(task)).run()))
            .collect()
    }

    async fn follow(self: Rc<Run>, mut events: Events, trace: Trace) {
        let node = &self.node;
        while let Some(notice) = seen!(trace, events.next().await) {
            let Notice::Event(event) = notice else { continue };
            match &*event {
                Event::Property { .. } => {}
                Event::Query(query) if query.payload.is_empty() => {
                    drop(seen!(trace, node.decline(query.id).await))
                }
                Event::Query(query) => {
                    seen!(trace, node.time_until(query.deadline));
                    let _ = seen!(trace, node.respond(query.id, query.payload.clone()).await);
                }
                _ => self.events.borrow_mut().push(event),
            }
        }
    }

    async fn serve(self: Rc<Run>, mut requests: mpsc::Receiver<MemberRequest>, trace: Trace) {
        while let Some(request) = requests.recv().await {
            let (run, trace) = (self.clone(), trace.clone());
            spawn_local(async move {
                let (kind, _) = trace.see("request", (request.body.slice(..4), &request.from));
                if kind == "deny" {
                    let mut reply = request.reply;
                    let _ = trace.see("withdrawn", timeout(ms(50), used!(trace, reply.withdrawn())).await);
                    return used!(trace, reply.refuse("denied"));
                }
                run.held.borrow_mut().push(request);
                sleep(if kind == "fast" { ms(0) } else { ms(700) }).await;
                let bodies = run.respond_to_all(&trace);
                if run.node.stats().await.is_ok() {
                    run.cluster.responded.borrow_mut().extend(bodies);
                }
            });
        }
    }

    fn respond_to_all(&self, trace: &Trace) -> Vec<Bytes> {
        let respond = |MemberRequest { body, reply, .. }| {
            used!(trace, reply.answer(response_to(&body)));
            body
        };
        self.held.take().into_iter().map(respond).collect()
    }

    fn count_events(&self, counts: impl Fn(&Event) -> bool) -> usize {
        self.events.borrow().iter().filter(|event| counts(event)).count()
    }

    fn joins_of(&self, name: &str) -> usize {
        self.count_events(|it| matches!(it, Event::Members(it) if it.kind == MemberEventKind::Join && it.members[0].name() == name))
    }

    fn has_writes_in(&self, registry: &RegistryView) -> bool {
        let written = self.written.borrow();
        registry
            .list_properties(&self.node.config().name, "p/")
            .eq(written.iter().map(|(key, value)| (&**key, &**value)))
    }

    /// Stops the node in one of several ways. After a leave, returns the peers and what they had when the call returned.
    async fn end(&self, rng: &mut SeededRng, trace: &Trace) -> Option<Vec<(Rc<Run>, Arc<RegistryView>)>> {
        let (node, way) = (&self.node, rng.index(5));
        let result = match way {
            0 | 1 => seen!(trace, node.leave_and_shutdown().await),
            2 => seen!(trace, node.leave().await),
            3 => seen!(trace, node.announce_restart().await),
            _ => Ok(()),
        };
        let mut peers = self.cluster.runs.borrow().clone();
        peers.remove(&node.config().name);
        // A node that leaves before it has joined may hear only of the other churning member, which can stop at any time.
        let knows_no_witness =
            node.view().len() == 2 && WITNESSES.iter().all(|it| node.view().get(it).is_none());
        if !(knows_no_witness && matches!(result, Err(Error::Command(CommandError::LeaveUnconfirmed)))) {
            result.unwrap();
        }
        let registries =
            (way <= 2).then(|| peers.values().map(|peer| (peer.clone(), peer.node.registry())).collect());
        if way >= 2 {
            sleep(rng.between(ms(0), ms(300))).await;
            self.cluster.responded.borrow_mut().extend(self.respond_to_all(trace));
        }
        seen!(trace, node.shutdown().await).unwrap();
        self.has_vanished.set(way > 2);
        registries
    }
}

/// Waits until the witness has seen this run, and checks its reports. `known` is the generation that it had before.
async fn check_restart(run: &Run, witness: &Run, known: Option<u64>, marker: &str) {
    let name = &*run.node.config().name;
    eventually("a witness sees the new run", || {
        witness.node.property(name, "run").as_deref() == Some(marker)
            && witness.node.generation(name) == run.node.generation(name)
    })
    .await;
    // The witness's task has yet to read the event.
    sleep(ms(50)).await;
    let current = run.node.generation(name);
    let reports = witness.count_events(|event| {
        matches!(event, Event::Restarted { member, generation, .. } if **member == *name && Some(*generation) == current)
    });
    assert!(
        known.is_none() || current > known && reports == 1,
        "{name}: {known:?} to {current:?}, {reports} reports"
    );
}

async fn churn(cluster: Rc<Cluster>, name: &str, seed: u64, rng: SeededRng, trace: Trace) -> turmoil::Result {
    sleep(secs(1)).await;
    let (witnesses, mut last) = (cluster.witnesses(), config(name));
    for number in 0..RUNS {
        let (mut rng, trace) = (rng.part(number), trace.child(number));
        let now = witnesses[0].node.config().registry.generation + turmoil::elapsed().as_millis() as u64;
        let mut config = config(name);
        match rng.index(4) {
            0 if last.registry.has_assigned_generation() => config = last,
            1 => config.registry.generation = now - HOUR_MS,
            2 => config.registry.generation = now + 24 * HOUR_MS,
            _ => {}
        }
        let before = witnesses.each_ref().map(|it| (it.node.generation(name), it.joins_of(name)));
        let run = Run::start(&cluster, config, seed, &trace);
        let (node, callers) = (&run.node, run.start_callers(&rng, &trace));
        node.set_property("run", &trace.task).await?;
        node.seek(Seeds::new(WITNESSES, secs(1))).await?;
        if rng.chance(0.4) {
            sleep(rng.between(ms(0), ms(200))).await;
        } else {
            for (witness, (known, _)) in witnesses.iter().zip(before) {
                check_restart(&run, witness, known, &trace.task).await;
            }
            sleep(rng.between(ms(0), secs(2))).await;
        }
        if rng.chance(0.3) {
            Caller::new(run.clone(), rng.part(CALLERS), trace.child("last")).write_burst().await;
        }
        let had_peers = node.view().len() > 1;
        let at_return = run.end(&mut rng, &trace).await;
        sleep(rng.between(ms(0), ms(400))).await;
        run.is_over.set(true);
        join_all(callers).await.into_iter().collect::<Result<(), _>>()?;
        last = Config::clone(node.config());

        let Some(at_return) = at_return else { continue };
        if had_peers || witnesses.iter().zip(before).any(|(it, (_, joins))| it.joins_of(name) > joins) {
            let holders: Vec<_> = at_return.iter().filter(|(_, had)| run.has_writes_in(had)).collect();
            assert!(!holders.is_empty(), "{} has left, and lost writes", trace.task);
            for witness in witnesses.iter().map(|it| &it.node) {
                let has_left = || witness.view().get(name).is_some_and(|it| it.status() == Status::Left);
                eventually(&format!("{} is listed as left", trace.task), has_left).await;
                eventually(&format!("all have the writes of {}", trace.task), || {
                    run.has_writes_in(&witness.registry())
                        || holders.iter().all(|(it, _)| it.has_vanished.get())
                })
                .await;
            }
        }
    }
    Ok(())
}

async fn check_at_end(cluster: Rc<Cluster>) -> turmoil::Result {
    let witnesses = cluster.witnesses();
    witnesses.iter().for_each(|witness| witness.is_over.set(true));
    // Longer than any TTL.
    sleep(secs(5)).await;
    for witness in &witnesses {
        for member in WITNESSES.into_iter().chain(CHURNING) {
            assert_eq!(witness.node.list_properties(member, "ttl/"), []);
        }
        eventually("the witnesses agree", || {
            witnesses.iter().all(|it| it.has_writes_in(&witness.node.registry()))
        })
        .await;
        let sent = cluster.sent_events.borrow().clone();
        for payload in sent {
            let count = || witness.count_events(|it| matches!(it, Event::User(it) if it.payload == payload));
            eventually(&format!("{payload:?} arrives once"), || count() == 1).await;
        }
    }
    for (body, error) in cluster.failed_requests.borrow().iter() {
        assert!(!cluster.responded.borrow().contains(body), "the response to {body:?} was not sent: {error}");
    }
    Ok(())
}

pub(super) fn run(seed: u64, trace: &Trace) {
    let (cluster, rng) = (Rc::new(Cluster::default()), SeededRng::of(seed, Purpose::Work, 0));
    let mut sim = builder(seed).tcp_capacity(4096).udp_capacity(4096).build();
    for (name, part) in WITNESSES.into_iter().zip(0..) {
        let (cluster, rng, trace) = (cluster.clone(), rng.part(part), trace.child(name));
        sim.host(name, move || {
            let (cluster, rng, trace) = (cluster.clone(), rng.clone(), trace.clone());
            async move {
                let run = Run::start(&cluster, config(name), seed, &trace);
                run.node.set_property("witness", "").await?;
                run.node.seek(Seeds::new(WITNESSES, secs(1))).await?;
                futures_util::future::try_join_all(run.start_callers(&rng, &trace)).await?;
                Err(run.node.ended().await.into())
            }
        });
    }
    for (name, part) in CHURNING.into_iter().zip(2..) {
        sim.client(name, churn(cluster.clone(), name, seed, rng.part(part), trace.child(name)));
    }
    sim.run().unwrap();
    sim.client("checker", check_at_end(cluster.clone()));
    sim.run().unwrap();
    // The runs refer to the cluster.
    cluster.runs.take();
}
