//! Locks and elections when etcd revokes a live lease, has a paused member, or is full.

use std::time::{Duration, Instant};

use serde_json::json;
use tidings_client::discovery::Discovery;

use crate::support::etcd::{Etcd, leader};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, Process, needs};

/// A command that takes 1.5 s to exit.
const SLOW_EXIT: &str =
    "trap 'sleep 1.5; echo exited >> $0; exit' TERM; echo up; while :; do sleep 0.1; done";
const FULL: &str = "database space exceeded";

/// etcd, and an agent that uses it as its store.
struct Setup {
    agent: Agent,
    members: Vec<Etcd>,
    url: String,
}

impl Setup {
    fn new(members: Vec<Etcd>) -> Setup {
        let hosts: Vec<&str> = members.iter().map(|member| &*member.client).collect();
        let url = format!("etcd://{}", hosts.join(","));
        let agent = Agent::named("alpha").arg(format!("-store={url}")).start();
        Setup { agent, members, url }
    }

    /// The URLs for elections directly in etcd, and through the agent.
    fn stores(&self) -> [String; 2] {
        [self.url.clone(), format!("tidings://{}", self.agent.http())]
    }

    /// Starts `tidings` with space-separated flags, a name and a script, whose `$0` is the name.
    fn candidate(&self, flags: &str, name: &str, script: &str) -> Process {
        self.agent.command(flags).args([name, "sh", "-c", script, name]).merged().spawn()
    }

    fn create_lease(&self, name: &str) -> String {
        let session =
            self.agent.put("/v1/session/create", json!({ "Name": name, "Lease": "60s" })).send().json();
        session["ID"].as_str().unwrap().to_owned()
    }
}

#[test]
fn after_a_revoked_lease_the_next_command_starts_once_the_old_one_has_exited() {
    needs!(ETCD, ETCDCTL);
    let setup = Setup::new(vec![Etcd::alone(&[])]);
    let etcd = &setup.members[0];
    // Without -once the old leader campaigns again, and may win.
    let direct = format!("elect -once -ttl=10s -store={}", setup.url);
    let jobs = [
        ("direct", &*direct),
        ("agent", "elect -once -ttl=10s"),
        ("lock", "lock -shell=false"),
        ("two", "lock -n=2 -shell=false"),
    ];
    let second_holder = setup.candidate("lock -n=2 -name=other -shell=false", "two", "echo up; sleep 600");
    second_holder.wait_for("up", 1);
    let holders = jobs.map(|(name, flags)| setup.candidate(flags, name, SLOW_EXIT));
    holders.iter().for_each(|holder| holder.wait_for("up", 1));
    let leases = jobs.map(|(name, _)| etcd.leases_of(name).unwrap()[0]);
    let next = jobs.map(|(name, flags)| setup.candidate(flags, name, "echo started >> $0; echo up"));
    until("the successors wait", || jobs.iter().all(|(name, _)| etcd.leases_of(name).unwrap().len() == 2));
    assert!(leases.into_iter().all(|lease| etcd.revoke(lease)));
    for ((name, _), next) in jobs.into_iter().zip(next) {
        next.wait_for("up", 1);
        let log = setup.agent.read(name);
        assert!(log.starts_with("exited\nstarted\n"), "{name}: {log}");
    }
}

#[tokio::test]
async fn a_successor_waits_for_a_revoked_leader_that_never_resigns() {
    needs!(ETCD, ETCDCTL);
    let setup = Setup::new(vec![Etcd::alone(&[])]);
    let etcd = &setup.members[0];
    let check = async |url: &str, name: &str| {
        let election = Discovery::open(url).unwrap().election(name);
        let old = election.clone().ttl(Duration::from_secs(8)).lead().await.unwrap();
        assert!(etcd.revoke(etcd.leases_of(name).unwrap()[0]));
        // The successor joins only now, and its own TTL is shorter.
        let new = election.ttl(Duration::from_secs(4)).lead().await.unwrap();
        assert!(Instant::now() > old.end_by() && new.token() > old.token(), "{name}");
    };
    let [direct, agent] = setup.stores();
    tokio::join!(check(&direct, "direct"), check(&agent, "agent"));
}

#[test]
fn an_expired_lease_is_not_waited_for_twice() {
    needs!(ETCD, ETCDCTL);
    let setup = Setup::new(vec![Etcd::alone(&[])]);
    let flags = setup.stores().map(|url| format!("elect -ttl=10s -store={url}"));
    let jobs = [("direct", &flags[0]), ("agent", &flags[1])];
    let leaders = jobs.map(|(name, flags)| setup.candidate(flags, name, "echo up; sleep 600"));
    leaders.iter().for_each(|leader| leader.wait_for("up", 1));
    let next = jobs.map(|(name, flags)| setup.candidate(flags, name, "echo up"));
    let has_two_candidates = |name| setup.members[0].leases_of(name).unwrap().len() == 2;
    until("the successors wait", || jobs.iter().all(|(name, _)| has_two_candidates(name)));
    leaders.iter().for_each(|leader| leader.signal("KILL"));
    let killed = Instant::now();
    next.iter().for_each(|next| next.wait_for("up", 1));
    // Waiting for a second TTL would take at least 18 s.
    assert!(killed.elapsed() < Duration::from_secs(16), "{:?}", killed.elapsed());
}

#[test]
fn the_api_frees_the_lock_of_a_revoked_lease_at_once() {
    needs!(ETCD, ETCDCTL);
    let setup = Setup::new(vec![Etcd::alone(&[])]);
    let (etcd, next) = (&setup.members[0], setup.create_lease("next"));
    for key in ["delete", "destroy", "release"] {
        let session = setup.create_lease(&format!("Candidate for {key:?}"));
        let acquire =
            |session: &str| setup.agent.put(&format!("/v1/kv/{key}?acquire={session}"), "").send().json();
        assert_eq!(acquire(&session), true);
        // The hold record as version 0.2.0 writes it. The renewal upgrades it.
        etcd.ctl(&["put", &format!("tidings/v1/h/{session}/{key}"), "\u{1}"]);
        setup.agent.put(&format!("/v1/session/renew/{session}"), "").send().json();
        assert!(etcd.revoke(etcd.leases_of(key).unwrap()[0]));

        assert_eq!(acquire(&next), false, "{key}");
        assert_eq!(setup.agent.put(&format!("/v1/kv/{key}"), "a note").send().json(), true);
        let check = json!([{ "KV": { "Verb": "check-session", "Key": key, "Session": session } }]);
        setup.agent.put("/v1/txn", &check).send().has_status(409);
        assert_eq!(acquire(&next), false, "{key}");

        let (method, path) = match key {
            "delete" => ("DELETE", format!("/v1/kv/{key}")),
            "destroy" => ("PUT", format!("/v1/session/destroy/{session}")),
            _ => ("PUT", format!("/v1/kv/{key}?release={session}")),
        };
        assert_eq!(setup.agent.request(method, &path).send().json(), true);
        assert_eq!(acquire(&next), true, "{key}");
    }
}

#[test]
fn renewals_move_away_from_a_paused_member() {
    needs!(ETCD, ETCDCTL);
    let mut members = Etcd::members(3);
    // Clients begin with a follower, and move on to etcd's leader.
    let etcd_leader = leader(&members);
    members.swap(etcd_leader, 1);
    let setup = Setup::new(members);
    let session = setup.create_lease("renewed");
    setup.members[0].signal("STOP");
    let paused = Instant::now();
    assert_eq!(setup.agent.put(&format!("/v1/session/renew/{session}"), "").send().json()[0]["ID"], *session);
    // Waiting for the member's timeout would take 3 s.
    assert!(paused.elapsed() < Duration::from_secs(3), "{:?}", paused.elapsed());
    setup.members[0].signal("CONT");

    // Each command outlasts the lead that its last renewal before the pause has confirmed.
    let elect =
        |url| setup.candidate(&format!("elect -once -ttl=10s -store={url}"), "job", "echo up; sleep 9");
    let leaders = setup.stores().map(elect);
    leaders.iter().for_each(|leader| leader.wait_for("up", 1));
    setup.members[leader(&setup.members)].signal("STOP");
    for leader in leaders {
        leader.end().succeeds();
    }
}

#[test]
fn a_full_etcd_is_reported_and_keeps_its_leaders() {
    needs!(ETCD, ETCDCTL);
    let setup = Setup::new(vec![Etcd::alone(&["--quota-backend-bytes=1000000"])]);
    let etcd = &setup.members[0];
    let elect = setup.stores().map(|url| format!("elect -once -ttl=8s -store={url}"));
    let script = "echo up; until [ -e filled ]; do sleep 0.1; done; sleep 7; echo survived";
    let leaders = elect.each_ref().map(|flags| setup.candidate(flags, "old", script));
    leaders.iter().for_each(|leader| leader.wait_for("up", 1));
    let waiting = setup.candidate(&elect[1], "old", "true");
    until("a successor waits", || etcd.leases_of("old").unwrap().len() == 3);
    let fill = etcd.command(&["put", "filler"]).stdin("x".repeat(100_000));
    while fill.run().is_success() {}
    setup.agent.write("filled", "");

    let printed = setup.candidate("lock -timeout=3s", "new", "true").end().fails_with(1).stdout;
    let last = printed.lines().last().unwrap_or_default();
    assert!(last.starts_with("Error: could not acquire") && last.contains(FULL), "{printed}");
    for flags in &elect {
        let candidate = setup.candidate(flags, "new", "true");
        candidate.wait_for(FULL, 1);
        candidate.wait_for("--auto-compaction-retention", 1);
    }
    for leader in &leaders {
        until("the leader's command ends", || leader.printed().lines().count() > 1);
        assert!(leader.printed().starts_with("up\nsurvived\n"), "{}", leader.printed());
    }
    // This candidate still renews its session. Only acquiring the free lock fails.
    etcd.ctl(&["del", "tidings/v1/k/old/.lock"]);
    waiting.wait_for(FULL, 1);
}
