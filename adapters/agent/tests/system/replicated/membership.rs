//! The `replicated::membership` tests that need other programs, root or long timers.

use std::fs;
use std::process::Command;

use tidings_test_support::wait::until_async;

use crate::support::cluster::agents::Agent;
use crate::support::replicated::Cluster;
use crate::support::web::get;
use crate::support::{Host, skipped};

#[test]
fn leave_reports_its_handover_and_needs_force_to_take_the_quorum() {
    let mut cluster = Cluster::of_three();
    let rpc = format!("-rpc-addr={}", crate::support::own_addr());
    cluster.restart("b", &["-store=3", &rpc]);
    cluster.healthy();
    cluster.start("d", &["-store=3"]);
    cluster.status_is(0, "spare");
    for (name, flags, status, texts) in [
        ("a", "", 0, ["A spare now votes in this agent's place", "Graceful leave complete"]),
        ("b", "", 0, ["Waiting for the leader to find a spare", "Warning: no spare has taken"]),
        ("c", "", 1, ["would have no quorum", "use -force"]),
        ("c", " -force", 0, ["Warning: this replica has left although", "Graceful leave complete"]),
    ] {
        let agent =
            if name == "b" { rpc.clone() } else { format!("-http-addr={}", cluster.agent(name).http) };
        let (found, output) = cluster.run(&format!("leave {agent}{flags}"));
        assert!(
            found == status && texts.iter().all(|text| output.contains(text)),
            "{name}: {found} {output}"
        );
    }
    assert_eq!(cluster.run("backup -stale last.tgz").0, 0);
}

#[tokio::test]
#[ignore = "needs the agent of 0.2.0: `.ci/long mixed` builds it"]
async fn a_release_without_replicas_hands_over_its_store_and_never_serves_a_second_one() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name the agent of 0.2.0");
    };
    let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
    let (dir, join) = (cluster.path().to_owned(), format!("-join={}", cluster.client.gossip));
    let start_released = |name: &str, flags: &[&str]| {
        let mut agent = Agent::of_program(&released, Host::own(), &dir, name, &[flags, &[&join]].concat());
        agent.come_back();
        agent
    };
    let mut host = start_released("a", &["-store"]);
    cluster.put("x", "kept").await;
    let holder = cluster.hold("lock");
    host.stop("TERM");
    ["a", "b", "c"].iter().for_each(|name| cluster.start(name, &["-store=3"]));
    cluster.healthy();
    cluster.agent("a").kill();
    assert_eq!(cluster.get("x").await, "kept");
    holder.assert_uninterrupted();

    let snapshot = fs::read(dir.join("a/store.log")).unwrap();
    let flags = ["agent", "-node=a", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-data-dir=a", "-store"];
    assert_eq!(
        Command::new(&released).args(flags).current_dir(&dir).output().unwrap().status.code(),
        Some(1)
    );
    assert_eq!(fs::read(dir.join("a/store.log")).unwrap(), snapshot);
    for (name, flags) in [("old-client", &[][..]), ("old-host", &["-store"])] {
        let agent = start_released(name, flags);
        until_async("it refuses requests", async || get(agent.http, "/v1/kv/x").await.status == 500).await;
    }
}
