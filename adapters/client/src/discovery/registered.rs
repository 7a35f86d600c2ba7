//! A registration that is renewed in the background.

use std::fmt;
use std::sync::Arc;

use tidings_core::Time;
use tidings_core::discovery::{self as machine, Outcome, Registrar, RegistrationRequest};
use tokio::sync::watch;
use tokio::time::sleep_until;

use super::clock::{Clock, seed};
use super::disconnect::OnDisconnect;
use super::error::Error;
use super::health::HealthServer;
use super::host;
use super::instance::{Instance, Registration};
use super::latest;
use super::store::{Lease, Store};
use super::timed;
use super::timing::Timing;

/// Whether a service instance is registered with the discovery backend (such as a Tidings agent or etcd), as far as
/// this process knows.
#[derive(Clone, Debug)]
pub enum RegistrationStatus {
    /// The discovery backend has not accepted the registration yet.
    Starting,
    /// The instance is registered in the discovery backend.
    Up,
    /// The registration has not expired yet, but is at risk. Either the last heartbeat or update failed, or the Tidings
    /// or Consul agent stopped probing the instance's health endpoint. The error gives the cause.
    ///
    /// Clients can usually still find the instance. They cannot if the discovery backend lost its data, or if another
    /// program [registered the same ID](Error::Replaced).
    Doubtful(Arc<Error>),
    /// The registration has expired, because no heartbeat or update succeeded for a full [TTL](Registration::ttl). The
    /// library keeps trying to register the instance again.
    Gone(Arc<Error>),
}

#[doc(hidden)]
pub use self::RegistrationStatus as Link;

/// A handle that keeps a service instance registered with a discovery backend, such as a Tidings agent or etcd. A
/// background task sends heartbeats, and registers the instance again if the registration is lost.
///
/// Dropping the handle deregisters the instance in the background. Call [`leave`](Self::leave) before your process
/// exits, or the instance may stay registered until its [TTL](Registration::ttl) expires.
#[must_use = "dropping this handle deregisters the service"]
pub struct ServiceHandle {
    desired: latest::Sender<DesiredState>,
    link: latest::Receiver<RegistrationStatus>,
    progress: latest::Receiver<Progress>,
    store: Arc<dyn Store>,
    timing: Timing,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ServiceHandle`")]
pub type Registered = ServiceHandle;

#[derive(Clone)]
struct DesiredState {
    instance: Arc<Instance>,
    on_disconnect: Option<OnDisconnect>,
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
        service: Registration,
        health: Option<HealthServer>,
    ) -> ServiceHandle {
        let Registration { instance, timing, on_disconnect, .. } = service;
        let (desired, desired_rx) =
            latest::channel(DesiredState { instance: Arc::new(instance), on_disconnect, is_leaving: false });
        let (link_tx, link) = latest::channel(RegistrationStatus::Starting);
        let (progress_tx, progress) = latest::channel(Progress::default());
        let clock = Clock::start();
        let task = Task {
            store: store.clone(),
            clock,
            registrar: Registrar::new(timing.effective_ttl(), seed(&*store), clock.now()),
            timing,
            lease: None,
            stored: None,
            heartbeat_at: None,
            error: Arc::new(Error::Gone),
            health,
            link: link_tx,
            progress: progress_tx,
        };
        tokio::spawn(task.run(desired_rx));
        ServiceHandle { desired, link, progress, store, timing }
    }

    /// Waits until the discovery backend has accepted the registration.
    ///
    /// # Errors
    /// Fails if the backend rejects the registration. The library still retries every 30 s in the background.
    pub async fn accepted(&self) -> Result<(), Error> {
        let mut progress = self.progress.clone();
        let answered = progress.wait_for(|progress| progress.accepted.is_some()).await;
        answered.map_err(|_| Error::Gone)?.accepted.unwrap_or(Ok(()))
    }

    /// Returns the instance that this handle registers.
    ///
    /// If you did not call [`Registration::host`], the returned `host` field is empty until the library has detected
    /// this machine's IP address. If the discovery backend is a Tidings or Consul agent, the returned field stays
    /// empty, because the address is filled in only in the agent's copy of the instance. Clients see that copy.
    #[must_use]
    pub fn instance(&self) -> Arc<Instance> {
        located(&self.desired.borrow(), &self.progress.borrow())
    }

    pub(super) fn downgrade(&self) -> WeakRegistration {
        WeakRegistration { desired_rx: self.desired.subscribe(), progress: self.progress.clone() }
    }

    /// Replaces the instance's host, port, attributes, tags and weights with those of `service`, in one update.
    ///
    /// The ID, TTL and health check do not change. The host and the [`on_disconnect`](Registration::on_disconnect)
    /// callback change only if `service` sets them.
    ///
    /// # Errors
    /// Fails if `service` is invalid, has a different service name, or sets a different check interval or
    /// deregistration timeout. The existing registration is then unchanged.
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
        self.timing.check_unchanged(&service.timing)?;
        self.store.check(&service.instance)?;
        self.desired.send_if_modified(|desired| {
            let is_new = *desired.instance != service.instance;
            desired.instance = Arc::new(service.instance);
            desired.on_disconnect = service.on_disconnect.or(desired.on_disconnect.take());
            is_new
        });
        Ok(())
    }

    /// Returns a receiver for reading the registration's status or waiting for it to change. Reading slowly does not
    /// delay heartbeats.
    #[must_use]
    pub fn link(&self) -> watch::Receiver<RegistrationStatus> {
        self.link.to_watch()
    }

    /// Deregisters the service, and waits until the discovery backend has removed it.
    ///
    /// If the backend never [confirmed](Self::accepted) the registration, this method sends no request. The instance
    /// may be registered anyway if only the confirmation was lost. In that case, the instance stays until its
    /// [TTL](Registration::ttl) expires.
    ///
    /// # Errors
    /// Fails if the backend does not confirm the removal within the TTL. The registration then expires by itself.
    pub async fn leave(self) -> Result<(), Error> {
        self.desired.send_modify(|desired| desired.is_leaving = true);
        let mut progress = self.progress.clone();
        let withdrawn = progress.wait_for(|progress| progress.withdrawn.is_some()).await;
        withdrawn.map_err(|_| Error::Gone)?.withdrawn.unwrap_or(Ok(()))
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
    desired_rx: latest::Receiver<DesiredState>,
    progress: latest::Receiver<Progress>,
}

impl WeakRegistration {
    /// `None`: it was withdrawn.
    pub(super) fn instance(&self) -> Option<Arc<Instance>> {
        is_wanted(&self.desired_rx).then(|| located(&self.desired_rx.borrow(), &self.progress.borrow()))
    }
}

/// Whether the program still holds the handle and has not deregistered.
fn is_wanted(desired_rx: &latest::Receiver<DesiredState>) -> bool {
    !desired_rx.is_closed() && !desired_rx.borrow().is_leaving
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
    timing: Timing,
    lease: Option<Lease>,
    /// The instance that the store is known to have on the lease.
    stored: Option<Arc<Instance>>,
    /// When the check interval calls for a heartbeat, if that is before the registrar would send one.
    heartbeat_at: Option<Time>,
    /// The error of the last request. If that request succeeded, the registration can only have expired.
    error: Arc<Error>,
    health: Option<HealthServer>,
    link: latest::Sender<RegistrationStatus>,
    progress: latest::Sender<Progress>,
}

impl Task {
    async fn run(mut self, mut desired_rx: latest::Receiver<DesiredState>) {
        let mut is_leaving = false;
        let (mut last, mut has_sent_removal) = (Ok(()), false);
        while !self.registrar.is_over() {
            if let Some(request) = self.registrar.poll_request(self.clock.now()) {
                let instance = desired_rx.borrow().instance.clone();
                has_sent_removal |= request == RegistrationRequest::Remove;
                last = self.perform(request, &instance).await;
                self.publish(&last, &desired_rx);
                continue;
            }
            let next = self.registrar.poll_timeout().into_iter().chain(self.heartbeat_at).min();
            let next = next.map(|time| self.clock.instant(time));
            let timer = async {
                match next {
                    Some(next) => sleep_until(next).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                changed = desired_rx.changed(), if !is_leaving => {
                    is_leaving = changed.is_err() || desired_rx.borrow().is_leaving;
                    let now = self.clock.now();
                    if is_leaving { self.registrar.leave(now) } else { self.registrar.replace(now) }
                }
                () = timer => {
                    let now = self.clock.now();
                    // The registrar responds with a write, which `perform` reduces to a heartbeat.
                    if self.heartbeat_at.take_if(|at| *at <= now).is_some() {
                        self.registrar.replace(now);
                    }
                    self.publish(&Ok(()), &desired_rx);
                }
            }
        }
        // The registrar considers the record expired, but a ZooKeeper node lasts as long as its session. At an agent,
        // the check has failed by now, and a removal would first make it pass again.
        if self.lease.is_some() && !has_sent_removal && !self.store.is_agent() {
            let instance = desired_rx.borrow().instance.clone();
            last = self.send(RegistrationRequest::Remove, &instance).await;
        }
        let withdrawn = match last {
            Err(Error::Gone | Error::Replaced) => Ok(()),
            last => last,
        };
        self.progress.send_modify(|progress| progress.withdrawn = Some(withdrawn));
    }

    /// Sends a request and reports the outcome to the registrar. Writing an unchanged instance takes only a heartbeat.
    async fn perform(&mut self, request: RegistrationRequest, instance: &Arc<Instance>) -> Result<(), Error> {
        let sent = self.clock.now();
        let is_unchanged = request == RegistrationRequest::Put && self.stored.as_ref() == Some(instance);
        let result =
            self.send(if is_unchanged { RegistrationRequest::Keep } else { request }, instance).await;
        let outcome = match &result {
            Ok(()) => Outcome::Done,
            // The registrar puts a registration in doubt only if a write fails.
            Err(Error::Gone) if is_unchanged => Outcome::Failed,
            Err(error) => error.outcome(),
        };
        self.registrar.handle_outcome(self.clock.now(), outcome);
        // After a failure, the registrar's backoff decides when to retry.
        self.heartbeat_at = None;
        if result.is_ok() {
            self.heartbeat_at = self.timing.shortened_interval().map(|interval| sent + interval);
            self.error = Arc::new(Error::Gone);
        }
        result
    }

    async fn send(&mut self, request: RegistrationRequest, instance: &Arc<Instance>) -> Result<(), Error> {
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
                    let located = self.located(instance).await;
                    // A write that gets no response may still have been applied.
                    self.stored = None;
                    self.lease = Some(store.put(&located, self.timing.effective_ttl()).await?);
                    self.stored = Some(instance.clone());
                    Ok(())
                }
                (RegistrationRequest::Keep, Some(lease)) => store.keep(lease).await,
                (RegistrationRequest::Remove, Some(lease)) => store.remove(lease).await,
                (_, None) => Err(Error::Gone),
            }
        };
        let outcome = timed(time_limit, response).await;
        if outcome == Err(Error::Gone) {
            (self.lease, self.stored) = (None, None);
        }
        outcome
    }

    /// Fills in the host and the health URL from this machine's current address, and the settings of an agent's check.
    async fn located(&self, instance: &Instance) -> Instance {
        let mut instance = instance.clone();
        let is_agent = self.store.is_agent();
        if instance.host.is_empty() && !is_agent {
            let own = host::towards(self.store.address(), true).await;
            instance.host = own.map(|ip| ip.to_string()).unwrap_or_default();
            self.progress.send_modify(|progress| progress.host.clone_from(&instance.host));
        }
        if is_agent {
            instance.check_interval = self.timing.check_interval;
            instance.deregister_after = self.timing.deregister_after;
        }
        if let Some(server) = self.health.as_ref().filter(|_| is_agent) {
            instance.health_url = Some(server.url(host::towards(self.store.address(), false).await));
        }
        instance
    }

    /// Publishes the status after a response or a timer.
    fn publish(&mut self, last: &Result<(), Error>, desired_rx: &latest::Receiver<DesiredState>) {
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
        let was_up = matches!(*self.link.borrow(), RegistrationStatus::Up);
        let disconnect = match &link {
            RegistrationStatus::Doubtful(error) | RegistrationStatus::Gone(error) if was_up => {
                Some(error.clone())
            }
            _ => None,
        };
        self.link.send_if_modified(|old| {
            let is_new = std::mem::discriminant(old) != std::mem::discriminant(&link);
            *old = link;
            is_new
        });
        if let Some(error) = disconnect
            && is_wanted(desired_rx)
            && let Some(callback) = &desired_rx.borrow().on_disconnect
        {
            callback.call(Error::clone(&error));
        }
        let refusal = Some(&*self.error).filter(|error| error.is_final() && last.is_err());
        self.progress.send_if_modified(|progress| {
            let is_new = !matches!(progress.accepted, Some(Ok(()))) && (was_accepted || refusal.is_some());
            if is_new {
                progress.accepted = Some(refusal.map_or(Ok(()), |error| Err(error.clone())));
            }
            is_new
        });
    }

    /// An error if the agent has sent no health probe for a TTL.
    fn probes_overdue(&self) -> Option<Error> {
        let server = self.health.as_ref().filter(|_| self.store.is_agent())?;
        let silence = server.since_last_probe();
        (silence > self.timing.effective_ttl()).then(|| {
            let reason = format!("it has not probed the health endpoint for {} s", silence.as_secs());
            Error::unreachable("the agent", reason)
        })
    }
}
