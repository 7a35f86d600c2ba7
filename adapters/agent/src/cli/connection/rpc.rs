//! The flags every client command has, and the connection they describe.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidings_client::{Client, Error};

use super::{connect_hint, token_file};
use crate::cli::terminal::{Context as _, Failure, Terminal};

/// Where the agent is, and its key.
#[derive(Debug, Args)]
pub(crate) struct RpcFlags {
    /// RPC address of the agent: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock
    /// [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,

    /// RPC auth key of the agent
    /// [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]
    #[arg(long, value_name = "KEY")]
    rpc_auth: Option<String>,

    /// File containing an ACL token to use instead of the RPC auth key
    /// [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// The key is that of a configuration, which the agent may not have loaded yet.
    #[arg(skip)]
    is_configured: bool,
}

impl RpcFlags {
    /// Fills unset flags from a configuration; empty means unset.
    pub(crate) fn or(mut self, addr: &str, key: &str) -> RpcFlags {
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        self.rpc_addr = self.rpc_addr.or_else(|| given(addr));
        if self.rpc_auth.is_none() && self.token_file.is_none() {
            (self.rpc_auth, self.is_configured) = (given(key), !key.is_empty());
        }
        self
    }

    /// The RPC key; flags override the environment.
    pub(crate) fn key(&self, terminal: &Terminal<'_>) -> Result<Option<String>, Failure> {
        if let (None, Some(path)) = (&self.rpc_auth, &self.token_file) {
            return token_file::read(path).map(Some);
        }
        let key = self.rpc_auth.clone();
        let key = key.or_else(|| terminal.variable(&["TIDINGS_RPC_AUTH", "SERF_RPC_AUTH"]));
        Ok(key.filter(|key| !key.is_empty()))
    }

    /// Connects to the agent; flags override the environment.
    pub(crate) async fn connect(&self, terminal: &Terminal<'_>) -> Result<Client, Failure> {
        let addr = self.rpc_addr.clone();
        let addr = addr.or_else(|| terminal.variable(&["TIDINGS_RPC_ADDR", "SERF_RPC_ADDR"]));
        let addr = addr.unwrap_or_else(|| "127.0.0.1:7373".to_owned());
        // An agent without rules takes no token, although the environment has one for HTTP.
        let (key, is_optional) = match (self.key(terminal)?, token_file::of_environment(terminal)) {
            (None, Some(path)) => (token_file::read(&path).ok(), true),
            (key, _) => (key, self.is_configured),
        };
        let mut connected = Client::connect(&addr, key.as_deref()).await;
        if is_optional && matches!(connected, Err(Error::Agent(_))) {
            let without = Client::connect(&addr, Some("")).await;
            connected = without.or(connected);
        }
        if let Err(Error::Dial(error)) = &connected
            && let Some(hint) = connect_hint::for_rpc(error).await
        {
            return Err(Failure::Hinted(format!("Error connecting to Serf agent: {error}"), hint));
        }
        connected.context("Error connecting to Serf agent")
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
            Err("the agent does not support this command; it is running Serf or an older version of Tidings"
                .to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}
