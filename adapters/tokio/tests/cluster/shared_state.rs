//! Property watches and requests through the handle, in paused time.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_lite::future::poll_once;
use tidings_core::{CommandError, Config, Event, Node, Output, RequestError, Seeds, Time};
use tidings_tokio::memory::Network;
use tidings_tokio::{Error, Handle, MemberRequest, Notice, Options, mpsc, node};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

async fn start(network: &Network, n: u8, edit: impl FnOnce(&mut Config, &mut Options)) -> Handle {
    let (mut config, mut options) = (Config::lan(format!("n{n}"), ([0; 4], 7946).into()), Options::default());
    edit(&mut config, &mut options);
    let (member, _, task) = node(config, options, network.host([10, 0, 0, n])).unwrap();
    tokio::spawn(task);
    if n > 1 {
        member.join(vec!["10.0.0.1".into()], false).await.unwrap();
    }
    member
}

fn with_registry(config: &mut Config, _: &mut Options) {
    config.registry.enabled = true;
}

fn with_handler(_: &mut Config, options: &mut Options) {
    let (sender, mut requests) = mpsc::channel::<MemberRequest>(256);
    options.requests = Some(sender);
    tokio::spawn(async move {
        while let Some(MemberRequest { body, mut reply, .. }) = requests.recv().await {
            match &body[..] {
                b"hang" => reply.withdrawn().await,
                b"drop" => drop(reply),
                b"refuse" => reply.refuse("no"),
                b"huge" => reply.answer(vec![0; (16 << 20) + 1]),
                _ => reply.answer(body),
            }
        }
    });
}

async fn failure(from: &Handle, to: &str, body: &'static str) -> RequestError {
    match from.request(to, body, SECOND).await {
        Err(Error::Command(CommandError::Request(error))) => error,
        other => panic!("{to} {body}: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn watches_converge_however_slowly_they_are_read() {
    let network = Network::new();
    let a = start(&network, 1, with_registry).await;
    for n in 0..5000 {
        a.set_property(format!("k/{n}"), "1").await.unwrap();
    }
    assert!(!a.is_synced(), "it has met nobody");
    let b = start(&network, 2, with_registry).await;
    let readers = [Duration::ZERO, 50 * SECOND].map(|pause| {
        let (mut watch, mut copy) = (b.watch_properties("k/"), BTreeMap::new());
        tokio::spawn(async move {
            while let Some(changes) = watch.next().await {
                for change in changes {
                    let old = match &change.value {
                        Some(value) => copy.insert(change.key.to_string(), value.to_string()),
                        None => copy.remove(&*change.key),
                    };
                    assert_ne!(old.as_deref(), change.value.as_deref());
                }
                sleep(pause).await;
            }
            Vec::from_iter(copy)
        })
    });
    b.synced().await.unwrap();
    a.synced().await.unwrap();
    assert_eq!(b.list_properties("n1", "k/").len(), 5000);
    assert_eq!(b.generation("n1"), Some(a.config().registry.generation));
    assert_eq!(b.watch_properties("k/499").next().await.unwrap().len(), 11);

    let mut unrelated = b.watch_properties("x");
    assert_eq!(unrelated.next().await, Some(vec![]));
    for n in 0..700 {
        a.delete_property(format!("k/{n}")).await.unwrap();
        a.set_property(format!("k/{}", n + 1000), "2").await.unwrap();
        a.set_property_with_ttl(format!("k/{}", n + 2000), "3", SECOND).await.unwrap();
    }
    a.set_property("other", "1").await.unwrap();
    sleep(70 * SECOND).await;
    assert_eq!(poll_once(unrelated.next()).await, None);
    b.shutdown().await.unwrap();
    assert_eq!(a.list_properties("n1", "k/").len(), 3600);
    for reader in readers {
        assert!(reader.await.unwrap() == a.list_properties("n1", "k/"));
    }
}

#[tokio::test(start_paused = true)]
async fn local_and_remote_requests_fail_alike() {
    let network = Network::new();
    let [a, _b] = [start(&network, 1, with_handler).await, start(&network, 2, with_handler).await];
    for to in ["n1", "n2"] {
        let begun = Instant::now();
        assert!(failure(&a, to, "hang").await.may_have_executed());
        assert_eq!(begun.elapsed().as_secs(), 1);
        assert!(failure(&a, to, "drop").await.may_have_executed());
        assert!(failure(&a, to, "huge").await.to_string().contains("more than 16777216 bytes"));
        assert!(!failure(&a, to, "refuse").await.may_have_executed());
        assert_eq!(a.request(to, vec![7; 1 << 20], SECOND).await.unwrap(), vec![7; 1 << 20]);
    }
    let off = start(&network, 3, with_registry).await;
    assert!(failure(&a, "n3", "").await.to_string().contains("set `requests.enabled` on that member"));
    assert_eq!(failure(&off, "n1", "").await, RequestError::Off);
}

#[tokio::test(start_paused = true)]
async fn requests_reuse_connections_and_idle_ones_use_up_no_limit() {
    let network = Network::new();
    let a = start(&network, 1, |config, _| {
        (config.requests.enabled, config.requests.open_max, config.push_pull.interval) = (true, 4, None);
    })
    .await;
    let [b, _c] = [start(&network, 2, with_handler).await, start(&network, 3, with_handler).await];
    sleep(10 * SECOND).await;
    let before = a.metrics().await.unwrap().streams_dialled;
    let mut callers = JoinSet::new();
    for (caller, a) in vec![a.clone(); 4].into_iter().enumerate() {
        callers.spawn(async move {
            for body in (0..750).map(|n| format!("{caller} {n}")) {
                assert_eq!(a.request("n2", body.clone(), SECOND).await.unwrap(), body);
            }
        });
    }
    callers.join_all().await;
    assert_eq!(a.metrics().await.unwrap().streams_dialled - before, 4);
    assert_eq!(a.request("n3", "x", SECOND).await.unwrap(), "x");

    b.shutdown().await.unwrap();
    let _b = start(&network, 2, with_handler).await;
    assert_eq!(a.request("n2", "x", SECOND).await.unwrap(), "x");
}

#[tokio::test(start_paused = true)]
async fn members_that_join_together_are_synced_only_when_they_have_the_data() {
    let network = Network::new();
    let seed = start(&network, 1, with_registry).await;
    for n in 0..2000 {
        seed.set_property(format!("k/{n}"), "v".repeat(400)).await.unwrap();
    }
    let mut newcomers = JoinSet::new();
    for n in 2..16 {
        let mut config = Config::lan(format!("n{n}"), ([0; 4], 7946).into());
        config.registry.enabled = true;
        let (member, _, task) = node(config, Options::default(), network.host([10, 0, 0, n])).unwrap();
        tokio::spawn(task);
        member.join(vec![format!("10.0.0.{}", n - 1)], false).await.unwrap();
        newcomers.spawn(async move {
            member.synced().await.unwrap();
            assert_eq!(member.list_properties("n1", "k/").len(), 2000, "n{n}");
            member
        });
    }
    newcomers.join_all().await;
}

#[tokio::test(start_paused = true)]
async fn property_events_do_not_displace_or_overtake_other_events() {
    let a = start(&Network::new(), 1, with_registry).await;
    let mut events = a.subscribe();
    for n in 0..3000 {
        if n % 1000 == 0 {
            a.user_event(n.to_string(), "", false).await.unwrap();
        }
        a.set_property(n.to_string(), "1").await.unwrap();
    }
    a.shutdown().await.unwrap();
    let mut seen: Vec<u32> = Vec::new();
    while let Some(notice) = events.next().await {
        let Notice::Event(event) = notice else { continue };
        match &*event {
            Event::User(event) => seen.push(event.name.parse().unwrap()),
            Event::Property { key, .. } => seen.push(key.parse().unwrap()),
            _ => {}
        }
    }
    assert_eq!((&seen[..3], seen.len()), (&[0, 1000, 3000 - 1024][..], 3 + 1024));
    assert!(seen.is_sorted());
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_requests_waits_for_connections() {
    let network = Network::new();
    let a = start(&network, 1, with_handler).await;
    let b = start(&network, 2, |config, options| {
        config.push_pull.concurrent_max = 40;
        with_handler(config, options);
    })
    .await;
    let burst = || {
        let callers = vec![a.clone(); 250].into_iter().map(async |a| a.request("n2", "x", SECOND).await);
        callers.collect::<JoinSet<_>>().join_all()
    };
    burst().await.into_iter().for_each(|response| assert_eq!(response.unwrap(), "x"));
    b.shutdown().await.unwrap();
    assert!(burst().await.iter().all(Result::is_err));
}

#[test]
fn a_node_reports_an_address_that_peers_cannot_reach() {
    for (addr, reports) in [("0.0.0.0:7946", 1), ("[::]:7946", 1), ("10.0.0.1:0", 1), ("10.0.0.1:7946", 0)] {
        let mut node = Node::new(Config::lan("a", addr.parse().unwrap()), [1; 32], Time::ZERO).unwrap();
        let outputs = std::iter::from_fn(|| node.poll_output());
        assert_eq!(
            outputs.filter(|it| matches!(it, Output::Event(Event::UnreachableAddress { .. }))).count(),
            reports
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_requests_waits_within_its_timeout_up_to_a_limit() {
    let network = Network::new();
    let [a, _b] = [start(&network, 1, with_handler).await, start(&network, 2, with_handler).await];
    let burst = |count, body: &'static str, timeout| {
        let call = |a: Handle| async move {
            let begun = Instant::now();
            (a.request("n2", body, timeout).await, begun.elapsed().as_secs())
        };
        vec![a.clone(); count].into_iter().map(call).collect::<JoinSet<_>>()
    };
    for (result, _) in burst(1000, "echo", SECOND).join_all().await {
        assert_eq!(result.unwrap(), "echo");
    }

    let _in_progress = burst(256, "hang", 60 * SECOND);
    sleep(SECOND).await;
    let mut by_seconds = BTreeMap::new();
    for (result, seconds) in burst(5000, "echo", 2 * SECOND).join_all().await {
        assert!(
            matches!(result, Err(Error::Command(CommandError::Request(error))) if !error.may_have_executed())
        );
        *by_seconds.entry(seconds).or_insert(0) += 1;
    }
    assert_eq!(by_seconds, [(0, 5000 - 4096), (2, 4096)].into());
}

#[tokio::test(start_paused = true)]
async fn a_request_names_the_tags_that_hide_its_support() {
    let network = Network::new();
    let [a, b] = [start(&network, 1, with_handler).await, start(&network, 2, with_handler).await];
    for size in [509, 510, 511, 512, 509] {
        // The key and the encoding take 7 bytes.
        b.update_tags(vec![], vec![("k".into(), "x".repeat(size - 7))], true).await.unwrap();
        sleep(SECOND).await;
        match a.request("n2", "", SECOND).await {
            Ok(_) => assert_eq!(size, 509),
            Err(error) => assert!(size > 509 && error.to_string().contains("its tags"), "{size}: {error}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_for_properties_without_the_registry_says_what_to_enable() {
    let a = start(&Network::new(), 1, |_, _| {}).await;
    let mut watch = a.watch_properties("");
    assert_eq!(watch.next().await, None);
    for error in [watch.error().unwrap(), a.synced().await.unwrap_err()] {
        assert!(error.to_string().contains("registry.enabled"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_that_seeks_owns_nothing_and_its_calls_fail() {
    let both = |config: &mut Config, options: &mut Options| {
        with_registry(config, options);
        with_handler(config, options);
    };
    let owned = |member: &Handle| {
        let view = member.view();
        (0..200).filter(|key| view.owner(&[*key], |_| true).is_some_and(|it| it.name() == "n1")).count()
    };
    for (size, seed) in [(1, 1), (2, 1), (2, 2), (4, 1), (4, 3)] {
        let (network, mut members) = (Network::new(), Vec::new());
        for n in 1..=size {
            members.push(start(&network, n, both).await);
        }
        members[0].set_property("k", "original").await.unwrap();
        sleep(10 * SECOND).await;
        let before = owned(&members[0]);

        let (mut config, mut options) = (Config::lan("n1", ([0; 4], 7946).into()), Options::default());
        both(&mut config, &mut options);
        let (twin, _, task) = node(config, options, network.host([10, 0, 0, 9])).unwrap();
        tokio::spawn(task);
        twin.seek(Seeds::new([format!("10.0.0.{seed}")], SECOND)).await.unwrap();
        let is_taken = |result| matches!(result, Err(Error::Command(CommandError::NameTaken { .. })));
        assert!(is_taken(twin.synced().await), "{size} {seed}");
        for _ in 0..60 {
            assert_eq!(owned(&twin), 0, "{size} {seed}");
            // Without another member to vote, both lose the name, as in Serf.
            assert!(size == 1 || owned(&members[0]) == before, "{size} {seed}");
            sleep(SECOND).await;
        }
        assert!(is_taken(twin.set_property("k", "twin").await), "{size} {seed}");
        assert!(is_taken(twin.user_event("deploy", "", false).await));
        assert!(
            twin.request("n1", "", SECOND).await.is_err() && twin.request("n2", "", SECOND).await.is_err()
        );
        assert!(
            members.iter().all(|it| it.property("n1", "k").as_deref() == Some("original")),
            "{size} {seed}"
        );
    }
}
