//! The address, token and TLS options that every client command has.

use std::fs;
use std::io::Write as _;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Once;

use clap::Args;
use http::{HeaderName, HeaderValue};
use tidings_agent_runtime::util::errors::reason;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::{go, text};
use tidings_client::socket_path;
use tidings_net::http::Client;
use tidings_net::tls::{self, Security};

use super::{installed, token_file};
use crate::terminal::{Failure, Terminal};

/// The default port of the HTTP API.
const PORT: u16 = 8500;
/// Maximum bytes of a response.
pub(super) const RESPONSE_MAX: usize = 256 << 20;
const TOKEN_HEADER: HeaderName = HeaderName::from_static("x-consul-token");

const ADDR_VARIABLES: [&str; 2] = ["TIDINGS_HTTP_ADDR", "CONSUL_HTTP_ADDR"];
const TOKEN_VARIABLES: [&str; 2] = ["TIDINGS_HTTP_TOKEN", "CONSUL_HTTP_TOKEN"];
const TOKEN_FILE_VARIABLES: [&str; 2] = ["TIDINGS_HTTP_TOKEN_FILE", "CONSUL_HTTP_TOKEN_FILE"];
const CERT_VARIABLES: [&str; 2] = ["TIDINGS_CLIENT_CERT", "CONSUL_CLIENT_CERT"];
const KEY_VARIABLES: [&str; 2] = ["TIDINGS_CLIENT_KEY", "CONSUL_CLIENT_KEY"];
const SERVER_NAME_VARIABLES: [&str; 2] = ["TIDINGS_TLS_SERVER_NAME", "CONSUL_TLS_SERVER_NAME"];

#[derive(Debug, Default, Args)]
pub(super) struct CommonOptions {
    /// Address of the agent's HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set
    /// $CONSUL_HTTP_SSL to true
    /// [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]
    #[arg(long, value_name = "ADDR")]
    pub(super) http_addr: Option<String>,

    /// PEM file of CA certificates to trust for TLS
    /// [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT, the directory $CONSUL_CAPATH or the system CAs]
    #[arg(long, value_name = "FILE")]
    http_ca_file: Option<PathBuf>,

    /// Consul's name for -http-ca-file
    #[arg(long, value_name = "FILE", overrides_with = "http_ca_file")]
    ca_file: Option<PathBuf>,

    /// PEM file with the client certificate to present over TLS
    /// [default: $TIDINGS_CLIENT_CERT, $CONSUL_CLIENT_CERT or none]
    #[arg(long, value_name = "FILE")]
    client_cert: Option<String>,

    /// PEM file with the private key for -client-cert [default: $TIDINGS_CLIENT_KEY or $CONSUL_CLIENT_KEY]
    #[arg(long, value_name = "FILE")]
    client_key: Option<String>,

    /// Name to expect in the agent's certificate
    /// [default: $TIDINGS_TLS_SERVER_NAME, $CONSUL_TLS_SERVER_NAME or the host of -http-addr]
    #[arg(long, value_name = "NAME")]
    tls_server_name: Option<String>,

    /// ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]
    #[arg(long, value_name = "TOKEN")]
    token: Option<String>,

    /// File containing the ACL token; unlike -token, this flag does not expose the token in the process list
    /// [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// The server need not be this host's installed agent, even at that agent's address.
    #[arg(skip)]
    pub(super) allows_other_server: bool,
}

/// The address of an HTTP API.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Server {
    /// `HOST:PORT` or `unix://PATH`.
    pub(super) addr: String,
    pub(super) uses_tls: bool,
    /// The address starts with `http://`, so the user has chosen not to encrypt.
    is_plain_on_purpose: bool,
}

impl Server {
    pub(super) fn parse(addr: &str, terminal: &Terminal<'_>) -> Server {
        if let Some(path) = socket_path(addr) {
            return Server {
                addr: format!("unix://{}", path.display()),
                uses_tls: false,
                is_plain_on_purpose: false,
            };
        }
        let by_default = terminal.variable(&["CONSUL_HTTP_SSL"]).and_then(|text| go::parse_bool(&text));
        let is_plain_on_purpose = addr.to_ascii_lowercase().starts_with("http://");
        let (uses_tls, addr) = match addr.split_once("://") {
            Some((scheme, addr)) if scheme.eq_ignore_ascii_case("https") => (true, addr),
            Some((scheme, addr)) if scheme.eq_ignore_ascii_case("http") => (false, addr),
            _ => (by_default == Some(true), addr),
        };
        // An address with secrets is rejected before it is used, so only messages need it.
        let addr = MaskedUrl::new(addr).to_string();
        Server { addr: with_port(addr.trim_end_matches('/')), uses_tls, is_plain_on_purpose }
    }

    /// The server that the environment names, if any.
    pub(super) fn of_environment(terminal: &Terminal<'_>) -> Option<Server> {
        terminal.variable(&ADDR_VARIABLES).map(|addr| Server::parse(&addr, terminal))
    }

    /// The name of the variable that [`of_environment`](Self::of_environment) uses.
    pub(super) fn variable(terminal: &Terminal<'_>) -> Option<&'static str> {
        first_set(&ADDR_VARIABLES, terminal)
    }

    pub(super) fn url(&self) -> String {
        match socket_path(&self.addr) {
            Some(_) => self.addr.clone(),
            None => format!("{}://{}", if self.uses_tls { "https" } else { "http" }, self.addr),
        }
    }
}

impl CommonOptions {
    /// The HTTP API to use; flags override the environment.
    pub(super) fn server(&self, terminal: &Terminal<'_>) -> Server {
        let given = self.http_addr.as_ref().map(|addr| Server::parse(addr, terminal));
        given
            .or_else(|| Server::of_environment(terminal))
            .unwrap_or_else(|| Server::parse("127.0.0.1", terminal))
    }

    /// Fails if another user's process has taken the address of this host's installed agent, unless a flag names it.
    pub(super) fn check_listener(&self, terminal: &Terminal<'_>) -> Result<(), Failure> {
        let is_chosen = self.http_addr.is_some() || self.allows_other_server;
        if is_chosen { Ok(()) } else { installed::check_listener(&self.server(terminal).addr) }
    }

    /// A [`client`](Self::client) of the [`server`](Self::server) that these options select.
    pub(super) fn selected_client(
        &self,
        response_max: usize,
        terminal: &Terminal<'_>,
    ) -> Result<Client, Failure> {
        self.check_listener(terminal)?;
        self.client(self.server(terminal), response_max, terminal)
    }

    /// A client of `server` that sends the token, for responses of up to `response_max` bytes.
    pub(super) fn client(
        &self,
        server: Server,
        response_max: usize,
        terminal: &Terminal<'_>,
    ) -> Result<Client, Failure> {
        if socket_path(&server.addr).is_none() && server.addr.contains(['@', '?', '#']) {
            return Err(Failure::Line(format!(
                "Error: the agent's address, {}, must not contain credentials or a query. To authenticate, use \
                 -token-file or $TIDINGS_HTTP_TOKEN",
                server.url()
            )));
        }
        if let Some(Ok(port @ 1..)) = server.addr.split(':').next().map(str::parse::<u16>) {
            return Err(Failure::Line(format!(
                "Error: the agent's address must be HOST:PORT, as in -http-addr=127.0.0.1:{port}"
            )));
        }
        let of_environment = |name| terminal.variable(&[name]).map(PathBuf::from);
        let (own_ca, token) = (
            self.ca_flag().cloned().or_else(|| of_environment("TIDINGS_HTTP_CA_FILE")),
            self.token(terminal)?,
        );
        // Consul's variable is often set on hosts that use plain HTTP, so it does not show that the user expects TLS.
        let expects_tls =
            own_ca.is_some() && !server.is_plain_on_purpose && remote_host(&server.addr).is_some();
        if expects_tls && !server.uses_tls && token.is_some() {
            return Err(Failure::Line(format!(
                "Error: a CA file is set, but the token would be sent to {0} unencrypted. Use https://{0}, or http://{0} \
                 if you do not want TLS",
                server.addr
            )));
        }
        if self.has_tls_flag()
            && !server.uses_tls
            && !server.is_plain_on_purpose
            && remote_host(&server.addr).is_some()
        {
            return Err(Failure::Line(format!(
                "Error: -client-cert, -client-key and -tls-server-name require TLS. Use https://{0}, or http://{0} if you \
                 do not want TLS",
                server.addr
            )));
        }
        // A CA that was chosen for this command or program is always used.
        let skips_verification = server.uses_tls && own_ca.is_none() && !verifies(terminal)?;
        let ca =
            own_ca.or_else(|| of_environment("CONSUL_CACERT")).or_else(|| of_environment("CONSUL_CAPATH"));
        // Commands that retry would otherwise wait for the file forever.
        if let Some((path, Err(error))) =
            ca.as_ref().filter(|_| server.uses_tls).map(|path| (path, fs::File::open(path)))
        {
            return Err(Failure::Line(format!("Error: tls: open {}: {}", path.display(), reason(&error))));
        }
        let security =
            if server.uses_tls { Some(Security { ca, identity: self.identity(terminal)? }) } else { None };
        let mut client = Client::new(server.addr, security, response_max);
        if skips_verification {
            client = client.without_verification();
        }
        if let Some(name) = self.flag_or_variable(SERVER_NAME_VARIABLES, terminal) {
            client = client.with_server_name(&name);
        }
        match token.map(|token| HeaderValue::from_bytes(token.as_bytes())) {
            None => Ok(client),
            Some(Ok(token)) => Ok(client.with_header(TOKEN_HEADER, token)),
            Some(Err(_)) => Err(Failure::Line(
                "The token contains characters that are not allowed in an HTTP header".to_owned(),
            )),
        }
    }

    /// The files of the client certificate and its key. They are checked now, because some commands retry forever.
    fn identity(&self, terminal: &Terminal<'_>) -> Result<Option<(PathBuf, PathBuf)>, Failure> {
        match [CERT_VARIABLES, KEY_VARIABLES]
            .map(|names| self.flag_or_variable(names, terminal).map(PathBuf::from))
        {
            [None, None] => Ok(None),
            [Some(cert), Some(key)] => match tls::certificates(&cert).and_then(|_| tls::private_key(&key)) {
                Ok(_) => Ok(Some((cert, key))),
                Err(error) => Err(Failure::Line(format!("Error: tls: {error}"))),
            },
            _ => Err(Failure::Line(
                "Error: a client certificate needs both -client-cert and -client-key, or their variables"
                    .to_owned(),
            )),
        }
    }

    fn flag_or_variable(&self, names: [&'static str; 2], terminal: &Terminal<'_>) -> Option<String> {
        self.flag_for(names[0]).filter(|value| !value.is_empty()).or_else(|| terminal.variable(&names))
    }

    /// The value of the flag that overrides this variable.
    pub(super) fn flag_for(&self, variable: &str) -> Option<String> {
        match variable {
            "TIDINGS_HTTP_ADDR" => self.http_addr.clone(),
            "TIDINGS_HTTP_CA_FILE" => self.ca_flag().map(|file| file.to_string_lossy().into_owned()),
            "TIDINGS_CLIENT_CERT" => self.client_cert.clone(),
            "TIDINGS_CLIENT_KEY" => self.client_key.clone(),
            "TIDINGS_TLS_SERVER_NAME" => self.tls_server_name.clone(),
            _ => None,
        }
    }

    fn ca_flag(&self) -> Option<&PathBuf> {
        self.http_ca_file.as_ref().or(self.ca_file.as_ref())
    }

    const fn has_tls_flag(&self) -> bool {
        self.client_cert.is_some() || self.client_key.is_some() || self.tls_server_name.is_some()
    }

    /// The token. Flags override variables, and among either, a token overrides a token file.
    pub(super) fn token(&self, terminal: &Terminal<'_>) -> Result<Option<String>, Failure> {
        match self.token_of_flags()?.or_else(|| token_variable(terminal)) {
            Some(token) => Ok(Some(token)),
            None => token_file_variable(terminal).map(|path| token_file::read(&path)).transpose(),
        }
    }

    pub(super) fn token_of_flags(&self) -> Result<Option<String>, Failure> {
        match &self.token {
            Some(token) => Ok(Some(text::trimmed(token).to_owned())),
            None => self.token_file.as_deref().map(token_file::read).transpose(),
        }
    }

    /// The flag or variable that provides the [`token`](Self::token), as messages name it.
    pub(super) fn token_source(&self, terminal: &Terminal<'_>) -> Option<String> {
        match (&self.token, &self.token_file) {
            (Some(_), _) => Some("-token".to_owned()),
            (None, Some(_)) => Some("-token-file".to_owned()),
            (None, None) => first_set(&[TOKEN_VARIABLES, TOKEN_FILE_VARIABLES].concat(), terminal)
                .map(|name| format!("${name}")),
        }
    }

    pub(super) fn has_token_flag(&self) -> bool {
        self.token.is_some() || self.token_file.is_some()
    }

    /// Whether `-token` was given.
    pub(super) const fn has_literal_token(&self) -> bool {
        self.token.is_some()
    }

    /// Whether a flag was given that applies only to HTTP.
    pub(super) fn has_http_flag(&self) -> bool {
        self.http_addr.is_some() || self.ca_flag().is_some() || self.has_tls_flag()
    }
}

/// Whether `CONSUL_HTTP_SSL_VERIFY` lets the client verify the agent's certificate.
fn verifies(terminal: &Terminal<'_>) -> Result<bool, Failure> {
    let Some(text) = terminal.variable(&["CONSUL_HTTP_SSL_VERIFY"]) else { return Ok(true) };
    go::parse_bool(&text)
        .ok_or_else(|| Failure::Line("Error: CONSUL_HTTP_SSL_VERIFY must be true or false".to_owned()))
}

/// The token that a variable contains. Warns if it overrides a token file, which Consul's commands would prefer.
pub(super) fn token_variable(terminal: &Terminal<'_>) -> Option<String> {
    // Commands that reconnect read the token again.
    static WARNED: Once = Once::new();
    let used = first_set(&TOKEN_VARIABLES, terminal)?;
    if let Some(ignored) = first_set(&TOKEN_FILE_VARIABLES, terminal) {
        let warning =
            format!("both {used} and {ignored} are set; using {used}. Unset it to use the token file");
        WARNED.call_once(|| _ = writeln!(std::io::stderr(), "Warning: {warning}"));
    }
    terminal.variable(&[used]).inspect(|token| token_file::warn_if_wrapped(token, format_args!("${used}")))
}

/// The name of the first of these variables that has a value.
pub(super) fn first_set(names: &[&'static str], terminal: &Terminal<'_>) -> Option<&'static str> {
    names.iter().copied().find(|name| terminal.variable(&[name]).is_some())
}

pub(super) fn token_file_variable(terminal: &Terminal<'_>) -> Option<PathBuf> {
    terminal.variable(&TOKEN_FILE_VARIABLES).map(PathBuf::from)
}

/// The host of `HOST:PORT` in lowercase, or `None` for a loopback address or a socket file.
pub(super) fn remote_host(addr: &str) -> Option<String> {
    let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host).trim_matches(['[', ']']);
    let is_loopback = |ip: IpAddr| ip.to_canonical().is_loopback() || ip.is_unspecified();
    let is_local = socket_path(addr).is_some()
        || host.is_empty()
        || host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(is_loopback);
    (!is_local).then(|| host.to_ascii_lowercase())
}

/// Adds the default port if the address has none.
fn with_port(addr: &str) -> String {
    if addr.parse::<Ipv6Addr>().is_ok() {
        return format!("[{addr}]:{PORT}");
    }
    match addr.rsplit_once(':') {
        Some(("", port)) => format!("127.0.0.1:{port}"),
        // A colon within brackets belongs to the host.
        Some((host, _)) if !host.starts_with('[') || host.ends_with(']') => addr.to_owned(),
        _ => format!("{addr}:{PORT}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_needs_no_port() {
        for (given, full) in [
            ("127.0.0.1", "127.0.0.1:8500"),
            ("127.0.0.1:1", "127.0.0.1:1"),
            (":1", "127.0.0.1:1"),
            ("web.example", "web.example:8500"),
            ("::1", "[::1]:8500"),
            ("[::1]", "[::1]:8500"),
            ("[::1]:1", "[::1]:1"),
        ] {
            assert_eq!(with_port(given), full);
        }
    }

    #[test]
    fn a_ca_file_keeps_a_token_from_being_sent_unencrypted_by_mistake() {
        let ca = tempfile::NamedTempFile::new().unwrap();
        let terminal = Terminal { stdout: &mut Vec::new(), stderr: &mut Vec::new(), env: &|_| None };
        let is_accepted = |addr: &str, ca: &std::path::Path| {
            let (http_addr, http_ca_file, token) = (Some(addr.into()), Some(ca.into()), Some("t".into()));
            let options = CommonOptions { http_addr, http_ca_file, token, ..CommonOptions::default() };
            options.client(options.server(&terminal), RESPONSE_MAX, &terminal).is_ok()
        };
        let accepted =
            ["h:8501", "https://h:8501", "http://h", "127.0.0.1"].map(|addr| is_accepted(addr, ca.path()));
        assert_eq!(accepted, [false, true, true, true]);
        assert!(!is_accepted("https://h:8501", &ca.path().join("missing")));
    }

    #[test]
    fn flags_and_variables_select_tls() {
        for (addr, variable, secure) in [
            ("h:1", "", false),
            ("h:1", "true", true),
            ("h:1", "0", false),
            ("http://h:1/", "1", false),
            ("https://h:1", "", true),
        ] {
            let env = |name: &str| (name == "CONSUL_HTTP_SSL").then(|| variable.to_owned());
            let terminal = Terminal { stdout: &mut Vec::new(), stderr: &mut Vec::new(), env: &env };
            let options = CommonOptions { http_addr: Some(addr.into()), ..CommonOptions::default() };
            let client = options.client(options.server(&terminal), RESPONSE_MAX, &terminal).unwrap();
            assert_eq!((client.addr(), client.is_secure()), ("h:1", secure), "{addr} {variable}");
        }
    }
}
