//! `ActorTest` names a dead, an unpredictable and a hanging service, and accuses no correct one.

use std::collections::{BTreeSet, HashSet};
use std::process::Command;
use std::time::Duration;

use tidings_core::Status;
use tidings_core::actor::{CallId, RequestId, Token};
use tidings_sim::{ActorRider, ActorTest, Cluster, Scenario};

use crate::failure;
use crate::service::{Call, Cx, Hosted, Number, Service, load, save};

/// A service without requests. Its function also learns whether the process has restarted.
struct Local {
    handle: Handler,
    has_restarted: Option<bool>,
}

type Handler = fn(&mut Cx<'_>, CallId, bool);

impl Service for Local {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, _: Call) {
        let has_restarted = *self.has_restarted.get_or_insert(!cx.storage().is_empty());
        (self.handle)(cx, id, has_restarted);
    }

    fn on_request(&mut self, _: &mut Cx<'_>, _: RequestId, _: &[u64]) {}

    fn on_response(&mut self, _: &mut Cx<'_>, _: Token, _: Option<&[u64]>) {}
}

fn local(handle: Handler, check: fn(&Cluster<ActorRider<Hosted>>)) -> ActorTest<Hosted> {
    ActorTest::new(
        move |plan| plan.actors(move |_| Hosted(Box::new(Local { handle, has_restarted: None }))),
        |_, _| Call::Read,
        move |cluster| {
            check(cluster);
            Ok(())
        },
    )
}

fn save_and_reply(cx: &mut Cx<'_>, id: CallId, reply: Option<u64>) {
    save(cx, "used", &[1]);
    cx.reply(id, reply);
}

#[test]
fn a_member_that_stops_replying_after_a_restart_is_named() {
    let handle: Handler = |cx, id, has_restarted| {
        if !(has_restarted && cx.name() == "n1") {
            save_and_reply(cx, id, Some(0));
        }
    };
    let text = failure(&local(handle, |_| {}), 1);
    assert!(text.contains("recovery") && text.contains("n1 replied to no call"), "{text}");
    // With fewer calls, the shrunk test could accuse another member.
    assert_eq!(text.matches("n1 replied to no call").count(), 2, "{text}");
    local(handle, |_| {}).require_replies(false).run(0..2);
}

#[test]
fn a_service_that_only_returns_errors_after_a_restart_has_not_recovered() {
    let handle: Handler = |cx, id, has_restarted| save_and_reply(cx, id, (!has_restarted).then_some(0));
    let test = local(handle, |cluster| cluster.history().check(Number(0)).unwrap());
    assert!(test.try_seed(0).unwrap_err().what.starts_with("no call had a known outcome"));
    let script = |mode| {
        let faults =
            format!("{{ at = '2s', for = '1s', do.crash = {{ members = 'all', return = '{mode}' }} }}");
        let restart = "{ at = '6s', for = '1s', do.crash.members = 'all' }";
        Scenario::parse(&format!("members = 3\ntime = '9s'\nfault = [{faults}, {restart}]")).unwrap()
    };
    let test = test.scenario(script("with-state"));
    assert!(test.try_seed(0).unwrap_err().what.starts_with("no call had a known outcome"));
    assert_eq!(test.scenario(script("afresh")).try_seed(0), Ok(()));
}

/// As with a queue or a batch, a reply needs many later calls.
#[test]
fn a_service_that_replies_rarely_is_not_accused() {
    let handle: Handler = |cx, id, _| {
        let [count] = load(cx, "count");
        save(cx, "count", &[count + 1]);
        if count % 50 == 0 {
            cx.reply(id, Some(0));
        }
    };
    local(handle, |_| {}).run(0..4);
}

#[test]
fn the_check_runs_once_the_members_have_found_each_other_again() {
    let script = "members = 3
        time = '40s'
        fault = [
          { at = '1s', do.partition = { shape = { apart = [2] } } },
          { at = '20s', for = '1s', do.crash = { members = [2] } },
        ]";
    let test = local(
        |cx, id, _| save_and_reply(cx, id, Some(0)),
        |cluster| assert!((0..3).all(|host| cluster.all_hold(host, Some(Status::Alive)))),
    );
    test.scenario(Scenario::parse(script).unwrap()).run(0..20);
}

#[test]
fn shrinking_does_not_trade_one_panic_for_another() {
    let handle: Handler = |cx, id, _| {
        let [count] = load(cx, "count");
        cx.reply(id, Some(10 * count + cx.name()[1..].parse::<u64>().unwrap()));
        save(cx, "count", &[count + 1]);
    };
    let test = local(handle, |cluster| {
        let (history, mut seen) = (cluster.history(), BTreeSet::new());
        for ticket in history.iter().filter_map(|(_, reply)| *reply?) {
            assert!(seen.insert(ticket), "{ticket} was issued twice");
        }
        assert!(seen.len() >= 10, "too few tickets");
    });
    let text = failure(&test, 20);
    assert!(text.matches("was issued twice").count() == 2 && !text.contains("too few"), "{text}");
}

#[test]
fn shrinking_tells_two_plain_assertions_apart() {
    let test = local(
        |cx, id, has_restarted| save_and_reply(cx, id, Some(has_restarted.into())),
        |cluster| {
            let replies = Vec::from_iter(cluster.history().iter().filter_map(|(_, reply)| *reply?));
            assert_eq!(replies.iter().sum::<u64>(), 0);
            assert_eq!(replies.len().min(1), 1);
        },
    );
    let text = failure(&test, 1);
    assert!(!text.contains("shrunk to 0 of") && !text.contains("right: 1"), "{text}");
}

#[test]
fn the_first_difference_between_two_runs_is_named() {
    let handle: Handler = |cx, id, _| cx.reply(id, HashSet::<u64>::from_iter(0..1000).into_iter().next());
    let text = failure(&local(handle, |_| {}), 2);
    for part in
        ["seed 0 is not deterministic", "the second run continues with", "replies to call", "`HashMap`"]
    {
        assert!(text.contains(part), "{text}");
    }
    local(handle, |_| {}).require_determinism(false).run(0..2);
}

#[test]
fn a_seed_that_hangs_is_named() {
    const NAME: &str = "verdicts::a_seed_that_hangs_is_named";
    if std::env::var_os("TIDINGS_TEST_HANGS").is_some() {
        let handle: Handler = |_, _, _| std::thread::sleep(Duration::from_secs(60));
        return local(handle, |_| {}).hang_timeout(Duration::from_secs(1)).run(7..8);
    }
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args([NAME, "--exact"]).env("TIDINGS_TEST_HANGS", "1");
    let output = child.env_remove("TIDINGS_SIM_SEED").env_remove("TIDINGS_SIM_SEEDS").output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(101), "{text}");
    assert!(
        text.contains("seed 7 hangs") && text.contains(&format!("TIDINGS_SIM_SEED=7 cargo test {NAME}")),
        "{text}"
    );
}

#[test]
fn a_report_starts_with_the_failure_and_has_every_input() {
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/restart.html");
    let script = "members = 3
        time = '5s'
        registry = {}
        work = [{ at = '1s', every = '1s', times = 4, do.registry.register = { members = [2], service = 'web' } }]
        fault = [{ at = '2.5s', for = '1ms', do.crash = { members = [2] } }]";
    let test = local(
        |cx, id, _| save_and_reply(cx, id, Some(0)),
        |cluster| assert!(!cluster.timeline().to_string().contains("event: Restarted"), "it has restarted"),
    );
    failure(&test.scenario(Scenario::parse(script).unwrap()).report(path), 1);
    let html = std::fs::read_to_string(path).unwrap();
    let parts = ["it has restarted", "Sequence diagram", "Actor timeline", "class=\"tiles\""];
    assert!(parts.map(|part| html.find(part).expect(part)).is_sorted());
}
