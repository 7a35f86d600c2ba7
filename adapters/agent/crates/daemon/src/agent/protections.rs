//! Finds the protections that a reload cannot apply, in those cases where it depends on the running agent. The others are
//! in `config/settings/changes.rs`.

use tidings_agent_config::{EncryptionConfig, HttpConfig, Reach, RegistryConfig, StoreConfig, decode_key};
use tidings_agent_web::Endpoint;
use tidings_core::{CommandError, KeyCommand};
use tidings_tokio::Error;

use super::Agent;
use super::error::ReloadError;

/// The listeners in `needs_restart` that would go on admitting clients whom `next` keeps out.
pub(super) fn of_listeners(
    agent: &Agent,
    served: &RegistryConfig,
    next: &RegistryConfig,
    needs_restart: &[&'static str],
) -> Vec<&'static str> {
    let mut keys = Vec::new();
    if needs_restart.contains(&"http_addr") || needs_restart.contains(&"https_addr") {
        let (before, after) = (http_listeners(served), http_listeners(next));
        let is_kept = |old: &HttpListener| {
            after.iter().any(|new| new.reach.covers(old.reach) && (old.has_tls || !new.has_tls))
        };
        keys.extend(before.iter().filter(|it| !is_kept(it)).map(|it| it.key));
        // Without TLS there is no list of CAs to apply, so the old one would stay trusted.
        let has_tls = |listeners: &[HttpListener]| listeners.iter().any(|it| it.has_tls);
        if has_tls(&before)
            && !has_tls(&after)
            && agent.local.certificates.get().is_some_and(|it| it.trusts_clients())
        {
            keys.push("http_client_ca_file");
        }
    }
    let after = next.dns_addrs();
    let is_kept = |old: Reach| after.iter().any(|new| Reach::from(*new).covers(old));
    if needs_restart.contains(&"dns_addr") && !served.dns_addrs().into_iter().map(Reach::from).all(is_kept) {
        keys.push("dns_addr");
    }
    keys.dedup();
    keys
}

struct HttpListener {
    key: &'static str,
    reach: Reach,
    has_tls: bool,
}

fn http_listeners(config: &RegistryConfig) -> Vec<HttpListener> {
    let is_all_tls = config.http.as_ref().is_some_and(HttpConfig::has_tls_on_http_addr);
    let listener = |it: &Endpoint| HttpListener {
        key: it.key(),
        reach: it.tcp_addr().map_or(Reach::Socket, Reach::from),
        has_tls: is_all_tls || it.is_https(),
    };
    config.http_endpoints().iter().map(listener).collect()
}

/// The setting with which `next` would protect the store better than the `started` configuration does.
pub(super) fn of_store(
    agent: &Agent,
    started: &RegistryConfig,
    next: &RegistryConfig,
) -> Option<&'static str> {
    if let (Some(StoreConfig::Etcd(before)), Some(StoreConfig::Etcd(after))) = (&started.store, &next.store) {
        return (before.security.is_none() && after.security.is_some()).then_some("store");
    }
    // Any local user can join a shared development store, and so bypass the HTTP API, but not its ACLs.
    let stops_sharing = match next.dev_share_store {
        Some(shares) => !shares,
        None => {
            started.dev_share_store.is_some() || next.restricts_local_clients() && !next.access.is_enforced()
        }
    };
    (stops_sharing && agent.control().store().shares_dev_store()).then_some("dev_share_store")
}

/// Checks that the gossip key of a reload will be in use afterward. If it only `seeds_keyring`, a restart would ignore a
/// change too.
///
/// # Errors
/// The agent would go on gossiping in plaintext, or with another key.
pub(super) async fn check_gossip_key(
    agent: &Agent,
    before: &EncryptionConfig,
    now: &EncryptionConfig,
    seeds_keyring: bool,
) -> Result<(), ReloadError> {
    let node = agent.control().node();
    if now.key.is_empty() || before == now {
        return Ok(());
    }
    if !node.stats().await.is_ok_and(|stats| stats.encrypted) {
        return if now.verify_incoming || now.verify_outgoing {
            Err(ReloadError::FirstGossipKey)
        } else {
            Ok(())
        };
    }
    if before.key == now.key || seeds_keyring {
        return Ok(());
    }
    // After a rotation, the files only catch up with the keyring.
    let primary = match node.keys(KeyCommand::List).await {
        Ok(report) => report.primary_keys,
        Err(Error::Command(CommandError::Keys(report))) => report.primary_keys,
        Err(_) => Vec::new(),
    };
    let is_in_use = primary.iter().any(|(key, _)| decode_key(key) == decode_key(&now.key));
    if is_in_use { Ok(()) } else { Err(ReloadError::ChangedGossipKey) }
}
