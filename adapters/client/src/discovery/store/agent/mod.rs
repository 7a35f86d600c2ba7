//! Agents of Tidings and Consul, by the HTTP API that both have.

mod elections;
mod hosts;
pub(crate) mod instance_key;
mod records;
mod semaphore;
#[cfg(test)]
mod tests;
pub(super) mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

pub(crate) use self::elections::Lock;
use self::hosts::{AgentPool, AgentResponse};
use self::instance_key::InstanceKey;
use self::transport::Transport;
use super::turns::Turns;
use super::{Boxed, Elections, Lease, Store, Version};
use crate::consul::{self, Check, HealthEntry, Node, Service};
use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::discovery::host;
use crate::discovery::instance::Instance;

/// Escapes all but the unreserved characters of URLs.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Concurrent requests about instances. Agents limit a client to 200 connections.
const LANES: usize = 64;
/// Error texts that mark a failure as transient, not as a refusal.
const TRANSIENT_ERRORS: [&str; 4] =
    ["cluster leader", "rpc error", "No known Consul servers", "not be written to disk"];

/// An agent as a store.
///
/// Instances are registered at the agent itself. One without a host has that of the agent's node; if the agent is on
/// another machine, it has the address of this one.
pub(crate) struct Agent {
    hosts: Arc<AgentPool>,
    /// Where services are looked up, and elections held; `None`: where the agent is.
    datacenter: Option<String>,
    /// Prefix of election keys.
    prefix: String,
    lock: Lock,
    /// Serialises requests per instance ID, so that no other registration takes an ID between check and write.
    lanes: [tokio::sync::Mutex<()>; LANES],
    writes: Turns,
    /// Prefixed IDs of instances whose own ID was taken. They stay prefixed, or the instance would appear twice.
    moved: Mutex<BTreeSet<String>>,
    /// Sessions that hold their lock.
    leading: Mutex<BTreeSet<String>>,
}

impl Agent {
    /// The agents of a URL: `consul://host:8500,host2:8500/PREFIX?token=...&dc=...&tls=true&ca=...`.
    ///
    /// # Errors
    /// [`Error::Invalid`] with what is wrong with it.
    pub(crate) fn open(mut address: Address) -> Result<Agent, Error> {
        let hosts = AgentPool::take(&mut address)?;
        let datacenter = address.take("dc");
        address.done(&["token", "dc", "tls", "ca", "cert", "key", "server_name"])?;
        let prefix = address.path;
        if prefix.split('/').any(|part| matches!(part, "." | "..")) || prefix.contains("//") {
            return Err(Error::Invalid(format!(
                "invalid election key prefix {prefix:?}: path segments must not be empty, '.' or '..'"
            )));
        }
        Ok(Agent::of(Arc::new(hosts), datacenter, prefix))
    }

    fn of(hosts: Arc<AgentPool>, datacenter: Option<String>, prefix: String) -> Agent {
        Agent {
            hosts,
            datacenter,
            prefix,
            lock: Lock { holders: 1, session: String::new() },
            lanes: std::array::from_fn(|_| tokio::sync::Mutex::default()),
            writes: Turns::new(LANES),
            moved: Mutex::default(),
            leading: Mutex::default(),
        }
    }

    /// Configures the store for a lock under a prefix.
    pub(crate) fn locking(mut self, prefix: &str, lock: Lock) -> Agent {
        (self.prefix, self.lock) = (prefix.to_owned(), lock);
        self
    }

    async fn lane(&self, id: &str) -> tokio::sync::MutexGuard<'_, ()> {
        let number = id.bytes().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        self.lanes[number % LANES].lock().await
    }

    async fn get(&self, path: &str) -> Result<AgentResponse, Error> {
        self.hosts.request(Method::GET, path, "").await
    }

    async fn put(&self, path: &str, body: String) -> Result<AgentResponse, Error> {
        self.hosts.request(Method::PUT, path, body).await
    }

    /// Adds the datacenter of the URL to the query of a path.
    fn there(&self, path: String) -> String {
        let joint = if path.contains('?') { '&' } else { '?' };
        match &self.datacenter {
            Some(name) => format!("{path}{joint}dc={}", plain(name)),
            None => path,
        }
    }

    /// The service whose instance has this ID at the agent.
    async fn holder(&self, id: &str) -> Result<Option<String>, Error> {
        let answer = self.get(&format!("/v1/agent/service/{}", plain(id))).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        self.hosts.json(answer).map(|service: Service| Some(service.name))
    }

    async fn register(&self, instance: &Instance, ttl: Duration) -> Result<Lease, Error> {
        let mut host = instance.host.clone();
        if host.is_empty() {
            // A local agent fills in the address of its node.
            let own = host::towards(self.address(), false).await;
            host = own.filter(|own| !own.is_loopback()).map(|own| own.to_string()).unwrap_or_default();
        }
        let _lane = self.lane(&instance.id).await;
        let holder = self.holder(&instance.id).await?;
        let is_taken = holder.as_ref().is_some_and(|holder| *holder != instance.service);
        let moved = InstanceKey::of(instance, true);
        let instance_key = if is_taken || locked(&self.moved).contains(&moved.id) {
            locked(&self.moved).insert(moved.id.clone());
            moved
        } else {
            InstanceKey::of(instance, false)
        };
        let body = records::registration(instance, &host, &instance_key, ttl);
        let path = "/v1/agent/service/register?replace-existing-checks=true";
        let answer = self.put(path, body.to_string()).await?;
        if answer.status == StatusCode::INTERNAL_SERVER_ERROR {
            let words = self.hosts.words(&answer);
            if !TRANSIENT_ERRORS.iter().any(|passing| words.contains(passing)) {
                return Err(Error::refused(self.hosts.name(&answer), words));
            }
        }
        self.hosts.success(answer)?;
        // Registration does not reset the status of an existing check.
        match if holder.is_some() { self.renew(&instance_key).await } else { Ok(()) } {
            // The next renewal reports a replacement.
            Ok(()) | Err(Error::Replaced) => Ok(Lease::new(instance_key.lease())),
            Err(error) => Err(error),
        }
    }

    async fn renew(&self, instance_key: &InstanceKey) -> Result<(), Error> {
        if self.report(instance_key).await? {
            return Ok(());
        }
        // Another service with this ID does not replace it: it registers again under a prefixed ID.
        let is_replaced = self.holder(&instance_key.id).await?.as_ref() == Some(&instance_key.service);
        Err(if is_replaced { Error::Replaced } else { Error::Gone })
    }

    /// Sets the instance's check to passing. `false`: the agent lacks that check, which is unique to the registration.
    async fn report(&self, instance_key: &InstanceKey) -> Result<bool, Error> {
        let path = format!("/v1/agent/check/update/{}", plain(&instance_key.check()));
        let answer = self.put(&path, json!({ "Status": "passing" }).to_string()).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        if answer.status == StatusCode::INTERNAL_SERVER_ERROR {
            let words = self.hosts.words(&answer);
            if words.contains("Unknown check") {
                return Ok(false);
            }
            // Expected for an HTTP check. Old versions of Consul also report this for unknown checks.
            if words.contains("does not have associated TTL") {
                return Ok(instance_key.is_probed
                    && self.holder(&instance_key.id).await?.as_ref() == Some(&instance_key.service));
            }
        }
        self.hosts.success(answer).map(|_| true)
    }

    async fn withdraw(&self, instance_key: &InstanceKey) -> Result<(), Error> {
        locked(&self.moved).remove(&instance_key.id);
        if !self.report(instance_key).await? {
            return Ok(());
        }
        let answer = self
            .put(&format!("/v1/agent/service/deregister/{}", plain(&instance_key.id)), String::new())
            .await?;
        // Not found: it is already deregistered.
        if answer.status == StatusCode::NOT_FOUND { Ok(()) } else { self.hosts.success(answer).map(drop) }
    }

    async fn own(&self) -> Result<Vec<Instance>, Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Itself {
            member: Member,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Member {
            name: String,
            #[serde(default)]
            addr: String,
        }
        let services: BTreeMap<String, Service> = self.hosts.json(self.get("/v1/agent/services").await?)?;
        let checks: BTreeMap<String, Check> = self.hosts.json(self.get("/v1/agent/checks").await?)?;
        // A token for services may not permit this.
        let node = match self.hosts.json(self.get("/v1/agent/self").await?) {
            Ok(Itself { member }) => Node { name: member.name, address: member.addr, ..Node::default() },
            Err(_) => Node::default(),
        };
        let of = |service: Service| {
            let concerns = |check: &&Check| check.service_id.is_empty() || check.service_id == service.id;
            let health = consul::worst(checks.values().filter(concerns));
            records::instance(service, node.clone(), health)
        };
        Ok(services.into_values().map(of).collect())
    }
}

/// The lock under `prefix`, with up to `holders` holders, at the agent that `transport` reaches.
#[doc(hidden)]
#[must_use]
pub fn lock_with_transport(
    addr: String,
    transport: Box<dyn Transport>,
    prefix: &str,
    holders: usize,
) -> Box<dyn Elections> {
    let agent = Agent::of(Arc::new(AgentPool::with_transport(addr, transport)), None, String::new());
    Box::new(agent.locking(prefix, Lock { holders, session: "lock".to_owned() }))
}

impl Store for Agent {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(async move {
            self.writes.run(&self.hosts.current_url(), Some(ttl), self.register(instance, ttl)).await
        })
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let instance_key = InstanceKey::parse(lease.as_str())?;
            let _lane = self.lane(&instance_key.id).await;
            self.renew(&instance_key).await
        })
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let instance_key = InstanceKey::parse(lease.as_str())?;
            let withdraw = async {
                let _lane = self.lane(&instance_key.id).await;
                self.withdraw(&instance_key).await
            };
            self.writes.run(&self.hosts.current_url(), None, withdraw).await
        })
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(async move {
            let path = self.there(format!("/v1/health/service/{}?registered-at", plain(service)));
            let answer = self.hosts.read(&path, after).await?;
            let version = answer.version;
            let entries: Vec<HealthEntry> = self.hosts.json(answer)?;
            Ok((records::instances(entries), version))
        })
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        Box::pin(async {
            let answer = self.get(&self.there("/v1/catalog/services".to_owned())).await?;
            let found: BTreeMap<String, IgnoredAny> = self.hosts.json(answer)?;
            Ok(found.into_keys().collect())
        })
    }

    fn ballots(&self) -> Option<&dyn Elections> {
        Some(self)
    }

    fn check(&self, instance: &Instance) -> Result<(), Error> {
        records::check(instance)
    }

    fn is_agent(&self) -> bool {
        true
    }

    fn address(&self) -> Option<String> {
        Some(self.hosts.addr().to_owned())
    }

    fn local(&self) -> Option<Boxed<'_, Vec<Instance>>> {
        Some(Box::pin(self.own()))
    }

    fn elsewhere(&self, datacenter: &str) -> Option<Arc<dyn Store>> {
        let datacenter = Some(datacenter.to_owned());
        Some(Arc::new(Agent::of(self.hosts.clone(), datacenter, self.prefix.clone())))
    }
}

fn locked(set: &Mutex<BTreeSet<String>>) -> MutexGuard<'_, BTreeSet<String>> {
    set.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Percent-encodes a part of a path or query.
fn plain(text: &str) -> String {
    utf8_percent_encode(text, PLAIN).to_string()
}
