//! `-retry-join`: joins the seed addresses in the background.
//!
//! The node schedules the attempts. This module logs them, and decides when to give up.

use tidings_agent_config::AgentConfig;
use tidings_agent_member::control::Control;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::duration;
use tidings_core::{CommandError, Event, Seeds, SeedsTried};
use tidings_tokio::Notice;

/// Looks for the cluster as long as the agent runs.
///
/// # Errors
/// The retries are exhausted without any successful join.
pub(crate) async fn join(control: Control, config: &AgentConfig, addresses: &[String]) -> Result<(), ()> {
    let node = control.node();
    let mut events = node.subscribe_without_decisions();
    let mut search = Search::new(control.log(), config, addresses);
    search.log_start();
    let mut seeds = Seeds::new(addresses.to_vec(), config.retry_interval);
    seeds.replay = config.replay_on_join;
    if node.seek(seeds).await.is_err() {
        // It has left, or stopped.
        return Ok(());
    }
    while let Some(notice) = events.next().await {
        if let Notice::Event(event) = notice
            && let Event::SeedsTried(round) = &*event
        {
            search.on_round(round)?;
        }
    }
    Ok(())
}

struct Search<'a> {
    log: &'a Log,
    config: &'a AgentConfig,
    addresses: &'a [String],
    /// `None`: unlimited.
    retries_max: Option<u64>,
    /// The start of the current round was logged.
    begun: bool,
    /// It was logged that this agent is the first.
    first: bool,
}

impl<'a> Search<'a> {
    fn new(log: &'a Log, config: &'a AgentConfig, addresses: &'a [String]) -> Self {
        let retries_max = Some(config.retry_max_attempts).filter(|most| *most > 0);
        Search { log, config, addresses, retries_max, begun: false, first: false }
    }

    fn log_start(&mut self) {
        if !std::mem::replace(&mut self.begun, true) {
            let (seeds, replay) = (self.addresses.join(" "), self.config.replay_on_join);
            self.log.info("agent", format_args!("Joining cluster...(replay: {replay})"));
            self.log.info("agent", format_args!("joining: [{seeds}] replay: {replay}"));
        }
    }

    /// Logs the result of a round in Serf's wording.
    ///
    /// # Errors
    /// The retries are exhausted.
    fn on_round(&mut self, round: &SeedsTried) -> Result<(), ()> {
        let SeedsTried { contacted, itself, ref failures, alone, next, retries, .. } = *round;
        let next = duration::format(next);
        if contacted > 0 {
            self.log_start();
            self.log.info("agent", format_args!("joined: {contacted} nodes"));
            self.log.info("agent", format_args!("Join completed. Synced with {contacted} initial agents"));
        } else if alone && itself && !std::mem::replace(&mut self.first, true) {
            let text = "no other agents found yet";
            self.log.info("agent", format_args!("{text}, retrying in {next}"));
        }
        if !alone {
            // Once joined, an unreachable seed is not a failure.
            self.retries_max = None;
            for failure in failures {
                self.log.debug("agent", format_args!("{failure}, retrying in {next}"));
            }
        } else if !failures.is_empty() {
            self.log_start();
            let error = CommandError::Join(failures.clone());
            self.log.warn("agent", format_args!("error joining: {error}"));
            // The first member of a cluster has no peer to join, and does not give up.
            if !itself && self.retries_max.is_some_and(|max| retries >= max) {
                self.log.error("agent", format_args!("maximum retry join attempts made, exiting"));
                return Err(());
            }
            self.log.warn("agent", format_args!("Join failed: {error}, retrying in {next}"));
        }
        self.begun = false;
        Ok(())
    }
}
