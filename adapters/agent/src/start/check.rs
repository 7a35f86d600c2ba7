//! `-check-config`: reports every configuration problem that can be found without binding, sending or writing.

use std::fmt::Display;
use std::fs;
use std::io;
use std::net::ToSocketAddrs as _;
use std::path::Path;

use nix::unistd::{AccessFlags, access};
use tidings_client::socket_path;
use tidings_core::Restored;
use tidings_core::registry::log::{self, Defect};

use super::{DataError, Interface, StartError, report};
use crate::config::{AgentConfig, ConfigError, Flags, Settings, StoreConfig, resolve};
use crate::consul;
use crate::daemon::config_services;
use crate::daemon::main_loop::Outputs;
use crate::errors::{FileError, reason};
use crate::listen;
use crate::log::Syslog;
use crate::persist::snapshot::is_foreign;

/// Bounds the work: the configuration is resolved again after each problem.
const PROBLEMS_MAX: usize = 100;
/// The same for a problem that recurs: a long list loses one entry a round until the wrong one is gone.
const ROUNDS_MAX: usize = 2 * PROBLEMS_MAX;

/// Prints the problems, and returns the exit status.
pub(super) fn run(flags: &Flags, outputs: &Outputs) -> u8 {
    let out = &outputs.out;
    let Findings { warnings, problems } = examine(flags);
    for warning in &warnings {
        out.headline(warning);
    }
    for (problem, hint) in &problems {
        report(outputs, problem, hint.clone());
    }
    match problems.len() {
        0 => out.headline("The configuration is valid"),
        1 => out.headline("1 problem was found"),
        count => out.headline(&format!("{count} problems were found")),
    }
    u8::from(!problems.is_empty())
}

/// Warnings and problems, without duplicates.
#[derive(Debug, Default)]
struct Findings {
    /// These do not prevent a start.
    warnings: Vec<String>,
    /// Errors that would prevent a start or lose data, each with its hint.
    problems: Vec<(String, Option<String>)>,
}

impl Findings {
    fn warn(&mut self, warning: &str) {
        if !self.warnings.iter().any(|it| it == warning) {
            self.warnings.push(warning.to_owned());
        }
    }

    fn add(&mut self, problem: &dyn Display, hint: Option<String>) {
        let problem = problem.to_string();
        if !self.problems.iter().any(|(it, _)| *it == problem) {
            self.problems.push((problem, hint));
        }
    }

    fn add_setting(&mut self, error: &ConfigError) {
        self.add(error, error.hint());
    }
}

fn examine(flags: &Flags) -> Findings {
    let mut found = Findings::default();
    let (settings, unread) = flags.read_all();
    unread.iter().for_each(|error| found.add_setting(error));
    if let Some(mut config) = resolved(settings, &mut found) {
        config.check_files().iter().for_each(|error| found.add_setting(error));
        if let Err(error) = config.check_core() {
            found.add_setting(&error);
        }
        check_definitions(&config, &mut found);
        check_snapshot(&config, &mut found);
        check_data(&config, &mut found);
        check_served(&config, &mut found);
        check_others(&config, &mut found);
    }
    found
}

/// Resolves the configuration without its invalid settings; `None`: one of them cannot be dropped.
fn resolved(mut settings: Settings, found: &mut Findings) -> Option<AgentConfig> {
    for _ in 0..ROUNDS_MAX {
        let resolved = resolve(&settings, &mut |warning| found.warn(warning));
        let error = match resolved.and_then(|config| config.check_node().map(|()| config)) {
            Ok(config) => return Some(config),
            Err(error) => error,
        };
        found.add_setting(&error);
        if found.problems.len() >= PROBLEMS_MAX {
            found.add(&format!("These are the first {PROBLEMS_MAX} problems; there may be more"), None);
            return None;
        }
        if !settings.clear_cause_of(&error) {
            return None;
        }
    }
    found.warn("Warning: the check ended early; run it again when these problems are fixed");
    None
}

fn check_definitions(config: &AgentConfig, found: &mut Findings) {
    // The node's record, and the store's announcement.
    let own = 1 + usize::from(config.registry.store == Some(StoreConfig::Disk));
    // A check may be about an instance that a client registered in an earlier run.
    let restores =
        config.registry.data_dir.as_ref().is_some_and(|dir| dir.join("registrations.log").exists());
    for problem in
        config_services::problems(&config.core, &config.live.defined, own, |_| restores).take(PROBLEMS_MAX)
    {
        found.add(&problem, None);
    }
}

fn check_snapshot(config: &AgentConfig, found: &mut Findings) {
    let Some(path) = &config.snapshot else { return };
    match fs::read(path) {
        Ok(bytes) => {
            let restored = Restored::read(&bytes, config.core.rejoin_after_leave, config.core.members.max);
            if is_foreign(&bytes, &restored) {
                found.add(&DataError::NoSnapshot(path.clone()), None);
            } else if restored.ignored > 0 {
                let ignored = restored.ignored;
                found.add(&format!("{}: it is damaged: {ignored} lines are invalid", path.display()), None);
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return found.add(&FileError::new("open", path, error), None),
    }
    check_writable(path, found);
}

fn check_data(config: &AgentConfig, found: &mut Findings) {
    let Some(dir) = &config.registry.data_dir else { return };
    // Missing parents are created with it.
    let there = dir.ancestors().find(|it| it.exists());
    check_writable(there.unwrap_or(Path::new(".")), found);
    let path = dir.join("registrations.log");
    let Ok(bytes) = fs::read(&path) else { return };
    if let Some(fault) = log::replay(&bytes).fault().filter(|fault| fault.defect != Defect::Torn) {
        found.add(&format!("{}: {fault}", path.display()), None);
    }
}

/// Checks that a path can be written or created.
fn check_writable(path: &Path, found: &mut Findings) {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let there = if path.exists() { path } else { parent };
    if let Err(error) = access(there, AccessFlags::W_OK) {
        found.add(&FileError::new("write", path, error.into()), None);
    }
}

/// Checks the servers, but not that their ports are free: the agent being replaced may still hold them.
fn check_served(config: &AgentConfig, found: &mut Findings) {
    let rpc = config.rpc_addr.as_str();
    if let Some(path) = socket_path(rpc) {
        check_writable(path, found);
    } else if !listen::is_off(rpc)
        && let Err(error) = listen::look_up(rpc)
    {
        found.add(&StartError::listen(Interface::Rpc)(error), None);
    }
    let http = config.registry.http.as_ref();
    if let Some(path) = http.and_then(|http| http.rules.socket()) {
        check_writable(path, found);
    }
    if let Some(Err(error)) = http.map(consul::load_certificates) {
        found.add(&error, None);
    }
    if let Some(facility) = config.syslog
        && !Syslog::new(facility).is_listening()
    {
        found.warn("Warning: no system log listens at /dev/log yet");
    }
}

/// Resolves remote host names. Those that are retried only cause warnings.
fn check_others(config: &AgentConfig, found: &mut Findings) {
    let port = config.bind.port();
    for member in &config.start_join {
        if let Err(problem) = look_up(member, port) {
            found.add(&format!("Failed to join {member}: {problem}"), None);
        }
    }
    for member in &config.retry_join {
        if let Err(problem) = look_up(member, port) {
            found.warn(&format!("Warning: '{member}' of retry_join cannot be found yet: {problem}"));
        }
    }
    for (key, addr) in [("statsd_addr", &config.statsd), ("statsite_addr", &config.statsite)] {
        if let Some(addr) = addr
            && let Err(error) = addr.to_socket_addrs()
        {
            found.warn(&format!("Warning: '{addr}' of {key} cannot be found yet: {}", reason(&error)));
        }
    }
}

/// Looks up a member given as `host`, `host:port` or `name/host:port`.
fn look_up(member: &str, port: u16) -> Result<(), String> {
    let host = member.rsplit_once('/').map_or(member, |(_, host)| host);
    crate::config::resolve_with_port(host, port).map(drop)
}
