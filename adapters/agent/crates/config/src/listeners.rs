//! Where the HTTP API and Blued's REST API listen, and whether other hosts may reach them
//! (`adapters/agent/docs/security.md#tls`).

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_agent_web::{Endpoint, Rules};
use tidings_client::socket_path;

use super::access::AccessConfig;
use super::error::ConfigError;
use super::net;
use super::settings::row;
use super::settings::values::Settings;

pub(super) const HTTP_PORT: u16 = 8500;
pub(super) const HTTPS_PORT: u16 = 8501;
const REST_PORT: u16 = 8341;

/// Configuration of the HTTP server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// Its first address; port 0 of the loopback if that is a socket file. With both `http_addr` and `https_addr`, this
    /// is the plain HTTP address.
    pub addr: SocketAddr,
    /// The token that every request needs; `None`: none.
    pub token: Option<String>,
    /// PEM files with a certificate and its key, to serve over TLS.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// Always indents JSON, as in Consul's development mode.
    pub pretty: bool,
    /// Serves the web page at `/ui/`.
    pub ui: bool,
    /// Response headers and access rules.
    pub rules: Rules,
}

impl HttpConfig {
    /// A placeholder for an agent without an HTTP server.
    #[doc(hidden)]
    pub fn unserved() -> HttpConfig {
        HttpConfig {
            addr: SocketAddr::from(([0; 4], 0)),
            token: None,
            tls: None,
            pretty: false,
            ui: false,
            rules: Rules::default(),
        }
    }

    /// Everything that the server listens on, with `http_addr` first.
    #[doc(hidden)]
    pub fn endpoints(&self) -> Vec<Endpoint> {
        let mut all = self.rules.endpoints().to_vec();
        // A program that embeds the agent may have set `addr` itself.
        match all.first_mut() {
            Some(Endpoint::Http(addr) | Endpoint::Https(addr)) => *addr = self.addr,
            Some(Endpoint::Socket(_)) => {}
            None => all.push(Endpoint::Http(self.addr)),
        }
        all
    }

    /// Replaces one of the server's TCP addresses.
    pub(super) fn move_listener(&mut self, from: SocketAddr, to: SocketAddr) {
        let mut all = self.endpoints();
        for endpoint in &mut all {
            if let Endpoint::Http(addr) | Endpoint::Https(addr) = endpoint
                && *addr == from
            {
                *addr = to;
            }
        }
        self.addr = all.first().and_then(Endpoint::tcp_addr).unwrap_or(self.addr);
        self.rules = std::mem::take(&mut self.rules).with_endpoints(all);
    }

    /// Whether `http_addr` serves TLS, which it does if there is a certificate but no `https_addr`.
    #[doc(hidden)]
    pub fn has_tls_on_http_addr(&self) -> bool {
        self.tls.is_some() && !self.rules.endpoints().iter().any(Endpoint::is_https)
    }

    /// Warns if `https_addr` is set, but other hosts can still bypass TLS or read without credentials.
    #[doc(hidden)]
    pub fn warn_if_exposed(&self, settings: &Settings, has_acls: bool, notice: &mut dyn FnMut(&str)) {
        let endpoints = self.endpoints();
        if !endpoints.iter().any(Endpoint::is_https) {
            return;
        }
        for http in endpoints.iter().filter(|it| !it.is_https()).filter_map(Endpoint::exposed_addr) {
            notice(&format!(
                "Warning: 'http_addr' ({http}) serves plain HTTP to other hosts, so their tokens and data cross the \
                 network unencrypted. Move those clients to 'https_addr', and set 'http_addr' to 127.0.0.1:{}",
                http.port()
            ));
        }
        if self.token.is_some() || has_acls || settings.http_open || settings.http_require_client_cert {
            return;
        }
        for https in endpoints.iter().filter(|it| it.is_https()).filter_map(Endpoint::exposed_addr) {
            notice(&format!(
                "Warning: any host that can reach 'https_addr' ({https}) can read everything, including KV keys. \
                 Configure ACLs (`access`) or set 'http_token'"
            ));
        }
    }
}

/// Configuration of Blued's REST API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestConfig {
    /// Where it listens.
    pub addr: SocketAddr,
    /// The token that every request needs; `None`: none.
    pub token: Option<String>,
    /// Time without a heartbeat after which an app is removed.
    pub ttl: Duration,
}

pub(super) fn http(settings: &Settings) -> Result<Option<HttpConfig>, ConfigError> {
    // Invalid rules are rejected even if HTTP is off.
    let rules = settings.http.rules()?;
    let text = match settings.http_addr.as_str() {
        "" if settings.dev => "127.0.0.1",
        "" if settings.https_addr.is_empty() => return Ok(None),
        text => text,
    };
    let tls = tls_files(settings)?;
    let client_ca = Some(&settings.http_client_ca_file).filter(|file| !file.is_empty()).map(PathBuf::from);
    if client_ca.is_some() && tls.is_none() {
        let reason =
            "-http-client-ca-file requires TLS: set -http-cert-file and -http-key-file as well".to_owned();
        return Err(ConfigError::Setting { key: "http_client_ca_file", reason });
    }
    if settings.http_require_client_cert && client_ca.is_none() {
        let reason = "-http-require-client-cert requires the CAs to trust: set -http-client-ca-file as well"
            .to_owned();
        return Err(ConfigError::Setting { key: "http_require_client_cert", reason });
    }
    let https = net::resolve_all(&settings.https_addr, |text| https_endpoint(settings, text, tls.is_some()));
    let https = https.map_err(ConfigError::setting("https_addr"))?;
    // Without `https_addr`, the certificate applies to `http_addr`.
    let http_has_tls = tls.is_some() && https.is_empty();
    let http = net::resolve_all(text, |text| match socket_path(text) {
        Some(path) => socket_endpoint(settings, path, http_has_tls)
            .map_err(|problem| format!("Invalid HTTP address: {text}: {problem}")),
        None => guarded_address(settings, "HTTP", text, HTTP_PORT, http_has_tls).map(Endpoint::Http),
    });
    let endpoints = [http.map_err(ConfigError::setting("http_addr"))?, https].concat();
    let Some(first) = endpoints.first() else { return Ok(None) };
    let addr = first.tcp_addr().unwrap_or(SocketAddr::from(([127, 0, 0, 1], 0)));
    let ui = settings.ui || settings.dev;
    let rules = rules.with_access(settings.http_open, client_ca).with_endpoints(endpoints);
    let rules = rules.with_required_client_cert(settings.http_require_client_cert);
    let rules = rules.with_control(settings.control.http_control != Some(false));
    Ok(Some(HttpConfig { addr, token: token(settings), tls, pretty: settings.dev, ui, rules }))
}

/// The certificate file and the key file.
fn tls_files(settings: &Settings) -> Result<Option<(PathBuf, PathBuf)>, ConfigError> {
    match (settings.http_cert_file.as_str(), settings.http_key_file.as_str()) {
        ("", "") => Ok(None),
        (_, "") => {
            let reason = "-http-cert-file requires a private key: set -http-key-file as well".to_owned();
            Err(ConfigError::Setting { key: "http_key_file", reason })
        }
        ("", _) => {
            let reason = "-http-key-file requires a certificate: set -http-cert-file as well".to_owned();
            Err(ConfigError::Setting { key: "http_cert_file", reason })
        }
        (cert, key) => Ok(Some((cert.into(), key.into()))),
    }
}

fn https_endpoint(settings: &Settings, text: &str, has_certificate: bool) -> Result<Endpoint, String> {
    let addr = guarded_address(settings, "HTTPS", text, HTTPS_PORT, true)?;
    if !has_certificate {
        return Err(
            "-https-addr requires a certificate: set -http-cert-file and -http-key-file as well".to_owned()
        );
    }
    Ok(Endpoint::Https(addr))
}

fn socket_endpoint(settings: &Settings, path: &Path, tls: bool) -> Result<Endpoint, &'static str> {
    let problem = if !path.is_absolute() {
        "the socket path must be absolute, as in unix:///run/tidings.sock"
    } else if socket2::SockAddr::unix(path).is_err() {
        "the path is too long for a Unix socket (the limit is about 100 bytes)"
    } else if socket_path(&settings.rpc_addr) == Some(path) {
        "RPC already uses this socket; choose a different path"
    } else if tls {
        "TLS is not supported on a Unix socket; set -https-addr, or remove -http-cert-file and -http-key-file"
    } else {
        return Ok(Endpoint::Socket(path.to_owned()));
    };
    Err(problem)
}

pub(super) fn rest(settings: &Settings) -> Result<Option<RestConfig>, ConfigError> {
    let ttl = row::number("service_ttl", settings.service_ttl)?;
    if settings.rest_addr.is_empty() {
        return Ok(None);
    }
    let addr = guarded_address(settings, "REST", &settings.rest_addr, REST_PORT, false)
        .map_err(ConfigError::setting("rest_addr"))?;
    Ok(Some(RestConfig { addr, token: token(settings), ttl: Duration::from_secs(ttl as u64) }))
}

/// The token that clients must send.
fn token(settings: &Settings) -> Option<String> {
    Some(settings.http_token.clone()).filter(|token| !token.is_empty())
}

/// Resolves a server's address, and rejects it if other hosts could write to the server without credentials.
fn guarded_address(
    settings: &Settings,
    what: &str,
    text: &str,
    port: u16,
    tls: bool,
) -> Result<SocketAddr, String> {
    let addr = net::resolve_with_port(text, port).map_err(|error| match text.parse::<u16>() {
        Ok(port) => format!("Invalid {what} address: it must be HOST:PORT, as in 127.0.0.1:{port}"),
        Err(_) => format!("Invalid {what} address: {error}"),
    })?;
    let has_rules = || AccessConfig::new(settings).is_ok_and(|access| access.is_enforced());
    if !addr.ip().is_loopback()
        && settings.http_token.is_empty()
        && !tls
        && !settings.http_open
        && !has_rules()
    {
        let or_tls = match what {
            "HTTP" if settings.https_addr.is_empty() => {
                ", enable TLS with -http-cert-file and -http-key-file"
            }
            "HTTP" => ", bind -http-addr to 127.0.0.1 so that other hosts use -https-addr",
            _ => "",
        };
        return Err(format!(
            "{what} on {addr} can be reached from other hosts, so anyone could register and deregister services: \
             set -http-token, configure ACLs (`access`){or_tls}, or set -http-open to accept the risk"
        ));
    }
    Ok(addr)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_is_off_and_closed_to_other_hosts_by_default() {
        let of = |addr: &str, dev, token: &str, open| {
            let settings = Settings {
                http_addr: addr.into(),
                dev,
                http_token: token.into(),
                http_open: open,
                ..Settings::default()
            };
            http(&settings).map(|http| http.map(|http| http.addr.to_string()))
        };
        let at = |addr: &str| Ok(Some(addr.to_owned()));
        assert_eq!(of("", false, "", false), Ok(None));
        assert_eq!(of("", true, "", false), at("127.0.0.1:8500"));
        assert_eq!(of("127.0.0.1:1", true, "", false), at("127.0.0.1:1"));
        assert_eq!(of("[::1]", false, "", false), at("[::1]:8500"));
        assert_eq!(of(":8500", false, "t", false), at("0.0.0.0:8500"));
        assert_eq!(of("192.0.2.1", false, "", true), at("192.0.2.1:8500"));
        let secured = |cert: &str, key: &str| {
            let (http_cert_file, http_key_file) = (cert.to_owned(), key.to_owned());
            http(&Settings { http_addr: ":1".into(), http_cert_file, http_key_file, ..Settings::default() })
        };
        assert_eq!(secured("c", "k").unwrap().unwrap().tls, Some(("c".into(), "k".into())));
        assert!(
            !secured("c", "k").unwrap().unwrap().rules.is_open(),
            "writes still need a token or a certificate"
        );
        let http_client_ca_file = "ca".to_owned();
        let error = http(&Settings { http_addr: "[::1]".into(), http_client_ca_file, ..Settings::default() });
        assert!(error.unwrap_err().to_string().contains("set -http-cert-file"));
        assert!(secured("c", "").unwrap_err().to_string().contains("set -http-key-file"));
        assert!(secured("", "k").unwrap_err().to_string().contains("set -http-cert-file"));
        assert!(of("0.0.0.0:8500", false, "", false).unwrap_err().to_string().contains("-http-token"));
        assert_eq!(
            of("127.0.0.1:x", false, "", false).unwrap_err().to_string(),
            "Invalid HTTP address: address x: invalid port"
        );
    }

    #[test]
    fn rest_is_off_and_closed_to_other_hosts_by_default() {
        let of = |addr: &str, ttl, token: &str, open| {
            let settings = Settings {
                rest_addr: addr.into(),
                service_ttl: ttl,
                http_token: token.into(),
                http_open: open,
                ..Settings::default()
            };
            rest(&settings).map(|rest| rest.map(|rest| (rest.addr.to_string(), rest.ttl.as_secs())))
        };
        let at = |addr: &str, ttl| Ok(Some((addr.to_owned(), ttl)));
        assert_eq!(of("", 7, "", false), Ok(None));
        assert_eq!(of("127.0.0.1", 0, "", false), at("127.0.0.1:8341", 60));
        assert_eq!(of(":1", 7, "t", false), at("0.0.0.0:1", 7));
        assert_eq!(of("192.0.2.1", 0, "", true), at("192.0.2.1:8341", 60));
        assert!(
            of("0.0.0.0", 0, "", false)
                .unwrap_err()
                .to_string()
                .starts_with("REST on 0.0.0.0:8341 can be reached")
        );
        assert!(
            of("", -1, "", false).unwrap_err().to_string().starts_with("'service_ttl' is -1, but must be")
        );
    }

    #[test]
    fn https_addr_takes_tls_over_from_http_addr() {
        let of = |http_addr: &str, https_addr: &str, token: &str| {
            let settings = Settings {
                http_addr: http_addr.into(),
                https_addr: https_addr.into(),
                http_cert_file: "c".into(),
                http_key_file: "k".into(),
                http_token: token.into(),
                ..Settings::default()
            };
            let config = http(&settings).map_err(|error| error.to_string())?.unwrap();
            let addrs: Vec<_> = config.endpoints().iter().map(Endpoint::tcp_addr).collect();
            let mut lines: Vec<String> = addrs.iter().flatten().map(SocketAddr::to_string).collect();
            config.warn_if_exposed(&settings, false, &mut |line| lines.push(line.to_owned()));
            Ok::<_, String>(lines.join(" "))
        };
        assert_eq!(of("127.0.0.1", "0.0.0.0", "t").unwrap(), "127.0.0.1:8500 0.0.0.0:8501");
        assert_eq!(of("", "[::1]:1", "").unwrap(), "[::1]:1");
        assert_eq!(of("unix:///run/a.sock", "127.0.0.1", "").unwrap(), "127.0.0.1:8501");
        assert_eq!(of("0.0.0.0", "", "").unwrap(), "0.0.0.0:8500");
        assert!(
            of("0.0.0.0", "0.0.0.0", "t").unwrap().contains("'http_addr' (0.0.0.0:8500) serves plain HTTP")
        );
        assert!(of("", "0.0.0.0", "").unwrap().contains("can read everything"));
        let exposed = of("0.0.0.0", "0.0.0.0", "").unwrap_err();
        assert!(exposed.starts_with("HTTP on 0.0.0.0:8500 can be reached"), "{exposed}");
        assert!(!exposed.contains("-http-cert-file"), "the certificate does not protect it: {exposed}");
        assert!(of("", "unix:///run/a.sock", "").unwrap_err().starts_with("Invalid HTTPS address"));
        let error = http(&Settings { https_addr: "127.0.0.1".into(), ..Settings::default() }).unwrap_err();
        assert!(error.to_string().starts_with("-https-addr requires a certificate"), "{error}");
    }
}
