//! Asks the local agent what works, and what it still waits for.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::json;
use tidings_agent_access::rules::quote;
use tidings_agent_api::control_api::examine::finding::Finding;
use tidings_agent_api::control_api::reload::ReloadStatus;
use tidings_agent_api::control_api::store_status::{Availability, StoreStatus};
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::operate;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, without_control_characters};
use tidings_agent_config::{RegistryConfig, template_for};
use tidings_agent_runtime::util::duration;
use tidings_agent_web::tls::Validity;
use tidings_client::protocol::Member;
use tidings_net::tls::certificates_in;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::layout::Layout;
use super::own_files::agent_flags;
use super::route::source_toward;
use crate::bundle::{Bundle, IDENTITY};
use crate::{error, shell_word};

/// Time for an agent to open its socket. A replica reads its store only after that.
const START_TIME: Duration = Duration::from_secs(30);
const JOIN_TIME: Duration = Duration::from_secs(3);
/// Time for the store to appear, once all its servers are there.
const STORE_TIME: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Agent(Client);

impl Agent {
    pub(super) async fn connect(layout: &Layout) -> Result<Agent, Failure> {
        let (socket, started) = (format!("unix://{}", layout.socket().display()), Instant::now());
        loop {
            match tidings_client::Client::connect(&socket, Some("")).await {
                Ok(client) => return Ok(Agent(Client::Rpc(client))),
                Err(why) if started.elapsed() > START_TIME => return Err(unresponsive(layout, why)),
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn call<T: DeserializeOwned>(&self, operation: &str) -> Result<T, Failure> {
        operate(&self.0, operation, &json!({}))
            .await
            .context(&format!("Error: the files are installed, but the agent's {operation} failed"))
    }

    pub(super) async fn reload(&self, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
        self.call::<ReloadStatus>("reload").await?.warnings.iter().for_each(|warning| terminal.warn(warning));
        Ok(())
    }

    /// Waits only for what can happen without another host being set up.
    async fn settle(
        &self,
        bundle: &Bundle,
        may_create: bool,
        has_started: bool,
    ) -> Result<(Vec<Member>, StoreStatus), Failure> {
        let started = Instant::now();
        loop {
            let store: StoreStatus = self.call("store-status").await?;
            let mut members = self.0.members().await.context("Error listing the members")?;
            members.retain(|it| it.status == "alive");
            let has_servers =
                responding_servers(&store).max(bundle.server.is_some().into()) >= bundle.voters.into();
            let is_expected = match store.id {
                None => has_servers && (may_create || bundle.server.is_none()),
                // An outage must not delay the bundles that would end it.
                Some(_) => may_create || has_started && store.state == Availability::Unavailable,
            };
            let is_starting = members.len() > 1 && store.replication.is_none() && store.problem.is_none();
            let limit = if is_expected || is_starting { STORE_TIME } else { JOIN_TIME };
            if store.state == Availability::Available || started.elapsed() > limit {
                return Ok((members, store));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn report(
        &self,
        bundle: &Bundle,
        layout: &Layout,
        has_started: bool,
        terminal: &mut Terminal<'_>,
    ) -> Result<(), Failure> {
        let may_create = layout.bootstrap_file().exists();
        let (members, store) = self.settle(bundle, may_create, has_started).await?;
        let flags = [
            format!("-config-dir={}", layout.config.display()),
            format!("-data-dir={}", layout.data.display()),
        ];
        let config = RegistryConfig::new(&agent_flags(flags).read().map_err(error)?).map_err(error)?;
        let mut lines = listeners(&config).await;
        let is_alone =
            members.len() == 1 && (bundle.server.is_none() || bundle.servers.len() > 1 || store.id.is_none());
        lines.push(match members.len() {
            _ if is_alone => "Waiting: this agent has not joined the others yet. If they are running, run `tidings doctor` here. \
                After a rotation of the gossip key, get a new bundle with `tidings init -update`".to_owned(),
            count => format!("Working: encrypted gossip (live members: {count})"),
        });
        let chain = certificates_in(Path::new(IDENTITY), bundle.files[IDENTITY].clone().into());
        let validity = chain.ok().and_then(|chain| Validity::of(&chain));
        lines.extend(
            validity.map(|it| format!("Valid: this host's certificate, until {}", it.not_after.date_naive())),
        );
        lines.push(describe_store(&store, bundle.voters.into()));
        if bundle.server.is_some() && store.id.is_none() && !may_create {
            lines.push(format!(
                "Note: this server creates no empty store, because the cluster may have had one. If that store is lost, restore \
                 a backup. If the cluster is new, run this on each server: touch {}",
                shell_word(layout.bootstrap_file().display())
            ));
        }
        lines.extend(config.backups.filter(|_| bundle.server.is_some()).map(|it| {
            format!(
                "Scheduled: a backup every {} in {}, while this server is the leader",
                duration::format(it.interval),
                it.dir.display()
            )
        }));
        lines.iter().try_for_each(|line| terminal.line(without_control_characters(line)))?;
        store
            .warnings
            .iter()
            .for_each(|Finding { seen, advice, .. }| terminal.warn(format_args!("{seen} {advice}")));
        self.check_address(&members, layout, terminal).await
    }

    /// An agent with several addresses can join, and still advertise one that no other host reaches.
    async fn check_address(
        &self,
        members: &[Member],
        layout: &Layout,
        terminal: &mut Terminal<'_>,
    ) -> Result<(), Failure> {
        let stats = self.0.stats().await.context("Error reading the agent's name")?;
        let name = stats.get("agent").and_then(|it| it.get("name"));
        let (own, others): (Vec<_>, Vec<_>) = members.iter().partition(|it| Some(&it.name) == name);
        if let (Some(own), Some(source)) = (own.first(), others.first().and_then(|it| source_toward(it.addr)))
            && own.addr != source
            && !source.is_loopback()
        {
            terminal.warn(format_args!(
                "the agent advertises {}, but reaches the cluster from {source}. If `tidings doctor` finds that other hosts cannot reach it, add this line to a file in {}, and restart the agent:\n  advertise = {}",
                own.addr,
                layout.config.display(),
                quote(&template_for(source).unwrap_or_else(|| source.to_string()))
            ));
        }
        Ok(())
    }
}

pub(super) fn unresponsive(layout: &Layout, why: impl std::fmt::Display) -> Failure {
    let log = layout.service_user.map_or("its log", |_| "`journalctl -u tidings`");
    error(format_args!(
        "the files are installed, but the agent does not respond: {why}. See {log}, and run this command again"
    ))
}

async fn listeners(config: &RegistryConfig) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, addr) in config.tcp_addrs() {
        let ip = match addr.ip() {
            ip if !ip.is_unspecified() => ip,
            ip if ip.is_ipv4() => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv6Addr::LOCALHOST.into(),
        };
        let name = key.trim_end_matches("_addr").to_uppercase();
        lines.push(match timeout(JOIN_TIME, TcpStream::connect(SocketAddr::new(ip, addr.port()))).await {
            Ok(Ok(_)) => format!("Listening: {name} on {addr}"),
            _ => format!("Waiting: {name} accepts no connections on {addr}"),
        });
    }
    lines
}

fn responding_servers(store: &StoreStatus) -> usize {
    store.replication.iter().flat_map(|it| &it.replicas).filter(|it| it.role.is_some()).count()
}

fn describe_store(store: &StoreStatus, voters: usize) -> String {
    let problem = store.problem.as_ref().map(|Finding { seen, advice, .. }| format!("{seen} {advice}"));
    match (&store.replication, problem) {
        (Some(it), None) if store.state == Availability::Available => {
            format!("Working: the store, which can lose {} of its {} voters", it.failure_tolerance, it.voters)
        }
        (Some(_), _) if store.id.is_none() && responding_servers(store) < voters => {
            format!("Waiting: the store, with {} of {voters} servers so far", responding_servers(store))
        }
        (Some(it), _) if store.id.is_none() && !it.waiting.is_empty() => {
            format!("Waiting: the store is not there yet: {}", it.waiting.join("; "))
        }
        (_, Some(problem)) => format!("Waiting: {problem}"),
        (_, None) => "Waiting: the agent has not found the store yet".to_owned(),
    }
}
