//! Parses join addresses, and rejects those that can never be valid before they reach DNS or the log.
//!
//! An invalid value is often a credential: Consul's cloud auto-join strings contain API keys. So no message here quotes any
//! part of it.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use thiserror::Error;
use tidings_core::JoinFailure;
use tidings_net::text::is_numeric;

use super::settings::values::Settings;
use super::template;

/// Stands in for the entries of `retry_join` if all are invalid. The node rejects it without a DNS lookup.
const PLACEHOLDER: &str = "(invalid address)";
/// Maximum bytes of a DNS name.
const NAME_MAX: usize = 253;
/// Marks a join address as the name of SRV records.
const SRV: &str = "srv=";
/// Marks a join address as a shell command that prints addresses.
const EXEC: &str = "exec=";

#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
enum InvalidSeed {
    #[error("it is empty")]
    Empty,
    #[error(
        "cloud auto-join (provider=...) is not supported; use exec=COMMAND with your cloud's CLI, or srv=NAME. \
         docs/cloud.md has recipes for AWS, GCE and Azure"
    )]
    AutoJoin,
    #[error("commands (exec=...) are allowed only in the agent's configuration and flags")]
    Command,
    #[error("there is no command after exec=")]
    EmptyCommand,
    #[error("srv= must be followed by a DNS name without a port, as in srv=_tidings._tcp.example.com")]
    Srv,
    #[error("it is a URL or contains credentials; use HOST or HOST:PORT")]
    Url,
    #[error("it contains an unexpanded template or variable; use HOST or HOST:PORT")]
    Template,
    #[error("it contains a comma or a space; give each address as a separate list entry, flag or argument")]
    List,
    #[error("its port is not a number from 1 to 65535; use HOST, HOST:PORT or [IPV6]:PORT")]
    Port,
    #[error("it is not a valid IP address; use four decimal numbers from 0 to 255, without leading zeros")]
    Numeric,
    #[error("it is not a valid hostname or IP address; use HOST, HOST:PORT or [IPV6]:PORT")]
    Host,
}

/// The host of a valid join address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeedHost<'a> {
    Ip(IpAddr),
    Name(&'a str),
    /// The name of SRV records.
    Srv(&'a str),
}

/// A configured shell command that prints join addresses.
#[derive(Clone, PartialEq, Eq)]
pub struct SeedCommand {
    /// Replaces the command in lists of join addresses, as in `exec=retry_join#2`. The command may contain a secret.
    #[doc(hidden)]
    pub label: String,
    #[doc(hidden)]
    pub script: String,
}

impl fmt::Debug for SeedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.label)
    }
}

/// The host of `[NODE/]HOST[:PORT]` or `srv=NAME`. Returns `None` for a command or an invalid address.
pub fn seed_host(seed: &str) -> Option<SeedHost<'_>> {
    parse(seed).ok()
}

/// The host and the optional port of `HOST[:PORT]`, or `None` if the text has another form.
pub fn host_and_port(text: &str) -> Option<(&str, Option<u16>)> {
    parse_address(text).ok()?;
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if parse_ip(text).is_none() => (host, Some(port.parse().ok()?)),
        _ => (text, None),
    };
    Some((host.trim_matches(['[', ']']), port))
}

pub(super) fn is_auto_join(seed: &str) -> bool {
    !seed.starts_with(EXEC) && seed.to_ascii_lowercase().contains("provider=")
}

fn parse(seed: &str) -> Result<SeedHost<'_>, InvalidSeed> {
    if seed.starts_with(EXEC) {
        return Err(InvalidSeed::Command);
    }
    if let Some(name) = seed.strip_prefix(SRV) {
        let is_valid = parse_address(name) == Ok(SeedHost::Name(name)) && seed.len() <= NAME_MAX;
        return if is_valid { Ok(SeedHost::Srv(name)) } else { Err(InvalidSeed::Srv) };
    }
    let (node, address) = seed.split_once('/').unwrap_or(("", seed));
    let host = parse_address(address);
    // A node name may be any text. But a secret may contain a slash, and what follows it may look like a host name.
    match host {
        Ok(SeedHost::Ip(_)) => host,
        _ if is_auto_join(seed) => Err(InvalidSeed::AutoJoin),
        Ok(SeedHost::Name(_)) if node.contains('=') => Err(InvalidSeed::Host),
        Ok(_) => host,
        Err(_) if seed.is_empty() => Err(InvalidSeed::Empty),
        Err(_) if seed.contains("://") || seed.contains('@') => Err(InvalidSeed::Url),
        Err(_) if seed.contains(['{', '$']) => Err(InvalidSeed::Template),
        Err(_) if seed.contains(|c: char| c == ',' || c.is_whitespace()) => Err(InvalidSeed::List),
        Err(_) => host,
    }
}

fn parse_address(address: &str) -> Result<SeedHost<'_>, InvalidSeed> {
    if let Ok(addr) = address.parse::<SocketAddr>() {
        return if addr.port() == 0 { Err(InvalidSeed::Port) } else { Ok(SeedHost::Ip(addr.ip())) };
    }
    if let Some(ip) = parse_ip(address) {
        return Ok(SeedHost::Ip(ip));
    }
    let host = match address.rsplit_once(':') {
        Some((host, port)) if matches!(port.parse::<u16>(), Ok(1..)) => host,
        Some(_) => return Err(InvalidSeed::Port),
        None => address,
    };
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-' || c == '_');
    match parse_ip(host) {
        Some(ip @ IpAddr::V6(_)) if host.starts_with('[') => Ok(SeedHost::Ip(ip)),
        _ if host.len() > NAME_MAX || !host.strip_suffix('.').unwrap_or(host).split('.').all(is_label) => {
            Err(InvalidSeed::Host)
        }
        _ if is_numeric(host) && host.starts_with(|c: char| c.is_ascii_digit()) => Err(InvalidSeed::Numeric),
        _ if is_numeric(host) => Err(InvalidSeed::Host),
        _ => Ok(SeedHost::Name(host)),
    }
}

/// Parses an IP address, which may have brackets and an IPv6 zone.
fn parse_ip(text: &str) -> Option<IpAddr> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    match bare.split_once('%') {
        None => bare.parse().ok(),
        Some((_, zone)) if zone.is_empty() || zone.contains([':', '[', ']', ' ', '/', ',']) => None,
        Some((ip, _)) => ip.parse::<Ipv6Addr>().ok().map(IpAddr::V6),
    }
}

/// A list of join addresses, split by validity.
pub struct SeedList {
    pub valid: Vec<String>,
    /// Each names the position of an address instead of its text.
    pub invalid: Vec<JoinFailure>,
    /// The commands whose labels are in `valid`.
    commands: Vec<SeedCommand>,
}

impl SeedList {
    /// Splits the arguments of a join command.
    pub fn of_command(seeds: &[String]) -> SeedList {
        SeedList::new(seeds, "", |_, seed| {
            parse(seed).map(|_| seed.to_owned()).map_err(|error| error.to_string())
        })
    }

    /// Wraps addresses from the configuration, which have been validated and may include the labels of commands.
    pub fn validated(valid: Vec<String>) -> SeedList {
        SeedList { valid, invalid: Vec::new(), commands: Vec::new() }
    }

    /// Splits the value of a configuration key, expands its address templates, and replaces its commands with labels.
    pub fn of_setting(key: &str, seeds: &[String]) -> SeedList {
        let mut commands = Vec::new();
        let list = SeedList::new(seeds, &format!(" of '{key}'"), |number, seed| {
            if let Some(script) = seed.strip_prefix(EXEC) {
                if script.trim().is_empty() {
                    return Err(InvalidSeed::EmptyCommand.to_string());
                }
                let label = format!("{EXEC}{key}#{number}");
                commands.push(SeedCommand { label: label.clone(), script: script.to_owned() });
                return Ok(label);
            }
            let seed = match parse(seed) {
                Err(InvalidSeed::Template) => template::expand(seed).map_err(|error| error.to_string())?,
                _ => seed.into(),
            };
            parse(&seed).map_err(|error| error.to_string())?;
            Ok(seed.into_owned())
        });
        SeedList { commands, ..list }
    }

    fn new(
        seeds: &[String],
        origin: &str,
        mut validate: impl FnMut(usize, &str) -> Result<String, String>,
    ) -> SeedList {
        let mut list = SeedList::validated(Vec::new());
        for (number, seed) in (1..).zip(seeds) {
            match validate(number, seed) {
                Ok(seed) => list.valid.push(seed),
                Err(error) => {
                    let address = format!("address {number}{origin}");
                    list.invalid
                        .push(JoinFailure { reason: format!("Cannot join {address}: {error}"), address });
                }
            }
        }
        list
    }
}

/// The configured addresses for joining the local cluster.
pub(super) struct ConfiguredSeeds {
    pub(super) start_join: Vec<String>,
    pub(super) retry_join: Vec<String>,
    pub(super) invalid: Vec<JoinFailure>,
    /// Includes the commands of `wan_join`.
    pub(super) commands: Vec<SeedCommand>,
}

impl ConfiguredSeeds {
    /// Warns about each invalid address, including those of `wan_join`.
    pub(super) fn new(settings: &Settings, notice: &mut dyn FnMut(&str)) -> ConfiguredSeeds {
        let start = SeedList::of_setting("start_join", &settings.start_join);
        let mut retry = SeedList::of_setting("retry_join", &settings.retry_join);
        let wan = SeedList::of_setting("wan_join", &settings.wan.join);
        // Without a valid address in `start_join`, the caller reports an error instead.
        let skipped = if start.valid.is_empty() { &[][..] } else { &start.invalid };
        for failure in skipped.iter().chain(&retry.invalid).chain(&wan.invalid) {
            notice(&format!("Warning: {failure}"));
        }
        if retry.valid.is_empty() && !retry.invalid.is_empty() && settings.retry_max_attempts > 0 {
            // The operator asked for an exit if the agent cannot join, so the attempts must still run out.
            retry.valid.push(PLACEHOLDER.to_owned());
        }
        let invalid = [start.invalid, retry.invalid].concat();
        let commands = [start.commands, retry.commands, wan.commands].concat();
        ConfiguredSeeds { start_join: start.valid, retry_join: retry.valid, invalid, commands }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_that_the_node_accepts_is_valid() {
        for seed in [
            "10.0.0.1",
            "10.0.0.1:99",
            "[10.0.0.1]",
            "web 1,a=b/10.0.0.1:99",
            "::1",
            "[::1]",
            "[::1]:99",
            "[fe80::1%2]:99",
            "fe80::1%eth0",
            "web/[fe80::1%eth0.7]:99",
        ] {
            assert!(matches!(parse(seed), Ok(SeedHost::Ip(_))), "{seed}");
        }
        for (seed, name) in [("db", "db"), ("web 1/db_1.example.:99", "db_1.example."), ("1st:1", "1st")] {
            assert_eq!(parse(seed), Ok(SeedHost::Name(name)), "{seed}");
        }
    }

    #[test]
    fn configured_commands_are_replaced_with_labels() {
        let seeds = ["srv=_a._tcp.example.", "exec=discover provider=aws key=SECRET {{x}}", "exec= "];
        let list = SeedList::of_setting("retry_join", &seeds.map(String::from));
        assert_eq!(list.valid, ["srv=_a._tcp.example.", "exec=retry_join#2"]);
        assert_eq!(list.commands[0].script, "discover provider=aws key=SECRET {{x}}");
        assert_eq!(format!("{:?}", list.commands), "[exec=retry_join#2]");
        assert_eq!(
            list.invalid[0].reason,
            "Cannot join address 3 of 'retry_join': there is no command after exec="
        );
    }

    #[test]
    fn hosts_are_split_from_their_ports() {
        for (text, expected) in [
            ("10.0.0.1", Some(("10.0.0.1", None))),
            ("db:99", Some(("db", Some(99)))),
            ("fd00::1:99", Some(("fd00::1:99", None))),
            ("[fd00::1]", Some(("fd00::1", None))),
            ("[fe80::1%eth0]:99", Some(("fe80::1%eth0", Some(99)))),
            ("10.0.0.011", None),
            ("srv=db", None),
            ("\"10.0.0.1\",", None),
        ] {
            assert_eq!(host_and_port(text), expected, "{text}");
        }
    }

    #[test]
    fn each_mistake_gets_its_own_advice() {
        use InvalidSeed::{AutoJoin, Command, Empty, Host, List, Numeric, Port, Srv, Template, Url};
        for (seed, expected) in [
            ("", Empty),
            ("exec=echo 10.0.0.1", Command),
            ("exec=a/10.0.0.1", Command),
            ("exec=retry_join#1", Command),
            ("web/exec=retry_join#1", Host),
            ("srv=", Srv),
            ("srv=_a._tcp.example:7946", Srv),
            ("srv=10.0.0.1", Srv),
            ("provider=aws secret_access_key=abc/def", AutoJoin),
            ("region=x provider=aws", AutoJoin),
            ("secret_access_key=abc/def", Host),
            ("http://db:7946", Url),
            ("user:pass/word@db", Url),
            ("{{ GetPrivateIP }}", Template),
            ("$SEED", Template),
            ("a,b", List),
            ("10.0.0.1:1, 10.0.0.2:1", List),
            ("db:0", Port),
            ("10.0.0.1:0", Port),
            ("db:99999", Port),
            ("10.0.0.011", Numeric),
            ("10.0.0.0/24", Numeric),
            ("a..b", Host),
            (":99", Host),
            ("[db%eth0]:99", Host),
        ] {
            assert_eq!(parse(seed), Err(expected), "{seed}");
        }
    }
}
