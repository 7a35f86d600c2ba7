//! Several datacenters within the test's process. Links that are slow or cut are in `peers/datacenters.rs`.

mod border;
mod cut;
mod queries;
mod wrong;

use tidings::start::Agent;

use crate::dns::client::Question;

/// The code and the answers of a DNS question, in the words of `dig`.
pub(crate) async fn dig(agent: &Agent, words: &str) -> (&'static str, Vec<String>) {
    let words: Vec<&str> = words.split(' ').collect();
    let answer = Question::of(&words).send(agent.dns().unwrap().addr()).await;
    (answer.rcode(), answer.answers())
}
