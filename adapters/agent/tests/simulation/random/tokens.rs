//! Issues and revokes tokens during a random run, and checks what each agent makes of them.
//!
//! - A revoked token never works again on an agent that has rejected it.
//! - That includes lookups, which need no leader, unless the agent's disk has failed or was replaced since.
//! - An agent that can reach the store rejects a revoked token within 2 s.
//! - No agent calls a valid token unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use tidings_agent_runtime::util::mutex::lock;
use tokio::time::{sleep, timeout};

use super::clients::Client;
use crate::harness::http::Reply;
use crate::harness::{millis, secs};

const REVOCATION_MAX: Duration = secs(2);
/// An agent counts as reaching the store as long as it serves a consistent read within each such interval.
const INTERVAL: Duration = millis(250);

#[derive(Debug, Default)]
pub(super) struct History {
    tokens: Vec<Token>,
    violation: Option<String>,
}

#[derive(Debug, Default)]
struct Token {
    secret: String,
    may_be_revoked: bool,
    revoked_at: Option<Duration>,
    accepted_by: BTreeSet<usize>,
    /// The agents that are known to have learned of the revocation, and since when.
    rejected_by: BTreeMap<usize, Duration>,
}

impl History {
    pub(super) fn check(&self) -> Result<(), String> {
        let is_tested =
            |token: &Token| token.accepted_by.iter().any(|host| token.rejected_by.contains_key(host));
        match &self.violation {
            Some(violation) => Err(format!("revocation: {violation}")),
            None if !self.tokens.iter().any(is_tested) => {
                Err("revocation: no cached token was revoked".to_owned())
            }
            None => Ok(()),
        }
    }
}

/// Repeats a write until an agent confirms it. `None` at the end of the run.
async fn write(client: &mut Client, method: &str, path: &str, body: &str) -> Option<(usize, Reply)> {
    loop {
        let agents = Some(lock(&client.record).agents.clone()).filter(|it| !it.is_empty())?;
        let host = agents[client.rng.index(agents.len())];
        match timeout(secs(3), client.shared.send(host, method, path, body)).await {
            Ok(Ok(reply)) if reply.status == 200 => return Some((host, reply)),
            _ => sleep(INTERVAL).await,
        }
    }
}

pub(super) async fn issue(mut client: Client) {
    let body = json!({"Policies": [{"Name": "global-management"}]}).to_string();
    while let Some((_, reply)) = write(&mut client, "PUT", "/v1/acl/token", &body).await {
        let [id, secret] =
            ["AccessorID", "SecretID"].map(|field| reply.json()[field].as_str().unwrap().to_owned());
        lock(&client.record).tokens.tokens.push(Token { secret, ..Token::default() });
        sleep(client.rng.between(Duration::ZERO, secs(2))).await;
        lock(&client.record).tokens.tokens.last_mut().unwrap().may_be_revoked = true;
        let Some((host, _)) = write(&mut client, "DELETE", &format!("/v1/acl/token/{id}"), "").await else {
            return;
        };
        let (now, mut record) = (client.shared.now(), lock(&client.record));
        let token = record.tokens.tokens.last_mut().unwrap();
        token.revoked_at = Some(now);
        token.rejected_by.entry(host).or_insert(now);
    }
}

pub(super) async fn probe(Client { shared, record, mut rng }: Client) {
    let mut reachable_since = BTreeMap::new();
    loop {
        let (agents, sent, mut probes) = (lock(&record).agents.clone(), shared.now(), Vec::new());
        if agents.is_empty() {
            return;
        }
        let reads =
            Vec::from_iter(agents.iter().map(|host| (*host, shared.send(*host, "GET", "/v1/kv/old", ""))));
        for host in agents {
            let tokens = &lock(&record).tokens.tokens;
            let is_cached =
                |it: &Token| it.accepted_by.contains(&host) && !it.rejected_by.contains_key(&host);
            let cached = Vec::from_iter((0..tokens.len()).filter(|at| is_cached(&tokens[*at])));
            // Loading a token also fetches the revocations, which would hide an agent that does not watch for them.
            let other = (cached.is_empty() && !tokens.is_empty())
                .then(|| tokens.len() - 1 - if rng.chance(0.6) { 0 } else { rng.index(tokens.len()) });
            for at in cached.into_iter().chain(other) {
                let path = if other.is_some() && rng.chance(0.5) { "kv/old" } else { "agent/version" };
                probes.push((
                    host,
                    at,
                    shared.send(host, "GET", &format!("/v1/{path}?token={}", tokens[at].secret), ""),
                ));
            }
        }
        sleep(INTERVAL).await;
        let (now, History { tokens, violation }) = (shared.now(), &mut lock(&record).tokens);
        for (host, mut read) in reads {
            match read.try_recv() {
                Ok(Reply { status: 200, .. }) => _ = reachable_since.entry(host).or_insert(now),
                _ => _ = reachable_since.remove(&host),
            }
        }
        for (host, at, mut pending) in probes {
            if let Ok(reply) = pending.try_recv()
                && let Err(what) = tokens[at].observe(host, &reply, sent, reachable_since.get(&host))
            {
                violation.get_or_insert(format!("at {sent:?}, host {host} {what}: {:?}", tokens[at]));
            }
        }
    }
}

/// Lookups also work with saved tokens, and with those from a replica without a leader.
pub(super) async fn look_up(Client { shared, record, mut rng }: Client) {
    let mut losses_at_rejection = BTreeMap::new();
    loop {
        let agents = lock(&record).agents.clone();
        if agents.is_empty() {
            return;
        }
        let host = agents[rng.index(agents.len())];
        let (losses, sent) = (shared.disk_losses(host), shared.now());
        let lookups = {
            let History { tokens, .. } = &lock(&record).tokens;
            let rejected =
                tokens.iter().enumerate().rev().filter(|(_, it)| it.rejected_by.contains_key(&host));
            Vec::from_iter(rejected.take(2).map(|(at, it)| {
                (at, shared.send(host, "GET", &format!("/v1/agent/services?token={}", it.secret), ""))
            }))
        };
        sleep(INTERVAL).await;
        let Some(losses) = losses.filter(|it| Some(*it) == shared.disk_losses(host)) else { continue };
        for (at, mut pending) in lookups {
            match pending.try_recv() {
                Ok(reply) if reply.body.starts_with(b"ACL not found") => {
                    _ = losses_at_rejection.insert((host, at), losses)
                }
                Ok(Reply { status: 200, .. }) if losses_at_rejection.get(&(host, at)) == Some(&losses) => {
                    let violation =
                        format!("at {sent:?}, host {host} accepts revoked token {at} for a lookup again");
                    lock(&record).tokens.violation.get_or_insert(violation);
                }
                _ => {}
            }
        }
    }
}

impl Token {
    fn observe(
        &mut self,
        host: usize,
        reply: &Reply,
        sent: Duration,
        reachable_since: Option<&Duration>,
    ) -> Result<(), &'static str> {
        if reply.body.starts_with(b"ACL not found") {
            self.rejected_by.entry(host).or_insert(sent);
            return if self.may_be_revoked { Ok(()) } else { Err("rejects a valid token") };
        }
        if reply.status != 200 {
            return Ok(());
        }
        self.accepted_by.insert(host);
        match self.revoked_at.zip(reachable_since) {
            _ if self.rejected_by.get(&host).is_some_and(|since| *since < sent) => {
                Err("accepts a revoked token again")
            }
            Some((revoked, since)) if sent > revoked.max(*since) + REVOCATION_MAX => {
                Err("is late to learn of a revocation")
            }
            _ => Ok(()),
        }
    }
}
