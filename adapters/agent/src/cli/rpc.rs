//! The flags every client command has, and the connection they describe.

use clap::Args;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidings_client::{Client, Error};

use super::terminal::{Context as _, Failure, Terminal};

/// Where the agent is, and its key.
#[derive(Debug, Args)]
pub(crate) struct RpcFlags {
    /// Address of the agent's RPC, or its socket file: unix:///run/tidings.sock
    /// [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,

    /// Key of the agent's RPC
    /// [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]
    #[arg(long, value_name = "KEY")]
    rpc_auth: Option<String>,
}

impl RpcFlags {
    /// Fills unset flags from a configuration; empty means unset.
    pub(crate) fn or(mut self, addr: &str, key: &str) -> RpcFlags {
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        self.rpc_addr = self.rpc_addr.or_else(|| given(addr));
        self.rpc_auth = self.rpc_auth.or_else(|| given(key));
        self
    }

    /// The RPC key; flags override the environment.
    pub(crate) fn key(&self, terminal: &Terminal<'_>) -> Option<String> {
        let key = self.rpc_auth.clone();
        let key = key.or_else(|| terminal.variable(&["TIDINGS_RPC_AUTH", "SERF_RPC_AUTH"]));
        key.filter(|key| !key.is_empty())
    }

    /// Connects to the agent; flags override the environment.
    pub(crate) async fn connect(&self, terminal: &Terminal<'_>) -> Result<Client, Failure> {
        let addr = self.rpc_addr.clone();
        let addr = addr.or_else(|| terminal.variable(&["TIDINGS_RPC_ADDR", "SERF_RPC_ADDR"]));
        let addr = addr.unwrap_or_else(|| "127.0.0.1:7373".to_owned());
        Client::connect(&addr, self.key(terminal).as_deref()).await.context("Error connecting to Serf agent")
    }
}

/// Calls an operation that only Tidings agents have.
pub(crate) async fn operate<Answer: DeserializeOwned>(
    client: &Client,
    operation: &str,
    request: &impl Serialize,
) -> Result<Answer, String> {
    let body = serde_json::to_vec(request).map_err(|error| error.to_string())?;
    match client.call(operation, body).await {
        Ok(answer) => serde_json::from_slice(&answer).map_err(|error| error.to_string()),
        Err(Error::Closed) => {
            Err("the agent does not know this command: it is one of Serf's, or an older one of Tidings"
                .to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}
