//! What applications receive: replies to commands, queries, and query responses.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::{AnswerKind, Command, CommandError, Event, QueryId, Reply, Token};

use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// The longest that any command takes: a join waits 10 s for each address, a leave 11 s in all.
const REPLY_TIME: Duration = Duration::from_secs(60);

impl<R: Rider> Cluster<R> {
    /// Hands a command to a host's node and runs until it is answered.
    ///
    /// ```
    /// use tidings_core::{Command, CommandError};
    /// use tidings_sim::Cluster;
    ///
    /// let mut cluster = Cluster::lan(3).start();
    /// cluster.ask(2, Command::Leave).unwrap();
    /// assert_eq!(cluster.ask(2, Command::Leave), Ok(tidings_core::Reply::Done));
    /// ```
    ///
    /// # Errors
    /// Those of the command.
    ///
    /// # Panics
    /// If there is no answer within a minute.
    #[track_caller]
    pub fn ask(&mut self, host: HostId, command: Command) -> Result<Reply, CommandError> {
        let token = self.command(host, command);
        self.answer(host, token)
    }

    /// Runs until a command given earlier is answered.
    ///
    /// # Errors
    /// Those of the command.
    ///
    /// # Panics
    /// If there is no answer within a minute.
    #[track_caller]
    pub fn answer(&mut self, host: HostId, token: Token) -> Result<Reply, CommandError> {
        self.eventually(REPLY_TIME, |c| c.reply(host, token).is_some());
        self.reply(host, token).cloned().expect("it was just there")
    }
}

/// The acks and responses of a query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// The members that acknowledged it, in order of arrival.
    pub acks: Vec<String>,
    /// The responses with their senders, in order of arrival.
    pub responses: Vec<(String, Bytes)>,
    /// How long the query was open; `None`: it still is.
    pub done: Option<Duration>,
}

impl<R: Rider> World<R> {
    /// Clears the stored events of all hosts, so that later inspection sees only new ones.
    pub fn forget_events(&mut self) {
        (0..self.hosts().len()).for_each(|host| self.host_mut(host).events.clear());
    }

    /// The queries of this name that were delivered at a host.
    #[must_use]
    pub fn queries(&self, host: HostId, name: &str) -> Vec<QueryId> {
        let queries = self.host(host).events().iter().filter_map(|(_, event)| match event {
            Event::Query(query) if &*query.name == name => Some(query.id),
            _ => None,
        });
        queries.collect()
    }

    /// The acks and responses of a query that a host sent.
    #[must_use]
    pub fn answers(&self, host: HostId, query: QueryId) -> Answers {
        let mut answers = Answers::default();
        for (_, event) in self.host(host).events() {
            let Event::Answer(answer) = event else { continue };
            if answer.query != query {
                continue;
            }
            assert!(answers.done.is_none(), "an answer after the end: {answer:?}");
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
