//! `-check-config`: reports every configuration problem that can be found without serving, joining or writing.

mod files;
mod findings;
mod network;
mod ports;
mod user;

use tidings_agent_config::{AgentConfig, Flags, Settings, StoreConfig, resolve};
use tidings_agent_runtime::log::Syslog;

pub use self::findings::Findings;
use self::user::ServiceUser;
use super::supervisor::PidFile;
use super::{LAST_OUTPUT, report};
use crate::agent::config_services;
use crate::agent::main_loop::Outputs;

/// Bounds the work: the configuration is resolved again after each problem.
const PROBLEMS_MAX: usize = 100;
/// The same for a problem that recurs: a long list loses one entry a round until the wrong one is gone.
const ROUNDS_MAX: usize = 2 * PROBLEMS_MAX;

/// What a check covers. Outside Consul mode, `Start` leaves out the ports and the PID file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// What may change before the start does not count, such as a port in use or a missing certificate.
    Configuration,
    /// Whether the agent could start now.
    Start,
    /// The same in any mode, for `tidings setup`.
    Setup,
}

/// Checks whether an agent with these flags could start or reload now.
pub fn before_setup(flags: &Flags) -> Findings {
    examine(flags, Scope::Setup)
}

/// Prints the problems, and returns the exit status.
pub(super) fn run(flags: &Flags, scope: Scope, outputs: &Outputs) -> u8 {
    let out = &outputs.out;
    let Findings { warnings, problems, further_problems, has_checked_ports, unchecked, .. } =
        examine(flags, scope);
    for warning in &warnings {
        out.warning(warning);
    }
    for (problem, hint) in &problems {
        report(outputs, problem, hint.clone());
    }
    match problems.len() + further_problems {
        0 => out.headline("The configuration is valid"),
        1 => out.headline("Found 1 problem"),
        count => out.headline(&format!("Found {count} problems")),
    }
    if problems.is_empty() {
        out.flush(LAST_OUTPUT);
        unchecked.iter().for_each(|what| outputs.errors.plain(&format!("Not checked: {what}")));
        let ports = if has_checked_ports { "" } else { "whether the ports will be free, and " };
        outputs.errors.plain(&format!("Not checked: {ports}whether the addresses to join respond"));
    }
    u8::from(!problems.is_empty())
}

fn examine(flags: &Flags, scope: Scope) -> Findings {
    let mut found = Findings {
        may_run_elsewhere: scope == Scope::Configuration,
        allows_expired_https: scope == Scope::Setup,
        ..Findings::default()
    };
    let (mut settings, unread) = flags.read_all();
    unread.iter().for_each(|source| found.add_source(source));
    if !flags.has_files() && unread.is_empty() {
        found.warn("Warning: no configuration file was read, so only flags and defaults were checked");
    }
    let Some(mut config) = resolved(&mut settings, &mut found) else { return found };
    // A setting that was skipped has its default now, so a missing address would only be a consequence.
    if found.problems.is_empty() {
        network::check_host_address(&config, &mut found);
    }
    let unloaded = config.clone();
    files::check(&mut config, &mut found);
    if let Err(error) = config.check_core() {
        found.add_setting(&error);
    }
    check_gateway(&config, &mut found);
    let predicts_start = scope == Scope::Setup || scope == Scope::Start && config.registry.consul.is_on;
    match PidFile::check(&settings) {
        Ok(()) => {}
        Err(error) if predicts_start => found.add(&error, error.hint()),
        // A supervisor may create the directory just before it starts the agent.
        Err(error) => found.warn(&format!("Warning: {error}")),
    }
    if let Ok(Some(Err(error))) = settings.log_file_config().map(|file| file.map(|it| it.check())) {
        found.warn(&format!("Warning: cannot write to 'log_file': {error}"));
    }
    for warning in config.shared_key_warnings() {
        found.warn(&format!("Warning: {warning}"));
    }
    check_definitions(&config, &mut found);
    network::check_listeners(&config, &mut found);
    if predicts_start {
        ports::check(&config, &mut found);
    }
    network::check_privileged_ports(&config, &mut found);
    network::check_peers(&settings, &config, &mut found);
    network::check_probes(&config, &mut found);
    if config.syslog.is_some_and(|facility| !Syslog::new(facility).is_listening()) {
        found.warn("Warning: no syslog daemon is listening on /dev/log");
    }
    if let Some(user) = ServiceUser::find(flags, config.registry.data_dir.as_deref()) {
        check_as(&user, flags, unloaded, &mut found);
    }
    found
}

/// Repeats the checks that root always passes as the user that will run the agent, and adds what is new.
fn check_as(user: &ServiceUser, flags: &Flags, mut config: AgentConfig, found: &mut Findings) {
    if let Some(dir) = config.registry.data_dir.take_if(|_| user.gets_data_dir) {
        for path in [&mut config.snapshot, &mut config.keyring_file, &mut config.tags_file] {
            path.take_if(|path| path.starts_with(&dir));
        }
    }
    let checked = user.run_as(|| {
        let mut theirs = Findings {
            may_run_elsewhere: found.may_run_elsewhere,
            allows_expired_https: found.allows_expired_https,
            ..Findings::default()
        };
        let (settings, unread) = flags.read_all();
        unread.iter().for_each(|source| theirs.add_source(source));
        settings.warn_of_files(&mut |warning| theirs.warn(warning));
        files::check(&mut config, &mut theirs);
        network::check_privileged_ports(&config, &mut theirs);
        theirs
    });
    let name = user.name();
    let mut theirs = match checked {
        Ok(theirs) => theirs,
        Err(error) => {
            let why = error.desc();
            return found.warn(&format!("Warning: cannot check the permissions of user '{name}': {why}"));
        }
    };
    theirs.warnings.retain(|warning| !found.warnings.contains(warning));
    theirs.problems.retain(|problem| !found.problems.contains(problem));
    for warning in theirs.warnings {
        found.warn(&format!("{warning} (as user '{name}')"));
    }
    for (problem, _) in theirs.problems {
        if user.is_certain {
            let hint =
                format!("Give user '{name}' access to the file and its directories, with chown or chmod");
            found.add(&format!("As user '{name}', which runs the agent: {problem}"), Some(hint));
        } else {
            found.warn(&format!("Warning: if the agent runs as user '{name}': {problem}"));
        }
    }
}

/// Resolves the configuration without its invalid settings; `None`: one of them cannot be dropped.
fn resolved(settings: &mut Settings, found: &mut Findings) -> Option<AgentConfig> {
    for _ in 0..ROUNDS_MAX {
        let resolved = resolve(settings, &mut |warning| found.warn(warning));
        let error = match resolved.and_then(|config| config.check_node().map(|()| config)) {
            Ok(config) => return Some(config),
            Err(error) => error,
        };
        found.add_setting(&error);
        if found.problems.len() >= PROBLEMS_MAX {
            found.add(&format!("Stopped after the first {PROBLEMS_MAX} problems; there may be more"), None);
            return None;
        }
        if !settings.clear_cause_of(&error) {
            return None;
        }
    }
    found.warn(
        "Warning: validation stopped early, so there may be more problems. Fix the ones listed, then run \
        -check-config again",
    );
    None
}

fn check_definitions(config: &AgentConfig, found: &mut Findings) {
    // The node's record, and the store's announcement.
    let own = 1 + usize::from(config.registry.store.as_ref().is_some_and(StoreConfig::is_on_disk));
    // A check may be about an instance that a client registered in an earlier run.
    let restores =
        config.registry.data_dir.as_ref().is_some_and(|dir| dir.join("registrations.log").exists());
    for problem in
        config_services::problems(&config.core, &config.live.defined, own, |_| restores).take(PROBLEMS_MAX)
    {
        found.add(&problem, None);
    }
    for warning in config.live.defined.warnings().take(PROBLEMS_MAX) {
        found.warn(&format!("Warning: {warning}"));
    }
}

fn check_gateway(config: &AgentConfig, found: &mut Findings) {
    let Some(gateway) = &config.registry.wan.gateway else { return };
    if let Err(error) = gateway.core(&config.core, &config.registry.datacenter).validate() {
        found.add(
            &format!(
                "The gateway cannot join the WAN pool, where it is named NODE_NAME.DATACENTER: \
            {error}"
            ),
            None,
        );
    }
}
