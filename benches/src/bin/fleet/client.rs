//! The client that changes the catalog.

use std::ops::Range;

use tidings_benches::cluster::{call, connect};
use tidings_benches::fleet::Failure;
use tidings_benches::web::Connection;

pub(crate) const SERVICES: usize = 100;

pub(crate) struct Client {
    hosts: usize,
    connections: Vec<Connection>,
}

impl Client {
    pub(crate) const fn new(hosts: usize) -> Client {
        Client { hosts, connections: Vec::new() }
    }

    /// Opens new connections, because agents close idle ones.
    pub(crate) async fn connect(&mut self) -> Result<(), Failure> {
        self.connections.clear();
        for host in 0..self.hosts {
            self.connections.push(connect(host).await?);
        }
        Ok(())
    }

    /// Spreads each service over the hosts. The prime keeps an instance and its replacement apart.
    pub(crate) fn host_of(&self, instance: usize) -> usize {
        (instance + instance / 97) % self.hosts
    }

    pub(crate) async fn register(&mut self, instance: usize) -> Result<(), Failure> {
        let (host, service) = (self.host_of(instance), instance % SERVICES);
        let body = format!(
            r#"{{"ID":"instance-{instance}","Name":"service-{service}","Port":8080,"Tags":["http","v1"],
            "Check":{{"TTL":"1h","Status":"passing"}}}}"#
        );
        call(&mut self.connections[host], "PUT", "/v1/agent/service/register", &body).await.map(drop)
    }

    pub(crate) async fn deregister(&mut self, instance: usize) -> Result<(), Failure> {
        let (host, path) =
            (self.host_of(instance), format!("/v1/agent/service/deregister/instance-{instance}"));
        call(&mut self.connections[host], "PUT", &path, "").await.map(drop)
    }

    /// Fails unless every agent lists exactly these instances as passing.
    pub(crate) async fn verify(&self, instances: &Range<usize>) -> Result<(), Failure> {
        for host in 0..self.hosts {
            let mut connection = connect(host).await?;
            call(&mut connection, "GET", "/v1/health/state/passing", "").await?;
            let body = connection.body();
            let ids = body.split("\"service:instance-").skip(1);
            let mut listed: Vec<usize> =
                ids.filter_map(|rest| rest.split_once('"')?.0.parse().ok()).collect();
            listed.sort_unstable();
            if !listed.iter().copied().eq(instances.clone()) {
                return Err(format!(
                    "host {host} lists {} instances, which are not {instances:?}",
                    listed.len()
                ));
            }
        }
        Ok(())
    }
}
