//! Commands that begin before the store or the agent that they need is there.

use crate::support::cluster::agents::Agent;
use crate::support::cluster::early::command;
use crate::support::cluster::elsewhere::finds_the_store;
use crate::support::own_addr;
use crate::support::web::put;

const NO_STORE: &str =
    "start one agent in the cluster with -store (501 Not Implemented); retrying for up to 30 s\n";
const UNAVAILABLE: &str = "Warning: No cluster leader: the store host \"holder\" ";

#[tokio::test]
async fn commands_that_need_the_store_wait_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let other = Agent::start(dir.path(), "other", &[], &[]);
    let early = [
        &["kv", "put", "a", "1"][..],
        &["kv", "get", "-keys"],
        &["kv", "import", r#"[{"key":"b","value":""},{"key":"c","value":""}]"#],
        &["session", "create"],
        &["session", "list"],
    ]
    .map(|words| command(other.http, words));
    early.iter().for_each(|command| command.wait_for(NO_STORE, 1));
    let mut holder = Agent::start(dir.path(), "holder", &["-store"], &[&other]);
    for command in early {
        let (status, printed) = command.end();
        assert_eq!((status, printed.matches("Warning").count()), (Some(0), 1), "{printed}");
    }

    // A write that needs the key to be new is made once.
    finds_the_store(&other).await;
    holder.kill();
    let new = command(other.http, &["kv", "put", "-cas", "new", "1"]);
    new.wait_for(UNAVAILABLE, 1);
    holder.come_back();
    let (status, printed) = new.end();
    assert!(status == Some(0) && printed.ends_with("Success! Data written to: new\n"), "{printed}");
}

#[tokio::test]
async fn a_watch_may_begin_before_its_agent_or_store() {
    let dir = tempfile::tempdir().unwrap();
    // Its first start determines its address.
    let mut agent = Agent::start(dir.path(), "alpha", &[], &[]);
    agent.kill();
    let of_store = ["watch", &format!("-store=tidings://{}?token=s3cret", agent.http), "web"];
    let watches = [command(agent.http, &["watch", "web"]), command(own_addr(), &of_store)];
    for watch in &watches {
        watch.wait_for("connection refused", 1);
        assert!(!watch.printed().contains("s3cret"), "{}", watch.printed());
    }
    agent.come_back();
    assert_eq!(
        put(agent.http, "/v1/agent/service/register", r#"{"Name":"web","Port":80}"#).await.status,
        200
    );
    for watch in watches {
        watch.wait_for("+ alpha/web ", 1);
        watch.signal("INT");
        assert_eq!(watch.end().0, Some(0));
    }
}
