//! The flags of the commands that operate an agent, and their choice between Serf's RPC and the control API.

use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::path::Path;
use std::sync::Once;

use clap::Args;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidings_agent_runtime::util::flag_syntax::is_named_consul;
use tidings_agent_runtime::util::hostname::hostname;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_client::{Error, socket_path};

use super::client::Client;
use super::control::{ControlApi, OpenError};
use super::options::{self, CommonOptions, RESPONSE_MAX, Server, remote_host};
use super::web::HttpClient;
use super::{connect_hint, installed, token_file};
use crate::terminal::{Context as _, Failure, Terminal};

const DEFAULT_ADDR: &str = "127.0.0.1:7373";
/// An HTTP API on this host with one of these ports is taken to belong to the agent at [`DEFAULT_ADDR`].
const DEFAULT_HTTP_PORTS: [&str; 2] = [":8500", ":8501"];
const ADDR_VARIABLES: [&str; 2] = ["TIDINGS_RPC_ADDR", "SERF_RPC_ADDR"];
const KEY_VARIABLES: [&str; 2] = ["TIDINGS_RPC_AUTH", "SERF_RPC_AUTH"];

pub(super) const UNSUPPORTED: &str =
    "the agent does not support this command; it is running Serf or an older version of Tidings";

/// Where the agent is, and the credentials for it.
#[derive(Debug, Args)]
pub struct RpcFlags {
    #[command(flatten)]
    common: CommonOptions,

    /// Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock
    /// [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,

    /// RPC auth key of the agent
    /// [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]
    #[arg(long, value_name = "KEY")]
    rpc_auth: Option<String>,

    /// The user named the agent by its configuration files.
    #[arg(skip)]
    has_configuration: bool,

    /// The key is that of a configuration, which the agent may not have loaded yet.
    #[arg(skip)]
    is_configured: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Interface {
    Rpc,
    HttpByFlag,
    HttpByVariable,
}

impl RpcFlags {
    /// Fills unset RPC flags from a configuration; empty means unset. An HTTP flag overrides the configuration.
    pub fn or(mut self, addr: &str, key: &str) -> RpcFlags {
        if self.common.has_http_flag() {
            return self;
        }
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        self.has_configuration = true;
        self.rpc_addr = self.rpc_addr.or_else(|| given(addr));
        if self.rpc_auth.is_none() && !self.common.has_token_flag() {
            (self.rpc_auth, self.is_configured) = (given(key), !key.is_empty());
        }
        self
    }

    /// The key for RPC connections; flags override the environment. A token that was given for HTTP is not an RPC key.
    pub fn key(&self, terminal: &Terminal<'_>) -> Result<Option<String>, Failure> {
        let mut key = self.rpc_auth.clone();
        if key.is_none() && self.interface(terminal)? == Interface::Rpc {
            key = self.common.token_of_flags()?;
        }
        Ok(key.or_else(|| terminal.variable(&KEY_VARIABLES)).filter(|key| !key.is_empty()))
    }

    /// Flags override variables. Among variables, those for RPC override those for HTTP.
    fn interface(&self, terminal: &Terminal<'_>) -> Result<Interface, Failure> {
        let has_rpc_flag = self.rpc_addr.is_some() || self.rpc_auth.is_some() || self.has_configuration;
        let has_rpc_variable = terminal.variable(&[ADDR_VARIABLES, KEY_VARIABLES].concat()).is_some();
        match (has_rpc_flag, self.common.has_http_flag()) {
            (true, true) => Err(Failure::Line(
                "Error: -rpc-addr and -rpc-auth cannot be combined with -http-addr or -http-ca-file, because a command \
                 uses either RPC or HTTP. To authenticate over HTTP, use -token-file"
                    .to_owned(),
            )),
            (false, true) => Ok(Interface::HttpByFlag),
            (false, false) if !has_rpc_variable && Server::of_environment(terminal).is_some() => {
                Ok(Interface::HttpByVariable)
            }
            (_, false) => Ok(Interface::Rpc),
        }
    }

    /// For `leave`. Depending on the version and on whether this host runs an agent, other commands go either to the host in
    /// the HTTP variable or to this one, so a script may mean either.
    ///
    /// # Errors
    /// The variable names another host, and nothing else selects an agent.
    pub fn require_unambiguous_agent(&self, terminal: &Terminal<'_>) -> Result<(), Failure> {
        let is_chosen = self.common.http_addr.is_some() || self.named_rpc_addr(terminal).is_some();
        let Some(server) = Server::of_environment(terminal).filter(|_| !is_chosen) else { return Ok(()) };
        let resolves_to_this_host = || {
            server
                .addr
                .to_socket_addrs()
                .is_ok_and(|mut all| all.all(|it| other_host(&it.to_string()).is_none()))
        };
        if other_host(&server.addr).is_none() || resolves_to_this_host() {
            return Ok(());
        }
        let local = if installed::is_operable() { installed::SOCKET } else { DEFAULT_ADDR };
        Err(Failure::Line(format!(
            "Error: $TIDINGS_HTTP_ADDR or $CONSUL_HTTP_ADDR names another host, so it is unclear which agent should \
             leave. No agent was stopped. Pass -http-addr={} to stop that agent, or -rpc-addr={local} to stop \
             the one on this host",
            server.url()
        )))
    }

    fn named_rpc_addr(&self, terminal: &Terminal<'_>) -> Option<String> {
        self.rpc_addr.clone().or_else(|| terminal.variable(&ADDR_VARIABLES))
    }

    /// A client of the HTTP API, for a `flag` that RPC does not support.
    pub fn http_client(&self, flag: &str, terminal: &Terminal<'_>) -> Result<HttpClient, Failure> {
        if self.rpc_addr.is_some() || self.rpc_auth.is_some() {
            return Err(Failure::Line(format!(
                "Error: {flag} uses the HTTP API, so it cannot be combined with -rpc-addr or -rpc-auth"
            )));
        }
        self.common.selected_client(RESPONSE_MAX, terminal).map(HttpClient::new)
    }

    /// Connects to the agent.
    pub async fn connect(&self, terminal: &Terminal<'_>) -> Result<Client, Failure> {
        let mut interface = self.interface(terminal)?;
        let is_chosen = interface == Interface::HttpByFlag
            || self.has_configuration
            || self.named_rpc_addr(terminal).is_some();
        if !is_chosen && installed::is_operable() {
            return self.connect_installed(terminal).await;
        }
        // An agent that runs Consul's configuration has no RPC, and `consul members` must find it without any flags.
        if interface == Interface::Rpc
            && is_named_consul()
            && self.named_rpc_addr(terminal).is_none()
            && self.rpc_auth.is_none()
            && !self.has_configuration
            && terminal.variable(&KEY_VARIABLES).is_none()
            && !has_default_rpc().await
        {
            interface = Interface::HttpByFlag;
        }
        if interface == Interface::Rpc {
            let addr = self.effective_rpc_addr(terminal);
            let is_elsewhere = |http: &Server| match other_host(&http.addr) {
                None => remote_host(&addr).and(other_host(&addr)).is_some(),
                host => host != other_host(&addr),
            };
            if let Some(server) = Server::of_environment(terminal).filter(is_elsewhere) {
                warn_once(format_args!(
                    "this command uses RPC at {addr}, and not {} from $TIDINGS_HTTP_ADDR or $CONSUL_HTTP_ADDR",
                    server.url()
                ));
            }
            return self.connect_rpc(self.key(terminal)?, terminal).await;
        }
        let server = self.common.server(terminal);
        let (url, is_local, uses_tls) = (server.url(), remote_host(&server.addr).is_none(), server.uses_tls);
        // Up to 0.2.0 these commands ignored the variable. A script on a host with its own agent must keep reaching that
        // agent, or `leave` would stop another one. `-token` is newer, and is meant for the agent that the variable names.
        let prefers_rpc = interface == Interface::HttpByVariable && !self.common.has_literal_token();
        let local_rpc = async || self.connect_rpc(self.common.token_of_flags()?, terminal).await;
        if prefers_rpc && !may_be_second_agent(&server) && has_default_rpc().await {
            if other_host(&server.addr).is_some() {
                warn_of_fallback(format_args!(
                    "this host has its own agent, so this command does not use {url}"
                ));
            }
            return local_rpc().await;
        }
        let error = match ControlApi::open(self.common.selected_client(RESPONSE_MAX, terminal)?).await {
            Ok(api) => return Ok(Client::Http(api)),
            Err(error) => error,
        };
        let message = format!("Error connecting to the agent at {url}: {error}");
        if interface == Interface::HttpByFlag {
            return Err(Failure::Line(message));
        }
        // The variable may be set for Consul, or without the token that the HTTP API requires.
        if prefers_rpc
            && is_local
            && (!uses_tls || matches!(error, OpenError::Missing))
            && let Ok(client) = local_rpc().await
        {
            warn_of_fallback(format_args!("cannot use {url}: {error}"));
            return Ok(client);
        }
        let hint = "this address comes from $TIDINGS_HTTP_ADDR or $CONSUL_HTTP_ADDR; to use RPC instead, pass -rpc-addr";
        Err(Failure::Hinted(message, hint))
    }

    /// Connects without ever trying [`DEFAULT_ADDR`], even if the installed agent is down. Its socket grants all
    /// permissions, so a command with a token, or for another agent, uses HTTP.
    async fn connect_installed(&self, terminal: &Terminal<'_>) -> Result<Client, Failure> {
        let key_variable = options::first_set(&KEY_VARIABLES, terminal).map(|name| format!("${name}"));
        if let Some(source) = self.rpc_auth.as_ref().map(|_| "-rpc-auth".to_owned()).or(key_variable) {
            return Err(Failure::Line(format!(
                "Error: {source} is set, but the agent from `tidings setup` takes no RPC key. Remove it to use that \
                 agent, or pass -rpc-addr to use another one"
            )));
        }
        let (server, token) = (self.common.server(terminal), self.common.token_source(terminal));
        let is_other_agent = other_host(&server.addr).is_some() || may_be_second_agent(&server);
        if token.is_none() && !is_other_agent {
            let connected = tidings_client::Client::connect(installed::SOCKET, None).await;
            return connected.map(Client::Rpc).map_err(|error| {
                let hint = "the agent from `tidings setup` does not respond; check `systemctl status tidings`. To use \
                            another agent, pass -rpc-addr";
                Failure::Hinted(format!("{}: {error}", rpc_error_prefix()), hint)
            });
        }
        let variable = Server::variable(terminal).filter(|_| is_other_agent).map(|name| format!("${name}"));
        let sources = Vec::from_iter(variable.into_iter().chain(token)).join(" and ");
        let hint = format!("Without {sources}, this command would use the socket of this host's agent");
        match ControlApi::open(self.common.selected_client(RESPONSE_MAX, terminal)?).await {
            Ok(api) => Ok(Client::Http(api.with_denial_hint(&hint))),
            Err(error) => {
                let (url, error) = (server.url(), error.to_string());
                let error = error.trim_end_matches('.');
                Err(Failure::Line(format!("Error connecting to the agent at {url}: {error}. {hint}")))
            }
        }
    }

    fn effective_rpc_addr(&self, terminal: &Terminal<'_>) -> String {
        match self.named_rpc_addr(terminal) {
            Some(addr) if socket_path(&addr).is_some() => addr,
            // A URL fails anyway, and the error quotes it.
            Some(addr) => MaskedUrl::new(&addr).to_string(),
            None => DEFAULT_ADDR.to_owned(),
        }
    }

    /// Whether the user has chosen neither an agent nor credentials. The socket grants all permissions, so a command that
    /// was meant for another agent, or for a limited token, must never end up there.
    fn is_unspecified(&self, terminal: &Terminal<'_>) -> bool {
        !self.has_configuration
            && self.rpc_auth.is_none()
            && Server::of_environment(terminal).is_none()
            && matches!(self.common.token(terminal), Ok(None))
    }

    async fn connect_rpc(&self, key: Option<String>, terminal: &Terminal<'_>) -> Result<Client, Failure> {
        let addr = self.effective_rpc_addr(terminal);
        if self.named_rpc_addr(terminal).is_none() {
            installed::check_listener(&addr)?;
        }
        // An agent without ACLs accepts no token, although the environment has one for HTTP.
        let (key, is_optional) = match key {
            Some(key) => (Some(key), self.is_configured),
            None => (token_of_environment(&addr, terminal), true),
        };
        let mut connected = tidings_client::Client::connect(&addr, key.as_deref()).await;
        if is_optional && key.is_some() && matches!(connected, Err(Error::Agent(_))) {
            let without = tidings_client::Client::connect(&addr, Some("")).await;
            connected = without.or(connected);
        }
        let is_default_closed = matches!(connected, Err(Error::Dial(_)))
            && self.named_rpc_addr(terminal).is_none()
            && connect_hint::is_port_closed(DEFAULT_ADDR).await;
        let tries_socket = is_default_closed
            && key.is_none()
            && self.is_unspecified(terminal)
            && Path::new(installed::SOCKET).exists();
        if tries_socket {
            connected = tidings_client::Client::connect(installed::SOCKET, None).await;
        }
        let what = rpc_error_prefix();
        if let Err(error) = &connected
            && is_default_closed
            && !tries_socket
            && installed::exists()
        {
            let hint =
                "if this host's agent is running, run the command as root, or pass -http-addr=127.0.0.1";
            return Err(Failure::Hinted(format!("{what}: {error}"), hint));
        }
        if let Err(Error::Dial(error)) = &connected
            && let Some(hint) = connect_hint::for_rpc(error).await
        {
            return Err(Failure::Hinted(format!("{what}: {error}"), hint));
        }
        if let Err(error @ Error::Garbled(_)) = &connected {
            let hint = "this address does not serve RPC (port 7373 by default); if it serves the HTTP API, use -http-addr";
            return Err(Failure::Hinted(format!("{what}: {error}"), hint));
        }
        connected.map(Client::Rpc).context(what)
    }
}

/// Whether an address is a loopback address, a socket file, or an IP address of this host.
fn is_this_host(addr: &str) -> bool {
    let is_own = |ip: std::net::IpAddr| std::net::UdpSocket::bind((ip, 0)).is_ok();
    remote_host(addr).is_none_or(|host| host.parse().is_ok_and(is_own))
}

/// The host of an address, unless it is this one. Further loopback addresses count as other hosts, because they serve to
/// run several agents on one machine.
fn other_host(addr: &str) -> Option<String> {
    match addr.parse() {
        Ok(SocketAddr::V4(addr)) if addr.ip().is_loopback() && *addr.ip() != Ipv4Addr::LOCALHOST => {
            Some(addr.ip().to_string())
        }
        _ => remote_host(addr).filter(|host| !is_this_host(addr) && !hostname().eq_ignore_ascii_case(host)),
    }
}

/// Whether an HTTP API is on this host, but not at a default port.
fn may_be_second_agent(server: &Server) -> bool {
    remote_host(&server.addr).is_none() && !DEFAULT_HTTP_PORTS.iter().any(|port| server.addr.ends_with(port))
}

/// Whether an agent that this user may mean listens on [`DEFAULT_ADDR`].
async fn has_default_rpc() -> bool {
    installed::check_listener(DEFAULT_ADDR).is_ok()
        && tokio::net::TcpStream::connect(DEFAULT_ADDR).await.is_ok()
}

/// Scripts get Serf's text.
fn rpc_error_prefix() -> &'static str {
    if crate::style::is_interactive() {
        "Error: cannot connect to the agent's RPC"
    } else {
        "Error connecting to Serf agent"
    }
}

fn warn_of_fallback(reason: std::fmt::Arguments<'_>) {
    warn_once(format_args!(
        "{reason}. Using RPC at {DEFAULT_ADDR} instead. To choose an agent explicitly, pass -http-addr or set \
         $TIDINGS_RPC_ADDR"
    ));
}

fn warn_once(warning: std::fmt::Arguments<'_>) {
    // Some commands connect several times.
    static WARNED: Once = Once::new();
    WARNED.call_once(|| _ = writeln!(std::io::stderr(), "Warning: {warning}"));
}

/// The environment's token, if it may be sent to this RPC address. RPC is not encrypted, and the variables are often set
/// for a different server.
fn token_of_environment(rpc_addr: &str, terminal: &Terminal<'_>) -> Option<String> {
    let rpc_host = remote_host(rpc_addr);
    let http = Server::of_environment(terminal).filter(|server| !is_this_host(&server.addr));
    let http_host = http.and_then(|server| remote_host(&server.addr));
    if http_host.is_some() && rpc_host.is_some() && http_host != rpc_host {
        return None;
    }
    // Released versions send the token file to any agent, but never the token variable.
    let token =
        if rpc_host.is_none() && http_host.is_none() { options::token_variable(terminal) } else { None };
    token.or_else(|| token_file::read(&options::token_file_variable(terminal)?).ok())
}

/// Calls an operation that only Tidings agents have.
pub async fn operate<Answer: DeserializeOwned>(
    client: &Client,
    operation: &str,
    request: &impl Serialize,
) -> Result<Answer, String> {
    let body = serde_json::to_vec(request).map_err(|error| error.to_string())?;
    match client.call(operation, body).await {
        Ok(answer) => serde_json::from_slice(&answer).map_err(|error| error.to_string()),
        Err(Error::Closed) => Err(UNSUPPORTED.to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use clap::Parser;

    use super::*;
    use crate::flags::{Order, parse};

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        rpc: RpcFlags,
    }

    fn flags(line: &str) -> RpcFlags {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        parse::<Flags>(&words, Order::Any).unwrap().rpc
    }

    /// `variables` is a list of `NAME=VALUE`, separated by spaces.
    fn with_environment<T>(variables: &str, run: impl FnOnce(&Terminal<'_>) -> T) -> T {
        let env = |name: &str| {
            variables.split(' ').find_map(|it| it.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned)
        };
        run(&Terminal { stdout: &mut Vec::new(), stderr: &mut Vec::new(), env: &env })
    }

    #[test]
    fn flags_override_variables_and_rpc_variables_override_http_variables() {
        for (line, variables, expected) in [
            ("", "", Some(Interface::Rpc)),
            ("-token=t", "CONSUL_HTTP_TOKEN=t CONSUL_CACERT=f", Some(Interface::Rpc)),
            ("", "CONSUL_HTTP_ADDR=h", Some(Interface::HttpByVariable)),
            ("-token=t", "TIDINGS_HTTP_ADDR=h", Some(Interface::HttpByVariable)),
            ("", "TIDINGS_HTTP_ADDR=h SERF_RPC_ADDR=h:1", Some(Interface::Rpc)),
            ("", "TIDINGS_HTTP_ADDR=h TIDINGS_RPC_AUTH=k", Some(Interface::Rpc)),
            ("-rpc-addr=h:1", "TIDINGS_HTTP_ADDR=h", Some(Interface::Rpc)),
            ("-rpc-auth=k", "TIDINGS_HTTP_ADDR=h", Some(Interface::Rpc)),
            ("-http-addr=h", "TIDINGS_RPC_ADDR=h:1 SERF_RPC_AUTH=k", Some(Interface::HttpByFlag)),
            ("-http-ca-file=f", "TIDINGS_RPC_ADDR=h:1", Some(Interface::HttpByFlag)),
            ("-http-addr=h -rpc-addr=h:1", "", None),
            ("-http-addr=h -rpc-auth=k", "", None),
        ] {
            let chosen = with_environment(variables, |terminal| flags(line).interface(terminal).ok());
            assert_eq!(chosen, expected, "{variables} {line}");
        }
    }

    #[test]
    fn configuration_files_select_rpc_unless_a_flag_selects_http() {
        with_environment("TIDINGS_HTTP_ADDR=h", |terminal| {
            assert_eq!(flags("").or("", "").interface(terminal).unwrap(), Interface::Rpc);
            assert_eq!(
                flags("-http-addr=h").or("h:1", "k").interface(terminal).unwrap(),
                Interface::HttpByFlag
            );
        });
    }

    #[test]
    fn a_token_for_http_is_never_an_rpc_key() {
        let key = |line| with_environment("", |terminal| flags(line).key(terminal).unwrap());
        assert_eq!(key("-token=t").as_deref(), Some("t"));
        assert_eq!(key("-token=t -http-addr=h"), None);
    }

    #[test]
    fn the_environments_token_is_sent_over_rpc_only_to_its_own_host() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "t\n").unwrap();
        let in_file = format!("CONSUL_HTTP_TOKEN_FILE={}", file.path().display());
        // The HTTP address, the RPC address, and whether the token variable and the token file are sent.
        for (http, rpc, expected) in [
            ("", "127.0.0.1:7373", [true, true]),
            ("", "unix:///run/t.sock", [true, true]),
            ("localhost", "[::1]:7373", [true, true]),
            ("", "a.example:7373", [false, true]),
            ("", "127.0.0.1.example:7373", [false, true]),
            ("https://A.example", "a.example:7373", [false, true]),
            ("https://a.example", "b.example:7373", [false, false]),
            ("https://a.example", "127.0.0.1:7373", [false, true]),
        ] {
            let is_sent = ["CONSUL_HTTP_TOKEN=t", &in_file].map(|token| {
                let variables = format!("CONSUL_HTTP_ADDR={http} {token}");
                with_environment(&variables, |terminal| token_of_environment(rpc, terminal)).is_some()
            });
            assert_eq!(is_sent, expected, "{http} {rpc}");
        }
    }
}
