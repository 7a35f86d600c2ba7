//! The driver's integration tests.

#[cfg(feature = "rt")]
mod clock_steps;
#[cfg(feature = "rt")]
mod cluster;
#[cfg(feature = "rt")]
mod conformance;
mod fairness;
mod honest;
#[cfg(feature = "rt")]
mod lifecycle;
#[cfg(feature = "turmoil")]
mod quick_start;
#[cfg(feature = "tls")]
mod tls;
