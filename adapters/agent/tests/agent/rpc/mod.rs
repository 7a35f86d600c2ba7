//! The recorded RPC talks, replayed against our agent.

mod talk;

use std::time::Duration;

use serde_json::json;

use self::talk::{Talk, VERSIONS};
use crate::support::wait::until_async;
use crate::support::{Agent, AgentBuilder, Cluster, InProcessAgent, needs};

const GREET: &str = "-event-handler=query:greet=echo \"hello from $SERF_SELF_NAME: $(cat)\"";

/// The recorded agents took no more than a datagram carries. Their queries lasted 1.6 s, which is 80 of our shorter
/// gossip intervals.
const LIMITS: &str = r#"{"user_event_size_limit": 512, "query_size_limit": 1024, "query_response_size_limit": 1024,
    "timings": {"queries": {"timeout_mult": 80}}}"#;

/// An agent that serves no HTTP, like the recorded ones.
fn like_serf(name: &str) -> AgentBuilder {
    Agent::named(name).without("-http-addr")
}

/// The cluster most talks were recorded in.
async fn five(first: usize) -> Cluster<InProcessAgent> {
    let mut agents = [
        ("alpha", "-tag=role=web -tag=dc=east -tag=size=10"),
        ("beta", "-tag=role=db -tag=dc=east"),
        ("gamma", "-tag=role=web -tag=dc=west"),
        ("delta", ""),
        ("epsilon", "-tag=empty="),
    ]
    .map(|(name, tags)| like_serf(name).flags(tags).file("limits.json", LIMITS));
    agents.rotate_left(first);
    Cluster::of(agents).args(["-config-file=limits.json", GREET]).start_in_process().await
}

/// Waits up to 10 s until the agent has the coordinate of beta.
async fn coordinates_known(agent: &InProcessAgent) {
    let node = agent.control().node();
    let is_known = async || node.inspect(|node| node.coordinate("beta")).await.unwrap().is_some();
    let known = until_async("the agent has the coordinate of beta", is_known);
    tokio::time::timeout(Duration::from_secs(10), known).await.expect("no coordinate of beta");
}

async fn replay_all(agent: &InProcessAgent, names: &[&str]) {
    for version in VERSIONS {
        for name in names {
            Talk::load(version, name).replay(agent.rpc()).await;
        }
    }
}

#[tokio::test]
async fn talks_of_the_command_line_client_go_as_recorded() {
    needs!(MANY_IPS);
    let cluster = five(0).await;
    let names = [
        "cli-event-nopayload",
        "cli-event",
        "cli-force-leave-unknown",
        "cli-info",
        "cli-join-fail",
        "cli-keys-list-unencrypted",
        "cli-members-filtered",
        "cli-members",
        "cli-query-default",
        "cli-query",
        "cli-reachability",
        "cli-rtt",
    ];
    coordinates_known(&cluster[0]).await;
    replay_all(&cluster[0], &names).await;
    for version in VERSIONS {
        Talk::load(version, "cli-join").joining(cluster[1].gossip()).replay(cluster[0].rpc()).await;
    }
}

#[tokio::test]
async fn talks_of_a_hand_made_client_go_as_recorded() {
    let cluster = five(0).await;
    let names = [
        "raw-bad-version",
        "raw-bin-strings",
        "raw-coordinate-stats",
        "raw-double-handshake",
        "raw-event",
        "raw-extra-keys",
        "raw-float-ints",
        "raw-garbage",
        "raw-keys-unencrypted",
        "raw-lowercase-keys",
        "raw-members-filtered-bad-regex",
        "raw-monitor",
        "raw-no-handshake",
        "raw-pipelined",
        "raw-query-errors",
        "raw-stream-errors",
        "raw-unknown-command",
        "raw-version-zero",
    ];
    coordinates_known(&cluster[0]).await;
    replay_all(&cluster[0], &names).await;
    let from_epsilon = five(4).await;
    replay_all(&from_epsilon[0], &["raw-auth-not-needed"]).await;
}

#[tokio::test]
async fn a_monitor_reports_changed_tags_as_recorded() {
    for version in VERSIONS {
        let cluster = five(0).await;
        // Let the events of the start pass: the recordings do not have them.
        tokio::time::sleep(Duration::from_millis(1500)).await;
        Talk::load(version, "cli-tags").replay(cluster[0].rpc()).await;
        Talk::load(version, "cli-monitor").replay(cluster[0].rpc()).await;
    }
}

#[tokio::test]
async fn streams_go_as_recorded() {
    for version in VERSIONS {
        let cluster = five(0).await;
        // Let the events of the start pass: the recordings do not have them.
        tokio::time::sleep(Duration::from_millis(1500)).await;
        Talk::load(version, "raw-stream").replay(cluster[0].rpc()).await;
        // Its last event is delivered after reordering, and must not reach the next stream.
        tokio::time::sleep(Duration::from_secs(1)).await;
        Talk::load(version, "raw-two-streams").replay(cluster[0].rpc()).await;
        let responder = Talk::load(version, "raw-query-responder");
        let originator = Talk::load(version, "raw-query-asker");
        let rpc = cluster[0].rpc();
        let send = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            originator.replay(rpc).await;
        };
        tokio::join!(responder.replay(rpc), send);
    }
}

#[tokio::test]
async fn a_stream_reports_joins_and_leaves_as_recorded() {
    for version in VERSIONS {
        let first = like_serf("ev1").start_in_process().await;
        let talk = Talk::load(version, "raw-stream-member-events");
        let rpc = first.rpc();
        let second = async {
            // The first agent's own join is delivered before the second one comes.
            tokio::time::sleep(Duration::from_millis(1500)).await;
            let second = like_serf("ev2").start_in_process().await;
            second.join(first.gossip()).await;
            tokio::time::sleep(Duration::from_millis(1500)).await;
            second.control().leave().await.unwrap();
            second.shutdown(true).await;
        };
        tokio::join!(talk.replay(rpc), second);
    }
}

#[tokio::test]
async fn talks_with_a_lone_agent_go_as_recorded() {
    let lone = like_serf("enc").start_in_process().await;
    let names = [
        "raw-array-structs",
        "raw-body-where-none",
        "raw-nils",
        "raw-seq-max",
        "raw-seq-negative",
        "raw-seq-reuse",
    ];
    replay_all(&lone, &names).await;
}

#[tokio::test]
async fn talks_about_authentication_go_as_recorded() {
    let authy = like_serf("authy").config(&json!({"rpc_auth": "s3cret"})).start_in_process().await;
    let names =
        ["cli-auth-missing-event", "cli-auth-missing", "cli-auth-ok", "cli-auth-wrong", "raw-auth-sequence"];
    replay_all(&authy, &names).await;
}

#[tokio::test]
async fn talks_about_keys_go_as_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let keys =
        "[\"QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=\",\"QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=\"]";
    let flag = |name: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, keys).unwrap();
        format!("-keyring-file={}", path.display())
    };
    let agents = [like_serf("enc1").arg(flag("1.json")), like_serf("enc2").arg(flag("2.json"))];
    let pair = Cluster::of(agents).start_in_process().await;
    replay_all(&pair[0], &["cli-keys-install-fail", "cli-keys-list"]).await;
}

#[tokio::test]
async fn a_member_with_an_ipv6_address_is_listed_as_recorded() {
    needs!(IPV6);
    let six = like_serf("six").flags("-bind=[::1]:0").start_in_process().await;
    replay_all(&six, &["cli-members-ipv6"]).await;
}

#[tokio::test]
async fn a_leave_is_answered_before_the_agent_ends_as_recorded() {
    for version in VERSIONS {
        for name in ["cli-leave", "raw-leave"] {
            let mut pair = Cluster::of(["delta", "epsilon"].map(like_serf)).start_in_process().await;
            let leaving = pair.agents.pop().unwrap();
            let rpc = leaving.rpc();
            let end = async {
                leaving.server().left().await;
                leaving.shutdown(true).await;
            };
            let talk = Talk::load(version, name);
            tokio::join!(talk.replay(rpc), end);
        }
    }
}

/// Every recorded talk is replayed by one of the tests above.
#[test]
fn no_talk_is_forgotten() {
    let this = include_str!("mod.rs");
    let vectors = concat!(env!("CARGO_MANIFEST_DIR"), "/../client/tests/vectors/rpc");
    for version in VERSIONS {
        for entry in std::fs::read_dir(format!("{vectors}/{version}")).unwrap() {
            let name = entry.unwrap().path().file_stem().unwrap().to_string_lossy().into_owned();
            assert!(this.contains(&format!("\"{name}\"")), "{version}/{name}");
        }
    }
}
