//! The driver tells a durable node when the wall clock is stepped.

use std::time::Duration;

use tidings_core::Config;
use tidings_core::registry::check::{CheckSpec, Health, Probe};
use tidings_core::registry::command::RegistryCommand;
use tidings_test_support::loopback::own_addr;
use tidings_tokio::{Options, spawn};
use tokio::time::sleep;

#[tokio::test(start_paused = true)]
async fn a_renewed_ttl_survives_a_step_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let start = || {
        let (mut config, mut options) = (Config::lan("a", own_addr()), Options::default());
        (config.registry.enabled, options.data_dir) = (true, Some(dir.path().into()));
        spawn(config, options).unwrap()
    };
    let node = start();
    let probe = Probe::Ttl(Duration::from_secs(60));
    let check = CheckSpec { id: "ttl".into(), name: "ttl".into(), probe, ..CheckSpec::default() };
    node.register(RegistryCommand::RegisterCheck(check)).await.unwrap();
    // Only the monotonic clock advances, which is the same as a step back of the wall clock.
    sleep(Duration::from_secs(120)).await;
    let report =
        RegistryCommand::Report { check: "ttl".into(), status: Health::Passing, output: String::new() };
    node.register(report).await.unwrap();
    node.shutdown().await.unwrap();
    let node = start();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(
        node.inspect(|node| node.check("ttl").map(|it| it.status)).await.unwrap(),
        Some(Health::Passing)
    );
}
