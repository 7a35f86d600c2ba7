//! What every store has to show. Rows of one store go side by side, except for those that trouble it.

mod elections;
mod processes;
mod settings;
mod troubles;

use std::time::Duration;

use tidings_client::discovery::{
    Discovery, Error, Event, Query, Registration, RegistrationStatus, ServiceHandle, Watch,
};
use tokio::time::{Instant, sleep, timeout};

use crate::support::wait::poll_within_async;

/// The longest anything is awaited.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Of registrations that are to be forgotten soon, and not because the machine was busy.
const SHORT: Duration = Duration::from_secs(4);
/// TTL of registrations that must not expire during a test.
const LONG: Duration = Duration::from_secs(600);

/// A store of one's own to try.
pub(crate) trait Place: Send + 'static {
    /// The store as one more program has it, with connections of its own.
    fn discovery(&self) -> Discovery;

    /// What [`Discovery::open`] takes in another process. `None`: it is unreachable from there.
    fn url(&self) -> Option<String> {
        None
    }

    /// The TTL of a seat that is to be free soon after its leader has died. `None`: it holds no elections.
    fn seat_ttl(&self) -> Option<Duration> {
        Some(Duration::from_secs(6))
    }

    /// Whether an instance turns critical when its TTL expires, instead of being removed at once.
    fn keeps_critical_instances(&self) -> bool {
        false
    }

    /// Does this to the store, and returns when that is done. It may block. `false`: it cannot be done to this one.
    fn suffer(&mut self, trouble: Trouble) -> bool;
}

/// What happens to stores.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Trouble {
    /// It stands still, and its connections stay, as after SIGSTOP.
    Stop,
    /// It goes on, as after SIGCONT.
    GoOn,
    /// It stops at once, as after `kill -9`. Connections are refused.
    Kill,
    /// It is started again at the same address, with what it had written down.
    Start,
    /// It is started again at the same address, and knows nothing.
    StartEmpty,
}

/// All that a store has to show.
pub(crate) async fn all(place: impl Place) {
    quiet(&place).await;
    troubles::all(place).await;
}

/// What needs a store that works, side by side.
pub(crate) async fn quiet(place: &impl Place) {
    tokio::join!(
        a_service_stays_without_further_calls(place),
        the_data_of_a_service_arrives(place),
        a_change_is_one_event_and_leaving_is_another(place),
        an_instance_that_no_longer_matches_is_removed(place),
        the_oldest_comes_first(place),
        calls_are_shared_by_weight(place),
        a_waiting_client_is_notified(place),
        the_last_registration_has_the_id(place),
        processes::one_that_is_killed_is_forgotten(place),
        processes::one_that_stood_still_is_back(place),
        settings::the_next_heartbeat_reports_a_replacement(place),
        settings::a_critical_instance_is_removed_after_its_timeout(place),
        elections::candidates_take_turns(place),
        elections::observers_read_the_leader_as_an_instance(place),
        elections::a_killed_leader_is_followed(place),
        elections::a_leader_that_stood_still_has_lost(place),
    );
    // These leave no time for others.
    a_thousand_come_and_go_past_a_reader_that_never_reads(place).await;
}

/// A service with its name as the ID.
fn service(name: &str, ttl: Duration) -> Registration {
    Registration::new(name, 80).host("h").id(name).ttl(ttl)
}

/// Runs a program on its own runtime, then stops all its tasks as a crash would. A registration that the program
/// returns is not deregistered.
pub(crate) async fn crash_after<T: Send + 'static>(program: impl AsyncFnOnce() -> T + Send + 'static) -> T {
    let run =
        || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(program());
    tokio::task::spawn_blocking(run).await.unwrap()
}

/// Waits until something is so.
async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    poll_within_async(TIMEOUT, async || is_so().await.then_some(()).ok_or_else(|| what.to_owned())).await;
}

/// Retries if a busy machine has no answer in time.
async fn patiently<T>(mut send: impl AsyncFnMut() -> Result<T, Error>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        match send().await {
            Err(Error::Unreachable { .. }) if Instant::now() < end => sleep(Duration::from_millis(100)).await,
            answer => return answer.unwrap(),
        }
    }
}

async fn next_event(watch: &mut Watch) -> Event {
    timeout(TIMEOUT, watch.next()).await.expect("an event arrives").expect("it goes on").unwrap()
}

/// An event as `+ID`, `-ID`, `current` or `stale`.
fn summarize(event: Event) -> String {
    match event {
        Event::Up(instance) => format!("+{}", instance.id),
        Event::Down(instance) => format!("-{}", instance.id),
        Event::Current => "current".to_owned(),
        Event::Stale(error) => {
            println!("a watch is stale: {error}");
            "stale".to_owned()
        }
        other => format!("{other:?}"),
    }
}

async fn next(watch: &mut Watch) -> String {
    summarize(next_event(watch).await)
}

/// The first event of a new watch. Its first read also has to connect, and may time out on a busy machine.
async fn first(watch: &mut Watch) -> String {
    let is_timeout =
        |text: String| ["timed out", "no response within", "in time"].iter().any(|it| text.contains(it));
    match next_event(watch).await {
        Event::Stale(error) if is_timeout(error.to_string()) => next(watch).await,
        event => summarize(event),
    }
}

pub(crate) async fn a_service_stays_without_further_calls(place: &impl Place) {
    let ttl = Duration::from_secs(10);
    let kept = place.discovery().register(service("kept", ttl)).unwrap();
    kept.accepted().await.unwrap();
    let mut watch = place.discovery().watch("kept");
    assert_eq!(first(&mut watch).await, "+kept");
    assert_eq!(next(&mut watch).await, "current");
    sleep(ttl * 3).await;
    let observer = place.discovery();
    assert_eq!(patiently(async || observer.list("kept").await).await.available().len(), 1);
    assert!(timeout(Duration::from_millis(1), watch.next()).await.is_err(), "nothing has happened");
    assert!(matches!(*kept.link().borrow(), RegistrationStatus::Up));
}

pub(crate) async fn the_data_of_a_service_arrives(place: &impl Place) {
    let (one, other) = (place.discovery(), place.discovery());
    assert_eq!(patiently(async || one.list("said").await).await.available(), [], "none is no error");
    let registration = service("said", LONG)
        .attribute("size", "größer als 30 °")
        .attribute("a", "\"{}\"")
        .tag("blau")
        .tag("b=c");
    let registration = one.register(registration).unwrap();
    let random = one.register(Registration::new("said", 81).ttl(LONG)).unwrap();
    registration.accepted().await.unwrap();
    random.accepted().await.unwrap();
    let view = patiently(async || other.list("said").await).await;
    assert_eq!(view.available().len(), 2);
    let found = view.get("said").unwrap();
    assert_eq!((found.addr(), &*found.tags), ("h:80".to_owned(), &["blau".to_owned(), "b=c".to_owned()][..]));
    assert_eq!(found.attributes, registration.instance().attributes);
    let found = view.get(&random.instance().id).unwrap();
    assert!(found.id.len() == 36 && !found.host.is_empty() && found.port == 81, "{found:?}");
    assert!(patiently(async || other.services().await).await.contains(&"said".to_owned()));
    let local = patiently(async || one.local().await).await;
    assert!(local.iter().any(|instance| instance.id == "said"), "{local:?}");
    let blue = patiently(async || {
        other.list(Query::from("said").tag("blau").attribute("size", "größer als 30 °")).await
    })
    .await;
    assert_eq!(blue.available().len(), 1);
    let error = other.list("a/b").await.unwrap_err();
    assert!(matches!(error, Error::Invalid(_)), "{error}");
    registration.leave().await.unwrap();
    random.leave().await.unwrap();
}

pub(crate) async fn a_change_is_one_event_and_leaving_is_another(place: &impl Place) {
    let mut watch = place.discovery().watch("changing");
    assert_eq!(first(&mut watch).await, "current", "a watch may start first");
    let changing = place.discovery().register(service("changing", LONG)).unwrap();
    assert_eq!(next(&mut watch).await, "+changing");
    changing.replace(service("changing", LONG).attribute("version", "2")).unwrap();
    assert_eq!(next(&mut watch).await, "+changing");
    assert_eq!(watch.view().select(&[("version", "2")]).available().len(), 1);
    changing.leave().await.unwrap();
    assert_eq!(next(&mut watch).await, "-changing");
    assert_eq!(watch.view().offline().len(), 1);
}

pub(crate) async fn an_instance_that_no_longer_matches_is_removed(place: &impl Place) {
    let blue = || service("filtered", LONG).tag("blue").attribute("zone", "a");
    let filtered = place.discovery().register(blue()).unwrap();
    let mut all = place.discovery().watch("filtered");
    let mut some = place.discovery().watch(Query::from("filtered").tag("blue").attribute("zone", "a"));
    for watch in [&mut all, &mut some] {
        watch.wait_for_instances(1, TIMEOUT).await.unwrap();
        while next(watch).await != "current" {}
    }
    filtered.replace(service("filtered", LONG).tag("blue").attribute("zone", "b")).unwrap();
    assert_eq!((next(&mut all).await, next(&mut some).await), ("+filtered".into(), "-filtered".into()));
    filtered.replace(blue()).unwrap();
    assert_eq!((next(&mut all).await, next(&mut some).await), ("+filtered".into(), "+filtered".into()));
    filtered.leave().await.unwrap();
    assert_eq!((next(&mut all).await, next(&mut some).await), ("-filtered".into(), "-filtered".into()));
    assert_eq!(some.view().offline()[0].attributes["zone"], "a");
}

pub(crate) async fn the_oldest_comes_first(place: &impl Place) {
    let discovery = place.discovery();
    let one = |id: &str| discovery.register(service("aged", LONG).id(id)).unwrap();
    let mut aged = Vec::new();
    for id in ["z", "m", "a"] {
        aged.push(one(id));
        aged.last().unwrap().accepted().await.unwrap();
    }
    // Those that come at the same time are all there, too.
    aged.extend(["x", "y"].map(one));
    let mut watch = place.discovery().watch("aged");
    let view = watch.wait_for_instances(5, TIMEOUT).await.unwrap();
    let ids: Vec<&str> = view.available().iter().map(|instance| &*instance.id).collect();
    assert_eq!(ids[..3], ["z", "m", "a"], "{ids:?}");
    assert_eq!(view.oldest().unwrap().id, "z");
    aged.remove(0).leave().await.unwrap();
    until("the next one is the oldest", async || watch.view().oldest().unwrap().id == "m").await;
}

async fn calls_are_shared_by_weight(place: &impl Place) {
    let discovery = place.discovery();
    let large = discovery.register(service("weighted", LONG).id("large").weights(3, 0));
    if place.url().is_some_and(|url| url.contains("layout=curator")) {
        return assert!(large.unwrap_err().to_string().contains("which layout=curator cannot store"));
    }
    let _large = large.unwrap();
    let _small = discovery.register(service("weighted", LONG).id("small")).unwrap();
    let mut watch = place.discovery().watch("weighted");
    let weights = watch.wait_for_instances(2, TIMEOUT).await.unwrap().get("large").unwrap().weights;
    assert_eq!((weights.passing, weights.warning), (3, 0));
    let picker = watch.picker();
    assert_eq!((0..40).filter(|_| picker.pick().unwrap().0.id == "large").count(), 30);
}

pub(crate) async fn a_waiting_client_is_notified(place: &impl Place) {
    let discovery = place.discovery();
    let error = discovery.watch("awaited").wait_for_instances(1, Duration::from_secs(1)).await.unwrap_err();
    assert_eq!(error.to_string(), "wait timeout exceeded: no instance of \"awaited\" within 1 s");
    let before = patiently(async || discovery.list("awaited").await).await;
    let (after, awaited) = tokio::join!(timeout(TIMEOUT, discovery.wait_for_change(&before)), async {
        sleep(Duration::from_secs(1)).await;
        place.discovery().register(service("awaited", LONG)).unwrap()
    });
    assert_eq!(after.unwrap().unwrap().available()[0].id, "awaited");
    awaited.leave().await.unwrap();
}

/// Waits until a registration knows that another one has its ID.
async fn replaced(registered: &ServiceHandle) {
    let is_replaced = |link: &RegistrationStatus| matches!(link, RegistrationStatus::Doubtful(error) | RegistrationStatus::Gone(error) if **error == Error::Replaced);
    timeout(TIMEOUT, registered.link().wait_for(is_replaced)).await.expect("it is told").unwrap();
}

pub(crate) async fn the_last_registration_has_the_id(place: &impl Place) {
    let ttl = Duration::from_secs(9);
    let web = |port| Registration::new("same", port).host("h").id("same").ttl(ttl);
    let (program, next) = (place.discovery(), place.discovery());
    let mut watch = place.discovery().watch("same");
    let first = program.register(web(1)).unwrap();
    first.accepted().await.unwrap();
    let port = |watch: &Watch| watch.view().get("same").map(|instance| instance.port);
    until("the first is there", async || port(&watch) == Some(1)).await;
    while timeout(Duration::from_millis(100), watch.next()).await.is_ok() {}
    let second = next.register(web(2)).unwrap();
    second.accepted().await.unwrap();
    assert_eq!(next_up(&mut watch).await, 2);
    replaced(&first).await;
    // Even if its own data changes, it does not take the ID back.
    first.replace(web(1).attribute("version", "2")).unwrap();
    assert!(timeout(ttl * 2, next_up(&mut watch)).await.is_err(), "they take the ID from each other");
    // Ending a registration does not remove the newer one, even within one program.
    let third = next.register(web(3)).unwrap();
    assert_eq!(next_up(&mut watch).await, 3);
    second.leave().await.unwrap();
    assert!(timeout(ttl, next_up(&mut watch)).await.is_err(), "it is as it was");
    assert_eq!(port(&watch), Some(3));
    third.leave().await.unwrap();
    until("the first is back", async || port(&watch) == Some(1)).await;
    first.leave().await.unwrap();
    until("none is left", async || port(&watch).is_none()).await;
}

/// The port of the next instance that comes or changes.
async fn next_up(watch: &mut Watch) -> u16 {
    loop {
        if let Event::Up(instance) = watch.next().await.unwrap().unwrap() {
            return instance.port;
        }
    }
}

pub(crate) async fn a_thousand_come_and_go_past_a_reader_that_never_reads(place: &impl Place) {
    let discovery = place.discovery();
    let (mut reader, mut deaf) = (place.discovery().watch("many"), place.discovery().watch("many"));
    let one = |n| discovery.register(service("many", LONG).id(format!("m{n}"))).unwrap();
    let many: Vec<_> = (0..1000).map(one).collect();
    // The time for all of them depends on the other tests' load, so each hundred has its own timeout.
    for count in (100..=1000).step_by(100) {
        reader.wait_for_instances(count, TIMEOUT).await.unwrap();
    }
    assert_eq!(reader.view().available().len(), 1000);
    until("who does not read sees them, too", async || deaf.view().available().len() == 1000).await;
    // A registration whose only write has timed out is visible too, but is left to its TTL when it is dropped.
    for registration in &many {
        timeout(TIMEOUT, registration.accepted()).await.unwrap().unwrap();
    }
    drop(many);
    for count in (0..1000).step_by(100).rev() {
        until(&format!("at most {count} are left"), async || reader.view().available().len() <= count).await;
    }
    until("for all", async || deaf.view().available().is_empty()).await;
    // Only the current state is reported.
    assert_eq!(next(&mut deaf).await, "current");
}
