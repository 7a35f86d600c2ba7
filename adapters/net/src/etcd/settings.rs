//! Endpoints and credentials of etcd, from `etcd://user:password@host:2379,host2:2379/prefix` and the keys of a
//! configuration file.
//!
//! No error shows any part of what may be a password.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use percent_encoding::percent_decode_str;

use crate::tls::Security;

const PORT: u16 = 2379;
/// Time-out of a request, including retries; the same as Consul's.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);
/// The default key prefix.
const PREFIX: &str = "tidings";
/// `etcds` is the same over TLS.
const SCHEMES: [&str; 2] = ["etcd://", "etcds://"];

/// Settings besides the address, which takes precedence. An empty field is unset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdSettings {
    /// `host`, `host:port`, or a URL of one.
    pub endpoints: Vec<String>,
    /// Name of a user of etcd.
    pub user: String,
    /// The user's password.
    pub password: String,
    /// PEM file of the CAs that verify etcd.
    pub ca_file: String,
    /// PEM file with the client certificate.
    pub cert_file: String,
    /// PEM file with that certificate's key.
    pub key_file: String,
    /// The prefix of all keys.
    pub prefix: String,
}

/// Endpoints and credentials of an etcd cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdConfig {
    /// `host:port` of each member; at least one.
    pub endpoints: Vec<String>,
    pub login: Option<Login>,
    /// `None`: without TLS.
    pub security: Option<Security>,
    /// Neither begins nor ends with a slash.
    pub prefix: String,
    /// Time-out of a request, including retries: 7 s. One member may take three sevenths of it.
    pub patience: Duration,
}

/// A user of etcd.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} with a password", self.user)
    }
}

impl EtcdConfig {
    /// Whether this is the address of an etcd.
    pub fn is_address(text: &str) -> bool {
        SCHEMES.iter().any(|scheme| text.starts_with(scheme))
    }

    /// The prefix of all keys, without a leading or trailing slash.
    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Validates and merges an address, which may be empty, and the other settings.
    ///
    /// # Errors
    /// The first thing that is wrong, without any password.
    pub fn new(address: &str, settings: &EtcdSettings) -> Result<EtcdConfig, String> {
        let address = Address::parse(address)?;
        let or = |given: String, other: &str| if given.is_empty() { other.to_owned() } else { given };
        let given = if address.endpoints.is_empty() { &settings.endpoints } else { &address.endpoints };
        if given.is_empty() {
            return Err("no etcd endpoint is configured: use etcd://HOST:2379, or set 'endpoints'".to_owned());
        }
        let endpoints: Vec<(String, Option<bool>)> =
            given.iter().map(|text| endpoint(text)).collect::<Result<_, _>>()?;
        let schemes = || endpoints.iter().filter_map(|(_, secure)| *secure);
        if schemes().any(|secure| secure) && schemes().any(|secure| !secure) {
            return Err(
                "the etcd endpoints mix http and https: use the same scheme for all of them".to_owned()
            );
        }
        let path = |text: &str| Some(text).filter(|text| !text.is_empty()).map(PathBuf::from);
        let identity = match (path(&settings.cert_file), path(&settings.key_file)) {
            (None, None) => None,
            (Some(cert), Some(key)) => Some((cert, key)),
            (Some(_), None) => {
                return Err("the etcd client certificate requires a private key: set 'key_file'".to_owned());
            }
            (None, Some(_)) => {
                return Err("the etcd client key requires a certificate: set 'cert_file'".to_owned());
            }
        };
        let ca = path(&settings.ca_file);
        let secure = address.secure || schemes().any(|secure| secure) || ca.is_some() || identity.is_some();
        let (user, password) = (or(address.user, &settings.user), or(address.password, &settings.password));
        let login = match (user.is_empty(), password.is_empty()) {
            (true, true) => None,
            (false, false) => Some(Login { user, password }),
            (false, true) if user.contains(':') => {
                return Err(
                    "the etcd user name contains a ':': set 'user' and 'password' separately".to_owned()
                );
            }
            (false, true) => return Err(format!("the etcd user {user:?} needs a password")),
            (true, false) => return Err("an etcd password is set without a user name".to_owned()),
        };
        let prefix = or(address.prefix, settings.prefix.trim_matches('/'));
        Ok(EtcdConfig {
            endpoints: endpoints.into_iter().map(|(endpoint, _)| endpoint).collect(),
            login,
            security: secure.then_some(Security { ca, identity }),
            prefix: or(prefix, PREFIX),
            patience: REQUEST_TIMEOUT,
        })
    }
}

/// The parts of an address; empty: not given.
#[derive(Default)]
struct Address {
    secure: bool,
    user: String,
    password: String,
    endpoints: Vec<String>,
    prefix: String,
}

impl Address {
    fn parse(text: &str) -> Result<Address, String> {
        if text.is_empty() {
            return Ok(Address::default());
        }
        let Some(scheme) = SCHEMES.into_iter().find(|scheme| text.starts_with(scheme)) else {
            return Err("the etcd address must begin with etcd://, or etcds:// for TLS".to_owned());
        };
        let (authority, prefix) = text[scheme.len()..].split_once('/').unwrap_or((&text[scheme.len()..], ""));
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        if login.is_empty() && prefix.contains('@') {
            // What looks like a host may be half of a password.
            return Err(
                "the etcd address has an '@' after a '/': encode '/' in a password as %2F, and '@' in a prefix as %40"
                    .to_owned(),
            );
        }
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let decode = |what: &str, text: &str| {
            let decoded = percent_decode_str(text).decode_utf8();
            decoded
                .map(String::from)
                .map_err(|_| format!("the {what} in the etcd address is not valid UTF-8"))
        };
        Ok(Address {
            secure: scheme == "etcds://",
            user: decode("user", user)?,
            password: decode("password", password)?,
            endpoints: hosts
                .split(',')
                .map(str::trim)
                .filter(|it| !it.is_empty())
                .map(str::to_owned)
                .collect(),
            prefix: decode("prefix", prefix)?.trim_matches('/').to_owned(),
        })
    }
}

/// `host:port`, and whether its scheme, if any, selects TLS.
fn endpoint(text: &str) -> Result<(String, Option<bool>), String> {
    let (rest, secure) = match text.split_once("://") {
        Some(("http", rest)) => (rest, Some(false)),
        Some(("https", rest)) => (rest, Some(true)),
        Some(_) => {
            return Err(
                "an etcd endpoint must be HOST:PORT, http://HOST:PORT or https://HOST:PORT".to_owned()
            );
        }
        None => (text, None),
    };
    let rest = rest.trim_end_matches('/');
    if rest.contains('@') {
        return Err(
            "an etcd endpoint must not contain credentials: set 'user' and 'password' instead".to_owned()
        );
    }
    // An IPv6 address has colons of its own, and brackets around it.
    let (host, port) = match rest.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (rest, None),
    };
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if bare.unwrap_or(host).is_empty() {
        return Err("an etcd endpoint is missing its host: use HOST:PORT".to_owned());
    }
    if bare.is_none() && host.contains(':') {
        return Err("an etcd endpoint has an IPv6 address without brackets: use [ADDRESS]:PORT".to_owned());
    }
    if host.contains(|c: char| c.is_whitespace() || c.is_control() || matches!(c, '/' | '?' | '#')) {
        // A query string may contain a password.
        return Err("an etcd endpoint contains a space, '/', '?' or '#': use HOST:PORT".to_owned());
    }
    let port = match port {
        None => PORT,
        Some(port) => match port.parse() {
            Ok(port @ 1..) => port,
            // It may be the password of a user whose host is missing.
            _ => {
                return Err(format!(
                    "the etcd endpoint {host:?} has an invalid port: use HOST:PORT with a port from 1 to 65535"
                ));
            }
        },
    };
    Ok((format!("{host}:{port}"), secure))
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    fn of(address: &str) -> Result<EtcdConfig, String> {
        EtcdConfig::new(address, &EtcdSettings::default())
    }

    #[test]
    fn an_address_names_hosts_user_and_prefix() {
        let config = of("etcd://tidings:s%40cret%2F@one:2380,two,[::1],[::1]:7/a/b/").unwrap();
        assert_eq!(config.endpoints, ["one:2380", "two:2379", "[::1]:2379", "[::1]:7"]);
        let login = config.login.clone().unwrap();
        assert_eq!((&*login.user, &*login.password), ("tidings", "s@cret/"));
        assert_eq!((&*config.prefix, &config.security), ("a/b", &None));
        assert!(!format!("{config:?}").contains("cret"), "{config:?}");
        let config = of("etcds://one").unwrap();
        assert_eq!(
            (&*config.prefix, config.login, config.security),
            ("tidings", None, Some(Security::default()))
        );
    }

    #[test]
    fn settings_supply_what_the_address_omits() {
        let settings = EtcdSettings {
            endpoints: vec!["https://two:1".to_owned()],
            user: "other".to_owned(),
            password: "p".to_owned(),
            ca_file: "ca".to_owned(),
            cert_file: "cert".to_owned(),
            key_file: "key".to_owned(),
            prefix: "/x/".to_owned(),
        };
        let config = EtcdConfig::new("etcd://me@one", &settings).unwrap();
        assert_eq!((&*config.endpoints, &*config.prefix), (&["one:2379".to_owned()][..], "x"));
        assert_eq!(config.login.unwrap().user, "me");
        let identity = Some(("cert".into(), "key".into()));
        assert_eq!(config.security, Some(Security { ca: Some("ca".into()), identity }));
        let config = EtcdConfig::new("", &settings).unwrap();
        assert_eq!(config.endpoints, ["two:1"]);
    }

    #[test]
    fn what_is_wrong_is_named_and_passwords_are_not_shown() {
        for (address, expected) in [
            ("etcd://", "no etcd endpoint is configured"),
            ("http://one", "must begin with etcd://"),
            ("etcd://me:s3cret@one:x", r#"endpoint "one" has an invalid port"#),
            ("etcd://me:s3cret@one:0", "a port from 1 to 65535"),
            ("etcd://me:s3cret@:1", "is missing its host"),
            ("etcd://me:s3/cret@one", "encode '/' in a password as %2F"),
            ("etcd://me:s3cret%ff@one", "the password in the etcd address is not valid UTF-8"),
            ("etcd://::1", "IPv6 address without brackets"),
            ("etcd://me@one", r#"user "me" needs a password"#),
            ("etcd://:s3cret@one", "without a user name"),
        ] {
            let error = of(address).unwrap_err();
            assert!(error.contains(expected), "{address}: {error}");
            assert!(!error.contains("s3"), "{error}");
        }
        let files = |cert: &str, key: &str| {
            let (cert_file, key_file) = (cert.to_owned(), key.to_owned());
            EtcdConfig::new("etcd://one", &EtcdSettings { cert_file, key_file, ..EtcdSettings::default() })
        };
        assert!(files("c", "").unwrap_err().contains("set 'key_file'"));
        assert!(files("", "k").unwrap_err().contains("set 'cert_file'"));
        let endpoints = vec!["http://a".to_owned(), "https://b".to_owned()];
        let mixed = EtcdConfig::new("", &EtcdSettings { endpoints, ..EtcdSettings::default() });
        assert!(mixed.unwrap_err().contains("use the same scheme"));
    }

    quickcheck! {
        fn any_text_is_an_address_or_an_error(text: String) -> bool {
            let _ = (of(&text), of(&format!("etcd://{text}")));
            true
        }
    }
}
