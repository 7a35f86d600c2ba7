//! Agents of Tidings and Consul, by the HTTP API that both have.

mod elections;
mod hosts;
pub(crate) mod place;
mod records;
mod semaphore;

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

pub(crate) use self::elections::Lock;
use self::hosts::{AgentPool, Answer};
use self::place::InstanceKey;
use self::records::{Check, Entry, Node, Service};
use super::{Boxed, Elections, Lease, Store, Version};
use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::discovery::host;
use crate::discovery::instance::Instance;

/// What stands in paths and queries as it is.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Requests about instances at once. Agents close the connections of whoever has 200.
const LANES: usize = 64;
/// Words by which an agent says that it could not ask its servers, where others say that it will not do it.
const PASSING: [&str; 4] =
    ["cluster leader", "rpc error", "No known Consul servers", "not be written to disk"];

/// An agent, and all that it knows.
///
/// Instances are registered at the agent itself. One without a host has that of the agent's node; if the agent is on
/// another machine, it has the address of this one.
pub(crate) struct Agent {
    hosts: Arc<AgentPool>,
    /// Where services are looked up, and elections held; `None`: where the agent is.
    datacenter: Option<String>,
    /// What stands before the keys of elections.
    prefix: String,
    /// What elections are, if they are locks.
    lock: Lock,
    /// What is asked about instances goes one after the other for each ID: who registers has to know that nobody else takes
    /// it meanwhile.
    lanes: [tokio::sync::Mutex<()>; LANES],
    /// IDs of instances at the agent whose own ones were taken. They stay there, or they would be seen twice.
    moved: Mutex<HashSet<String>>,
    /// The sessions whose turn has come.
    leading: Mutex<HashSet<String>>,
}

impl Agent {
    /// The agents of a URL: `consul://host:8500,host2:8500/PREFIX?token=...&dc=...&tls=true&ca=...`.
    ///
    /// # Errors
    /// [`Error::Invalid`] with what is wrong with it.
    pub(crate) fn open(mut address: Address) -> Result<Agent, Error> {
        let hosts = AgentPool::take(&mut address)?;
        let datacenter = address.take("dc");
        address.done(&["token", "dc", "tls", "ca"])?;
        let prefix = address.path;
        if prefix.split('/').any(|part| matches!(part, "." | "..")) || prefix.contains("//") {
            return Err(Error::Invalid(format!(
                "{prefix:?} stands before the keys of elections, and can have no empty part, '.' or '..'"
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
            moved: Mutex::default(),
            leading: Mutex::default(),
        }
    }

    /// The same for a lock below a prefix.
    pub(crate) fn locking(mut self, prefix: &str, lock: Lock) -> Agent {
        (self.prefix, self.lock) = (prefix.to_owned(), lock);
        self
    }

    async fn lane(&self, id: &str) -> tokio::sync::MutexGuard<'_, ()> {
        let number = id.bytes().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        self.lanes[number % LANES].lock().await
    }

    async fn get(&self, path: &str) -> Result<Answer, Error> {
        self.hosts.ask(Method::GET, path, "").await
    }

    async fn put(&self, path: &str, body: String) -> Result<Answer, Error> {
        self.hosts.ask(Method::PUT, path, body).await
    }

    /// A path, and its query if it has one, in the data centre of the URL.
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
        self.hosts.json(answer).map(|service: Service| Some(service.service))
    }

    async fn register(&self, instance: &Instance, ttl: Duration) -> Result<Lease, Error> {
        let mut host = instance.host.clone();
        if host.is_empty() {
            // An agent on this machine knows better.
            let own = host::towards(self.address(), false).await;
            host = own.filter(|own| !own.is_loopback()).map(|own| own.to_string()).unwrap_or_default();
        }
        let _lane = self.lane(&instance.id).await;
        let holder = self.holder(&instance.id).await?;
        let is_taken = holder.as_ref().is_some_and(|holder| *holder != instance.service);
        let moved = InstanceKey::of(instance, true);
        let place = if is_taken || locked(&self.moved).contains(&moved.id) {
            locked(&self.moved).insert(moved.id.clone());
            moved
        } else {
            InstanceKey::of(instance, false)
        };
        let body = records::registration(instance, &host, &place, ttl);
        let path = "/v1/agent/service/register?replace-existing-checks=true";
        let answer = self.put(path, body.to_string()).await?;
        if answer.status == StatusCode::INTERNAL_SERVER_ERROR {
            let words = self.hosts.words(&answer);
            if !PASSING.iter().any(|passing| words.contains(passing)) {
                return Err(Error::refused(self.hosts.name(&answer), words));
            }
        }
        self.hosts.success(answer)?;
        // A check that was there already is as it was, whatever was registered.
        match if holder.is_some() { self.renew(&place).await } else { Ok(()) } {
            // That is for the next renewal to tell.
            Ok(()) | Err(Error::Replaced) => Ok(Lease::new(place.lease())),
            Err(error) => Err(error),
        }
    }

    async fn renew(&self, place: &InstanceKey) -> Result<(), Error> {
        if self.report(place).await? {
            return Ok(());
        }
        // Another service with this ID does not replace it: it gets a place beside that one.
        let is_replaced = self.holder(&place.id).await?.as_ref() == Some(&place.service);
        Err(if is_replaced { Error::Replaced } else { Error::Gone })
    }

    /// Says that an instance is well. `false`: the agent does not have its check, which no other registration has.
    async fn report(&self, place: &InstanceKey) -> Result<bool, Error> {
        let path = format!("/v1/agent/check/update/{}", plain(&place.check()));
        let answer = self.put(&path, json!({ "Status": "passing" }).to_string()).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        if answer.status == StatusCode::INTERNAL_SERVER_ERROR {
            let words = self.hosts.words(&answer);
            if words.contains("Unknown check") {
                return Ok(false);
            }
            // That is right for a check by HTTP. Old versions of Consul say so of checks that they do not have, too.
            if words.contains("does not have associated TTL") {
                return Ok(place.is_asked && self.holder(&place.id).await?.as_ref() == Some(&place.service));
            }
        }
        self.hosts.success(answer).map(|_| true)
    }

    async fn withdraw(&self, place: &InstanceKey) -> Result<(), Error> {
        locked(&self.moved).remove(&place.id);
        if !self.report(place).await? {
            return Ok(());
        }
        let answer =
            self.put(&format!("/v1/agent/service/deregister/{}", plain(&place.id)), String::new()).await?;
        // Somebody else was faster.
        if answer.status == StatusCode::NOT_FOUND { Ok(()) } else { self.hosts.success(answer).map(drop) }
    }

    async fn own(&self) -> Result<Vec<Instance>, Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Itself {
            member: Node,
        }
        let services: BTreeMap<String, Service> = self.hosts.json(self.get("/v1/agent/services").await?)?;
        let checks: BTreeMap<String, Check> = self.hosts.json(self.get("/v1/agent/checks").await?)?;
        // A token for services may not be good for this.
        let node = self.hosts.json(self.get("/v1/agent/self").await?).ok().map(|it: Itself| it.member);
        let of = |service: Service| {
            let concerns = |check: &&Check| check.service_id.is_empty() || check.service_id == service.id;
            let health = records::worst(checks.values().filter(concerns));
            service.on(node.clone(), health)
        };
        Ok(services.into_values().map(of).collect())
    }
}

impl Store for Agent {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.register(instance, ttl))
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let place = InstanceKey::parse(lease.as_str())?;
            let _lane = self.lane(&place.id).await;
            self.renew(&place).await
        })
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let place = InstanceKey::parse(lease.as_str())?;
            let _lane = self.lane(&place.id).await;
            self.withdraw(&place).await
        })
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(async move {
            let path = self.there(format!("/v1/health/service/{}?registered-at", plain(service)));
            let answer = self.hosts.read(&path, after).await?;
            let version = answer.version;
            let entries: Vec<Entry> = self.hosts.json(answer)?;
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

fn locked(set: &Mutex<HashSet<String>>) -> MutexGuard<'_, HashSet<String>> {
    set.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A text as a part of a path or a query.
fn plain(text: &str) -> String {
    utf8_percent_encode(text, PLAIN).to_string()
}
