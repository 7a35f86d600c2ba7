//! Settings and directories that a replica rejects, and what keeps spares from creating a store.

use std::fs;
use std::path::Path;

use super::{Cluster, failed_start};
use crate::support::web::get;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

#[test]
fn an_agent_does_not_start_with_invalid_settings_or_another_nodes_replica() {
    let dir = tempfile::tempdir().unwrap();
    let files = ["store.log", "replica.log"];
    fs::create_dir(dir.path().join("a")).unwrap();
    let stored = |name: &str| fs::read(Path::new(STORED).join("replica/a").join(name)).unwrap();
    files.iter().for_each(|name| fs::write(dir.path().join("a").join(name), stored(name)).unwrap());
    let key = "MDEyMzQ1Njc4OWFiY2RlZg==";
    fs::write(dir.path().join("short.hcl"), "store = 3\nstore_key = \"c2VjcmV0\"").unwrap();
    fs::write(dir.path().join("same.hcl"), format!("store_key = {key:?}\nencrypt_key = {key:?}")).unwrap();
    let access = format!("-store=3 -data-dir=d -config-file={STORED}/0.2.0/access.hcl");
    for (flags, expected) in [
        ("-store=2 -data-dir=d", "-store=2 is not supported: a replicated store has 3 voters"),
        ("-store=7 -data-dir=d", "-store=7 is not supported"),
        ("-store=3", "-store=3 keeps a replica on disk, so it needs a data directory: set -data-dir"),
        ("-store=5 -dev", "use -data-dir instead of -dev"),
        (&access, "a replicated store with 'access' needs 'store_key'"),
        ("-data-dir=d -config-file=short.hcl", "Invalid store_key: it must have 16, 24 or 32 bytes"),
        ("-store=3 -data-dir=d -config-file=same.hcl", "it must differ from 'encrypt_key'"),
        (
            "-store -node=a -data-dir=a",
            "holds a replica of a replicated store: start the agent with -store=3",
        ),
        ("-store=1 -node=a -data-dir=a", "holds a replica of a replicated store"),
        ("-store=3 -node=b -data-dir=a", "it holds the replica of node \"a\""),
    ] {
        for flags in [flags.to_owned(), format!("{flags} -check-config")] {
            let output = failed_start(dir.path(), &flags);
            assert!(output.contains(expected) && !output.contains("c2VjcmV0"), "{flags}: {output}");
        }
    }
    for name in files {
        assert_eq!(fs::read(dir.path().join("a").join(name)).unwrap(), stored(name));
    }
}

#[tokio::test]
async fn spares_say_why_they_do_not_create_a_store() {
    let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
    cluster.status_is(1, "This agent knows of no store");
    fs::write(cluster.path().join("no.hcl"), "store_bootstrap = false").unwrap();
    cluster.start("a", &["-store=3"]);
    cluster.status_is(1, "a new store needs 3 agents with -store=3, but has 1");
    // A 501 would tell clients that the cluster has no store.
    let response = get(cluster.client.http, "/v1/kv/x").await;
    assert_eq!(response.status, 500);
    assert!(response.text().starts_with("No cluster leader: the replicated store has not been created yet"));
    cluster.start("b", &["-store=5"]);
    cluster.status_is(1, "the spares disagree: -store=3 on a, but -store=5 on b");
    cluster.restart("b", &["-store=3", "-config-file=no.hcl"]);
    cluster.status_is(1, "a new store is not allowed by b");

    cluster.start("single", &["-store"]);
    cluster.put("x", "1").await;
    cluster.agent("single").kill();
    cluster.restart("b", &["-store=3"]);
    cluster.start("c", &["-store=3"]);
    cluster.agent("c").process().wait_for("the cluster already has a store on single", 1);
    assert_eq!(cluster.run("force-leave -prune single").0, 0);
    cluster.status_is(0, "can lose 1 of its 3 voters");
    assert_eq!(cluster.get("x").await, "");
}

#[tokio::test]
async fn the_files_of_this_version_are_read_completely() {
    let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
    for node in ["a", "b"] {
        fs::create_dir(cluster.path().join(node)).unwrap();
        for name in ["store.log", "replica.log"] {
            fs::copy(
                Path::new(STORED).join("replica").join(node).join(name),
                cluster.path().join(node).join(name),
            )
            .unwrap();
        }
        cluster.start(node, &["-store=3"]);
    }
    let expected = fs::read_to_string(Path::new(STORED).join("replica/keys.json")).unwrap();
    assert_eq!(cluster.call(&cluster.client, "GET", "/v1/kv/?recurse", "").await.text(), expected);
    cluster.status_is(2, "it can lose 0 of its 3 voters");
}
