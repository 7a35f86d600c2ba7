//! What applications receive: replies to commands, queries, and query responses.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::{AnswerKind, Command, CommandError, Event, QueryId, Reply, Token};

use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// Upper bound on how long a command takes. A join waits 10 s per address, and a leave takes 11 s in total.
const REPLY_TIME: Duration = Duration::from_secs(60);

impl<R: Rider> Cluster<R> {
    /// Sends a command to a host's node and runs until the node replies.
    ///
    /// ```
    /// use tidings_core::{Command, CommandError};
    /// use tidings_sim::Cluster;
    ///
    /// let mut cluster = Cluster::lan(3).start();
    /// assert_eq!(cluster.ask(2, Command::Leave), Ok(tidings_core::Reply::Done));
    /// assert_eq!(cluster.status(0, 2), Some(tidings_core::Status::Left));
    /// assert_eq!(cluster.ask(2, Command::Leave), Ok(tidings_core::Reply::Done), "leaving again is harmless");
    /// ```
    ///
    /// # Errors
    /// If the command fails.
    ///
    /// # Panics
    /// If there is no reply within a minute.
    #[track_caller]
    pub fn ask(&mut self, host: HostId, command: Command) -> Result<Reply, CommandError> {
        let token = self.command(host, command);
        self.answer(host, token)
    }

    /// Runs the cluster until the host's node replies to the command identified by `token`, and returns the reply.
    ///
    /// # Errors
    /// If the command fails.
    ///
    /// # Panics
    /// If there is no reply within a minute.
    #[track_caller]
    pub fn answer(&mut self, host: HostId, token: Token) -> Result<Reply, CommandError> {
        self.eventually(REPLY_TIME, |c| c.reply(host, token).is_some());
        self.reply(host, token).cloned().expect("`eventually` waited for the reply")
    }
}

/// The acknowledgments and responses that a host received for a query, a request that it broadcast to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// The members that acknowledged the query, in order of arrival.
    pub acks: Vec<String>,
    /// The responses with their senders, in order of arrival.
    pub responses: Vec<(String, Bytes)>,
    /// How long the sender collected responses before the query ended, or `None` if the query is still in progress.
    pub done: Option<Duration>,
}

impl<R: Rider> World<R> {
    /// Clears the stored events of all hosts, so that later inspection sees only new ones.
    pub fn forget_events(&mut self) {
        (0..self.hosts().len()).for_each(|host| self.host_mut(host).events.clear());
    }

    /// Returns the IDs of the queries named `name` that were delivered to a host.
    #[must_use]
    pub fn queries(&self, host: HostId, name: &str) -> Vec<QueryId> {
        let queries = self.host(host).events().iter().filter_map(|(_, event)| match event {
            Event::Query(query) if &*query.name == name => Some(query.id),
            _ => None,
        });
        queries.collect()
    }

    /// Returns the acks and responses of a query that a host sent.
    #[must_use]
    pub fn answers(&self, host: HostId, query: QueryId) -> Answers {
        let mut answers = Answers::default();
        for (_, event) in self.host(host).events() {
            let Event::Answer(answer) = event else { continue };
            if answer.query != query {
                continue;
            }
            assert!(answers.done.is_none(), "a query response arrived after the query ended: {answer:?}");
            match &answer.kind {
                AnswerKind::Ack { from } => answers.acks.push(from.to_string()),
                AnswerKind::Response { from, payload } => {
                    answers.responses.push((from.to_string(), payload.clone()));
                }
                AnswerKind::Done { after } => answers.done = Some(*after),
            }
        }
        answers
    }
}
