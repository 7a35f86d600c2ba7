//! What happens to registrations, watches and leaders while something happens to the store.

use std::collections::BTreeSet;

use tidings_client::discovery::{Discovery, Error, RegistrationStatus, ServiceHandle, Watch};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Place, SHORT, TIMEOUT, Trouble, next, service, until};

/// The view of a program that applies every event.
struct Listener {
    watch: Watch,
    there: BTreeSet<String>,
    is_current: bool,
}

impl Listener {
    fn new(discovery: &Discovery, service: &str) -> Listener {
        Listener { watch: discovery.watch(service), there: BTreeSet::new(), is_current: false }
    }

    /// Listens until it knows of one instance, and that this is all.
    async fn knows(&mut self, id: &str) {
        while !self.is_current || !self.there.iter().eq([id]) {
            let event = next(&mut self.watch).await;
            self.is_current = event == "current" || self.is_current && event != "stale";
            match event.split_at(1) {
                ("+", id) => drop(self.there.insert(id.to_owned())),
                ("-", id) => assert!(self.there.remove(id), "{id} goes that never came"),
                _ => {}
            }
        }
    }
}

/// Waits until a service is there again, for its program and for all others.
async fn is_back(place: &impl Place, registered: &ServiceHandle, listener: &mut Listener) {
    let id = &registered.instance().id;
    let up = registered.link().wait_for(|link| matches!(link, RegistrationStatus::Up)).await.map(drop);
    up.unwrap();
    let observer = place.discovery();
    let is_listed = async || observer.list(&**id).await.is_ok_and(|view| view.get(id).is_some());
    until(&format!("{id} is listed again"), is_listed).await;
    listener.knows(id).await;
}

async fn suffer<P: Place>(mut place: P, trouble: Trouble) -> (P, bool) {
    // It blocks until a server has started, and others have to go on meanwhile.
    let suffered = tokio::task::spawn_blocking(move || {
        let is_done = place.suffer(trouble);
        (place, is_done)
    });
    suffered.await.unwrap()
}

/// One thing after the other is done to the store.
pub(crate) async fn all(place: impl Place) {
    let (sender, mut disconnects) = unbounded_channel();
    let callback = |who: &'static str| {
        let sender = sender.clone();
        move |_: &Error| sender.send(who).unwrap_or_default()
    };
    let early = service("early", SHORT).on_disconnect(callback("service"));
    let early = place.discovery().register(early).unwrap();
    let mut listener = Listener::new(&place.discovery(), "early");
    is_back(&place, &early, &mut listener).await;

    let (place, is_done) = suffer(place, Trouble::Stop).await;
    if is_done {
        sleep(SHORT).await;
    }
    let (place, _) = suffer(place, Trouble::GoOn).await;
    is_back(&place, &early, &mut listener).await;
    if is_done {
        // A store that has just resumed can still list a registration that it is about to expire. The checks after the
        // kill below need one that has outlived a TTL since the pause.
        sleep(SHORT).await;
    }

    while disconnects.try_recv().is_ok() {}
    let leadership = match place.seat_ttl() {
        Some(ttl) => {
            let election = place.discovery().election("early").ttl(ttl).on_disconnect(callback("leader"));
            Some(election.lead().await.unwrap())
        }
        None => None,
    };
    is_back(&place, &early, &mut listener).await;
    let (place, is_done) = suffer(place, Trouble::Kill).await;
    if !is_done {
        return;
    }
    let long_after = Instant::now() + SHORT * 5;
    // A client that starts now is no worse off than the earlier ones.
    let late = place.discovery().register(service("late", SHORT)).unwrap();
    let mut late_listener = Listener::new(&place.discovery(), "late");
    let error = place.discovery().list("late").await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error}");
    if let Some(leadership) = leadership {
        timeout(TIMEOUT, leadership.lost()).await.expect("a leader without a store stops by itself");
    }
    sleep_until(long_after).await;
    assert!(matches!(*early.link().borrow(), RegistrationStatus::Gone(_)), "{early:?}");
    assert!(!matches!(*late.link().borrow(), RegistrationStatus::Up), "{late:?}");
    let disconnected: BTreeSet<&str> = std::iter::from_fn(|| disconnects.try_recv().ok()).collect();
    assert_eq!(disconnected, BTreeSet::from(["leader", "service"]));
    let view = listener.watch.view();
    assert!(view.available().len() == 1 && view.stale_since().is_some(), "{view:?}");
    let (place, _) = suffer(place, Trouble::Start).await;
    is_back(&place, &early, &mut listener).await;
    is_back(&place, &late, &mut late_listener).await;

    let (place, _) = suffer(place, Trouble::Kill).await;
    let (place, _) = suffer(place, Trouble::StartEmpty).await;
    is_back(&place, &early, &mut listener).await;
    is_back(&place, &late, &mut late_listener).await;
    drop((early, late));
    let observer = place.discovery();
    let is_removed = async |name| observer.list(name).await.is_ok_and(|view| view.available().is_empty());
    until("both are gone", async || is_removed("early").await && is_removed("late").await).await;
}
