//! Settings and directories that a replica rejects, and files that it reads.

use std::fs;
use std::path::Path;

use super::Replicas;
use crate::support::{Agent, Http as _};

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

#[test]
fn an_agent_does_not_start_with_invalid_settings_or_a_replica_as_a_single_store() {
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
    ] {
        for flags in [flags.to_owned(), format!("{flags} -check-config")] {
            let agent = Agent::named("a").without("-node -profile -http-addr").fixed_addresses().dir(&dir);
            let output = agent.flags(&flags).spawn().end().fails_with(1).stdout;
            assert!(output.contains(expected) && !output.contains("c2VjcmV0"), "{flags}: {output}");
        }
    }
    for name in files {
        assert_eq!(fs::read(dir.path().join("a").join(name)).unwrap(), stored(name));
    }
}

#[test]
fn the_files_of_this_version_are_read_completely() {
    let mut cluster = Replicas::client_only();
    cluster.status_is(1, "This agent knows of no store");
    for node in ["a", "b"] {
        fs::create_dir(cluster.dir().join(node)).unwrap();
        for name in ["store.log", "replica.log"] {
            fs::copy(
                Path::new(STORED).join("replica").join(node).join(name),
                cluster.dir().join(node).join(name),
            )
            .unwrap();
        }
        cluster.start(node, "-store=3");
    }
    let expected = fs::read_to_string(Path::new(STORED).join("replica/keys.json")).unwrap();
    assert_eq!(cluster.client().get("/v1/kv/?recurse").until_served().text(), expected);
    cluster.status_is(2, "it can lose 0 of its 3 voters");
}
