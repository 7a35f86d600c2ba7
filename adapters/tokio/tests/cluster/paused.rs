//! Members on a network in memory, with tokio's clock paused.

use std::io::ErrorKind;
use std::pin::pin;
use std::time::Duration;

use futures_lite::future::poll_once;
use tidings_core::actor::Timer;
use tidings_core::{Actor, Command, Config, Event, Status, Time};
use tidings_test_support::driver::hits::Hits;
use tidings_test_support::driver::scripted::{Scripted, Step, eval, step};
use tidings_tokio::memory::{Network, Pipe};
use tidings_tokio::{ActorHandle, Handle, Options, SpawnError, actor, node};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};

use super::until;

const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn config(n: u8) -> Config {
    let mut config = Config::lan(format!("n{n}"), ([0, 0, 0, 0], 7946).into());
    config.tags.insert("app", "hits");
    config.registry.enabled = true;
    config
}

/// Joins through the first member; that one through the second, if it runs.
async fn join(member: &Handle, n: u8) {
    let joined = member.join(vec![if n == 1 { "10.0.0.2" } else { "10.0.0.1" }.into()], false).await;
    assert!(joined.is_ok() || n == 1, "{joined:?}");
}

async fn plain(network: &Network, n: u8) -> Handle {
    let (member, _, task) = node(config(n), Options::default(), network.host([10, 0, 0, n])).unwrap();
    tokio::spawn(task);
    join(&member, n).await;
    member
}

async fn acting<A: Actor>(network: &Network, n: u8, options: Options, with: A) -> ActorHandle<A> {
    let (member, _, task) = actor(config(n), options, network.host([10, 0, 0, n]), with).unwrap();
    tokio::spawn(task);
    join(&member, n).await;
    member
}

async fn scripted(network: &Network, n: u8) -> ActorHandle<Scripted> {
    acting(network, n, Options::default(), Scripted::default()).await
}

fn request(member: &'static str, body: impl Into<Vec<u8>>, timeout: Duration) -> Step {
    let body = body.into();
    step(move |actor, cx, id| {
        actor.requests.insert(cx.request(member, body, timeout), id);
    })
}

#[tokio::test(start_paused = true)]
async fn three_members_run_for_an_hour_and_then_detect_a_crash() {
    let network = Network::new();
    let [a, b, c] = [plain(&network, 1).await, plain(&network, 2).await, plain(&network, 3).await];
    sleep(secs(10)).await;
    let mut events = a.subscribe();
    assert_eq!(a.time_until(Time::ZERO + secs(3600)).as_secs_f64().round(), 3590.0);
    sleep(secs(3600)).await;
    assert!(poll_once(events.next()).await.is_none(), "nothing has happened");
    assert_eq!(b.reachable_members().await, Ok(3));

    c.shutdown().await.unwrap();
    sleep(secs(30)).await;
    assert_eq!(a.view().get("n3").unwrap().status(), Status::Failed);
    assert_eq!(b.reachable_members().await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn hits_are_counted_across_restarts_and_writes_take_no_time() {
    let (network, dir) = (Network::new(), tempfile::tempdir().unwrap());
    let start = async |n: u8| {
        let mut options = Options::default();
        options.actor_storage = Some(dir.path().join(n.to_string()));
        acting(&network, n, options, Hits { size: 3, ..Hits::default() }).await
    };
    let mut members = [start(1).await, start(2).await, start(3).await];
    for round in 0..9 {
        sleep(secs(60)).await;
        let (index, before) = (usize::from(round % 3), Instant::now());
        assert_eq!(members[index].call("/index".into()).await, Ok(Some(u64::from(round) + 1)));
        assert_eq!(before.elapsed(), Duration::ZERO);
        members[index].shutdown().await.unwrap();
        members[index] = start(round % 3 + 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn properties_reach_other_members_and_a_restart_clears_them() {
    let network = Network::new();
    let (a, b) = (plain(&network, 1).await, plain(&network, 2).await);
    let mut events = a.subscribe();
    let mut next = async || {
        let change = |event: &Event| match event {
            Event::Property { member, key, value, .. } => Some(format!("{member} {key} {value:?}")),
            _ => None,
        };
        until(&mut events, change).await
    };
    b.set_property("load", "7").await.unwrap();
    assert_eq!(next().await, "n2 load Some(\"7\")");
    assert_eq!(a.property("n2", "load").as_deref(), Some("7"));
    b.delete_property("load").await.unwrap();
    assert_eq!(next().await, "n2 load None");
    assert!(b.set_property("large", "x".repeat(1 << 20)).await.is_err());

    b.set_property("shard", "1").await.unwrap();
    next().await;
    b.shutdown().await.unwrap();
    let _b = plain(&network, 2).await;
    assert_eq!(next().await, "n2 shard None");
    assert_eq!(a.property("n2", "shard"), None);
}

#[tokio::test(start_paused = true)]
async fn a_timer_of_the_actor_fires_between_those_of_the_node() {
    let member = scripted(&Network::new(), 1).await;
    for after in [7, 1234, 60_001].map(Duration::from_millis) {
        let before = Instant::now();
        member.call(step(move |_, cx, id| cx.set_timer(Timer(id.0), after))).await.unwrap();
        assert!((after..=after + Duration::from_millis(1)).contains(&before.elapsed()), "{after:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_end_with_a_response_or_within_their_limits() {
    let network = Network::new();
    let (a, _b) = (scripted(&network, 1).await, scripted(&network, 2).await);
    for member in ["n1", "n2"] {
        for (body, expected, took) in [
            ("5".to_owned(), "Ok(5)", 0),
            ((16 << 20).to_string(), "Ok(16777216)", 0),
            (((16 << 20) + 1).to_string(), "Err(AnswerLost", 0),
            ("x".repeat(2 << 20), "Err(TooLarge", 0),
            ("x".to_owned(), "Err(Refused", 0),
            ("wait".to_owned(), "Err(AnswerLost", 20),
        ] {
            let before = Instant::now();
            let outcome = a.call(request(member, body, secs(20))).await.unwrap();
            assert!(outcome.starts_with(expected), "{member}: {outcome}, not {expected}");
            assert_eq!(before.elapsed().as_secs(), took, "{member}: {outcome}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_handle_sends_requests_and_gets_events_beside_the_actor() {
    let network = Network::new();
    let (a, b) = (scripted(&network, 1).await, scripted(&network, 2).await);
    let answer = a.ask_member("n2", "3", secs(5)).await.unwrap();
    assert_eq!(answer.whole().await.unwrap(), "xxx");

    let mut events = b.subscribe();
    let deploy = Command::UserEvent { name: "deploy".into(), payload: "v2".into(), coalesce: false };
    a.call(eval(|cx| cx.command(deploy))).await.unwrap();
    until(&mut events, |event| matches!(event, Event::User(_)).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn of_cancelled_calls_those_in_the_queue_are_carried_out() {
    let member = scripted(&Network::new(), 1).await;
    let mut waiting = pin!(member.call(step(|_, cx, id| cx.set_timer(Timer(id.0), secs(1)))));
    assert_eq!(poll_once(&mut waiting).await, None);
    member.stats().await.unwrap();
    for round in 1..=3 {
        // The node does not run meanwhile, so its queue fills.
        for _ in 0..300 {
            let call = member.call(step(|actor, _, _| actor.replies += 1));
            assert_eq!(poll_once(tokio::task::unconstrained(call)).await, None);
        }
        let count = member.call(step(|actor, cx, id| cx.reply(id, actor.replies.to_string()))).await;
        assert_eq!(count.unwrap(), (round * 256).to_string());
    }
    assert_eq!(waiting.await.unwrap(), "timer", "only cancelled calls are forgotten");
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_gives_commands_without_end_does_not_stop_its_node() {
    let network = Network::new();
    let a = scripted(&network, 1).await;
    let command = Command::SetProperty { key: "none".into(), value: None };
    let begin = step(|actor, cx, id| {
        cx.reply(id, String::new());
        cx.command(actor.repeats.insert(command).clone());
    });
    a.call(begin).await.unwrap();
    let b = plain(&network, 2).await;
    assert_eq!(b.view().len(), 2);
    sleep(Duration::from_millis(20)).await;
    let end = step(|actor, cx, id| {
        actor.repeats = None;
        cx.reply(id, actor.replies.to_string());
    });
    let replies: usize = a.call(end).await.unwrap().parse().unwrap();
    assert!((5 * 256..=25 * 256).contains(&replies), "{replies}");
}

#[tokio::test(start_paused = true)]
async fn a_host_in_memory_has_one_address_and_each_port_once() {
    let host = Network::new().host([10, 0, 0, 1]);
    let bind = |addr: &str| node(Config::lan("a", addr.parse().unwrap()), Options::default(), host.clone());
    let refusal = |addr| match bind(addr) {
        Err(SpawnError::Bind { error, .. }) => error.kind(),
        _ => panic!("{addr} is not refused"),
    };
    let first = bind("10.0.0.1:7946").unwrap();
    assert_eq!(refusal("0.0.0.0:7946"), ErrorKind::AddrInUse);
    assert_eq!(refusal("10.0.0.2:7946"), ErrorKind::AddrNotAvailable);
    let any = [bind("0.0.0.0:0").unwrap(), bind("0.0.0.0:0").unwrap()];
    assert_ne!(any[0].0.local_addr(), any[1].0.local_addr());
    drop(first);
    assert_eq!(bind("0.0.0.0:7946").unwrap().0.advertised(), "10.0.0.1:7946".parse().unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_pipe_holds_its_writer_back_and_closes_each_direction_separately() {
    let (mut a, mut b) = Pipe::pair("10.0.0.1:1".parse().unwrap(), "10.0.0.2:2".parse().unwrap());
    let sent: Vec<u8> = (0..200_000_u32).map(|n| (n % 251) as u8).collect();
    assert_eq!(a.write(&sent).await.unwrap(), 64 << 10);
    assert!(poll_once(a.write(b"more")).await.is_none());
    let write = async {
        a.write_all(&sent[64 << 10..]).await.unwrap();
        a.shutdown().await.unwrap();
    };
    let mut received = Vec::new();
    tokio::join!(write, b.read_to_end(&mut received)).1.unwrap();
    assert_eq!(received, sent);

    a.write_all(b"late").await.unwrap_err();
    b.write_all(b"reply").await.unwrap();
    drop(b);
    let mut reply = String::new();
    a.read_to_string(&mut reply).await.unwrap();
    assert_eq!(reply, "reply");
}

#[tokio::test(start_paused = true)]
async fn a_property_expires_while_its_owner_is_down() {
    for (downtime, is_kept) in [(10, true), (100, false)] {
        let (network, dir) = (Network::new(), tempfile::tempdir().unwrap());
        let start = || {
            let mut options = Options::default();
            options.data_dir = Some(dir.path().into());
            let (member, _, task) = node(config(1), options, network.host([10, 0, 0, 1])).unwrap();
            tokio::spawn(task);
            member
        };
        let member = start();
        member.set_property_with_ttl("lease", "mine", secs(60)).await.unwrap();
        member.shutdown().await.unwrap();
        sleep(secs(downtime)).await;
        let member = start();
        sleep(secs(1)).await;
        assert_eq!(member.property("n1", "lease").is_some(), is_kept, "after {downtime} s");
    }
}
