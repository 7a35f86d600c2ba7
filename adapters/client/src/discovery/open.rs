//! From a URL, or the environment, to a store.

use std::fmt::Display;
use std::fs::File;
use std::io::Read as _;
use std::sync::Arc;

use tidings_net::text::trimmed;

use super::address::Address;
use super::error::Error;
use super::store::Store;
use super::store::agent::Agent;
use super::store::etcd::Etcd;
use crate::socket_path;

/// Where the agent on this machine serves HTTP.
const AGENT: &str = "127.0.0.1:8500";
/// Bytes that are read of a token's file.
const TOKEN_FILE_MAX: u64 = 4096;

pub(super) fn url(url: &str) -> Result<Arc<dyn Store>, Error> {
    address(Address::parse(url)?)
}

fn address(address: Address) -> Result<Arc<dyn Store>, Error> {
    match &*address.scheme {
        "tidings" | "consul" => Ok(Arc::new(Agent::open(address)?)),
        "etcd" | "etcds" => Ok(Arc::new(Etcd::open(address)?)),
        #[cfg(feature = "zookeeper")]
        "zookeeper" | "exhibitor" => Ok(Arc::new(super::store::zookeeper::ZooKeeper::open(address)?)),
        #[cfg(not(feature = "zookeeper"))]
        scheme @ ("zookeeper" | "exhibitor") => Err(Error::Invalid(format!(
            "this build does not support {scheme}://: rebuild tidings-client (or the tidings package, for the CLI) \
             with --features zookeeper"
        ))),
        other => Err(Error::Invalid(format!(
            "unknown store scheme {other}://; supported schemes: tidings, consul, etcd, zookeeper, exhibitor"
        ))),
    }
}

/// The store that variables name.
pub(super) fn vars(vars: impl Fn(&str) -> Option<String>) -> Result<Arc<dyn Store>, Error> {
    let var =
        |name: &str| vars(name).map(|value| trimmed(&value).to_owned()).filter(|value| !value.is_empty());
    let of = |name: &str, error: Error| Error::Invalid(format!("{name}: {error}"));
    if let Some(given) = var("TIDINGS_DISCOVERY") {
        return url(&given).map_err(|error| of("TIDINGS_DISCOVERY", error));
    }
    let named = ["DISCOVERD", "TIDINGS_HTTP_ADDR", "CONSUL_HTTP_ADDR"];
    let (name, agent) =
        named.into_iter().find_map(|name| Some((name, var(name)?))).unwrap_or(("", AGENT.to_owned()));
    let scheme = agent.split_once("://").map(|(scheme, _)| scheme);
    // Any other scheme names an agent, to which the variables below apply.
    let others = ["etcd", "etcds", "zookeeper", "exhibitor"];
    if scheme.is_some_and(|scheme| others.contains(&&*scheme.to_ascii_lowercase())) {
        return url(&agent).map_err(|error| of(name, error));
    }
    let agent = agent_address(&agent, var).map_err(|error| of(name, error))?;
    address(agent).map_err(|error| of(name, error))
}

/// The agent that variables name, and no other store.
pub(super) fn agent(vars: impl Fn(&str) -> Option<String>) -> Result<Agent, Error> {
    let var =
        |name: &str| vars(name).map(|value| trimmed(&value).to_owned()).filter(|value| !value.is_empty());
    let agent = ["TIDINGS_HTTP_ADDR", "CONSUL_HTTP_ADDR"].into_iter().find_map(var);
    let agent = agent.unwrap_or_else(|| AGENT.to_owned());
    Agent::open(agent_address(&agent, var)?)
}

/// The address of an agent, with the token and TLS settings of the environment.
fn agent_address(addr: &str, var: impl Fn(&str) -> Option<String>) -> Result<Address, Error> {
    let (scheme, mut agent) = match (socket_path(addr), addr.split_once("://")) {
        (Some(path), _) => {
            let hosts = vec![format!("unix://{}", path.display())];
            (Some("unix"), Address { scheme: "tidings".to_owned(), hosts, ..Address::default() })
        }
        (None, Some((scheme, host))) => (Some(scheme), Address::parse(&format!("tidings://{host}"))?),
        (None, None) => (None, Address::parse(&format!("tidings://{addr}"))?),
    };
    let is_true = |value: String| matches!(&*value.to_lowercase(), "1" | "t" | "true");
    // Always explicit: a CA file alone would enable TLS.
    let tls = match scheme {
        Some(scheme) => scheme.eq_ignore_ascii_case("https"),
        None => var("CONSUL_HTTP_SSL").is_some_and(is_true),
    };
    agent.params.insert("tls".to_owned(), tls.to_string());
    for (param, names) in [
        ("token", ["TIDINGS_HTTP_TOKEN", "CONSUL_HTTP_TOKEN"]),
        ("ca", ["TIDINGS_HTTP_CA_FILE", "CONSUL_CACERT"]),
        ("cert", ["TIDINGS_CLIENT_CERT", "CONSUL_CLIENT_CERT"]),
        ("key", ["TIDINGS_CLIENT_KEY", "CONSUL_CLIENT_KEY"]),
        ("server_name", ["TIDINGS_TLS_SERVER_NAME", "CONSUL_TLS_SERVER_NAME"]),
    ] {
        if let Some(value) = names.into_iter().find_map(&var) {
            agent.params.insert(param.to_owned(), value);
        }
    }
    let file = ["TIDINGS_HTTP_TOKEN_FILE", "CONSUL_HTTP_TOKEN_FILE"].into_iter().find_map(&var);
    if let Some(path) = file.filter(|_| !agent.params.contains_key("token")) {
        agent.params.insert("token".to_owned(), read_token(&path)?);
    }
    Ok(agent)
}

fn read_token(path: &str) -> Result<String, Error> {
    let invalid = |why: &dyn Display| Error::Invalid(format!("the token file {path} cannot be used: {why}"));
    let mut text = String::new();
    let file = File::open(path).map_err(|error| invalid(&error))?;
    file.take(TOKEN_FILE_MAX).read_to_string(&mut text).map_err(|error| invalid(&error))?;
    match trimmed(&text) {
        token if token.is_empty() || token.contains(char::is_control) => {
            Err(invalid(&"it must contain exactly one line"))
        }
        token => Ok(token.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_from_its_file_unless_a_variable_has_one() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        let token = |given: Option<&str>| {
            let var = |name: &str| match name {
                "CONSUL_HTTP_TOKEN_FILE" => Some(file.display().to_string()),
                "TIDINGS_HTTP_TOKEN" => given.map(str::to_owned),
                _ => None,
            };
            agent_address(AGENT, var).map(|agent| agent.params["token"].clone()).map_err(|it| it.to_string())
        };
        assert!(token(None).unwrap_err().contains("the token file"));
        std::fs::write(&file, "secret\r\n").unwrap();
        assert_eq!((token(None), token(Some("other"))), (Ok("secret".into()), Ok("other".into())));
        std::fs::write(&file, "two\nlines").unwrap();
        assert!(token(None).unwrap_err().ends_with("it must contain exactly one line"));
    }
}
