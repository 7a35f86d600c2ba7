//! Tasks that call random methods of the discovery client, on the in-memory store and on an embedded member.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join, try_join_all};
use tidings_client::discovery::store::member::Member;
use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::{Discovery, Event, Registration, ServiceHandle, View};
use tidings_sim::{Purpose, SeededRng};
use tidings_tokio::Options;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

use super::ms;
use super::trace::Trace;
use crate::turmoil::{builder, config, secs};

const TASKS: u64 = 6;
const TIME: Duration = secs(20);

struct Shared {
    discovery: Discovery,
    /// A registration whose status all tasks follow.
    common: ServiceHandle,
    /// Whether the store may lose what it has confirmed, or be away for longer than a TTL.
    has_faults: bool,
    loses_data: bool,
    is_led: Cell<bool>,
    last_token: Cell<u64>,
}

fn ids(view: &View) -> BTreeSet<String> {
    view.available().iter().map(|it| it.id.clone()).collect()
}

fn web(port: u16) -> Registration {
    Registration::new("web", port).host("10.0.0.1").ttl(secs(3))
}

async fn register(shared: &Shared, time: Duration, trace: &Trace) {
    let discovery = &shared.discovery;
    let service = used!(trace, discovery.register(web(80))).unwrap();
    let id = seen!(trace, service.instance()).id.clone();
    let is_listed = async || {
        trace
            .see("list", used!(trace, discovery.list("web")).await.map(|it| ids(&it)))
            .map(|it| it.contains(&id))
    };
    if seen!(trace, service.accepted().await).is_ok() {
        assert!(is_listed().await == Ok(true) || shared.has_faults, "{id} was accepted, but is not listed");
    }
    seen!(trace, service.replace(web(81))).unwrap();
    let _ = seen!(trace, discovery.services().await);
    let _ = seen!(trace, discovery.local().await);
    sleep(time).await;
    if seen!(trace, service.leave().await).is_ok() {
        assert!(is_listed().await == Ok(false) || shared.has_faults, "{id} has left, but is listed");
    }
}

async fn watch(shared: &Shared, rng: &mut SeededRng, trace: &Trace) {
    let (discovery, common) = (&shared.discovery, &shared.common);
    let mut watch = used!(trace, discovery.watch("web"));
    match rng.index(5) {
        0 => {
            let Ok(view) = used!(trace, watch.wait_for_instances(2, secs(2))).await else { return };
            assert!(trace.see("instances", ids(&view)).len() >= 2);
            let _ =
                trace.see("change", used!(trace, discovery.wait_for_change(&view)).await.map(|it| ids(&it)));
        }
        1 => {
            let mut endpoints = used!(trace, watch.endpoints(|instance, _| instance.addr()));
            while trace.see("endpoint", endpoints.next().await).is_some() {}
        }
        2 => {
            let mut link = used!(trace, common.link());
            while link.changed().await.is_ok() {
                trace.see("link", &*link.borrow());
            }
        }
        _ => {
            let (picker, mut up) = (used!(trace, watch.picker()), BTreeSet::new());
            while let Some(Ok(event)) = seen!(trace, watch.next().await) {
                let available = ids(&used!(trace, watch.view()));
                match event {
                    Event::Up(instance) => drop(up.insert(instance.id.clone())),
                    Event::Down(instance) => assert!(up.remove(&instance.id)),
                    Event::Current => assert_eq!(up, available),
                    _ => {}
                }
                if let Some((instance, report)) = seen!(trace, picker.pick()) {
                    assert!(available.contains(&instance.id));
                    if rng.chance(0.5) {
                        used!(trace, report.failed())
                    } else {
                        used!(trace, report.succeeded())
                    }
                }
            }
        }
    }
}

async fn lead(shared: &Shared, rng: &mut SeededRng, time: Duration, trace: &Trace) {
    let discovery = &shared.discovery;
    let election = used!(trace, discovery.election("job"));
    let election = used!(trace, election.ttl(secs(3)));
    let (mut leaders, mut errors) = (used!(trace, election.observe()), used!(trace, election.last_error()));
    let observe = async {
        while seen!(trace, leaders.next().await).is_some() {
            seen!(trace, leaders.current());
            trace.see("error", &*errors.borrow_and_update());
        }
    };
    // The callback would run on another thread, so it is not part of the election.
    let with_callback = election.clone();
    drop(used!(trace, with_callback.on_disconnect(|_| ())));
    let campaign = async {
        let led = if rng.chance(0.5) {
            let election = used!(trace, election.proposal(trace.task.clone()));
            timeout(time, used!(trace, election.lead())).await.ok().transpose()
        } else {
            let election = used!(trace, election.address("10.0.0.1", 80));
            let election = used!(trace, election.attribute("task", &trace.task));
            used!(trace, election.lead_unless(sleep(time))).await
        };
        let Ok(Some(leadership)) = trace.see("lead", led) else { return };
        let (token, now) = (seen!(trace, leadership.token()), Instant::now().into_std());
        let (valid, end) = trace.see(
            "deadlines",
            (used!(trace, leadership.valid_until()) - now, used!(trace, leadership.end_by()) - now),
        );
        assert!(valid <= end);
        let is_exclusive = !shared.is_led.replace(true) && shared.last_token.replace(token) < token;
        assert!(is_exclusive || shared.loses_data, "there are two leaders");
        let (_, lost) = join(
            async { seen!(trace, leadership.run(sleep(time)).await) },
            timeout(time, used!(trace, leadership.lost())),
        )
        .await;
        assert!(lost.is_err() || shared.has_faults);
        shared.is_led.set(false);
        let _ = seen!(trace, leadership.resign().await);
    };
    let _ = join(timeout(time, observe), campaign).await;
}

async fn call(shared: Rc<Shared>, mut rng: SeededRng, trace: Trace) {
    while turmoil::elapsed() < TIME {
        // Coarse times make tasks wake up together.
        let time = ms(100 * rng.below(30));
        match rng.index(4) {
            0 => register(&shared, time, &trace).await,
            1 => lead(&shared, &mut rng, time, &trace).await,
            _ => drop(timeout(time, watch(&shared, &mut rng, &trace)).await),
        }
        sleep(ms(100)).await;
    }
}

async fn disturb(store: Memory, loses_data: bool, mut rng: SeededRng, trace: Trace) {
    let mut faults = [0, 1, 2, 3, 4, 5];
    rng.shuffle(&mut faults);
    for fault in faults {
        sleep(rng.between(ms(500), secs(2))).await;
        match fault {
            0 => used!(trace, store.cut()),
            1 => used!(trace, store.hang()),
            2 => used!(trace, store.refuse("no")),
            3 if loses_data => used!(trace, store.expire()),
            4 if loses_data => used!(trace, store.forget()),
            _ => used!(trace, store.slow(ms(rng.below(100)))),
        }
        sleep(rng.between(ms(0), secs(4))).await;
        used!(trace, store.heal());
    }
}

pub(super) fn run(seed: u64, trace: &Trace) {
    let (mut sim, rng, trace) = (builder(seed).build(), SeededRng::of(seed, Purpose::Work, 0), trace.clone());
    sim.client("program", async move {
        let (store, has_faults, loses_data) = (Memory::new(), seed % 4 >= 2, seed % 4 == 3);
        let discovery = if seed.is_multiple_of(4) {
            let mut config = config("program");
            config.registry.enabled = true;
            Discovery::with_store(Member::new(tidings_tokio::turmoil::spawn(
                config,
                Options::default(),
                seed,
            )?))
        } else {
            Discovery::with_store(store.clone())
        };
        if has_faults {
            spawn_local(disturb(store, loses_data, rng.part(TASKS), trace.clone()));
        }
        let (common, (is_led, last_token)) = (discovery.register(web(1))?, Default::default());
        let shared = Rc::new(Shared { discovery, common, has_faults, loses_data, is_led, last_token });
        try_join_all(
            (0..TASKS).map(|task| spawn_local(call(shared.clone(), rng.part(task), trace.child(task)))),
        )
        .await?;
        Ok(())
    });
    sim.run().unwrap();
}
