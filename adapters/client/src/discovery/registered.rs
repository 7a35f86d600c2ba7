//! A registration that stays.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::discovery::{self as machine, Outcome, Registrar, RegistrationRequest};
use tokio::sync::watch;
use tokio::time::{sleep_until, timeout};

use super::clock::{Clock, seed};
use super::error::Error;
use super::health::HealthServer;
use super::host;
use super::instance::{Instance, Registration};
use super::store::{Lease, Store};

/// How a registration stands, as far as can be said here.
#[derive(Clone, Debug)]
pub enum RegistrationStatus {
    /// The store has not accepted it yet.
    Starting,
    /// The store has it.
    Up,
    /// The last request failed, or nobody has asked for its health for a while. The store has it still, unless it has lost
    /// its memory; or another program has [replaced](Error::Replaced) it.
    Doubtful(Arc<Error>),
    /// The store has accepted nothing for a whole TTL, and has forgotten it by now. It is put there again once that is
    /// possible.
    Gone(Arc<Error>),
}

#[doc(hidden)]
pub use self::RegistrationStatus as Link;

/// A service that is known to others for as long as this is kept: signs of life are given, and it is registered again
/// whenever the store has lost it.
///
/// Dropping it withdraws the service in the background. A process that ends right then does not wait for that, so use
/// [`leave`](Self::leave) there; without, the store forgets it after its TTL.
#[must_use = "dropping it withdraws the service"]
pub struct ServiceHandle {
    wanted: watch::Sender<DesiredState>,
    link: watch::Receiver<RegistrationStatus>,
    progress: watch::Receiver<Progress>,
    store: Arc<dyn Store>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ServiceHandle`")]
pub type Registered = ServiceHandle;

/// What the program wants.
struct DesiredState {
    instance: Arc<Instance>,
    is_leaving: bool,
}

/// What has come of it.
#[derive(Clone, Debug, Default)]
struct Progress {
    /// Where this machine is, if the program did not say it.
    host: String,
    /// The store's first yes; before that its last refusal.
    accepted: Option<Result<(), Error>>,
    /// How it was withdrawn.
    withdrawn: Option<Result<(), Error>>,
}

impl ServiceHandle {
    pub(super) fn start(
        store: Arc<dyn Store>,
        instance: Instance,
        ttl: Duration,
        health: Option<HealthServer>,
    ) -> ServiceHandle {
        let (wanted, wants) =
            watch::channel(DesiredState { instance: Arc::new(instance), is_leaving: false });
        let (says_link, link) = watch::channel(RegistrationStatus::Starting);
        let (says_progress, progress) = watch::channel(Progress::default());
        let clock = Clock::start();
        let task = Task {
            store: store.clone(),
            clock,
            keeper: Registrar::new(ttl, seed(), clock.now()),
            ttl,
            lease: None,
            error: Arc::new(Error::Gone),
            health,
            link: says_link,
            progress: says_progress,
        };
        tokio::spawn(task.run(wants));
        ServiceHandle { wanted, link, progress, store }
    }

    /// Waits until the store has it.
    ///
    /// # Errors
    /// The store refuses it. It is offered again each 30 s.
    pub async fn accepted(&self) -> Result<(), Error> {
        let mut progress = self.progress.clone();
        let answered = progress.wait_for(|progress| progress.accepted.is_some()).await;
        answered.map_err(|_| Error::Gone)?.accepted.clone().unwrap_or(Ok(()))
    }

    /// What others see, or will see. A host that has to be found is missing until then.
    #[must_use]
    pub fn instance(&self) -> Arc<Instance> {
        located(&self.wanted.borrow(), &self.progress.borrow())
    }

    pub(super) fn glimpse(&self) -> WeakRegistration {
        WeakRegistration { wants: self.wanted.subscribe(), progress: self.progress.clone() }
    }

    /// Says something else of the same service. ID, TTL and health stay as they are. Others see one change.
    ///
    /// # Errors
    /// It makes no sense, or is about another service. Nothing has changed.
    pub fn replace(&self, mut service: Registration) -> Result<(), Error> {
        let (old, new) = (self.wanted.borrow().instance.clone(), &mut service.instance);
        if new.service != old.service {
            let (new, old) = (&new.service, &old.service);
            return Err(Error::Invalid(format!("this is the service {old:?}: register {new:?} beside it")));
        }
        new.id.clone_from(&old.id);
        new.registration = old.registration;
        if new.host.is_empty() {
            new.host.clone_from(&old.host);
        }
        service.check()?;
        self.store.check(&service.instance)?;
        self.wanted.send_if_modified(|wanted| {
            let is_new = *wanted.instance != service.instance;
            wanted.instance = Arc::new(service.instance);
            is_new
        });
        Ok(())
    }

    /// How it stands: a state to read or to wait for, which no reader can hold up.
    #[must_use]
    pub fn link(&self) -> watch::Receiver<RegistrationStatus> {
        self.link.clone()
    }

    /// Withdraws the service. When this returns, the store does not have it any more.
    ///
    /// # Errors
    /// The store did not do it until the end of the TTL, when it forgets the service by itself.
    pub async fn leave(self) -> Result<(), Error> {
        self.wanted.send_modify(|wanted| wanted.is_leaving = true);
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

/// Sees a registration without keeping it.
pub(super) struct WeakRegistration {
    wants: watch::Receiver<DesiredState>,
    progress: watch::Receiver<Progress>,
}

impl WeakRegistration {
    /// `None`: it was withdrawn.
    pub(super) fn instance(&self) -> Option<Arc<Instance>> {
        let is_kept = self.wants.has_changed().is_ok() && !self.wants.borrow().is_leaving;
        is_kept.then(|| located(&self.wants.borrow(), &self.progress.borrow()))
    }
}

/// The instance with the host that was found, if the program gave none.
fn located(wanted: &DesiredState, progress: &Progress) -> Arc<Instance> {
    let mut instance = wanted.instance.clone();
    if instance.host.is_empty() {
        Arc::make_mut(&mut instance).host.clone_from(&progress.host);
    }
    instance
}

struct Task {
    store: Arc<dyn Store>,
    clock: Clock,
    keeper: Registrar,
    ttl: Duration,
    lease: Option<Lease>,
    /// Why the last request that failed did.
    error: Arc<Error>,
    health: Option<HealthServer>,
    link: watch::Sender<RegistrationStatus>,
    progress: watch::Sender<Progress>,
}

impl Task {
    async fn run(mut self, mut wants: watch::Receiver<DesiredState>) {
        let mut is_leaving = false;
        let mut last = Ok(());
        while !self.keeper.is_over() {
            if let Some(request) = self.keeper.poll_request(self.clock.now()) {
                let instance = wants.borrow().instance.clone();
                last = self.ask(request, &instance).await;
                let outcome = last.as_ref().map_or_else(Error::outcome, |()| Outcome::Done);
                self.keeper.handle_outcome(self.clock.now(), outcome);
                self.tell(&last);
                continue;
            }
            let next = self.keeper.poll_timeout().map(|time| self.clock.instant(time));
            let timer = async {
                match next {
                    Some(next) => sleep_until(next).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = wants.changed(), if !is_leaving => {
                    is_leaving = changed.is_err() || wants.borrow().is_leaving;
                    let now = self.clock.now();
                    if is_leaving { self.keeper.leave(now) } else { self.keeper.replace(now) }
                }
                () = timer => self.tell(&Ok(())),
            }
        }
        let withdrawn = match last {
            Err(Error::Gone | Error::Replaced) => Ok(()),
            last => last,
        };
        self.progress.send_modify(|progress| progress.withdrawn = Some(withdrawn));
    }

    async fn ask(&mut self, request: RegistrationRequest, instance: &Instance) -> Result<(), Error> {
        let (store, lease) = (self.store.clone(), self.lease.clone());
        let patience = self.keeper.patience();
        let asked = async {
            match (request, &lease) {
                (RegistrationRequest::Put, _) => {
                    // Whoever has registered with the same ID meanwhile keeps it.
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
        let silent = |_| Err(Error::unreachable("the store", "no answer in time"));
        let outcome = timeout(patience, asked).await.unwrap_or_else(silent);
        if outcome == Err(Error::Gone) {
            self.lease = None;
        }
        outcome
    }

    /// The instance with what depends on where this machine is now.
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

    /// Says how it stands, after an answer or the time that changes it.
    fn tell(&mut self, last: &Result<(), Error>) {
        if let Err(error) = last {
            self.error = Arc::new(error.clone());
        }
        let link = match self.keeper.link(self.clock.now()) {
            machine::RegistrationStatus::Starting => RegistrationStatus::Starting,
            machine::RegistrationStatus::Up => match self.unasked() {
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

    /// The store is to ask for its health, and has not done so for three intervals.
    fn unasked(&self) -> Option<Error> {
        let server = self.health.as_ref().filter(|_| self.store.is_agent())?;
        let silence = server.unasked_for();
        (silence > self.ttl).then(|| {
            let reason = format!("it has not asked for this program's health for {} s", silence.as_secs());
            Error::unreachable("the agent", reason)
        })
    }
}
