//! The rules of `http_config` (`adapters/agent/docs/configuration.md#http`): response headers, blocked endpoints, and
//! networks that may write.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use http::{HeaderName, HeaderValue, Method, StatusCode};

use super::access::reads;
use super::endpoint::Endpoint;
use super::network::Network;
use super::params::argument;
use super::response::Response;

/// The configured HTTP rules. The default allows everything to clients on this host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    headers: Vec<(HeaderName, HeaderValue)>,
    /// Blocked path prefixes.
    blocked: Vec<String>,
    /// Networks that may write; empty: all.
    writers: Vec<Network>,
    /// If no token is set, any client may write, not only local ones and those with a certificate.
    open: bool,
    /// PEM file of the CAs whose client certificates replace the token.
    client_ca: Option<PathBuf>,
    /// Updates of unknown checks get 500, as clients from before 2021 expect.
    old_status: bool,
    /// Disables `/v1/control/`.
    without_control: bool,
    /// The TLS handshake fails for a client without a certificate.
    requires_client_cert: bool,
    endpoints: Vec<Endpoint>,
}

impl Rules {
    /// Builds rules from response headers, blocked path prefixes, and networks such as `10.0.0.0/8`.
    ///
    /// # Errors
    /// A message for the user about the first invalid value.
    pub fn new(
        headers: &BTreeMap<String, String>,
        blocked: &[String],
        writers: &[String],
    ) -> Result<Rules, String> {
        let line = |(name, value): (&String, &String)| {
            let wrong = |what: &str| format!("Invalid http_config.response_headers: '{name}': {what}");
            let name = HeaderName::try_from(name).map_err(|_| wrong("not a valid header name"))?;
            let value =
                HeaderValue::from_bytes(value.as_bytes()).map_err(|_| wrong("not a valid header value"))?;
            Ok::<_, String>((name, value))
        };
        let network = |text: &String| {
            Network::parse(text).ok_or_else(|| {
                format!(
                    "Invalid http_config.allow_write_http_from: '{text}': it must be a network in CIDR \
                     notation, such as 10.0.0.0/8"
                )
            })
        };
        Ok(Rules {
            headers: headers.iter().map(line).collect::<Result<_, _>>()?,
            blocked: blocked.to_vec(),
            writers: writers.iter().map(network).collect::<Result<_, _>>()?,
            ..Rules::default()
        })
    }

    /// Sets which clients may write.
    #[doc(hidden)]
    pub fn with_access(self, open: bool, client_ca: Option<PathBuf>) -> Rules {
        Rules { open, client_ca, ..self }
    }

    #[doc(hidden)]
    pub fn with_old_status(self) -> Rules {
        Rules { old_status: true, ..self }
    }

    #[doc(hidden)]
    pub fn with_control(self, on: bool) -> Rules {
        Rules { without_control: !on, ..self }
    }

    #[doc(hidden)]
    pub fn with_endpoints(self, endpoints: Vec<Endpoint>) -> Rules {
        Rules { endpoints, ..self }
    }

    #[doc(hidden)]
    pub fn with_required_client_cert(self, requires_client_cert: bool) -> Rules {
        Rules { requires_client_cert, ..self }
    }

    #[doc(hidden)]
    pub fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }

    #[doc(hidden)]
    pub const fn requires_client_cert(&self) -> bool {
        self.requires_client_cert
    }

    #[doc(hidden)]
    pub const fn has_control(&self) -> bool {
        !self.without_control
    }

    #[doc(hidden)]
    pub const fn is_open(&self) -> bool {
        self.open
    }

    #[doc(hidden)]
    pub fn client_ca(&self) -> Option<&Path> {
        self.client_ca.as_deref()
    }

    /// Whether some requests of local clients may be rejected even without a token or ACLs.
    #[doc(hidden)]
    pub fn restricts_clients(&self) -> bool {
        self.requires_client_cert || !self.blocked.is_empty() || !self.writers.is_empty()
    }

    /// Whether these rules block a path that `before` allows.
    #[doc(hidden)]
    pub fn blocks_more_than(&self, before: &Rules) -> bool {
        self.without_control && !before.without_control
            || self.blocked.iter().any(|it| !before.blocked.contains(it))
    }

    /// The response status for updates of unknown checks.
    #[doc(hidden)]
    pub const fn unknown_check_status(&self) -> StatusCode {
        if self.old_status { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::NOT_FOUND }
    }

    /// Headers for every response except the 404 for unknown paths.
    #[doc(hidden)]
    pub fn headers(&self) -> &[(HeaderName, HeaderValue)] {
        &self.headers
    }

    /// The error response, if the request is not allowed.
    #[doc(hidden)]
    pub fn refusal(&self, from: IpAddr, method: &Method, path: &str) -> Option<Response> {
        let forbidden = |message: &str| Some(Response::error(StatusCode::FORBIDDEN, message));
        // Match the decoded path, however it was escaped.
        let is_blocked = |path: &str| self.blocked.iter().any(|blocked| path.starts_with(blocked.as_str()));
        if !self.blocked.is_empty() && is_blocked(&argument(path)) {
            return forbidden("Endpoint is blocked by agent configuration");
        }
        if !reads(method)
            && !self.writers.is_empty()
            && !self.writers.iter().any(|it| it.contains(from.to_canonical()))
        {
            return forbidden("Access is restricted");
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(blocked: &[&str], writers: &[&str]) -> Result<Rules, String> {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        Rules::new(&BTreeMap::new(), &owned(blocked), &owned(writers))
    }

    #[test]
    fn a_path_is_closed_by_its_beginning_and_changes_come_from_where_they_may() {
        let rules = rules(&["/v1/agent/leave"], &["10.0.0.0/8", "2001:db8::/32", "127.0.0.1/32"]).unwrap();
        let of = |from: &str, method: Method, path: &str| {
            rules.refusal(from.parse().unwrap(), &method, path).map(|answer| answer.status.as_u16())
        };
        for (from, method, path, expected) in [
            ("10.1.2.3", Method::PUT, "/v1/agent/join/x", None),
            ("11.1.2.3", Method::PUT, "/v1/agent/join/x", Some(403)),
            ("::ffff:10.1.2.3", Method::PUT, "/v1/agent/join/x", None),
            ("2001:db8:1::1", Method::POST, "/v1/query", None),
            ("2001:db9::1", Method::DELETE, "/v1/query/x", Some(403)),
            ("127.0.0.2", Method::PUT, "/", Some(403)),
            ("127.0.0.2", Method::GET, "/v1/agent/self", None),
            ("127.0.0.1", Method::GET, "/v1/agent/leave/x", Some(403)),
            ("127.0.0.1", Method::GET, "/v1/agent/%6ceave/x", Some(403)),
        ] {
            assert_eq!(of(from, method.clone(), path), expected, "{method} {path} from {from}");
        }
        assert!(Rules::default().refusal([10, 0, 0, 1].into(), &Method::PUT, "/").is_none());
    }

    #[test]
    fn what_is_no_rule_is_named() {
        for wrong in ["10.0.0.0", "10.0.0.0/33", "x/8", "::/129", ""] {
            assert!(rules(&[], &[wrong]).unwrap_err().contains("allow_write_http_from"), "{wrong}");
        }
        assert!(
            rules(&[], &["0.0.0.0/0", "::/0"])
                .is_ok_and(|rules| { rules.refusal([9, 9, 9, 9].into(), &Method::PUT, "/").is_none() })
        );
        let header =
            |name: &str, value: &str| Rules::new(&[(name.to_owned(), value.to_owned())].into(), &[], &[]);
        assert!(header("a b", "").unwrap_err().contains("not a valid header name"));
        assert!(header("a", "\n").unwrap_err().contains("not a valid header value"));
        assert_eq!(header("Access-Control-Allow-Origin", "*").unwrap().headers().len(), 1);
    }
}
