//! The examples. Those that wait for Ctrl-C are only compiled.

#[expect(dead_code, reason = "it runs until Ctrl-C")]
#[path = "../../../../../adapters/tokio/examples/embed.rs"]
mod embed;
#[expect(dead_code, reason = "it runs until Ctrl-C")]
mod mio;
#[path = "../../../../../core/examples/own_simulator.rs"]
mod own_simulator;
#[expect(dead_code, reason = "it runs until Ctrl-C")]
mod remember;
#[path = "../../../../../sim/examples/rider.rs"]
mod rider;
#[path = "../../../../../core/examples/tick.rs"]
mod tick;

#[test]
fn a_loop_with_a_fixed_tick() {
    tick::main();
}

#[test]
fn a_simulator_of_ones_own() {
    own_simulator::main();
}

#[test]
fn a_state_machine_on_simulated_nodes() {
    rider::main();
}

/// The README's.
#[expect(dead_code, reason = "it needs a cluster to join")]
async fn embedded() -> Result<(), Box<dyn std::error::Error>> {
    use tidings_core::{Config, Event};
    use tidings_tokio::{Notice, Options, spawn_with_events};

    let mut config = Config::lan("web-1", "0.0.0.0:7946".parse()?);
    config.tags.insert("role", "web");
    let (node, mut events) = spawn_with_events(config, Options::default())?;
    node.join(vec!["10.0.0.1".into()], false).await?; // any member

    while let Some(notice) = events.next().await {
        if let Notice::Event(event) = notice
            && let Event::Members(change) = &*event
        {
            println!("{}: {} members now", change.kind, node.view().len());
        }
    }
    Ok(())
}

/// The README's.
#[test]
fn a_restarted_member_is_back_within_a_minute() {
    use std::time::Duration;
    use tidings_sim::Cluster;

    tidings_sim::each_seed(0..50, |seed| {
        let mut cluster = Cluster::lan(6).seed(seed).start();
        cluster.crash(3).run(Duration::from_secs(20)).restart(3);
        cluster.eventually(Duration::from_secs(60), |c| c.converged());
    });
}
