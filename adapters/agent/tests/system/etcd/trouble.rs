//! An etcd that is unavailable, slow, forgetful or refuses us, and one that loses its leader.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::on;
use crate::support::etcd::{Etcd, leader};
use crate::support::wait::TIMEOUT;
use crate::support::{Http as _, needs};

const PASSWORD: &str = "s3cret";

#[tokio::test]
async fn while_it_is_unavailable_nothing_is_there_nor_missing() {
    needs!(ETCD, ETCDCTL);
    let mut etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    assert_eq!(agent.put("/v1/kv/a", "1").await.text(), "true");
    etcd.kill();
    let (read, stale, written, session) = tokio::join!(
        agent.get("/v1/kv/a"),
        agent.get("/v1/kv/b?stale"),
        agent.put("/v1/kv/a", "2"),
        agent.put("/v1/session/create", ""),
    );
    for answer in [read, stale, written, session] {
        assert_eq!((answer.status, &*answer.text()), (500, "No cluster leader"));
    }
    let printed = agent.log();
    assert!(printed.contains("Keys and sessions are unavailable"), "{printed}");
    assert!(printed.contains("connection refused"), "{printed}");
    etcd.start();
    etcd.wait_until_ready();
    assert_eq!(agent.get("/v1/kv/a?raw").await.text(), "1");
}

#[tokio::test]
async fn a_pause_fails_requests_but_not_blocking_queries() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    let index = agent.put("/v1/kv/a", "1").await;
    assert_eq!(index.text(), "true");
    let index = agent.get("/v1/kv/a").await.index();
    let waiting = tokio::spawn(agent.get(&format!("/v1/kv/a?index={index}&wait=60s")).into_future());
    // It waits by then.
    tokio::time::sleep(Duration::from_secs(2)).await;
    etcd.signal("STOP");
    let answer = agent.get("/v1/kv/a").await;
    assert_eq!((answer.status, &*answer.text()), (500, "No cluster leader"));
    etcd.signal("CONT");
    assert_eq!(agent.put("/v1/kv/a", "2").await.text(), "true");
    // The blocking query stayed pending throughout.
    assert_eq!(waiting.await.unwrap().json()[0]["Value"], "Mg==");
}

/// Stands before an etcd, hands everything on, and hangs up as soon as it has handed on this.
async fn hanging_up_after(words: &'static str, etcd: &Etcd) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (addr, target) = (listener.local_addr().unwrap(), etcd.client.clone());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut requests, mut answers) = client.into_split();
            let (mut from_etcd, mut to_etcd) = TcpStream::connect(&target).await.unwrap().into_split();
            let answering = tokio::spawn(async move { tokio::io::copy(&mut from_etcd, &mut answers).await });
            tokio::spawn(async move {
                let mut chunk = vec![0; 1 << 16];
                while let Ok(len @ 1..) = requests.read(&mut chunk).await {
                    let is_last = chunk[..len].windows(words.len()).any(|part| part == words.as_bytes());
                    if is_last {
                        answering.abort();
                    }
                    to_etcd.write_all(&chunk[..len]).await.unwrap();
                    if is_last {
                        // Long enough for etcd to do it.
                        tokio::time::sleep(Duration::from_secs(2)).await;
                        return;
                    }
                }
            });
        }
    });
    addr
}

#[tokio::test]
async fn a_write_whose_answer_is_lost_is_not_called_done_nor_undone_nor_sent_again() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let between = hanging_up_after("the last words", &etcd).await;
    let agent = on("alpha", &format!("etcd://{between}")).await;
    assert_eq!(agent.put("/v1/kv/a", "first").await.text(), "true");
    let answer = agent.put("/v1/kv/a", "the last words").await;
    assert_eq!(answer.status, 500);
    assert!(
        answer.text().starts_with("it is not known whether the write was committed"),
        "{}",
        answer.text()
    );
    // Etcd has got it, and may still be writing.
    agent.get("/v1/kv/a?raw").until_async(|it| it.text() == "the last words").await;
    let record: Value = serde_json::from_str(&etcd.ctl(&["get", "tidings/v1/k/a", "-w=json"])).unwrap();
    assert_eq!(record["kvs"][0]["version"], 2, "it was written twice in all");
}

#[tokio::test]
async fn users_get_what_they_may_have_and_passwords_are_never_shown() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&["--auth-token-ttl=2"]);
    for words in [
        &["user", "add", "root:r"][..],
        &["user", "grant-role", "root", "root"],
        &["user", "add", &format!("me:{PASSWORD}")],
        &["role", "add", "tidings"],
        &["role", "grant-permission", "tidings", "--prefix=true", "readwrite", "mine/"],
        &["user", "grant-role", "me", "tidings"],
        &["auth", "enable"],
    ] {
        etcd.ctl(words);
    }
    let at = |login: &str, prefix: &str| format!("etcd://{login}{}/{prefix}", etcd.client);
    let good = on("alpha", &at(&format!("me:{PASSWORD}@"), "mine")).await;
    assert_eq!(good.put("/v1/kv/a", "1").await.text(), "true");
    // The token is over, and everything goes on.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(good.put("/v1/kv/a", "2").await.text(), "true");
    tokio::time::sleep(Duration::from_secs(4)).await;
    let waited = good.get("/v1/kv/?recurse&index=1&wait=5s").await;
    assert_eq!(waited.json()[0]["Value"], "Mg==");

    for (login, prefix, expected) in [
        (format!("me:{PASSWORD}x@"), "mine", "authentication failed"),
        (format!("me:{PASSWORD}@"), "others", "permission denied"),
        (String::new(), "mine", "etcd requires a user name and password"),
    ] {
        let agent = on("beta", &at(&login, prefix)).await;
        let answer = agent.get("/v1/kv/a").await;
        assert_eq!(answer.status, 500);
        assert!(answer.text().contains(expected), "{}", answer.text());
        let own = agent.get("/v1/agent/self").await.text();
        assert!(![answer.text(), own, agent.log()].iter().any(|text| text.contains(PASSWORD)));
    }
}

#[tokio::test]
async fn compaction_wakes_only_the_affected_queries() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    agent.put("/v1/kv/same", "1").await;
    agent.put("/v1/kv/dir/a", "1").await;
    let index = agent.get("/v1/kv/same").await.index();
    agent.put("/v1/kv/dir/b", "1").await;
    let last = (0..5).map(|n| n.to_string());
    for value in last {
        agent.put("/v1/kv/other", &value).await;
    }
    let revision = agent.get("/v1/kv/other").await.index();
    etcd.ctl(&["compact", &revision.to_string()]);
    let start = Instant::now();
    let changed = agent.get(&format!("/v1/kv/dir/?keys&index={index}&wait=50s")).await;
    assert_eq!(changed.json(), serde_json::json!(["dir/a", "dir/b"]));
    assert!(start.elapsed() < Duration::from_secs(40), "{:?}", start.elapsed());
    let start = Instant::now();
    let same = agent.get(&format!("/v1/kv/same?index={index}&wait=1s")).await;
    assert_eq!(same.index(), index);
    assert!(start.elapsed() >= Duration::from_secs(1), "{:?}", start.elapsed());
}

#[tokio::test]
async fn who_knows_more_than_it_does_after_a_restore_is_answered_at_once() {
    const WAIT: Duration = Duration::from_secs(50);
    needs!(ETCD, ETCDCTL);
    let mut etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    for value in 0..30 {
        assert_eq!(agent.put("/v1/kv/dir/a", value.to_string()).await.text(), "true");
    }
    let index = agent.get("/v1/kv/dir/a").await.index();
    let paths = ["/v1/kv/dir/a?", "/v1/kv/dir/?recurse&", "/v1/kv/missing?", "/v1/session/list?"];
    let requested = paths.map(|path| format!("{path}index={index}&wait={}s", WAIT.as_secs()));
    let wait = |path: String| tokio::spawn(agent.get(&path).into_future());
    let waiting = requested.clone().map(wait);
    // They wait by then.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(waiting.iter().all(|waiting| !waiting.is_finished()));
    etcd.kill();
    etcd.forget();
    etcd.start();
    etcd.wait_until_ready();
    let begun = Instant::now();
    for waiting in waiting.into_iter().chain(requested.map(wait)) {
        let answer = waiting.await.unwrap();
        assert!(begun.elapsed() < WAIT / 2, "{:?}", begun.elapsed());
        assert!(answer.index() < index, "{}", answer.text());
    }
}

#[tokio::test]
async fn what_was_confirmed_is_there_after_the_leader_is_killed() {
    needs!(ETCD, ETCDCTL);
    let mut members = Etcd::members(3);
    let hosts: Vec<&str> = members.iter().map(|member| &*member.client).collect();
    let agent = on("alpha", &format!("etcd://{}", hosts.join(","))).await;
    let (mut confirmed, mut open, mut after) = (BTreeSet::new(), BTreeSet::new(), 0);
    let begun = Instant::now();
    for n in 0.. {
        if n == 20 {
            let leads = leader(&members);
            members[leads].kill();
        }
        let key = format!("k{n:04}");
        let answer = agent.put(&format!("/v1/kv/{key}"), "1").await;
        match (answer.status, &*answer.text()) {
            (200, "true") => {
                confirmed.insert(key);
                after += usize::from(n >= 20);
            }
            (500, words) => {
                assert!(words.contains("No cluster leader") || words.contains("not known"), "{words}");
                open.insert(key);
            }
            other => panic!("{other:?}"),
        }
        if after == 20 {
            break;
        }
        assert!(begun.elapsed() < TIMEOUT, "it does not recover");
    }
    let found: BTreeSet<String> =
        serde_json::from_value(agent.get("/v1/kv/?keys").await.json()).expect("a list of keys");
    assert!(found.is_superset(&confirmed), "lost: {:?}", confirmed.difference(&found));
    assert!(found.difference(&confirmed).all(|key| open.contains(key)));
}
