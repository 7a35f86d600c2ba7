//! What each agent says about itself, and the checks that need nothing more: watches and `doctor`'s findings.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use serde::Deserialize;
use serde::de::IgnoredAny;
use tidings_agent_api::control_api::examine::finding::Finding;
use tokio::net::lookup_host;

use super::checklist::Outcome;
use crate::cli::migrate::agents::{Agents, Config};
use crate::cli::migrate::api::{Api, ApiError, nullable};

/// Findings that are no reason to keep Consul, which shares the same disks, links and recursors. The comparison of DNS
/// covers `dns`, and its own queries can cause that finding.
const HARMLESS: [&str; 5] = ["store-slow-disk", "store-slow-link", "store-diverged-copy", "recursor", "dns"];

/// The response of `/v1/agent/self`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Description {
    pub(super) config: Config,
    #[serde(rename = "DebugConfig")]
    pub(super) settings: Settings,
    stats: Stats,
}

#[derive(Deserialize)]
pub(super) struct Settings {
    #[serde(rename = "BindAddr")]
    bind_addr: Option<String>,
    /// As in `udp://127.0.0.1:8600`.
    #[serde(rename = "DNSAddrs", deserialize_with = "nullable")]
    dns_addrs: Vec<String>,
    /// Only Consul reports this and the following fields.
    #[serde(rename = "DNSDomain", default)]
    pub(super) domain: String,
    #[serde(rename = "DNSAltDomain", default)]
    pub(super) alt_domain: String,
    /// Consul empties each entry when it starts the watch, so only their number is known.
    #[serde(rename = "Watches", default, deserialize_with = "nullable")]
    watches: Vec<IgnoredAny>,
}

#[derive(Deserialize)]
struct Stats {
    serf_lan: GossipStats,
    /// Only Tidings reports this, and not up to version 0.4.0.
    watches: Option<WatchStats>,
}

#[derive(Deserialize)]
struct GossipStats {
    encrypted: String,
}

#[derive(Deserialize)]
struct WatchStats {
    #[serde(deserialize_with = "count")]
    configured: usize,
    #[serde(deserialize_with = "count")]
    working: usize,
}

fn count<'de, D: serde::Deserializer<'de>>(from: D) -> Result<usize, D::Error> {
    String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
}

impl Description {
    pub(super) fn encrypts_gossip(&self) -> bool {
        self.stats.serf_lan.encrypted == "true"
    }

    pub(super) fn dns_addrs(&self) -> Vec<SocketAddr> {
        self.settings.dns_addrs.iter().filter_map(|url| url.strip_prefix("udp://")?.parse().ok()).collect()
    }

    /// Whether the agent runs where this command does, so that its loopback addresses are ours.
    pub(super) async fn is_here(&self, api: &Api) -> bool {
        let is_ours = |ip: IpAddr| ip.is_unspecified() || UdpSocket::bind((ip, 0)).is_ok();
        let is_reached_locally = match api.url.split_once("://") {
            Some(("http" | "https", addr)) => {
                lookup_host(addr).await.is_ok_and(|mut addrs| addrs.any(|addr| is_ours(addr.ip())))
            }
            _ => true,
        };
        // A loopback address can also be a tunnel to another host.
        is_reached_locally
            && self.settings.bind_addr.as_ref().and_then(|it| it.parse().ok()).is_none_or(is_ours)
    }
}

pub(super) fn watches([consul, tidings]: &[Description; 2]) -> Outcome {
    let expected = consul.settings.watches.len();
    let Some(WatchStats { configured, working }) = tidings.stats.watches else {
        return Outcome::Incomplete("the Tidings agent does not report its watches; upgrade it".to_owned());
    };
    let scope = format!("Consul has {expected}, and Tidings has {configured}");
    if working < configured {
        let problem = format!(
            "only {working} of the Tidings agent's {configured} watches have read their data and run their handler \
             successfully; see the agent's log"
        );
        Outcome::compared(scope, [problem])
    } else if configured < expected {
        Outcome::Incomplete(format!("{scope}; move the watches to Tidings before any Consul agent stops"))
    } else if configured == 0 {
        Outcome::Absent("neither agent has any")
    } else {
        // Consul reports the watches that it started with, also after a reload has removed them.
        let unknown = if expected > 0 { "; not checked: whether Consul still runs its own" } else { "" };
        Outcome::compared(format!("{scope}, none of which is failing{unknown}"), [])
    }
}

pub(super) async fn doctor(agents: &Agents) -> Result<Outcome, ApiError> {
    let findings: Vec<Finding> = agents.tidings.list("agent/problems").await?;
    let problems =
        findings.into_iter().filter(|it| !it.past && !HARMLESS.contains(&&*it.trouble)).map(|it| {
            format!(
                "the Tidings agent reports {:?} for {}: {} {}",
                it.trouble,
                it.members.join(", "),
                it.seen,
                it.advice
            )
        });
    Ok(Outcome::compared("the Tidings agent's own findings", problems))
}
