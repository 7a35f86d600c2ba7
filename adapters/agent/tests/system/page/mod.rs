//! The web UI in a real browser, and the route that feeds it. A browser takes seconds to start, so each test has many
//! steps.

mod access;
mod browser;
mod cluster;
mod datacenters;
mod feed;
mod large;
mod problems;
mod services;
mod store;

use crate::support::{Agent, AgentBuilder};

/// An agent that serves the page, with the default timing profile.
fn ui_agent(name: &str) -> AgentBuilder {
    Agent::named(name).without("-profile").flags("-ui")
}
