//! Tests service discovery in a simulated cluster: register services, control their health checks, and inspect each
//! host's service catalog.
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::registry::check::Health;
//! use tidings_sim::{Cluster, Registration};
//!
//! let secs = Duration::from_secs;
//! let mut cluster = Cluster::lan(5).seed(7).registry().start();
//! cluster.register(2, Registration::of("web").port(80).ttl(secs(10)));
//! cluster.refresh(2, "web", Health::Passing);
//! cluster.eventually(secs(3), |c| c.all_see("web", &[2]));
//! cluster.assert(|c| c.health(4, 2, "web") == Some(Health::Passing));
//!
//! // It is no longer refreshed.
//! cluster.eventually(secs(15), |c| c.all_hold_health(2, "web", Some(Health::Critical)));
//!
//! // The registration is on the agent's disk, so a refresh is enough after a restart.
//! cluster.crash(2).run(secs(5)).restart(2).run(secs(1));
//! cluster.refresh(2, "web", Health::Passing);
//! cluster.eventually(secs(5), |c| c.all_hold_health(2, "web", Some(Health::Passing)));
//! ```

mod actions;
pub(crate) mod checks;
mod inspect;
mod registration;
pub mod scenario;
mod settings;
mod task;
mod warm;

pub use self::checks::CheckLuck;
pub use self::inspect::Instance;
pub use self::registration::Registration;
pub use self::settings::RegistrySettings;
pub(crate) use self::task::draw as draw_task;
pub use self::task::{Fares, RegistryTask};

#[doc(hidden)]
#[deprecated(note = "renamed to `Instance`")]
pub type Seen = Instance;
