//! Programs that use the library and the commands as released versions offered them.
#![expect(deprecated)]

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings::agent::{Agent, Control};
use tidings::config::{Flags, resolve};
use tidings::http::{Allowed, Directory, Limits, Rules, Server, Setup};
use tidings::log::{Level, Log};
use tidings_core::Config;
use tidings_tokio::{Options, spawn};
use tokio::net::TcpListener;

use crate::support::{self, Command, Http as _, PROGRAM};

#[tokio::test]
async fn a_server_takes_its_settings_one_by_one() {
    let mut config = Config::local("a", "127.0.0.1:0".parse().unwrap());
    config.registry.enabled = true;
    config.registry.generation = 1;
    let node = spawn(config, Options::default()).unwrap();
    let setup = Setup {
        directory: Directory::new(node.clone()),
        control: Control::new(node.clone(), Log::new(Level::Info, None), BTreeMap::new(), None),
        datacenter: "dc7".into(),
        dns_port: None,
        dns_counts: Arc::default(),
        limits: Limits::default(),
        pretty: false,
        ui: false,
        allowed: Allowed::default(),
        token: Some("secret".into()),
        rules: Rules::default(),
        certificates: None,
        queries: None,
        reload: tokio::sync::mpsc::channel(1).0,
    };
    let server = Server::start(TcpListener::bind("127.0.0.1:0").await.unwrap(), setup).unwrap();
    assert_eq!(server.addr().get("/v1/catalog/datacenters?token=secret").await.ok().text(), r#"["dc7"]"#);
    server.addr().get("/v1/catalog/datacenters").await.has_status(403);
    node.shutdown().await.unwrap();
}

/// Errors were texts, which callers handed on.
async fn start(words: &[&str]) -> Result<Agent, String> {
    let settings = Flags::parse(words).map_err(|error| format!("{error:?}"))?.read()?;
    let mut config = resolve(&settings, &mut |_| {})?;
    config.load_files(&mut |_| {})?;
    Ok(Agent::start(&config, Log::new(Level::Info, None)).await?)
}

#[tokio::test]
async fn errors_of_the_start_become_texts() {
    let taken = tidings::server::bind("127.0.0.1:0").unwrap();
    let rpc_addr = format!("-rpc-addr={}", taken.local_addr().unwrap());
    let failed = |result: Result<Agent, String>| result.err().unwrap();
    assert_eq!(failed(start(&["-profile=x"]).await), "Unknown profile: x");
    let error = failed(start(&["-bind=127.0.0.1:0", &rpc_addr]).await);
    assert!(error.starts_with("Error starting RPC listener: listen tcp 127.0.0.1:"), "{error}");
}

#[test]
fn a_script_uses_keys_sessions_and_locks() {
    let agent = support::Agent::named("alpha").store().start();
    Command::new("sh")
        .args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/store.sh"), PROGRAM])
        .env("TIDINGS_HTTP_ADDR", agent.http().to_string())
        .env("SHELL", "/bin/sh")
        .succeeds();
}
