//! The apps and routers of Blued's REST API (`adapters/agent/docs/control.md#apps-and-routers`).

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_catalog::join_state::NotJoined;
use tidings_agent_runtime::threads::bulk;
use tidings_client::protocol::{MicroApp, Router};
use tidings_client::{Client, Limits, socket_path};

use super::operator::{OperationError, Operator};
use super::serf::Nothing;
use crate::blued::{App, Blued, RouterJson};

/// The error if the REST API is off.
pub(crate) const OFF: &str = "the REST API for apps is not enabled on this agent; start it with -rest-addr";
/// Timeout for reading another agent's routers. It is short, because the client may know another source.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Serialize, Deserialize)]
pub struct AppList {
    pub apps: Vec<AppJson>,
}

/// An app as clients and the command line show it.
#[derive(Serialize, Deserialize)]
pub struct AppJson {
    pub addr: String,
    pub providers: Vec<String>,
    pub consumers: Vec<String>,
}

impl From<MicroApp> for AppJson {
    fn from(app: MicroApp) -> Self {
        AppJson { addr: app.addr, providers: app.providers, consumers: app.consumers }
    }
}

#[derive(Serialize, Deserialize)]
pub struct RouterList {
    pub routers: Vec<RouterJson>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Source {
    /// An RPC address.
    addr: String,
    rpc_auth: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub struct SyncReport {
    /// Why the source could not be read.
    pub error: Option<String>,
}

fn blued(operator: &Operator) -> Result<&Blued, OperationError> {
    operator.blued.get().ok_or_else(|| OperationError::Failed(OFF.to_owned()))
}

pub(super) async fn list(operator: Operator, _: Nothing) -> Result<AppList, OperationError> {
    let apps = visible_apps(blued(&operator)?, &operator.caller);
    Ok(AppList { apps: apps.into_iter().map(AppJson::from).collect() })
}

pub(super) async fn routers(operator: Operator, _: Nothing) -> Result<RouterList, OperationError> {
    let routers = visible_routers(blued(&operator)?, &operator.caller).await;
    let routers = routers.map_err(|error| OperationError::Failed(error.to_string()))?;
    Ok(RouterList { routers: routers.into_iter().map(RouterJson::from).collect() })
}

/// Copies the routers of another agent. The client supplies the key, so this agent never reveals its own.
pub(super) async fn sync(operator: Operator, source: Source) -> Result<SyncReport, OperationError> {
    let blued = blued(&operator)?;
    // The client must not get the agent's own access to socket files.
    if socket_path(&source.addr).is_some() {
        return Ok(SyncReport { error: Some("its RPC address is a socket file, not HOST:PORT".to_owned()) });
    }
    let routers = read_routers(&source.addr, source.rpc_auth.as_deref()).await;
    Ok(SyncReport { error: routers.map(|routers| blued.replace_routers(routers)).err() })
}

/// Reads the routers of the agent whose RPC listens at `addr`.
pub async fn read_routers(addr: &str, key: Option<&str>) -> Result<Vec<Router>, String> {
    let mut limits = Limits::default();
    limits.connect = READ_TIMEOUT;
    let reading = async { Client::connect_with(addr, key, limits).await?.routers().await };
    match tokio::time::timeout(READ_TIMEOUT, reading).await {
        Ok(routers) => routers.map_err(|error| error.to_string()),
        Err(_) => Err(format!("timed out waiting for {addr}")),
    }
}

/// # Errors
/// The agent has not joined its cluster, so the list would be incomplete.
pub(crate) async fn visible_routers(blued: &Blued, caller: &Caller) -> Result<Vec<Router>, NotJoined> {
    blued.catalog().check_ready().await?;
    let mut routers = bulk::run_if(blued.catalog().is_large(), || blued.routers()).await;
    routers.retain(|router| caller.sees(Resource::Service, &router.service));
    Ok(routers)
}

/// The apps that provide a service that the client may see, each with only the services that it may see.
pub(crate) fn visible_apps(blued: &Blued, caller: &Caller) -> Vec<MicroApp> {
    let visible =
        |names: &[String]| names.iter().filter(|it| caller.sees(Resource::Service, it)).cloned().collect();
    let app = |app: Arc<App>| MicroApp {
        addr: app.addr.clone(),
        consumers: visible(&app.consumers),
        providers: visible(&app.providers),
    };
    let sees_all = caller.may_all(Level::Read, Resource::Service, "");
    blued
        .apps()
        .into_iter()
        .map(app)
        .filter(|it| sees_all || !it.providers.is_empty() || !caller.hide())
        .collect()
}
