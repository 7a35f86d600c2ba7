//! Connects to Consul and Tidings, and checks that both are what the user meant and hide nothing from the command.

use clap::{Args, Parser};
use http::StatusCode;
use serde::Deserialize;
use tidings_agent_access::{Level, Resource, Rights, Rule};
use tidings_agent_acl::model::StoreStatus;
use tidings_agent_command::connection::web::{HttpFlags, REQUEST_TIMEOUT};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};

use super::api::{Api, ApiError, System};
use super::consul_acl::{self, Directory, Inconvertible, Token};
use crate::cli::store::Store;

/// Consul sends all keys of a prefix in one response.
const RESPONSE_MAX: usize = 1 << 30;

#[derive(Debug, Args)]
pub(super) struct ConsulFlags {
    /// Address of Consul's HTTP API; for TLS, use https://ADDR [default: $CONSUL_HTTP_ADDR or 127.0.0.1:8500]
    #[arg(long, value_name = "ADDR")]
    consul_addr: Option<String>,
    /// File containing the ACL token for Consul [default: $CONSUL_HTTP_TOKEN or $CONSUL_HTTP_TOKEN_FILE]
    #[arg(long, value_name = "FILE")]
    consul_token_file: Option<String>,
    /// PEM file of CA certificates to trust for Consul [default: $CONSUL_CACERT or the system CAs]
    #[arg(long, value_name = "FILE")]
    consul_ca_file: Option<String>,
    /// PEM file of the certificate to present to Consul [default: $CONSUL_CLIENT_CERT]
    #[arg(long, value_name = "FILE")]
    consul_client_cert: Option<String>,
    /// PEM file of that certificate's key [default: $CONSUL_CLIENT_KEY]
    #[arg(long, value_name = "FILE")]
    consul_client_key: Option<String>,
    /// Name to expect in Consul's certificate [default: $CONSUL_TLS_SERVER_NAME or the host in the address]
    #[arg(long, value_name = "NAME")]
    consul_tls_server_name: Option<String>,
}

/// Connection options that come from variables alone.
fn no_flags() -> Result<HttpFlags, Failure> {
    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        web: HttpFlags,
    }
    Ok(Flags::try_parse_from(["tidings"]).context("Error")?.web)
}

/// What a client presents to the agent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Credentials {
    /// The token and the client certificate, if they are set.
    All,
    Certificate,
    None,
}

impl ConsulFlags {
    pub(super) fn api(&self, terminal: &mut Terminal<'_>) -> Result<Api, Failure> {
        self.api_with(Credentials::All, terminal)
    }

    /// Builds the client as any other command would, in an environment that has only Consul's variables and these flags.
    fn api_with(&self, credentials: Credentials, terminal: &mut Terminal<'_>) -> Result<Api, Failure> {
        let outer = terminal.env;
        let env = |name: &str| {
            let flag = match name {
                "CONSUL_HTTP_ADDR" => &self.consul_addr,
                "CONSUL_HTTP_TOKEN" if self.consul_token_file.is_some() => return None,
                "CONSUL_HTTP_TOKEN_FILE" => &self.consul_token_file,
                // Unlike CONSUL_CACERT, this variable keeps the token from being sent unencrypted by mistake.
                "TIDINGS_HTTP_CA_FILE" => &self.consul_ca_file,
                "CONSUL_CLIENT_CERT" => &self.consul_client_cert,
                "CONSUL_CLIENT_KEY" => &self.consul_client_key,
                "CONSUL_TLS_SERVER_NAME" => &self.consul_tls_server_name,
                _ => &None,
            };
            flag.clone().or_else(|| outer(name).filter(|_| name.starts_with("CONSUL_")))
        };
        let mut terminal =
            Terminal { stdout: &mut *terminal.stdout, stderr: &mut *terminal.stderr, env: &env };
        api(System::Consul, &no_flags()?, credentials, &mut terminal)
    }
}

fn api(
    system: System,
    flags: &HttpFlags,
    credentials: Credentials,
    terminal: &mut Terminal<'_>,
) -> Result<Api, Failure> {
    // Both clients need the token, and a token file that is a pipe can be read only once.
    let token = if credentials == Credentials::All { flags.token(terminal)? } else { None };
    api_with_token(system, flags, credentials, token, terminal)
}

pub(super) fn api_with_token(
    system: System,
    flags: &HttpFlags,
    credentials: Credentials,
    token: Option<String>,
    terminal: &mut Terminal<'_>,
) -> Result<Api, Failure> {
    let outer = terminal.env;
    let env = |name: &str| match name {
        "TIDINGS_HTTP_TOKEN" => token.clone(),
        _ if name.contains("_TOKEN") => None,
        _ if name.contains("_CLIENT_") && credentials == Credentials::None => None,
        _ => flags.variable(name).or_else(|| outer(name)),
    };
    let terminal = &Terminal { stdout: &mut *terminal.stdout, stderr: &mut *terminal.stderr, env: &env };
    let mut web = no_flags()?;
    if matches!(system, System::Consul) || flags.names_agent() {
        web.allow_other_server();
    }
    let store = Store::new(web.client_with_limit(terminal, RESPONSE_MAX)?).retrying_rate_limits();
    let url = web.setting("TIDINGS_HTTP_ADDR", terminal).unwrap_or_default();
    Ok(Api { system, url, client: web.client(terminal)?, store, timeout: REQUEST_TIMEOUT })
}

#[derive(Debug, Args)]
pub(super) struct AgentFlags {
    /// Continue even though Consul has ACLs and Tidings has none
    #[arg(long, switch = false)]
    allow_no_acls: bool,
    #[command(flatten)]
    consul: ConsulFlags,
    #[command(flatten)]
    pub(super) web: HttpFlags,
}

impl AgentFlags {
    /// A client for each system, indexed by [`System`].
    pub(super) fn clients(
        &self,
        credentials: Credentials,
        terminal: &mut Terminal<'_>,
    ) -> Result<[Api; 2], Failure> {
        Ok([
            self.consul.api_with(credentials, terminal)?,
            api(System::Tidings, &self.web, credentials, terminal)?,
        ])
    }
}

/// What an agent says about itself.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Identity {
    pub(super) config: Config,
    #[serde(default)]
    pub(super) debug_config: AclSettings,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Config {
    pub(super) datacenter: String,
    pub(super) node_name: String,
    pub(super) server: bool,
    tidings_version: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AclSettings {
    #[serde(rename = "ACLEnableKeyListPolicy")]
    pub(super) restricts_listing: bool,
    #[serde(rename = "ACLDefaultPolicy")]
    default_policy: String,
    /// Where newer versions of Consul report the default policy.
    #[serde(rename = "ACLResolverSettings")]
    resolver: Option<Box<AclSettings>>,
}

impl AclSettings {
    pub(super) fn allows_by_default(&self) -> bool {
        self.resolver.as_deref().unwrap_or(self).default_policy == "allow"
    }
}

/// Fails if the agent belongs to the other system.
pub(super) async fn identify(api: &Api) -> Result<Identity, ApiError> {
    let identity: Identity = api.get("agent/self").await?;
    match (api.system, &identity.config.tidings_version) {
        (System::Consul, Some(_)) => {
            Err(api.error("the address belongs to a Tidings agent; set -consul-addr"))
        }
        (System::Tidings, None) => Err(api.error("the address belongs to a Consul agent; set -http-addr")),
        _ => Ok(identity),
    }
}

/// A permission that the token must have.
#[derive(Clone, Copy)]
pub(super) enum Need<'a> {
    /// On every name with this prefix.
    All(Level, Resource, &'a str),
    /// Write access to the agent's node. Both agents must have the same node name.
    OwnNode,
}

impl Need<'_> {
    /// Consul lists unnamed prepared queries only for a token with `acl:write`.
    pub(super) const CATALOG: [Need<'static>; 4] = [
        Need::All(Level::Read, Resource::Node, ""),
        Need::All(Level::Read, Resource::Service, ""),
        Need::All(Level::Read, Resource::Query, ""),
        Need::All(Level::Write, Resource::Acl, ""),
    ];
}

#[derive(Default)]
pub(super) struct Setup {
    pub(super) datacenter: String,
    /// What the command's token may do, indexed by [`System`]. `None` if the agent has no ACLs.
    rights: [Option<Rights>; 2],
}

impl Setup {
    pub(super) const fn both_have_acls(&self) -> bool {
        matches!(self.rights, [Some(_), Some(_)])
    }

    /// Whether only Consul has ACLs, which takes `-allow-no-acls`.
    pub(super) const fn loses_acls(&self) -> bool {
        matches!(self.rights, [Some(_), None])
    }

    /// For resources without names.
    pub(super) fn may_read(&self, system: System, resource: Resource) -> bool {
        self.rights[system as usize].as_ref().is_none_or(|rights| rights.allows(Level::Read, resource, b""))
    }
}

pub(super) struct Agents {
    pub(super) consul: Api,
    pub(super) tidings: Api,
    /// What the agents reported when the command connected.
    pub(super) setup: Setup,
    allow_no_acls: bool,
}

impl Agents {
    pub(super) async fn connect(
        flags: &AgentFlags,
        needs: &[Need<'_>],
        terminal: &mut Terminal<'_>,
    ) -> Result<Agents, Failure> {
        let [consul, tidings] = flags.clients(Credentials::All, terminal)?;
        let mut agents =
            Agents { consul, tidings, setup: Setup::default(), allow_no_acls: flags.allow_no_acls };
        agents.setup = agents.check(needs).await?;
        Ok(agents)
    }

    pub(super) const fn of(&self, system: System) -> &Api {
        match system {
            System::Consul => &self.consul,
            System::Tidings => &self.tidings,
        }
    }

    /// Checks that the agents belong together, and that both tokens have the permissions.
    pub(super) async fn check(&self, needs: &[Need<'_>]) -> Result<Setup, ApiError> {
        let (old, new) = (identify(&self.consul).await?.config, identify(&self.tidings).await?.config);
        let same = |what: &str, old: &str, new: &str| {
            match old.eq_ignore_ascii_case(new) {
            true => Ok(()),
            false => Err(self.tidings.error(format!(
                "the agent's {what} is {new:?}, but the Consul agent's is {old:?}; check -http-addr and -consul-addr"
            ))),
        }
        };
        same("datacenter", &old.datacenter, &new.datacenter)?;
        if needs.iter().any(|need| matches!(need, Need::OwnNode)) {
            same("node name", &old.node_name, &new.node_name)?;
        }
        let rights = [require(&self.consul, &old, needs).await?, require(&self.tidings, &new, needs).await?];
        let setup = Setup { datacenter: old.datacenter, rights };
        if setup.loses_acls() && !self.allow_no_acls {
            return Err(self.tidings.error(
                "ACLs are off, so what Consul protects would be open to every client. Add the output of `tidings \
                 migrate acls` to the configuration, or pass -allow-no-acls",
            ));
        }
        if setup.both_have_acls() && allows_bootstrap(&self.tidings).await? == Some(true) {
            return Err(self.tidings.error("anyone could still get a management token with `acl bootstrap`. Run `tidings migrate acls -store` first"));
        }
        Ok(setup)
    }
}

/// `None` if the agent's ACL API is off.
pub(super) async fn allows_bootstrap(tidings: &Api) -> Result<Option<bool>, ApiError> {
    match tidings.get::<StoreStatus>("acl/store").await {
        Err(error) if error.status.is_some_and(|it| matches!(it.as_u16(), 401 | 403 | 404 | 501)) => Ok(None),
        status => Ok(Some(status?.allows_bootstrap)),
    }
}

/// The rules that apply to a token in this datacenter.
pub(super) async fn rules_of(
    api: &Api,
    token: &Token,
    datacenter: &str,
) -> Result<Result<Vec<Rule>, Inconvertible>, ApiError> {
    if api.system == System::Tidings && !token.rules.is_empty() {
        return Ok(consul_acl::parse_rules(&token.rules).map(|it| it.rules));
    }
    let mut directory = Directory::default();
    directory.load(api, token).await?;
    Ok(directory.flatten(token, datacenter).map(|grants| grants.rules()))
}

/// Checks the token's permissions, and returns them unless the agent has no ACLs. A response cannot show that it is
/// complete, because Consul 1.8 filters lists without saying so.
pub(super) async fn require(
    api: &Api,
    agent: &Config,
    needs: &[Need<'_>],
) -> Result<Option<Rights>, ApiError> {
    let Some(token) = api.get_unless::<Token>(api.own_token_path(), StatusCode::UNAUTHORIZED).await? else {
        return Ok(None);
    };
    let rules = rules_of(api, &token, &agent.datacenter).await?;
    let rights =
        Rights::new(rules.map_err(|why| api.error(format!("cannot check this command's token: {why}")))?);
    for need in needs {
        let lacking = match *need {
            Need::All(level, resource, prefix) if !rights.allows_all(level, resource, prefix.as_bytes()) => {
                let scope = match (resource.has_names(), prefix) {
                    (false, _) => String::new(),
                    (true, "") => " on some names".to_owned(),
                    (true, _) => format!(" on some names under {prefix:?}"),
                };
                format!("{}:{}{scope}", resource.as_str(), level.as_str())
            }
            Need::OwnNode if !rights.allows(Level::Write, Resource::Node, agent.node_name.as_bytes()) => {
                format!("node:write on {:?}", agent.node_name)
            }
            _ => continue,
        };
        return Err(api.error(format!(
            "the token lacks {lacking}, so the result could be incomplete; use a token with that permission"
        )));
    }
    Ok(Some(rights))
}
