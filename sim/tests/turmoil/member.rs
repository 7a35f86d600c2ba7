//! A member on a turmoil host: its address, its errors, its log lines, and how it starts and ends.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestId};
use tidings_core::{Config, Seeds, Status};
use tidings_sim::Digest;
use tidings_tokio::turmoil::{spawn, spawn_actor};
use tidings_tokio::{Handle, Options};
use tokio::time::sleep;
use tracing::span::{Attributes, Id, Record};
use turmoil::{IpVersion, Sim};

use crate::turmoil::{builder, config, hash_in_flight, secs};

/// Logs each call, and sends a request to the member that the call names. It never responds to a request.
struct Silent;

impl Actor for Silent {
    type Call = &'static str;
    type CallReply = ();

    fn on_call(&mut self, cx: &mut Context<'_, Self>, _: CallId, member: &'static str) {
        cx.log(format_args!("{} asks {member}", cx.name()));
        cx.request(member, "", secs(60));
    }

    fn on_request(&mut self, _: &mut Context<'_, Self>, _: RequestId, _: &str, _: &Bytes) {}
}

/// Adds a host whose member joins `a`. The result holds the member of the host's latest process.
fn add_member(sim: &mut Sim<'_>, name: &'static str) -> Rc<RefCell<Option<Handle>>> {
    let latest = Rc::new(RefCell::new(None));
    let slot = latest.clone();
    sim.host(name, move || {
        let slot = slot.clone();
        async move {
            let member = spawn_actor(config(name), Options::default(), Silent, 1)?;
            slot.replace(Some(Handle::clone(&member)));
            member.seek(Seeds::new(["a"], secs(1))).await?;
            member.set_property("started", turmoil::elapsed().as_secs().to_string()).await?;
            Err(member.ended().await.into())
        }
    });
    latest
}

fn advance(sim: &mut Sim<'_>, time: Duration, digest: &mut Digest) {
    let until = sim.elapsed() + time;
    while sim.elapsed() < until {
        sim.step().expect("no host fails");
        hash_in_flight(sim, digest);
    }
}

#[test]
fn members_find_each_other_by_host_name() -> turmoil::Result {
    for version in [IpVersion::V4, IpVersion::V6] {
        let mut sim = builder(1).ip_version(version).build();
        add_member(&mut sim, "a");
        sim.client("b", async {
            // A member with another name than its host advertises the host's address. Port 0 works too.
            let member =
                spawn(Config::lan("web-2", (turmoil::lookup("b"), 0).into()), Options::default(), 1)?;
            let unknown = member.join(vec!["nowhere".into()], false).await.unwrap_err();
            assert!(unknown.to_string().contains("lookup nowhere: no such host"), "{unknown}");
            member.join(vec!["a:7946".into()], false).await?;
            assert_ne!(member.local_addr().port(), 0);
            assert_eq!(member.view().get("a").unwrap().addr(), (turmoil::lookup("a"), 7946).into());
            Ok(member.leave_and_shutdown().await?)
        });
        sim.run()?;
    }
    Ok(())
}

#[test]
fn mistakes_get_clear_errors() -> turmoil::Result {
    let error = |name| spawn(config(name), Options::default(), 1).unwrap_err().to_string();
    assert!(error("a").contains("this is not a turmoil host"));
    let mut sim = builder(1).build();
    sim.client("a", async move {
        assert!(error("web-1").contains("no turmoil host is named \"web-1\""));
        let _first = spawn(config("a"), Options::default(), 1)?;
        assert!(error("a").ends_with("address already in use"));
        Ok(())
    });
    sim.run()
}

#[test]
fn a_partition_looks_like_a_timeout_and_not_like_a_closed_port() -> turmoil::Result {
    let mut sim = builder(1).build();
    add_member(&mut sim, "a");
    sim.client("b", async {
        let member = spawn(config("b"), Options::default(), 1)?;
        let error =
            async |address: &str| member.join(vec![address.into()], false).await.unwrap_err().to_string();
        assert!(error("a:1").await.contains("refused"));
        turmoil::partition("a", "b");
        let (began, error) = (turmoil::elapsed(), error("a").await);
        assert!(!error.contains("refused") && turmoil::elapsed() > began + secs(1), "{error}");
        Ok(())
    });
    sim.run()
}

#[test]
fn a_restarted_member_replaces_its_earlier_properties() {
    let (mut sim, digest) = (builder(1).build(), &mut Digest::default());
    let [a, b] = ["a", "b"].map(|name| add_member(&mut sim, name));
    let a = || a.borrow().clone().unwrap();
    advance(&mut sim, secs(5), digest);
    assert_eq!(a().property("b", "started").as_deref(), Some("0"));
    let generation = || b.borrow().as_ref().unwrap().config().registry.generation;
    let first = generation();

    sim.crash("b");
    advance(&mut sim, secs(20), digest);
    assert_eq!(a().view().get("b").unwrap().status(), Status::Failed);
    sim.bounce("b");
    advance(&mut sim, secs(5), digest);
    assert_eq!(generation() - first, 25_000, "the generation follows virtual time");
    assert_eq!(a().property("b", "started").as_deref(), Some("25"));
}

/// Ends a member that has many connections open and many callers waiting, and returns the hash of the run.
fn end_a_busy_member(is_crash: bool) -> Digest {
    let (mut sim, mut digest) = (builder(1).build(), Digest::default());
    let woken = Arc::new(Mutex::new(Vec::new()));
    add_member(&mut sim, "a");
    add_member(&mut sim, "b");
    let order = woken.clone();
    sim.host("c", move || {
        let order = order.clone();
        async move {
            let member = spawn_actor(config("c"), Options::default(), Silent, 1)?;
            member.seek(Seeds::new(["a"], secs(1))).await?;
            sleep(secs(3)).await;
            for (number, peer) in (0..12).zip(["a", "b"].into_iter().cycle()) {
                let (member, order) = (member.clone(), order.clone());
                tokio::spawn(async move {
                    member.call(peer).await.unwrap_err();
                    order.lock().unwrap().push(number);
                });
            }
            sleep(secs(2)).await;
            assert!(turmoil::established_tcp_stream_count() >= 12);
            if !is_crash {
                member.shutdown().await?;
            }
            std::future::pending().await
        }
    });
    advance(&mut sim, secs(6), &mut digest);
    sim.crash("c");
    advance(&mut sim, secs(3), &mut digest);
    let woken = woken.lock().unwrap();
    assert_eq!(woken.len(), if is_crash { 0 } else { 12 });
    digest.bytes(&woken);
    digest
}

#[test]
fn a_crash_and_a_shutdown_replay_with_any_task_ids() {
    let other_runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    for is_crash in [true, false] {
        let runs = (0..5).map(|tasks| {
            (0..tasks).for_each(|_| drop(other_runtime.spawn(async {})));
            end_a_busy_member(is_crash).get()
        });
        assert_eq!(runs.collect::<BTreeSet<_>>().len(), 1, "crash: {is_crash}");
    }
}

/// Collects the messages of the driver's `INFO` events.
struct Collector(Arc<Mutex<Vec<String>>>);

impl tracing::Subscriber for Collector {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::INFO && metadata.target().starts_with("tidings_tokio")
    }

    fn event(&self, event: &tracing::Event<'_>) {
        let mut lines = self.0.lock().unwrap();
        event.record(&mut |_: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            lines.push(format!("{value:?}"))
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn log_lines_of_an_actor_become_tracing_events() -> turmoil::Result {
    let lines = Arc::new(Mutex::new(Vec::new()));
    // A global subscriber, because a scoped one can miss events that other tests have already disabled.
    tracing::subscriber::set_global_default(Collector(lines.clone()))?;
    let mut sim = builder(1).build();
    sim.client("logger", async {
        let member = spawn_actor(config("logger"), Options::default(), Silent, 1)?;
        tokio::time::timeout(secs(1), member.call("nobody")).await.unwrap_err();
        Ok(())
    });
    sim.run()?;
    assert!(lines.lock().unwrap().iter().any(|line| line == "logger asks nobody"));
    Ok(())
}
