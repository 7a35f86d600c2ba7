//! `watch -type=TYPE`, which works like Consul's command.

use std::ffi::{OsStr, OsString};

use clap::Args;
use http::Method;
use tidings_agent_command::connection::web::{BLOCKING_TIMEOUT, HttpClient, RequestError};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::signals::Signals;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_config::handlers::query::{Change, Cursor, Parameters, Query};
use tidings_agent_config::handlers::watch::shell;
use tidings_agent_member::handlers::watch::{INDEX_VARIABLE, PAUSE};
use tidings_agent_runtime::util::go;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_web::indented;
use tokio::time::sleep;

use super::command::{self, Run};
use super::source::RETRY;

#[derive(Debug, Args)]
pub(super) struct TypeFlags {
    /// Type of a Consul watch: key, keyprefix, services, nodes, service, checks or event
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,
    /// Service to watch, for -type=service or -type=checks
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Include only instances with this tag, for -type=service; repeatable
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Include only instances whose checks all pass, for -type=service
    #[arg(long, value_name = "BOOL", value_parser = |text: &str| go::parse_bool(text).ok_or("expected true or false"))]
    passingonly: Option<bool>,
    /// Include only checks in this state, for -type=checks
    #[arg(long, value_name = "STATE")]
    state: Option<String>,
    /// Include only events with this name, for -type=event
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Filter expression, for the types services, nodes, service and checks
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// With -type, accept responses that may be outdated
    #[arg(long, switch = false)]
    stale: bool,
    /// With -type, join the words of COMMAND and run them in $SHELL
    #[arg(long, switch = true)]
    shell: bool,
}

impl TypeFlags {
    pub(super) const fn has_type(&self) -> bool {
        self.kind.is_some()
    }

    /// What to watch; `None` without `-type`.
    pub(super) fn query(&self, key: Option<&str>, prefix: Option<&str>) -> Result<Option<Query>, Failure> {
        let text = |flag: &Option<String>| flag.clone().unwrap_or_default();
        let parameters = Parameters {
            kind: text(&self.kind),
            // The client adds it to each request.
            datacenter: String::new(),
            key: key.unwrap_or_default().to_owned(),
            prefix: prefix.unwrap_or_default().to_owned(),
            service: text(&self.service),
            tags: self.tag.clone(),
            passing_only: self.passingonly == Some(true),
            state: text(&self.state),
            name: text(&self.name),
            filter: text(&self.filter),
            stale: self.stale,
        };
        if self.has_type() {
            return parameters.query().map(Some).context("Invalid watch");
        }
        match parameters.given().find(|name| !matches!(*name, "key" | "prefix")) {
            Some(name) => Err(Failure::Line(format!("Error: -{name} requires -type"))),
            None => Ok(None),
        }
    }

    /// The program and its arguments; empty if there are no `words`.
    pub(super) fn command(&self, words: &[OsString]) -> Vec<OsString> {
        if self.shell && !words.is_empty() {
            vec![shell().into(), "-c".into(), words.join(OsStr::new(" "))]
        } else {
            words.to_vec()
        }
    }
}

pub(super) async fn run(
    client: &HttpClient,
    query: &Query,
    command: &[OsString],
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut watcher = Watcher { client, path: &query.path, cursor: Cursor::new(query), has_begun: false };
    if command.is_empty() {
        let change = watcher.next_change(terminal).await?;
        terminal.line(String::from_utf8_lossy(&indented(change.json.trim_ascii_end())).trim_end())?;
        return Ok(0);
    }
    let mut signals = Signals::of_end()?;
    loop {
        let Change { index, json } = tokio::select! {
            _ = signals.wait() => return Ok(0),
            change = watcher.next_change(terminal) => change?,
        };
        match command::run(command, (INDEX_VARIABLE, &index.to_string()), json, &mut signals, terminal)
            .await?
        {
            Run::Exited(0) => {}
            Run::Exited(status) => {
                return Err(Failure::Line(format!("Error executing handler: exit status {status}")));
            }
            Run::NotStarted(_) => return Ok(1),
            Run::Interrupted => return Ok(0),
        }
    }
}

struct Watcher<'a> {
    client: &'a HttpClient,
    path: &'a str,
    cursor: Cursor<'a>,
    /// A request has succeeded. Until then, an unreachable agent or a rejected request is probably the user's mistake.
    has_begun: bool,
}

impl Watcher<'_> {
    async fn next_change(&mut self, terminal: &mut Terminal<'_>) -> Result<Change, Failure> {
        let mut is_failing = false;
        loop {
            let target = format!("{}?{}", self.path, self.cursor.next_params());
            let reply = self.client.request(Method::GET, &target, "", BLOCKING_TIMEOUT).await;
            let is_server_error = reply.as_ref().is_ok_and(|reply| reply.status.is_server_error());
            let read = reply.and_then(|reply| {
                let read = self.cursor.advance(reply.status, reply.index, &reply.body);
                read.map_err(|error| RequestError::Refused(error.to_string()))
            });
            self.has_begun |= read.is_ok();
            match read {
                Ok(Some(change)) => return Ok(change),
                Ok(None) => {
                    is_failing = false;
                    sleep(PAUSE).await;
                }
                Err(error) if !self.has_begun && !is_server_error => return Err(error.into()),
                Err(RequestError::Unavailable(why) | RequestError::Refused(why)) => {
                    if !std::mem::replace(&mut is_failing, true) {
                        writeln!(terminal.stderr, "Error querying agent: {}; retrying", EscapedText(&why))?;
                    }
                    sleep(RETRY).await;
                }
            }
        }
    }
}
