//! etcd as the store, and what else speaks to it.
//!
//! `etcdctl` blocks the test's thread, for seconds on a busy machine. Tests that poll with it need a worker thread, or the
//! client would miss its renewals and responses in the meantime.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tidings_client::discovery::{Discovery, Error, Event, Registration, RegistrationStatus, Watch};
use tokio::time::timeout;

use crate::discovery::suite::{self, Place, Trouble};
use crate::discovery::throttle::throttled;
use crate::etcd::certificates::Certificates;
use crate::support::etcd::{Etcd, leader};
use crate::support::needs;
use crate::support::wait::{TIMEOUT, until_async};

/// TTL of records that must not expire during a test.
const LONG: Duration = Duration::from_secs(600);
const PASSWORD: &str = "s3cret";

fn open(etcd: &Etcd, rest: &str) -> Discovery {
    Discovery::open(&format!("etcd://{}{rest}", etcd.client)).unwrap()
}

/// What is at a key, in `etcdctl`'s words.
fn kv(etcd: &Etcd, key: &str) -> Value {
    etcd.command(&["get", key, "-w=json"]).succeeds().json()["kvs"][0].clone()
}

/// Waits for an event of a watch.
async fn wait_for_event(watch: &mut Watch, condition: impl Fn(&Event) -> bool) -> Event {
    let found = async {
        loop {
            let event = watch.next().await.expect("it goes on").unwrap();
            if condition(&event) {
                return event;
            }
        }
    };
    timeout(TIMEOUT, found).await.expect("it is reported")
}

/// An etcd on its own, without secrets.
struct Alone(Etcd);

impl Place for Alone {
    fn discovery(&self) -> Discovery {
        open(&self.0, "")
    }

    fn url(&self) -> Option<String> {
        Some(format!("etcd://{}", self.0.client))
    }

    fn suffer(&mut self, trouble: Trouble) -> bool {
        let etcd = &mut self.0;
        match trouble {
            Trouble::Stop => etcd.signal("STOP"),
            Trouble::GoOn => etcd.signal("CONT"),
            Trouble::Kill => etcd.kill(),
            Trouble::Start | Trouble::StartEmpty => {
                if let Trouble::StartEmpty = trouble {
                    etcd.forget();
                }
                etcd.start();
                etcd.wait_until_ready();
            }
        }
        true
    }
}

#[tokio::test]
async fn etcd_is_a_store() {
    needs!(ETCD, ETCDCTL);
    suite::all(Alone(Etcd::alone(&[]))).await;
}

#[tokio::test]
async fn many_registrations_that_end_at_once_are_all_removed_from_a_slow_etcd() {
    needs!(ETCD, ETCDCTL);
    let (etcd, is_slow) = (Etcd::alone(&[]), Arc::new(AtomicBool::new(false)));
    let proxy = throttled(etcd.client.to_string(), Duration::ZERO, is_slow.clone()).await;
    let discovery = Discovery::open(&format!("etcd://{proxy}")).unwrap();
    let web = |n| Registration::new("web", 80).id(format!("web{n}")).host("h").ttl(LONG * 3);
    let registrations: Vec<_> = (0..200).map(|n| discovery.register(web(n)).unwrap()).collect();
    for registration in &registrations {
        timeout(TIMEOUT, registration.accepted()).await.unwrap().unwrap();
    }
    is_slow.store(true, Ordering::Relaxed);
    let leaves: tokio::task::JoinSet<_> = registrations.into_iter().map(|it| it.leave()).collect();
    timeout(2 * TIMEOUT, leaves.join_all()).await.unwrap().into_iter().for_each(Result::unwrap);
    assert_eq!(etcd.command(&["get", "--prefix", "--keys-only", "/discovery/"]).succeeds().stdout, "");
}

/// An etcd that requires certificates and passwords, and whose tokens last for two seconds.
struct Closed {
    etcd: Etcd,
    certificates: Certificates,
    _dir: TempDir,
}

impl Closed {
    fn start() -> Closed {
        let dir = tempfile::tempdir().unwrap();
        let certificates = Certificates::new(dir.path());
        let flags = certificates.flags.each_ref().map(|flag| &**flag);
        let etcd =
            Etcd::at(certificates.ip, &[&flags[..], &["--auth-token-ttl=2", "--bcrypt-cost=4"]].concat());
        let Certificates { ca, cert, key, .. } = &certificates;
        let who = [format!("--cacert={ca}"), format!("--cert={cert}"), format!("--key={key}")];
        for words in [
            "user add root:r",
            "user grant-role root root",
            &format!("user add me:{PASSWORD}"),
            "role add mine",
            "role grant-permission mine --prefix=true readwrite /mine/",
            "role grant-permission mine --prefix=true readwrite mine/",
            "user grant-role me mine",
            "auth enable",
        ] {
            let words = who.iter().map(|flag| &**flag).chain(words.split(' '));
            etcd.ctl(&words.collect::<Vec<_>>());
        }
        Closed { etcd, certificates, _dir: dir }
    }

    fn at(&self, login: &str, path: &str) -> String {
        let (Certificates { ca, cert, key, .. }, client) = (&self.certificates, &self.etcd.client);
        format!("etcds://{login}{client}/{path}?ca={ca}&cert={cert}&key={key}")
    }
}

impl Place for Closed {
    fn discovery(&self) -> Discovery {
        Discovery::open(&self.at(&format!("me:{PASSWORD}@"), "mine")).unwrap()
    }

    fn suffer(&mut self, _: Trouble) -> bool {
        false
    }
}

#[tokio::test]
async fn passwords_and_certificates_let_in_who_has_them() {
    needs!(MANY_IPS, ETCD, ETCDCTL);
    let closed = Closed::start();
    let mut idle = closed.discovery().watch("late");
    wait_for_event(&mut idle, |event| matches!(event, Event::Current)).await;
    tokio::join!(
        suite::a_service_stays_without_further_calls(&closed),
        suite::the_data_of_a_service_arrives(&closed),
        async { closed.discovery().election("job").lead().await.unwrap().resign().await.unwrap() },
    );
    // Its token is over by now.
    let late = closed.discovery().register(Registration::new("late", 1).host("a")).unwrap();
    idle.wait_for_instances(1, TIMEOUT).await.unwrap();
    late.leave().await.unwrap();
    let certificates = closed.at("", "").split_once('?').unwrap().1.to_owned();
    for (url, expected) in [
        (closed.at("me:s3cretx@", "mine"), "authentication failed, invalid user ID or password"),
        (
            closed.at("me:s3cret@", "others"),
            r#"the user needs readwrite permission on the key prefixes "/others/""#,
        ),
        // Without a password etcd takes the name in the certificate, and has no such user.
        (closed.at("", "mine"), "permission denied"),
    ] {
        let discovery = Discovery::open(&url).unwrap();
        let error = discovery.list("web").await.unwrap_err();
        let registered = discovery.register(Registration::new("web", 1).host("a")).unwrap();
        let refused = timeout(TIMEOUT, registered.accepted()).await.unwrap().unwrap_err();
        assert!(matches!(error, Error::Refused { .. }), "{error:?}");
        for text in [error.to_string(), refused.to_string()] {
            assert!(text.contains(expected), "{text}");
            assert!(!format!("{text} {error:?} {discovery:?}").contains(PASSWORD), "{text}");
        }
    }
    let client = &closed.etcd.client;
    for (url, expected) in [
        (format!("etcd://{client}"), "if it requires TLS, use etcds://"),
        (format!("etcds://{client}?ca={}", closed.certificates.ca), "if it requires a client certificate"),
        (format!("etcds://{client}"), "tls: "),
        (format!("etcds://{client}?{certificates}x"), "no such file"),
    ] {
        let error = Discovery::open(&url).unwrap().list("web").await.unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains(client), "{url}: {error}");
    }
}

#[tokio::test]
async fn errors_are_reported() {
    for (url, expected) in [
        ("etcd:///x", "is missing a host: use etcd://HOST:2379"),
        ("etcd://a?layout=consul", "use reception or discoverd"),
        ("etcd://a?cert=c", "must set both cert= and key="),
        ("etcd://a?prefix=c", r#"unknown parameter "prefix"; supported parameters: layout, ca, cert, key"#),
        ("etcd://me@a", "needs a password"),
        ("etcd://me:s3cret@a:x", "a port from 1 to 65535"),
    ] {
        let error = Discovery::open(url).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains(PASSWORD), "{error}");
    }
    let tagged = Registration::new("web", 1).tag("blue");
    let error = Discovery::open("etcd://a?layout=discoverd").unwrap().register(tagged).unwrap_err();
    assert!(error.to_string().contains("has tags, which layout=discoverd cannot store"), "{error}");
    needs!(ETCD, ETCDCTL);
    let mut etcd = Etcd::alone(&["--quota-backend-bytes=16384"]);
    let web = open(&etcd, "").register(Registration::new("web", 1).host("a").ttl(LONG)).unwrap();
    let error = timeout(TIMEOUT, web.accepted()).await.unwrap().unwrap_err().to_string();
    assert!(error.contains("database space exceeded: compact and defragment the etcd database"), "{error}");
    etcd.kill();
    let error = open(&etcd, "").list("web").await.unwrap_err();
    let expected = format!("etcd://{} is unavailable: ", etcd.client);
    assert!(error.to_string().starts_with(&expected), "{error}");
    assert!(error.to_string().contains("connection refused"), "{error}");
}

#[tokio::test]
async fn programs_of_go_discover_and_reception_are_found() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let record = r#"{"address":"10.0.0.1","port":80,"attributes":{"zone":"a"}}"#;
    let attributes = r#"{"zone":"a"}"#;
    for (layout, key, value) in
        [("reception", "/web/0f5c", record), ("discoverd", "/discover/services/web/10.0.0.1:80", attributes)]
    {
        let discovery = open(&etcd, &format!("?layout={layout}"));
        let mut watch = discovery.watch("web");
        wait_for_event(&mut watch, |event| matches!(event, Event::Current)).await;
        etcd.ctl(&["put", &key.replace("web", "web/no"), "x"]);
        etcd.ctl(&["put", key, value]);
        let view = watch.wait_for_instances(1, TIMEOUT).await.unwrap();
        let found = &view.available()[0];
        assert_eq!((found.addr(), &*found.attributes["zone"]), ("10.0.0.1:80".to_owned(), "a"));
        assert_eq!(discovery.services().await.unwrap(), ["web"]);
        // Programs of theirs find ours the same way.
        let ours = Registration::new("web", 80).id("1").host("10.0.0.2").attribute("zone", "a").ttl(LONG);
        let ours = discovery.register(ours).unwrap();
        ours.accepted().await.unwrap();
        let name = if layout == "discoverd" { "10.0.0.2:80" } else { "1" };
        let place = format!("{}/{name}", key.rsplit_once('/').unwrap().0);
        let expected: Value = serde_json::from_str(&value.replace("0.1", "0.2")).unwrap();
        let written: Value = serde_json::from_str(&etcd.ctl(&["get", &place, "--print-value-only"])).unwrap();
        for (key, value) in expected.as_object().unwrap() {
            assert_eq!(written[key], *value, "{written}");
        }
        assert_ne!(kv(&etcd, &place)["lease"], Value::Null);
        ours.leave().await.unwrap();
        assert_eq!(kv(&etcd, &place), Value::Null);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_record_comes_back_and_no_client_withdraws_that_of_another() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let web = |port| Registration::new("web", port).id("1").host("a");
    let kept = open(&etcd, "").register(web(1).ttl(Duration::from_secs(3))).unwrap();
    kept.accepted().await.unwrap();
    let created = kv(&etcd, "/discovery/web/1")["create_revision"].clone();
    kept.replace(web(2)).unwrap();
    let is_replaced = async || {
        let record = etcd.ctl(&["get", "/discovery/web/1", "--print-value-only"]);
        serde_json::from_str::<Value>(&record).is_ok_and(|record| record["port"] == 2)
    };
    until_async("it is replaced", is_replaced).await;
    assert_eq!(kv(&etcd, "/discovery/web/1")["create_revision"], created, "it is as old as it was");
    etcd.ctl(&["del", "/discovery/web/1"]);
    until_async("it is back", is_replaced).await;
    // Another client writes it without a lease.
    etcd.ctl(&["put", "/discovery/web/1", "{}"]);
    until_async("it is back on a lease", async || !kv(&etcd, "/discovery/web/1")["lease"].is_null()).await;
    kept.leave().await.unwrap();
    assert_eq!(kv(&etcd, "/discovery/web/1"), Value::Null);

    let (old, new) = (open(&etcd, ""), open(&etcd, ""));
    let old = old.register(web(3).ttl(LONG)).unwrap();
    old.accepted().await.unwrap();
    let new_one = new.register(web(4).ttl(LONG)).unwrap();
    new_one.accepted().await.unwrap();
    old.leave().await.unwrap();
    assert_eq!(new.list("web").await.unwrap().available()[0].port, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn etcdctl_and_ours_lead_in_turns() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let election = open(&etcd, "").election("job").ttl(Duration::from_secs(30));
    let mut leaders = election.observe();
    let elect = |who: &str| etcd.command(&["elect", "discovery/job", who]).spawn();
    let mut token = 0;
    for round in 0..2 {
        let theirs = elect("theirs");
        theirs.wait_for("theirs\n", 1);
        let ours = election.clone().proposal(format!("ours {round}"));
        let ours = tokio::spawn(async move { ours.lead().await });
        until_async("ours waits", async || {
            etcd.ctl(&["get", "--prefix", "--keys-only", "discovery/job/"]).matches("job").count() == 2
        })
        .await;
        let next = elect("next");
        until_async("next waits", async || {
            etcd.ctl(&["get", "--prefix", "--keys-only", "discovery/job/"]).matches("job").count() == 3
        })
        .await;
        assert!(!ours.is_finished() && next.printed().is_empty(), "theirs leads");
        theirs.signal("INT");
        let leadership = timeout(TIMEOUT, ours).await.unwrap().unwrap().unwrap();
        assert!(leadership.token() > token && next.printed().is_empty(), "ours leads");
        token = leadership.token();
        let seen = async {
            while leaders.next().await.unwrap().unwrap().is_none_or(|leader| leader.token != token) {}
        };
        timeout(TIMEOUT, seen).await.unwrap();
        leadership.resign().await.unwrap();
        next.wait_for("next\n", 1);
        next.signal("INT");
        next.end();
    }
    // A seat that is deleted by hand is lost.
    let leadership = timeout(TIMEOUT, election.lead()).await.unwrap().unwrap();
    etcd.ctl(&["del", "--prefix", "discovery/job/"]);
    timeout(TIMEOUT, leadership.lost()).await.unwrap();
}

/// All members, beginning with this one.
fn beginning_with(members: &[Etcd], first: usize) -> Discovery {
    let hosts = members[first..].iter().chain(&members[..first]).map(|member| &*member.client);
    Discovery::open(&format!("etcd://{}", hosts.collect::<Vec<_>>().join(","))).unwrap()
}

#[tokio::test]
async fn nothing_is_lost_with_a_leader_that_is_killed_or_silent() {
    needs!(ETCD, ETCDCTL);
    let mut members = Etcd::members(3);
    for (round, is_killed) in [false, true].into_iter().enumerate() {
        let leads = leader(&members);
        let discovery = beginning_with(&members, leads);
        let name = format!("web-{round}");
        let web = |id: &str| Registration::new(&name, 1).host("a").id(id).ttl(Duration::from_secs(15));
        let first = discovery.register(web("first")).unwrap();
        let mut watch = discovery.watch(&*name);
        watch.wait_for_instances(1, TIMEOUT).await.unwrap();
        let leadership = discovery.election(&name).ttl(Duration::from_secs(20)).lead().await.unwrap();
        if is_killed {
            members[leads].kill();
        } else {
            members[leads].signal("STOP");
        }
        let second = discovery.register(web("second")).unwrap();
        second.accepted().await.unwrap();
        let view = watch.wait_for_instances(2, TIMEOUT).await.unwrap();
        assert_eq!(view.offline(), []);
        let sure = leadership.valid_until();
        until_async("the lead is confirmed", async || leadership.valid_until() > sure).await;
        until_async("the registration is", async || matches!(*first.link().borrow(), RegistrationStatus::Up))
            .await;
        if !is_killed {
            members[leads].signal("CONT");
        }
    }
}

#[tokio::test]
async fn a_member_without_a_quorum_confirms_nothing() {
    needs!(ETCD, ETCDCTL);
    let members = Etcd::members(3);
    let discovery = open(&members[0], "");
    let web = discovery.register(Registration::new("web", 1).host("a").ttl(LONG / 60)).unwrap();
    let mut watch = discovery.watch("web");
    watch.wait_for_instances(1, TIMEOUT).await.unwrap();
    let leadership = discovery.election("job").ttl(Duration::from_secs(10)).lead().await.unwrap();
    for other in &members[1..] {
        other.signal("STOP");
    }
    let stopped = std::time::Instant::now();
    let mut sure = leadership.valid_until();
    while timeout(Duration::from_millis(20), leadership.lost()).await.is_err() {
        sure = leadership.valid_until();
        assert!(stopped.elapsed() < TIMEOUT, "it believes to lead");
    }
    assert!(sure < stopped + Duration::from_secs(10), "another one might lead by now");
    let Event::Stale(error) = wait_for_event(&mut watch, |event| matches!(event, Event::Stale(_))).await
    else {
        panic!()
    };
    assert!(error.to_string().contains(&members[0].client), "{error}");
    assert_eq!(watch.view().available().len(), 1);
    until_async("the registration is in doubt", async || {
        !matches!(*web.link().borrow(), RegistrationStatus::Up)
    })
    .await;
    for other in &members[1..] {
        other.signal("CONT");
    }
    wait_for_event(&mut watch, |event| matches!(event, Event::Current)).await;
    until_async("it is confirmed", async || matches!(*web.link().borrow(), RegistrationStatus::Up)).await;
    watch.wait_for_instances(1, TIMEOUT).await.unwrap();
}
