//! `register -keep`: registers a service for as long as its command runs.

use std::convert::Infallible;
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::Signal;
use tidings_agent_command::signals::{self, Signals};
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::discovery::{Discovery, Error, Registration, RegistrationStatus, ServiceHandle};
use tokio::sync::watch;
use tokio::time::timeout;

use super::discovery::unavailability;
use crate::cli::locks::child::{self, Child};

/// Time-out for deregistering while the store is unavailable.
const DEREGISTER_TIMEOUT: Duration = Duration::from_secs(5);

/// Registers a service, runs its command, deregisters, and returns the command's exit status.
///
/// If the store refuses the service, the command does not start. If the store is unavailable, the service is registered
/// later, so both can start in any order.
pub(crate) async fn run(
    discovery: &Discovery,
    service: Registration,
    name: &str,
    command: &[OsString],
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut signals = Signals::all()?;
    let registered = discovery.register(service)?;
    let is_known = tokio::select! {
        accepted = registered.accepted() => accepted.map(|()| true)?,
        signal = signals.end() => {
            deregister(registered, name, terminal).await;
            return Ok(signals::status(signal as i32));
        }
        why = unavailability(discovery, name) => {
            terminal.warn(format_args!(
                "{why}; '{}' will be registered when the store is available",
                EscapedText(name)
            ));
            false
        }
    };
    let mut child = match Child::exec(command, &[], terminal) {
        Ok(child) => child,
        Err(status) => {
            deregister(registered, name, terminal).await;
            return Ok(status);
        }
    };
    let early = tokio::select! {
        ended = run_until(&mut child, &mut signals, is_terminating) => ended,
        never = report_status(&registered, name, is_known, terminal) => match never {},
    };
    // Deregister at once, so that the command gets no new requests while it drains.
    let end = async {
        match early {
            Some(status) => Some(status),
            None => run_until(&mut child, &mut signals, |_| false).await,
        }
    };
    let (status, ()) = tokio::join!(end, deregister(registered, name, terminal));
    Ok(status.unwrap_or(1))
}

/// Whether a program exits on this signal. SIGHUP often means reload.
fn is_terminating(signal: Signal) -> bool {
    matches!(signal, Signal::SIGINT | Signal::SIGTERM | Signal::SIGQUIT)
}

/// Forwards signals until the command exits, and returns its status. `None`: a signal matched `is_last`.
async fn run_until(child: &mut Child, signals: &mut Signals, is_last: fn(Signal) -> bool) -> Option<u8> {
    loop {
        tokio::select! {
            ended = child.wait() => return Some(child::status(&ended)),
            signal = signals.wait() => {
                child.pass(signal);
                if is_last(signal) {
                    return None;
                }
            }
        }
    }
}

/// Warns when the registration is lost, and when it is restored.
async fn report_status(
    registered: &ServiceHandle,
    name: &str,
    mut is_known: bool,
    terminal: &mut Terminal<'_>,
) -> Infallible {
    let (name, mut link) = (EscapedText(name), registered.link());
    let mut lost = None;
    if !is_known && let Err(error) = registered.accepted().await {
        lost = Some(Arc::new(error));
    }
    loop {
        match lost.take().as_deref() {
            None => {}
            Some(Error::Replaced) => terminal.warn(format_args!(
                "another process registered '{name}' with the same ID; this instance will be registered again when \
                 that process exits"
            )),
            Some(error) => {
                let error = error.to_string();
                terminal
                    .warn(format_args!("'{name}' is not registered: {}; retrying", EscapedText(&error)));
            }
        }
        if !is_known {
            state(&mut link, |link| matches!(link, RegistrationStatus::Up)).await;
            terminal.warn(format_args!("'{name}' is now registered"));
        }
        let is_lost = |link: &RegistrationStatus| match link {
            RegistrationStatus::Gone(_) => true,
            RegistrationStatus::Doubtful(error) => **error == Error::Replaced,
            _ => false,
        };
        if let RegistrationStatus::Gone(error) | RegistrationStatus::Doubtful(error) =
            state(&mut link, is_lost).await
        {
            (is_known, lost) = (false, Some(error));
        }
    }
}

/// Waits until the registration's status matches.
async fn state(
    link: &mut watch::Receiver<RegistrationStatus>,
    is_match: fn(&RegistrationStatus) -> bool,
) -> RegistrationStatus {
    match link.wait_for(is_match).await {
        Ok(state) => state.clone(),
        // The service is being deregistered; its status is final.
        Err(_) => std::future::pending().await,
    }
}

async fn deregister(registered: ServiceHandle, name: &str, terminal: &mut Terminal<'_>) {
    let was_known = !matches!(*registered.link().borrow(), RegistrationStatus::Starting);
    let is_withdrawn = matches!(timeout(DEREGISTER_TIMEOUT, registered.leave()).await, Ok(Ok(())));
    if was_known && !is_withdrawn {
        let name = EscapedText(name);
        terminal.warn(format_args!("could not deregister '{name}'; it will be removed when its TTL expires"));
    }
}

#[cfg(test)]
mod tests {
    use tidings_client::discovery::store::memory::Memory;
    use tokio::time::sleep;

    use super::*;

    /// Longer than a busy machine stalls.
    const TTL: Duration = Duration::from_secs(3);

    /// Registers a script in an in-memory store. Returns the status and stderr.
    async fn keep(store: &Memory, port: u16, script: &str) -> (Result<u8, Failure>, String) {
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let mut terminal = Terminal { stdout: &mut stdout, stderr: &mut stderr, env: &|_| None };
        let service = Registration::new("web", port).id("web-1").host("web-1").ttl(TTL);
        let command = ["sh", "-c", script].map(OsString::from);
        let discovery = Discovery::with_store(store.clone());
        let status = run(&discovery, service, "web", &command, &mut terminal).await;
        (status, String::from_utf8(stderr).unwrap())
    }

    #[tokio::test]
    async fn a_service_is_known_while_its_command_runs() {
        let store = Memory::new();
        let mut seen = Discovery::with_store(store.clone()).watch("web");
        let look = async { seen.wait_for_instances(1, Duration::from_secs(60)).await.map(|_| ()) };
        let ((status, output), found) = tokio::join!(keep(&store, 80, "sleep 0.5; exit 7"), look);
        assert!(
            matches!(status, Ok(7)) && output.is_empty() && found.is_ok(),
            "{status:?} {output} {found:?}"
        );
        assert!(Discovery::with_store(store).list("web").await.unwrap().available().is_empty());
    }

    #[tokio::test]
    async fn the_store_may_start_late_and_have_outages() {
        let (store, dir) = (Memory::new(), tempfile::tempdir().unwrap());
        let up = dir.path().join("up");
        store.cut();
        let trouble = async {
            while !up.exists() {
                sleep(Duration::from_millis(10)).await;
            }
            store.heal();
            let mut seen = Discovery::with_store(store.clone()).watch("web");
            let wait = Duration::from_secs(60);
            seen.wait_for_instances(1, wait).await.unwrap();
            store.cut();
            sleep(2 * TTL).await;
            store.forget();
            store.heal();
            let discovery = Discovery::with_store(store.clone());
            while discovery.list("web").await.unwrap().available().is_empty() {
                sleep(Duration::from_millis(10)).await;
            }
            sleep(Duration::from_millis(500)).await;
            std::fs::remove_file(&up).unwrap();
        };
        let script = format!("touch {0}; while [ -e {0} ]; do sleep 0.02; done", up.display());
        let ((status, output), ()) = tokio::join!(keep(&store, 80, &script), trouble);
        assert!(matches!(status, Ok(0)), "{status:?}");
        let starts = ["", "'web' is now registered", "'web' is not registered: ", "'web' is now registered"];
        let lines: Vec<&str> = output.lines().map(|line| line.strip_prefix("Warning: ").unwrap()).collect();
        assert!(
            lines.len() == 4 && lines.iter().zip(starts).all(|(line, start)| line.starts_with(start)),
            "{output}"
        );
        assert!(lines[0].ends_with("; 'web' will be registered when the store is available"), "{output}");
    }

    #[tokio::test]
    async fn of_two_commands_with_one_id_the_newer_one_is_the_instance() {
        let (store, dir) = (Memory::new(), tempfile::tempdir().unwrap());
        let script = |name: &str| {
            format!("cd {}; touch {name}; while [ -e {name} ]; do sleep 0.02; done", dir.path().display())
        };
        let (old_script, new_script) = (script("old"), script("new"));
        let is_up = async |name: &str| {
            while !dir.path().join(name).exists() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        let port = async || {
            Discovery::with_store(store.clone())
                .list("web")
                .await
                .unwrap()
                .available()
                .first()
                .map(|it| it.port)
        };
        let trouble = async {
            is_up("old").await;
            let new = async {
                is_up("new").await;
                // Long enough for the old one to notice.
                sleep(TTL).await;
                assert_eq!(port().await, Some(81));
                std::fs::remove_file(dir.path().join("old")).unwrap();
                sleep(TTL).await;
                assert_eq!(port().await, Some(81), "exiting does not remove it");
                std::fs::remove_file(dir.path().join("new")).unwrap();
            };
            tokio::join!(keep(&store, 81, &new_script), new).0
        };
        let (old, new) = tokio::join!(keep(&store, 80, &old_script), trouble);
        let output = "Warning: another process registered 'web' with the same ID; this instance will be registered \
                      again when that process exits\n";
        assert!(matches!(old.0, Ok(0)) && old.1 == output, "{old:?}");
        assert!(matches!(new.0, Ok(0)) && new.1.is_empty(), "{new:?}");
    }

    #[tokio::test]
    async fn a_refused_service_never_starts() {
        let (store, dir) = (Memory::new(), tempfile::tempdir().unwrap());
        store.refuse("no such user");
        let (status, _) = keep(&store, 80, &format!("touch {}/up", dir.path().display())).await;
        assert!(matches!(&status, Err(Failure::Line(why)) if why.contains("no such user")), "{status:?}");
        assert!(!dir.path().join("up").exists());
        store.heal();
        let (status, output) = keep(&store, 80, "exec /no/such/program").await;
        assert!(matches!(status, Ok(127)), "{status:?} {output}");
    }
}
