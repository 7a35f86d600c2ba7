//! Registrations, watches and elections over a store that fails as stores do, in virtual time.
#![cfg(feature = "discovery")]

use std::time::Duration;

use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::store::{Boxed, Lease, Store, Version};
use tidings_client::discovery::{
    Discovery, Error, Event, Health, Instance, Query, Registration, RegistrationStatus, Watch,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

fn web(id: &str) -> Registration {
    Registration::new("web", 80).host("h").id(id)
}

/// The pending events of a watch, in one line.
async fn drain(watch: &mut Watch) -> String {
    let mut drain = Vec::new();
    while let Ok(event) = tokio::time::timeout(secs(1), watch.next()).await {
        drain.push(match event {
            Some(Ok(Event::Up(instance))) => format!("+{}", instance.id),
            Some(Ok(Event::Down(instance))) => format!("-{}", instance.id),
            Some(Ok(Event::Current)) => "current".to_owned(),
            Some(Ok(Event::Stale(_))) => "stale".to_owned(),
            Some(Ok(other)) => format!("{other:?}"),
            Some(Err(error)) => format!("{error}"),
            None => {
                drain.push("end".to_owned());
                break;
            }
        });
    }
    drain.join(" ")
}

#[tokio::test(start_paused = true)]
async fn a_service_is_there_for_as_long_as_it_is_kept() {
    let store = Memory::new();
    let discovery = Discovery::with_store(store.clone());
    let mut watch = discovery.watch("web");
    assert_eq!(drain(&mut watch).await, "current");
    let (a, b) = (discovery.register(web("a")).unwrap(), discovery.register(web("b")).unwrap());
    a.accepted().await.unwrap();
    assert_eq!(drain(&mut watch).await, "+a +b");
    sleep(secs(600)).await;
    assert_eq!(drain(&mut watch).await, "");
    a.replace(web("a").attribute("version", "2")).unwrap();
    assert_eq!(drain(&mut watch).await, "+a");
    assert_eq!(watch.view().select(&[("version", "2")]).available().len(), 1);
    a.leave().await.unwrap();
    assert_eq!(drain(&mut watch).await, "-a");
    drop(b);
    assert_eq!(drain(&mut watch).await, "-b");
    assert_eq!(watch.view().offline().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn removed_instances_are_known_without_reading_events() {
    let discovery = Discovery::with_store(Memory::new());
    let watch = discovery.watch("web");
    let a = discovery.register(web("a").attribute("version", "2")).unwrap();
    a.accepted().await.unwrap();
    sleep(secs(1)).await;
    a.leave().await.unwrap();
    sleep(secs(1)).await;
    let view = watch.view();
    assert_eq!((view.available().len(), &*view.offline()[0].attributes["version"]), (0, "2"));
}

/// What an agent of a cluster lists: each instance with its node, its port and whether it is well.
#[derive(Clone, Default)]
struct Listed(watch::Sender<Vec<(&'static str, u16, Health)>>);

fn no<'a, T: Send>() -> Boxed<'a, T> {
    Box::pin(async { Err(Error::Unsupported("this is a list".to_owned())) })
}

impl Store for Listed {
    fn put<'a>(&'a self, _: &'a Instance, _: Duration) -> Boxed<'a, Lease> {
        no()
    }

    fn keep<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
        no()
    }

    fn remove<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
        no()
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        no()
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(async move {
            let mut list = self.0.subscribe();
            if after.is_some() {
                let _ = list.changed().await;
            }
            let instance = |(node, port, health): &(&str, u16, Health)| {
                let mut instance = Instance::new(service, "web-1", "10.0.0.1", *port);
                (instance.node, instance.health) = (Some((*node).to_owned()), *health);
                instance
            };
            let found = list.borrow().iter().map(instance).collect();
            Ok((found, Version(1)))
        })
    }
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_another_agent_knows_now_stays_up() {
    let (list, well, ill) = (Listed::default(), Health::Passing, Health::Critical);
    let discovery = Discovery::with_store(list.clone());
    let mut watch = discovery.watch("web");
    assert_eq!(drain(&mut watch).await, "current");
    for (now, expected) in [
        (&[("a", 80, well)][..], "+web-1"),
        // Its agent has died, and is not forgotten yet.
        (&[("a", 80, ill), ("b", 80, well)], "+web-1"),
        (&[("b", 80, well)], ""),
        // Another program with this ID, as those have that are named after their service.
        (&[("b", 80, well), ("c", 81, well)], "+web-1"),
        (&[("c", 81, well)], "-web-1"),
        (&[], "-web-1"),
    ] {
        list.0.send_replace(now.to_vec());
        assert_eq!(drain(&mut watch).await, expected, "{now:?}");
        let known = now.iter().filter(|(_, _, health)| *health == well).count();
        assert_eq!(watch.view().available().len(), known);
        assert_eq!(discovery.list("web").await.unwrap().available().len(), known);
    }
}

#[tokio::test(start_paused = true)]
async fn whatever_happens_to_the_store_a_service_is_back_within_five_seconds() {
    let store = Memory::new();
    let discovery = Discovery::with_store(store.clone());
    let a = discovery.register(web("a")).unwrap();
    let mut watch = discovery.watch("web");
    assert_eq!(drain(&mut watch).await, "+a current");
    for (outage, silent) in [(20, false), (150, false), (20, true), (150, true)] {
        if silent {
            store.hang()
        } else {
            store.cut()
        }
        sleep(secs(outage)).await;
        assert!(matches!(*a.link().borrow(), RegistrationStatus::Gone(_)), "{:?}", a.link().borrow());
        // A read from a silent store times out after 75 s.
        let is_noticed = !silent || outage > 75;
        assert_eq!(drain(&mut watch).await, if is_noticed { "stale" } else { "" });
        assert_eq!(watch.view().available().len(), 1, "the view is kept");
        store.forget();
        store.heal();
        let healed = Instant::now();
        while discovery.list("web").await.unwrap().available().is_empty() {
            sleep(Duration::from_millis(10)).await;
        }
        assert!(healed.elapsed() <= secs(5), "{:?} after {outage} s", healed.elapsed());
        sleep(secs(100)).await;
        assert!(matches!(*a.link().borrow(), RegistrationStatus::Up));
        // For others nothing has happened.
        assert_eq!(drain(&mut watch).await, if is_noticed { "current" } else { "" });
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_reported_and_retried() {
    let store = Memory::new();
    store.refuse("permission denied");
    let discovery = Discovery::with_store(store.clone());
    let a = discovery.register(web("a")).unwrap();
    assert_eq!(
        a.accepted().await.unwrap_err().to_string(),
        "memory:// rejected the request: permission denied"
    );
    let mut watch = discovery.watch("web");
    assert_eq!(drain(&mut watch).await, "memory:// rejected the request: permission denied end");
    store.heal();
    sleep(secs(31)).await;
    a.accepted().await.unwrap();
    assert_eq!(drain(&mut discovery.watch("web")).await, "+a current");
}

#[tokio::test(start_paused = true)]
async fn waiting_for_instances_returns_them_or_the_reason() {
    let discovery = Discovery::with_store(Memory::new());
    let mut watch = discovery.watch("web");
    let error = watch.wait_for_instances(1, secs(10)).await.unwrap_err();
    assert_eq!(error.to_string(), "wait timeout exceeded: no instance of \"web\" within 10 s");
    let (before, registered) = (watch.view(), discovery.register(web("a")).unwrap());
    assert_eq!(watch.wait_for_instances(1, secs(10)).await.unwrap().available().len(), 1);
    let now = discovery.wait_for_change(&before).await.unwrap();
    assert_eq!(now.available().len(), 1);
    let later = tokio::spawn({
        let discovery = discovery.clone();
        async move { discovery.wait_for_change(&now).await.unwrap().available().len() }
    });
    sleep(secs(100)).await;
    registered.leave().await.unwrap();
    assert_eq!(later.await.unwrap(), 0);
    let error = discovery.list("a/b").await.unwrap_err();
    assert!(matches!(error, Error::Invalid(_)), "{error}");
    assert_eq!(discovery.list(Query::from("none")).await.unwrap().available(), []);
}

#[tokio::test(start_paused = true)]
async fn one_leads_and_the_next_one_follows() {
    let store = Memory::new();
    let election = Discovery::with_store(store.clone()).election("cleaner");
    let first = election.clone().proposal("a").lead().await.unwrap();
    let second = tokio::spawn({
        let election = election.clone().proposal("b");
        async move { election.lead().await.unwrap() }
    });
    let mut leaders = election.observe();
    assert_eq!(leaders.next().await.unwrap().unwrap().unwrap().proposal, b"a");
    sleep(secs(100)).await;
    assert!(!second.is_finished());
    let token = first.token();
    first.resign().await.unwrap();
    let second = second.await.unwrap();
    assert!(second.token() > token);
    assert_eq!(leaders.next().await.unwrap().unwrap().unwrap().proposal, b"b");
    // Cut off, it stops before another candidate can lead.
    store.cut();
    let cut = Instant::now();
    let work = second.run(std::future::pending::<()>());
    assert!(work.await.is_err());
    assert!(cut.elapsed() <= secs(10), "{:?}", cut.elapsed());
}

#[tokio::test(start_paused = true)]
async fn the_leader_is_known_without_reading_events() {
    let store = Memory::new();
    let election = Discovery::with_store(store.clone()).election("db");
    let leaders = std::sync::Arc::new(election.observe());
    let current = async || {
        sleep(secs(2)).await;
        let shared = leaders.clone();
        let leader = tokio::spawn(async move { shared.current() }).await.unwrap();
        leader.map(|leader| String::from_utf8(leader.proposal).unwrap())
    };
    let first = election.clone().proposal("10.0.0.1:5432").lead().await.unwrap();
    assert_eq!(current().await.as_deref(), Some("10.0.0.1:5432"));
    first.resign().await.unwrap();
    assert_eq!(current().await, None);
    let _second = election.clone().proposal("10.0.0.2:5432").lead().await.unwrap();
    assert_eq!(current().await.as_deref(), Some("10.0.0.2:5432"));
    store.cut();
    assert_eq!(current().await.as_deref(), Some("10.0.0.2:5432"));
}
