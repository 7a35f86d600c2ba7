//! Resolves the join addresses `srv=NAME` and `exec=COMMAND` (`adapters/agent/docs/configuration.md#join-addresses`).
//!
//! The node treats both like hostnames. It therefore resolves them again in every round, and reports their failures like
//! those of any other seed. It waits a minute for the result, so the limits here must add up to less than that.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use tidings_agent_config::{AgentConfig, SeedCommand, SeedHost, host_and_port, seed_host};
use tidings_agent_dns::srv;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_net::resolve::lookup_host;
use tidings_tokio::{CustomLookup, PendingLookup};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::command;

/// Maximum number of hosts taken from one command or SRV name. The node dials no more than this in one round.
const HOSTS_MAX: usize = 256;
/// Hostnames that are resolved at the same time. Each lookup occupies a thread.
const CONCURRENT_MAX: usize = 8;
/// Time for resolving all the hostnames of one command or SRV name.
const HOSTS_TIMEOUT: Duration = Duration::from_secs(10);

/// Hostnames or IP addresses with their ports. They are sorted, so that all agents keep the same ones if there are too
/// many.
type Hosts = BTreeSet<(String, u16)>;

pub(crate) struct SeedLookup {
    commands: Vec<SeedCommand>,
    log: AssertUnwindSafe<Log>,
}

impl fmt::Debug for SeedLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.commands.fmt(f)
    }
}

impl SeedLookup {
    pub(crate) fn new(config: &AgentConfig, log: &Log) -> SeedLookup {
        SeedLookup { commands: config.seed_commands.clone(), log: AssertUnwindSafe(log.clone()) }
    }
}

impl CustomLookup for SeedLookup {
    fn look_up(&self, name: &str, port: u16) -> Option<PendingLookup> {
        let (seed, log) = (name.to_owned(), self.log.clone());
        if let Some(SeedHost::Srv(name)) = seed_host(name) {
            let name = name.to_owned();
            return Some(Box::pin(async move {
                let targets = srv::look_up(&name, &log).await.map_err(|error| error.to_string())?;
                resolve(&seed, targets.into_iter().collect(), &log).await
            }));
        }
        let script = self.commands.iter().find(|command| command.label == name)?.script.clone();
        Some(Box::pin(async move {
            let finished = command::run(&script, command::TIMEOUT).await;
            if let Some(word) = finished
                .stdout
                .iter()
                .flat_map(|text| text.split_whitespace())
                .find(|word| is_placeholder(word))
            {
                log.warn(
                    "agent",
                    format_args!("Skipping {word} in the output of {seed}: it is not an address"),
                );
            }
            let mut hosts =
                finished.stdout.map_err(|error| error.to_string()).and_then(|text| parse_output(&text, port));
            // The error output goes only to the log. Failures are also sent to clients.
            if !finished.stderr.is_empty() {
                let write = if hosts.is_ok() { Log::debug } else { Log::warn };
                write(
                    &log,
                    "agent",
                    format_args!("Error output of {seed}: {}", EscapedText(&finished.stderr)),
                );
                hosts = hosts.map_err(|error| format!("{error}; the agent's log has its error output"));
            }
            resolve(&seed, hosts?, &log).await
        }))
    }
}

/// Whether this is what `kubectl` or a Go template prints for a host that has no address yet.
fn is_placeholder(word: &str) -> bool {
    matches!(word, "<none>" | "<pending>" | "<unknown>" | "<nil>")
}

/// Reads `HOST[:PORT]` words. Any other word suggests that the output is not a list of addresses at all, and it may be a
/// secret, so then no word is quoted or looked up.
pub fn parse_output(output: &str, default_port: u16) -> Result<Hosts, String> {
    let parse = |(number, word)| match host_and_port(word) {
        Some((host, port)) => Ok((host.to_owned(), port.unwrap_or(default_port))),
        None => Err(format!(
            "word {number} of the command's output is not an address; the command must print only HOST or \
             HOST:PORT, separated by whitespace"
        )),
    };
    let words = output.trim_start_matches('\u{feff}').split_whitespace();
    let hosts = (1..)
        .zip(words)
        .filter(|(_, word)| !is_placeholder(word))
        .map(parse)
        .collect::<Result<Hosts, _>>()?;
    if hosts.is_empty() { Err("the command printed no addresses".to_owned()) } else { Ok(hosts) }
}

/// Resolves hosts with the system's resolver. Succeeds if at least one of them has an address.
async fn resolve(seed: &str, hosts: Hosts, log: &Log) -> Result<Vec<SocketAddr>, String> {
    if hosts.len() > HOSTS_MAX {
        log.warn(
            "agent",
            format_args!("{seed} lists {} hosts; using only the first {HOSTS_MAX}", hosts.len()),
        );
    }
    let deadline = Instant::now() + HOSTS_TIMEOUT;
    let mut hosts = hosts.into_iter().take(HOSTS_MAX);
    let (mut lookups, mut found, mut failed) = (JoinSet::new(), BTreeSet::new(), Vec::new());
    loop {
        for (host, port) in hosts.by_ref().take(CONCURRENT_MAX - lookups.len()) {
            lookups.spawn(async move {
                match host.parse() {
                    Ok(ip) => Ok(vec![SocketAddr::new(ip, port)]),
                    Err(_) if Instant::now() >= deadline => Err(host),
                    Err(_) => match timeout_at(deadline, lookup_host(&format!("{host}:{port}"))).await {
                        Ok(Ok(addrs)) => Ok(addrs),
                        _ => Err(host),
                    },
                }
            });
        }
        match lookups.join_next().await {
            Some(Ok(Ok(addrs))) => found.extend(addrs),
            Some(Ok(Err(host))) => failed.push(host),
            Some(Err(_)) | None => break,
        }
    }
    if let Some(first) = failed.iter().min() {
        let others = if failed.len() > 1 { format!(" and {} more", failed.len() - 1) } else { String::new() };
        let problem = format!("cannot resolve {first}{others}");
        if found.is_empty() {
            return Err(problem);
        }
        log.warn("agent", format_args!("{seed}: {problem}"));
    }
    Ok(found.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use tidings_agent_runtime::log::Level;

    use super::*;

    #[test]
    fn any_whitespace_separates_addresses() {
        let hosts =
            parse_output("\u{feff}10.0.0.2\t10.0.0.1:99\r\n\n db [fd00::1]:5 10.0.0.2", 7946).unwrap();
        let expected = [("10.0.0.1", 99), ("10.0.0.2", 7946), ("db", 7946), ("fd00::1", 5)];
        assert_eq!(hosts, expected.map(|(host, port)| (host.to_owned(), port)).into());
    }

    #[test]
    fn other_output_is_rejected_without_being_quoted() {
        for (output, expected) in [
            (" \n", "printed no addresses"),
            ("[\"10.0.0.1\"]", "word 1 of"),
            ("10.0.0.1 key=SECRET", "word 2 of"),
            ("10.0.0.1,10.0.0.2", "word 1 of"),
            ("10.0.0.1 exec=retry_join#1", "word 2 of"),
        ] {
            let error = parse_output(output, 7946).unwrap_err();
            assert!(error.contains(expected) && !error.contains("SECRET"), "{output}: {error}");
        }
    }

    #[tokio::test]
    async fn the_number_of_hosts_is_limited() {
        let hosts = (1..=1000).map(|port| ("10.0.0.1".to_owned(), port)).collect();
        let found = resolve("seed", hosts, &Log::new(Level::Info, None)).await.unwrap();
        assert_eq!(found.iter().map(SocketAddr::port).collect::<Vec<_>>(), (1..=256).collect::<Vec<_>>());
    }
}
