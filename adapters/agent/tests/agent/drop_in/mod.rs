//! Replacing Consul: its configuration, the features that its setups need, and the migration.

mod api;
mod check;
mod configuration;
mod failing_handlers;
mod huge_pages;
mod listeners;
mod log_file;
mod migrate;
mod recorded;
mod reload;
mod saved_state;
mod servers;
pub(crate) mod site;
mod sources;
mod stored;
mod supervisor;
mod upgrade;
mod watches;

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{Agent, Output, tidings};
use crate::tls::certificates::{make, make_client};

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

/// Runs a script in its own network, where it may use the default ports. Its children end with it.
const ISOLATED: [&str; 7] = ["unshare", "--net", "--pid", "--fork", "--kill-child", "timeout", "60"];

/// Copies a data directory that a release wrote, such as `0.4.0/other`.
fn copy_stored(name: &str, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(Path::new(STORED).join(name)).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// A response that was recorded with the data of a release.
fn stored_answer(release: &str, name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("{STORED}/{release}/answers/{name}.json")).unwrap()).unwrap()
}

/// Starts an agent with a store and certificates. It serves HTTP only if its configuration says so.
#[track_caller]
fn agent_with(config: &Value) -> Agent {
    let mut agent = Agent::named("alpha").without("-http-addr").config(config).store().build();
    make(agent.dir(), "server");
    make_client(agent.dir(), "client");
    agent.start();
    agent
}

/// Replaces the configuration, and reloads it over RPC. Stdout includes stderr.
#[track_caller]
fn reload(agent: &Agent, config: &Value) -> Output {
    agent.write_config(config);
    tidings(&format!("reload -config-file=config.json -rpc-addr={}", agent.rpc()))
        .dir(agent.dir())
        .merged()
        .run()
}

/// Adds the server certificate of [`agent_with`] to a configuration.
fn with_tls(mut config: Value) -> Value {
    config["http_cert_file"] = "server.crt".into();
    config["http_key_file"] = "server.key".into();
    config
}
