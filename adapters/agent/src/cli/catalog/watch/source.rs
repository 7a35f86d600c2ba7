//! Waits for changes, and retries while the agent or discovery backend is unavailable.

use std::time::Duration;

use serde_json::Value;
use tidings_agent_command::connection::web::{HttpClient, RequestError, part, typed};
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::consul::HealthEntry;
use tidings_client::discovery::{self, Event};

use super::instances;
use super::keys::{self, Entries, Keys};
use crate::cli::catalog::discovery::health_entries;

/// Pause before retrying an unavailable agent.
pub(super) const RETRY: Duration = Duration::from_secs(1);

/// The watched data at one moment.
pub(super) enum State {
    Instances(Vec<HealthEntry>),
    Entries(Entries),
}

impl State {
    fn differs_from(&self, known: &State) -> bool {
        match (known, self) {
            (State::Instances(known), State::Instances(found)) => {
                instances::essentials(known) != instances::essentials(found)
            }
            _ => !self.changes_since(Some(known)).is_empty(),
        }
    }

    /// One line for each difference.
    pub(super) fn changes_since(&self, known: Option<&State>) -> Vec<String> {
        match (known, self) {
            (Some(State::Instances(known)), State::Instances(found)) => instances::lines(known, found),
            (_, State::Instances(found)) => instances::lines(&[], found),
            (Some(State::Entries(known)), State::Entries(found)) => keys::lines(known, found),
            (_, State::Entries(found)) => keys::lines(&Entries::new(), found),
        }
    }
}

pub(super) enum Source {
    /// An agent's HTTP API, which has more detail than a store.
    Agent {
        client: HttpClient,
        path: String,
        /// `None` for a service.
        keys: Option<Keys>,
        index: u64,
    },
    Store(discovery::Watch),
}

impl Source {
    pub(super) fn service(client: HttpClient, name: &str) -> Source {
        Source::Agent { client, path: format!("/v1/health/service/{}", part(name)), keys: None, index: 0 }
    }

    pub(super) fn keys(client: HttpClient, keys: Keys) -> Source {
        Source::Agent { client, path: keys.path(), keys: Some(keys), index: 0 }
    }

    fn kind(&self) -> &'static str {
        match self {
            Source::Agent { .. } => "agent",
            Source::Store(_) => "store",
        }
    }

    /// The prefix of error messages.
    fn failed(&self) -> &'static str {
        match self {
            Source::Agent { .. } => "Error querying agent",
            Source::Store(_) => "Error",
        }
    }

    /// Waits until the state differs from the known one, and reports outages meanwhile. Returns its JSON too.
    pub(super) async fn next_change(
        &mut self,
        known: Option<&State>,
        terminal: &mut Terminal<'_>,
    ) -> Result<(Value, State), Failure> {
        let mut is_unreachable = false;
        loop {
            match self.next().await?.and_then(|json| self.decode(json)) {
                Ok((json, found)) => {
                    if std::mem::take(&mut is_unreachable) {
                        writeln!(terminal.stderr, "The {} is available again", self.kind())?;
                    }
                    if known.is_none_or(|known| found.differs_from(known)) {
                        return Ok((json, found));
                    }
                }
                // After a first success, a refusal may end with the agent's next restart.
                Err(trouble @ RequestError::Refused(_)) if known.is_none() => return Err(trouble.into()),
                Err(RequestError::Unavailable(why) | RequestError::Refused(why)) => {
                    if !std::mem::replace(&mut is_unreachable, true) {
                        let (what, why) = (self.failed(), EscapedText(&why));
                        writeln!(terminal.stderr, "{what}: {why}; retrying until it responds")?;
                    }
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    fn decode(&self, json: Value) -> Result<(Value, State), RequestError> {
        if let Source::Agent { keys: Some(keys), .. } = self {
            return keys.select(json).map(|(json, entries)| (json, State::Entries(entries)));
        }
        let instances = typed(&json)?;
        Ok((json, State::Instances(instances)))
    }

    /// Waits for a possible change. Returns the data in an agent's format, or the request's error.
    ///
    /// # Errors
    /// The watch has failed permanently.
    async fn next(&mut self) -> Result<Result<Value, RequestError>, Failure> {
        match self {
            Source::Agent { client, path, keys, index } => {
                let response = match keys {
                    Some(_) => client.wait_for_entries(path, *index).await,
                    None => client.wait(path, *index).await,
                };
                // An agent that was restarted may count from a lower index.
                *index = response.as_ref().ok().map(|it| it.index).filter(|new| *new >= *index).unwrap_or(0);
                Ok(response.map(|response| response.value))
            }
            Source::Store(watch) => match watch.next().await {
                Some(Ok(Event::Stale(error))) => Ok(Err(RequestError::Unavailable(error.to_string()))),
                Some(Ok(_)) => Ok(Ok(health_entries(&watch.view()))),
                Some(Err(error)) => Err(error.into()),
                None => Err(Failure::Silent),
            },
        }
    }
}
