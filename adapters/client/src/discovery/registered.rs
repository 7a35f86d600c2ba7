//! A registration that is renewed in the background.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::discovery::{self as machine, Outcome, Registrar, RegistrationRequest};
use tokio::sync::watch;
use tokio::time::sleep_until;

use super::clock::{Clock, seed};
use super::error::Error;
use super::health::HealthServer;
use super::host;
use super::instance::{Instance, Registration};
use super::store::{Lease, Store};
use super::timed;

/// The status of a registration, as far as this process knows.
#[derive(Clone, Debug)]
pub enum RegistrationStatus {
    /// The store has not accepted it yet.
    Starting,
    /// The store has it.
    Up,
    /// The last request failed, or health probes have stopped. The store still has it, unless the store lost its data or
    /// another program [replaced](Error::Replaced) it.
    Doubtful(Arc<Error>),
    /// No request has succeeded for a full TTL, so it has expired. It is registered again as soon as possible.
    Gone(Arc<Error>),
}

#[doc(hidden)]
pub use self::RegistrationStatus as Link;

/// Keeps a service registered: sends heartbeats, and registers it again if the store loses it.
///
/// Dropping it deregisters the service in the background. An exiting process does not wait for that, so call
/// [`leave`](Self::leave); otherwise the service expires after its TTL.
#[must_use = "dropping this handle deregisters the service"]
pub struct ServiceHandle {
    desired: watch::Sender<DesiredState>,
    link: watch::Receiver<RegistrationStatus>,
    progress: watch::Receiver<Progress>,
    store: Arc<dyn Store>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ServiceHandle`")]
pub type Registered = ServiceHandle;

struct DesiredState {
    instance: Arc<Instance>,
    is_leaving: bool,
}

#[derive(Clone, Debug, Default)]
struct Progress {
    /// The detected host, if the program gave none.
    host: String,
    /// The first success; until then the last refusal.
    accepted: Option<Result<(), Error>>,
    /// The result of deregistration.
    withdrawn: Option<Result<(), Error>>,
}

impl ServiceHandle {
    pub(super) fn start(
        store: Arc<dyn Store>,
        instance: Instance,
        ttl: Duration,
        health: Option<HealthServer>,
    ) -> ServiceHandle {
        let (desired, desired_rx) =
            watch::channel(DesiredState { instance: Arc::new(instance), is_leaving: false });
        let (link_tx, link) = watch::channel(RegistrationStatus::Starting);
        let (progress_tx, progress) = watch::channel(Progress::default());
        let clock = Clock::start();
        let task = Task {
            store: store.clone(),
            clock,
            registrar: Registrar::new(ttl, seed(), clock.now()),
            ttl,
            lease: None,
            error: Arc::new(Error::Gone),
            health,
            link: link_tx,
            progress: progress_tx,
        };
        tokio::spawn(task.run(desired_rx));
        ServiceHandle { desired, link, progress, store }
    }

    /// Waits until the store has accepted the registration.
    ///
    /// # Errors
    /// The store refuses it. It is retried every 30 s.
    pub async fn accepted(&self) -> Result<(), Error> {
        let mut progress = self.progress.clone();
        let answered = progress.wait_for(|progress| progress.accepted.is_some()).await;
        answered.map_err(|_| Error::Gone)?.accepted.clone().unwrap_or(Ok(()))
    }

    /// The instance as clients see it, or will. A host that must be detected is empty until then.
    #[must_use]
    pub fn instance(&self) -> Arc<Instance> {
        located(&self.desired.borrow(), &self.progress.borrow())
    }

    pub(super) fn downgrade(&self) -> WeakRegistration {
        WeakRegistration { desired_rx: self.desired.subscribe(), progress: self.progress.clone() }
    }

    /// Updates the registration. ID, TTL and health check stay the same. Clients see one change.
    ///
    /// # Errors
    /// The registration is invalid, or names another service. Nothing has changed.
    pub fn replace(&self, mut service: Registration) -> Result<(), Error> {
        let (old, new) = (self.desired.borrow().instance.clone(), &mut service.instance);
        if new.service != old.service {
            let (new, old) = (&new.service, &old.service);
            return Err(Error::Invalid(format!(
                "cannot change the service name from {old:?} to {new:?}: register {new:?} separately"
            )));
        }
        new.id.clone_from(&old.id);
        new.registration = old.registration;
        if new.host.is_empty() {
            new.host.clone_from(&old.host);
        }
        service.check()?;
        self.store.check(&service.instance)?;
        self.desired.send_if_modified(|desired| {
            let is_new = *desired.instance != service.instance;
            desired.instance = Arc::new(service.instance);
            is_new
        });
        Ok(())
    }

    /// The status, to read or to wait for. A slow reader blocks nothing.
    #[must_use]
    pub fn link(&self) -> watch::Receiver<RegistrationStatus> {
        self.link.clone()
    }

    /// Deregisters the service, and waits until the store has removed it.
    ///
    /// # Errors
    /// The store did not confirm before the TTL ended, at which point the service expires.
    pub async fn leave(self) -> Result<(), Error> {
        self.desired.send_modify(|desired| desired.is_leaving = true);
        let mut progress = self.progress.clone();
        let withdrawn = progress.wait_for(|progress| progress.withdrawn.is_some()).await;
        withdrawn.map_err(|_| Error::Gone)?.withdrawn.clone().unwrap_or(Ok(()))
    }
}

impl fmt::Debug for ServiceHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (instance, link) = (self.instance(), self.link.borrow().clone());
        f.debug_struct("Registered").field("instance", &instance).field("link", &link).finish_non_exhaustive()
    }
}

/// Observes a registration without keeping it alive.
pub(super) struct WeakRegistration {
    desired_rx: watch::Receiver<DesiredState>,
    progress: watch::Receiver<Progress>,
}

impl WeakRegistration {
    /// `None`: it was withdrawn.
    pub(super) fn instance(&self) -> Option<Arc<Instance>> {
        let is_kept = self.desired_rx.has_changed().is_ok() && !self.desired_rx.borrow().is_leaving;
        is_kept.then(|| located(&self.desired_rx.borrow(), &self.progress.borrow()))
    }
}

/// The instance with the host that was found, if the program gave none.
fn located(desired: &DesiredState, progress: &Progress) -> Arc<Instance> {
    let mut instance = desired.instance.clone();
    if instance.host.is_empty() {
        Arc::make_mut(&mut instance).host.clone_from(&progress.host);
    }
    instance
}

struct Task {
    store: Arc<dyn Store>,
    clock: Clock,
    registrar: Registrar,
    ttl: Duration,
    lease: Option<Lease>,
    /// The error of the last failed request.
    error: Arc<Error>,
    health: Option<HealthServer>,
    link: watch::Sender<RegistrationStatus>,
    progress: watch::Sender<Progress>,
}

impl Task {
    async fn run(mut self, mut desired_rx: watch::Receiver<DesiredState>) {
        let mut is_leaving = false;
        let mut last = Ok(());
        while !self.registrar.is_over() {
            if let Some(request) = self.registrar.poll_request(self.clock.now()) {
                let instance = desired_rx.borrow().instance.clone();
                last = self.send(request, &instance).await;
                let outcome = last.as_ref().map_or_else(Error::outcome, |()| Outcome::Done);
                self.registrar.handle_outcome(self.clock.now(), outcome);
                self.publish(&last);
                continue;
            }
            let next = self.registrar.poll_timeout().map(|time| self.clock.instant(time));
            let timer = async {
                match next {
                    Some(next) => sleep_until(next).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = desired_rx.changed(), if !is_leaving => {
                    is_leaving = changed.is_err() || desired_rx.borrow().is_leaving;
                    let now = self.clock.now();
                    if is_leaving { self.registrar.leave(now) } else { self.registrar.replace(now) }
                }
                () = timer => self.publish(&Ok(())),
            }
        }
        let withdrawn = match last {
            Err(Error::Gone | Error::Replaced) => Ok(()),
            last => last,
        };
        self.progress.send_modify(|progress| progress.withdrawn = Some(withdrawn));
    }

    async fn send(&mut self, request: RegistrationRequest, instance: &Instance) -> Result<(), Error> {
        let (store, lease) = (self.store.clone(), self.lease.clone());
        let time_limit = self.registrar.patience();
        let response = async {
            match (request, &lease) {
                (RegistrationRequest::Put, _) => {
                    // A program that has registered with the same ID meanwhile keeps it.
                    if let Some(lease) = &lease
                        && let Err(error) = store.keep(lease).await
                        && error != Error::Gone
                    {
                        return Err(error);
                    }
                    let instance = self.located(instance).await;
                    self.lease = Some(store.put(&instance, self.ttl).await?);
                    Ok(())
                }
                (RegistrationRequest::Keep, Some(lease)) => store.keep(lease).await,
                (RegistrationRequest::Remove, Some(lease)) => store.remove(lease).await,
                (_, None) => Err(Error::Gone),
            }
        };
        let outcome = timed(time_limit, response).await;
        if outcome == Err(Error::Gone) {
            self.lease = None;
        }
        outcome
    }

    /// Fills in host and health URL from the current address of this machine.
    async fn located(&self, instance: &Instance) -> Instance {
        let mut instance = instance.clone();
        let is_agent = self.store.is_agent();
        if instance.host.is_empty() && !is_agent {
            let own = host::towards(self.store.address(), true).await;
            instance.host = own.map(|ip| ip.to_string()).unwrap_or_default();
            self.progress.send_modify(|progress| progress.host.clone_from(&instance.host));
        }
        if let Some(server) = self.health.as_ref().filter(|_| is_agent) {
            instance.health_url = Some(server.url(host::towards(self.store.address(), false).await));
        }
        instance
    }

    /// Publishes the status after a response or a timer.
    fn publish(&mut self, last: &Result<(), Error>) {
        if let Err(error) = last {
            self.error = Arc::new(error.clone());
        }
        let link = match self.registrar.link(self.clock.now()) {
            machine::RegistrationStatus::Starting => RegistrationStatus::Starting,
            machine::RegistrationStatus::Up => match self.probes_overdue() {
                Some(error) => RegistrationStatus::Doubtful(Arc::new(error)),
                None => RegistrationStatus::Up,
            },
            machine::RegistrationStatus::Doubtful => RegistrationStatus::Doubtful(self.error.clone()),
            machine::RegistrationStatus::Gone => RegistrationStatus::Gone(self.error.clone()),
        };
        let was_accepted = matches!(link, RegistrationStatus::Up);
        self.link.send_if_modified(|old| {
            let is_new = std::mem::discriminant(old) != std::mem::discriminant(&link);
            *old = link;
            is_new
        });
        let refusal = Some(&*self.error).filter(|error| error.is_final() && last.is_err());
        self.progress.send_if_modified(|progress| {
            let is_new = !matches!(progress.accepted, Some(Ok(()))) && (was_accepted || refusal.is_some());
            if is_new {
                progress.accepted = Some(refusal.map_or(Ok(()), |error| Err(error.clone())));
            }
            is_new
        });
    }

    /// An error if the agent has sent no health probe for three intervals.
    fn probes_overdue(&self) -> Option<Error> {
        let server = self.health.as_ref().filter(|_| self.store.is_agent())?;
        let silence = server.since_last_probe();
        (silence > self.ttl).then(|| {
            let reason = format!("it has not probed the health endpoint for {} s", silence.as_secs());
            Error::unreachable("the agent", reason)
        })
    }
}
