//! Commands about services, nodes and health checks.

pub(crate) mod blued;
pub(crate) mod changes;
pub(crate) mod check;
pub(crate) mod datacenters;
pub(crate) mod deregister;
pub(crate) mod discovery;
pub(crate) mod health;
pub(crate) mod keep;
pub(crate) mod maint;
pub(crate) mod nodes;
pub(crate) mod register;
pub(crate) mod service;
pub(crate) mod services;
pub(crate) mod sync;
pub(crate) mod watch;
