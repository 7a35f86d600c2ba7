//! One of several leads.

use std::time::Duration;

use serde_json::Value;
use tidings_client::discovery::{Election, Leaders, Leadership};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::{Place, TIMEOUT, until};
use crate::discovery::process;
use crate::support::Process;

/// TTL of candidates that resign: the longest that all stores allow, and longer than any test waits.
const SEAT: Duration = Duration::from_secs(40);
const SOON: Duration = Duration::from_secs(30);

fn election(place: &impl Place, name: &str, ttl: Duration, who: &str) -> Election {
    place.discovery().election(name).ttl(ttl).proposal(who)
}

/// Stands for election in the background.
fn stand(election: Election) -> JoinHandle<Leadership> {
    tokio::spawn(async move { election.lead().await.unwrap() })
}

/// Waits for the eventual leader.
async fn won(candidate: JoinHandle<Leadership>, within: Duration) -> Leadership {
    timeout(within, candidate).await.expect("it is its turn").unwrap()
}

/// Waits until others see the leader. States in between may be left out.
async fn leads(leaders: &mut Leaders, who: Option<&str>) {
    let seen = async {
        loop {
            let leader = leaders.next().await.expect("it goes on").unwrap();
            if leader.map(|leader| leader.proposal) == who.map(|who| who.as_bytes().to_vec()) {
                return;
            }
        }
    };
    timeout(TIMEOUT, seen).await.unwrap_or_else(|_| panic!("{who:?} is not seen to lead"));
}

pub(crate) async fn candidates_take_turns(place: &impl Place) {
    if place.seat_ttl().is_none() {
        return;
    }
    // No lease expires so soon: a resignation takes effect at once.
    let by = |who| election(place, "turns", SEAT, who);
    let mut leaders = by("nobody").observe();
    leads(&mut leaders, None).await;
    let a = by("a").lead().await.unwrap();
    leads(&mut leaders, Some("a")).await;
    let gives_up = by("b").clone();
    assert!(timeout(Duration::from_secs(1), gives_up.lead()).await.is_err(), "one leads already");
    let c = stand(by("c"));
    leads(&mut by("somebody").observe(), Some("a")).await;
    assert!(!c.is_finished());
    let token = a.token();
    a.resign().await.unwrap();
    let c = won(c, SOON).await;
    assert!(c.token() > token, "{} after {token}", c.token());
    leads(&mut leaders, Some("c")).await;
    let (token, d) = (c.token(), stand(by("d")));
    assert_eq!(c.run(async { "done" }).await.unwrap(), "done");
    drop(c);
    let d = won(d, SOON).await;
    assert!(d.token() > token, "{} after {token}", d.token());
    d.resign().await.unwrap();
    leads(&mut leaders, None).await;
}

pub(crate) async fn observers_read_the_leader_as_an_instance(place: &impl Place) {
    if place.seat_ttl().is_none() {
        return;
    }
    let db = || place.discovery().election("db").ttl(SEAT);
    let mut leaders = db().observe();
    // Programs in other languages and older releases see this value.
    let stored = r#"{"address":"::1","attributes":{"zone":"süd"},"port":5432,"service":"db","tags":[]}"#;
    let stored: Value = serde_json::from_str(stored).unwrap();
    let leadership = db().address("::1", 5432).attribute("zone", "süd").lead().await.unwrap();
    until("the leader is visible", async || leaders.current().is_some()).await;
    let leader = leaders.current().unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&leader.proposal).unwrap(), stored);
    let found = leader.instance().unwrap();
    assert_eq!((&*found.service, &*found.id, &*found.host, found.port), ("db", "[::1]:5432", "::1", 5432));
    assert_eq!((&*found.attributes["zone"], found.created), ("süd", leadership.token()));
    leadership.resign().await.unwrap();

    for plain in ["10.0.0.7:5432", r#"{"service":"db"}"#] {
        let leadership = db().proposal(plain).lead().await.unwrap();
        leads(&mut leaders, Some(plain)).await;
        assert_eq!(leaders.current().unwrap().instance(), None);
        leadership.resign().await.unwrap();
    }
}

/// Waits until a process prints this with a token, which has to be greater than another one.
async fn wait_for_token(process: &Process, what: &str, after: u64) -> u64 {
    let find = || {
        let printed = process.printed();
        let mut tokens =
            printed.lines().rev().filter_map(|line| line.split_once(what)?.1.trim().parse().ok());
        tokens.next().filter(|token| *token > after)
    };
    until(&format!("a process says {what:?}"), async || find().is_some()).await;
    find().unwrap()
}

pub(crate) async fn a_killed_leader_is_followed(place: &impl Place) {
    let (Some(url), Some(ttl)) = (place.url(), place.seat_ttl()) else { return };
    let killed = process::stands(&url, "killed", ttl);
    let token = wait_for_token(&killed, "leads ", 0).await;
    let next = stand(election(place, "killed", ttl, "next"));
    leads(&mut election(place, "killed", ttl, "").observe(), Some("child")).await;
    assert!(!next.is_finished());
    killed.signal("KILL");
    let next = won(next, TIMEOUT).await;
    assert!(next.token() > token, "{} after {token}", next.token());
}

pub(crate) async fn a_leader_that_stood_still_has_lost(place: &impl Place) {
    let (Some(url), Some(ttl)) = (place.url(), place.seat_ttl()) else { return };
    let stopped = process::stands(&url, "stopped", ttl);
    let token = wait_for_token(&stopped, "leads ", 0).await;
    stopped.signal("STOP");
    let next = won(stand(election(place, "stopped", ttl, "next")), TIMEOUT).await;
    assert!(next.token() > token, "{} after {token}", next.token());
    stopped.signal("CONT");
    assert_eq!(wait_for_token(&stopped, "lost ", 0).await, token);
    let token = next.token();
    next.resign().await.unwrap();
    wait_for_token(&stopped, "leads ", token).await;
}
