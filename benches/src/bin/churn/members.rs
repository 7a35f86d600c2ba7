//! Members that join under a new name, register an instance, and leave. They run in this process.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use tidings_benches::cluster::SERVERS;
use tidings_benches::fleet::{Failure, address};
use tidings_core::Config;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tokio::task::JoinSet;

use crate::workload::uuid;

/// The member list keeps those that have left for a day by default, which is longer than a run.
pub(crate) const CONFIG: &str = "tombstone_timeout = \"10s\"\nreconnect_timeout = \"10s\"\n\
    timings { members { reap_interval = \"1s\" } }\n";
const RETENTION: Duration = Duration::from_secs(10);
/// Every member processes the arrival of every other one, so more would measure this program.
const AT_ONCE: usize = 20;

pub(crate) async fn come_and_go(count: usize, done: Rc<Cell<usize>>) -> Result<(), Failure> {
    let mut running: JoinSet<Result<(), Box<dyn Error>>> = JoinSet::new();
    for number in 0..count + AT_ONCE {
        if number >= AT_ONCE
            && let Some(ended) = running.join_next().await
        {
            ended.map_err(|error| error.to_string())?.map_err(|error| format!("a member failed: {error}"))?;
            done.set(done.get() + 1);
        }
        if number < count {
            running.spawn_local(live(number));
        }
    }
    Ok(())
}

async fn live(number: usize) -> Result<(), Box<dyn Error>> {
    let name = format!("churn-{}", uuid());
    let mut config = Config::lan(&*name, address(256 + number % 60_000, 7946));
    config.registry.enabled = true;
    (config.members.tombstone_timeout, config.members.reconnect_timeout) = (RETENTION, RETENTION);
    let node = tidings_tokio::spawn(config, tidings_tokio::Options::default())?;
    let service = Service { name: name.as_str().into(), ..Service::default() };
    let id = uuid().into();
    node.register(RegistryCommand::Register { id, service, checks: Vec::new(), replace_checks: false })
        .await?;
    node.join(vec![address(number % SERVERS, 7946).to_string()], false).await?;
    node.synced().await?;
    Ok(node.leave_and_shutdown().await?)
}
