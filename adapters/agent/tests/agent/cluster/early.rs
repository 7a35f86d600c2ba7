//! Commands that begin before the store or the agent that they need is there.

use std::time::Instant;

use super::{member, wait_for_store};
use crate::support::{Http as _, needs, own_addr, tidings};

const NO_STORE: &str =
    "start one agent in the cluster with -store (501 Not Implemented); retrying for up to 30 s\n";
const UNAVAILABLE: &str = "Warning: No cluster leader: the store host \"holder\" ";

#[test]
fn commands_that_need_the_store_wait_for_it() {
    let other = member("other").start();
    let early = [
        "kv put a 1",
        "kv get -keys",
        r#"kv import [{"key":"b","value":""},{"key":"c","value":""}]"#,
        "session create",
        "session list",
    ]
    .map(|line| other.command(line).merged().spawn());
    early.iter().for_each(|command| command.wait_for(NO_STORE, 1));
    let mut holder = member("holder").arg("-store").join(other.gossip()).start();
    for command in early {
        let printed = command.end().succeeds().stdout;
        assert_eq!(printed.matches("Warning").count(), 1, "{printed}");
    }

    // A write that needs the key to be new is made once.
    wait_for_store(&other);
    holder.kill();
    let new = other.command("kv put -cas new 1").merged().spawn();
    new.wait_for(UNAVAILABLE, 1);
    holder.start();
    let printed = new.end().succeeds().stdout;
    assert!(printed.ends_with("Success! Data written to: new\n"), "{printed}");
}

#[test]
fn a_store_that_never_comes_is_an_error_after_half_a_minute() {
    needs!(FULL_RUN);
    let agent = member("alone").start();
    let begun = Instant::now();
    let printed = agent.command("kv get a").merged().fails_with(1).stdout;
    assert!(
        printed.ends_with("start one agent in the cluster with -store (501 Not Implemented)\n"),
        "{printed}"
    );
    assert!(begun.elapsed().as_secs() >= 25, "{:?}", begun.elapsed());
}

#[test]
fn a_watch_may_begin_before_its_agent_or_store() {
    let mut agent = member("alpha").start();
    agent.kill();
    let of_store = tidings(&format!("watch -store=tidings://{}?token=s3cret web", agent.http()))
        .env("TIDINGS_HTTP_ADDR", own_addr().to_string());
    let watches = [agent.command("watch web"), of_store].map(|watch| watch.merged().spawn());
    for watch in &watches {
        watch.wait_for("connection refused", 1);
        assert!(!watch.printed().contains("s3cret"), "{}", watch.printed());
    }
    agent.start();
    agent.put("/v1/agent/service/register", r#"{"Name":"web","Port":80}"#).send().ok();
    for watch in watches {
        watch.wait_for("+ alpha/web ", 1);
        watch.stop("INT").succeeds();
    }
}
