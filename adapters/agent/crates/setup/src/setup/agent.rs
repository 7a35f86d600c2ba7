//! The connection to this host's agent.

use std::time::Duration;

use serde::de::DeserializeOwned;
use tidings_agent_api::control_api::reload::ReloadStatus;
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::terminal::{Context as _, Failure};
use tidings_agent_member::persist::data_dir::DataDir;
use tidings_client::Error;
use tidings_client::protocol::Member;
use tokio::time::{Instant, sleep, timeout};

use super::layout::Layout;
use crate::error;
use crate::files::failed;

/// Time for an agent to open its socket. A replica reads its store only after that.
const START_TIME: Duration = Duration::from_secs(30);
const FILES_TIME: Duration = Duration::from_secs(3);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Agent(pub(super) Client);

pub(super) fn is_running(layout: &Layout) -> Result<bool, Failure> {
    DataDir::is_locked(&layout.data).map_err(failed("open", &layout.data))
}

pub(super) fn log_of(layout: &Layout) -> &'static str {
    layout.service_user.map_or("its log", |_| "`journalctl -u tidings`")
}

pub(super) fn unresponsive(layout: &Layout, why: impl std::fmt::Display) -> Failure {
    error(format_args!(
        "the files are installed, but the agent does not respond: {why}. See {}, and run this command again",
        log_of(layout)
    ))
}

/// The number of other members that the agent considers alive. An agent that is not running has none.
pub(super) async fn live_peers(layout: &Layout) -> Result<usize, Failure> {
    let ask = async {
        while is_running(layout)? {
            if let Ok(agent) = Agent::try_connect(layout).await
                && let Ok(members) = agent.live_members().await
            {
                return Ok(members.len().saturating_sub(1));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(0)
    };
    timeout(START_TIME, ask).await.unwrap_or_else(|_| {
        Err(error(
            "nothing was changed, because the agent needs a new keyring, and does not say whether it still reaches other \
             members. Stop it, and run this command again",
        ))
    })
}

impl Agent {
    pub(super) async fn try_connect(layout: &Layout) -> Result<Agent, Error> {
        let socket = format!("unix://{}", layout.socket().display());
        Ok(Agent(Client::Rpc(tidings_client::Client::connect(&socket, Some("")).await?)))
    }

    /// Waits for an agent that is starting.
    pub(super) async fn connect(layout: &Layout) -> Result<Agent, Failure> {
        let started = Instant::now();
        loop {
            match Agent::try_connect(layout).await {
                Ok(agent) => return Ok(agent),
                Err(why) if started.elapsed() > START_TIME => return Err(unresponsive(layout, why)),
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    pub(super) async fn try_call<T: DeserializeOwned>(&self, operation: &str) -> Result<T, Error> {
        let response = self.0.call(operation, "{}").await?;
        serde_json::from_slice(&response)
            .map_err(|why| Error::Agent(format!("its response is invalid: {why}")))
    }

    pub(super) async fn call<T: DeserializeOwned>(&self, operation: &str) -> Result<T, Failure> {
        let what = format!("Error: the files are installed, but the agent's {operation} failed");
        self.try_call(operation).await.context(&what)
    }

    pub(super) async fn reload_status(&self) -> Result<ReloadStatus, Failure> {
        // An agent that is starting knows its files a moment after it opens its socket.
        let started = Instant::now();
        loop {
            let status: ReloadStatus = self.call("reload-status").await?;
            if status.has_changed_files.is_some() || started.elapsed() > FILES_TIME {
                return Ok(status);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Includes this agent.
    pub(super) async fn live_members(&self) -> Result<Vec<Member>, Failure> {
        let mut members = self.0.members().await.context("Error listing the members")?;
        members.retain(|it| it.status == "alive");
        Ok(members)
    }
}
