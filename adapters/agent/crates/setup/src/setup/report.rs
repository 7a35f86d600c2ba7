//! Asks the local agent what works, and what it still waits for.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use tidings_agent_access::rules::quote;
use tidings_agent_api::control_api::examine::finding::Finding;
use tidings_agent_api::control_api::store_status::{Availability, StoreStatus};
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, without_control_characters};
use tidings_agent_config::{RegistryConfig, template_for};
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::{duration, unix_time};
use tidings_agent_web::tls::Validity;
use tidings_client::protocol::Member;
use tidings_net::tls::certificates_in;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::agent::{Agent, POLL_INTERVAL};
use super::layout::Layout;
use super::own_files::agent_flags;
use super::route::source_toward;
use crate::bundle::{Bundle, HTTPS_IDENTITY, IDENTITY};
use crate::{error, shell_word};

const JOIN_TIME: Duration = Duration::from_secs(3);
/// Time for the store to appear, once all its servers are there.
const STORE_TIME: Duration = Duration::from_secs(30);

/// What the report waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// The host is known to work.
    None,
    RunningAgent,
    NewAgent,
}

/// Waits only for what can happen without another host being set up.
async fn settle(
    agent: &Agent,
    bundle: &Bundle,
    may_create: bool,
    patience: Patience,
) -> Result<(Vec<Member>, StoreStatus), Failure> {
    let started = Instant::now();
    loop {
        let store: StoreStatus = agent.call("store-status").await?;
        let members = agent.live_members().await?;
        let has_servers =
            store.responding_servers().max(bundle.server.is_some().into()) >= bundle.voters.into();
        let is_expected = match store.id {
            None => has_servers && (may_create || bundle.server.is_none()),
            // An outage must not delay the bundles that would end it.
            Some(_) => {
                may_create || patience == Patience::NewAgent && store.state == Availability::Unavailable
            }
        };
        let is_starting = members.len() > 1 && store.replication.is_none() && store.problem.is_none();
        let limit = if is_expected || is_starting { STORE_TIME } else { JOIN_TIME };
        if patience == Patience::None || store.state == Availability::Available || started.elapsed() > limit {
            return Ok((members, store));
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn print(
    bundle: &Bundle,
    layout: &Layout,
    patience: Patience,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    let agent = Agent::connect(layout).await?;
    let (members, store) = settle(&agent, bundle, layout.bootstrap_file().exists(), patience).await?;
    let mut lines = Vec::from_iter(listeners(layout).await?.iter().map(|it| match it.accepts {
        true => format!("Listening: {} on {}", it.name, it.addr),
        false => format!("Waiting: {it}"),
    }));
    let is_alone =
        members.len() == 1 && (bundle.server.is_none() || bundle.servers.len() > 1 || store.id.is_none());
    lines.push(match members.len() {
        _ if is_alone => "Waiting: this agent has not joined the others yet. If they are running, run `tidings doctor` here. \
            After a rotation of the gossip key, get a new bundle with `tidings init -update`".to_owned(),
        count => format!("Working: encrypted gossip (live members: {count})"),
    });
    for (name, what) in [(IDENTITY, "this host's certificate"), (HTTPS_IDENTITY, "its HTTPS certificate")] {
        let chain =
            bundle.files.get(name).and_then(|pem| certificates_in(Path::new(name), pem.clone().into()).ok());
        lines.extend(chain.and_then(|chain| Validity::of(&chain)).map(|it| {
            let state = if it.not_after > env::now() { "Valid" } else { "Expired" };
            format!("{state}: {what}, until {}", it.not_after.date_naive())
        }));
    }
    lines.push(describe_store(&store, bundle.voters.into()));
    lines.extend(why_no_store_is_created(bundle, layout, &store).map(|note| format!("Note: this {note}")));
    lines.extend(registry_config(layout)?.backups.filter(|_| bundle.server.is_some()).map(|it| {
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
    check_address(&agent, &members, layout, terminal).await
}

/// Names the clock if that is why a first bundle creates no store.
pub(super) fn clock_note(bundle: &Bundle) -> Option<String> {
    bundle.creates_store_until.filter(|until| *until <= unix_time::now().as_secs()).map(|_| {
        let now = env::now().format("%F %R UTC");
        format!("The bundle is more than 24 hours old according to this host's clock, which says {now}. Correct a wrong clock.")
    })
}

pub(super) fn how_to_allow_store(layout: &Layout) -> String {
    format!(
        "If the cluster is new, run this on each server: touch {}",
        shell_word(layout.bootstrap_file().display())
    )
}

/// Continues a sentence that starts with "this".
fn why_no_store_is_created(bundle: &Bundle, layout: &Layout, store: &StoreStatus) -> Option<String> {
    (bundle.server.is_some() && store.id.is_none() && !layout.bootstrap_file().exists()).then(|| {
        format!(
            "server creates no empty store, because the cluster may have had one. {}If that store is lost, restore a backup. {}",
            clock_note(bundle).map(|note| note + " ").unwrap_or_default(),
            how_to_allow_store(layout)
        )
    })
}

/// Why the store is unavailable, as the last line of `setup -wait`.
pub(super) fn store_problem(bundle: &Bundle, layout: &Layout, store: &StoreStatus) -> String {
    let note = why_no_store_is_created(bundle, layout, store).map(|note| format!(". This {note}"));
    let state = describe_store(store, bundle.voters.into());
    format!("{}{}", state.trim_end_matches('.'), note.unwrap_or(".".to_owned()))
}

/// An agent with several addresses can join, and still advertise one that no other host reaches.
async fn check_address(
    agent: &Agent,
    members: &[Member],
    layout: &Layout,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    let stats = agent.0.stats().await.context("Error reading the agent's name")?;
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

fn registry_config(layout: &Layout) -> Result<RegistryConfig, Failure> {
    let flags =
        [format!("-config-dir={}", layout.config.display()), format!("-data-dir={}", layout.data.display())];
    RegistryConfig::new(&agent_flags(flags).read().map_err(error)?).map_err(error)
}

/// A TCP port of the agent.
pub(super) struct Listener {
    name: String,
    addr: SocketAddr,
    pub(super) accepts: bool,
}

/// Describes a listener that does not accept connections.
impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} accepts no connections on {}", self.name, self.addr)
    }
}

pub(super) async fn listeners(layout: &Layout) -> Result<Vec<Listener>, Failure> {
    let mut found = Vec::new();
    for (key, addr) in registry_config(layout)?.tcp_addrs() {
        let ip = match addr.ip() {
            ip if !ip.is_unspecified() => ip,
            ip if ip.is_ipv4() => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv6Addr::LOCALHOST.into(),
        };
        let connected = timeout(JOIN_TIME, TcpStream::connect(SocketAddr::new(ip, addr.port()))).await;
        let name = key.trim_end_matches("_addr").to_uppercase();
        found.push(Listener { name, addr, accepts: matches!(connected, Ok(Ok(_))) });
    }
    Ok(found)
}

fn describe_store(store: &StoreStatus, voters: usize) -> String {
    let problem = store.problem.as_ref().map(|Finding { seen, advice, .. }| format!("{seen} {advice}"));
    match (&store.replication, problem) {
        (Some(it), None) if store.state == Availability::Available => {
            format!("Working: the store, which can lose {} of its {} voters", it.failure_tolerance, it.voters)
        }
        (Some(_), _) if store.id.is_none() && store.responding_servers() < voters => {
            format!("Waiting: the store, with {} of {voters} servers so far", store.responding_servers())
        }
        (Some(it), _) if store.id.is_none() && !it.waiting.is_empty() => {
            format!("Waiting: the store is not there yet: {}", it.waiting.join("; "))
        }
        (_, Some(problem)) => format!("Waiting: {problem}"),
        (_, None) => "Waiting: the agent has not found the store yet".to_owned(),
    }
}
