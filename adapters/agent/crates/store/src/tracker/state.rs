//! The state of the cluster's store as one agent sees it, and what to tell users about it.

use std::fmt;

use chrono::{DateTime, SecondsFormat, Utc};
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};

use super::dev::LOCK_HOLDER_TIME;
use super::duplicates::Duplicates;
use crate::types::StoreError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreState {
    /// The agent has just started, and may not have heard of the store yet.
    Starting,
    /// No agent hosts a store, and none remembers one.
    None,
    /// This agent uses etcd, or the store in its own memory. Other agents may forward requests to the latter.
    Private,
    /// This agent hosts the store, or leads it.
    Here {
        /// Why the last write to the disk failed, if it did.
        write_error: Option<String>,
    },
    /// Another agent hosts or leads the store, and is alive.
    At { host: String },
    /// These replicas have no leader. If there are none, the spares have not created the store yet.
    Leaderless(Vec<String>),
    /// The store is unavailable, but nobody has removed it.
    Away(Away),
    /// The cluster has more than one store.
    Several(Duplicates),
    /// The only store is not the one that the cluster has been using.
    Replaced(Replaced),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Away {
    pub host: String,
    /// When the host was stopped, or else when this agent noticed that it was gone.
    pub since: DateTime<Utc>,
    pub cause: AwayCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwayCause {
    /// A signal stopped the host's agent.
    Stopped,
    /// The host has failed, was reaped, or has not been seen since this agent started.
    Unreachable,
    /// The host left in a way that does not remove the store. Release 0.2.0 also leaves when it is merely stopped.
    Left,
    /// The host's agent runs without `-store`.
    WithoutStore,
    /// The host's agent is a spare, so it has lost its files.
    WithoutData,
    /// This agent requires TLS, and has no verified connection to the host.
    Unverified,
    /// The host was a `-dev` agent, and has stopped or failed. This state ends by itself.
    LostFromMemory,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replaced {
    /// The host of the unknown store.
    pub host: String,
    /// The host of the store that was in use. It equals `host` if that came back with an empty disk.
    pub previous_host: String,
    /// The store has the right ID, but is a copy from before its host was renamed to `previous_host`.
    pub is_outdated_copy: bool,
}

impl StoreState {
    /// The other agent that hosts the store in use, even while it is away.
    pub fn host(&self) -> Option<&str> {
        match self {
            StoreState::At { host } | StoreState::Away(Away { host, .. }) => Some(host),
            _ => None,
        }
    }

    /// The error that requests get in this state.
    pub fn error(&self) -> Option<StoreError> {
        match self {
            StoreState::Away(away) => Some(StoreError::NotTaken(away.to_string())),
            StoreState::Replaced(replaced) => Some(StoreError::NotTaken(replaced.to_string())),
            StoreState::Leaderless(replicas) => Some(StoreError::NotTaken(no_leader(replicas))),
            StoreState::Several(stores) => Some(StoreError::MultipleStores(stores.to_string())),
            _ => None,
        }
    }

    /// What is wrong with the store, and what to do about it.
    pub fn problem(&self) -> Option<String> {
        match self {
            StoreState::Here { write_error: Some(error) } => Some(format!(
                "the last write to the store failed: {error}. Free some disk space, or make the data directory writable"
            )),
            StoreState::Away(away) => Some(away.to_string()),
            StoreState::Replaced(replaced) => Some(replaced.to_string()),
            StoreState::Leaderless(replicas) => Some(no_leader(replicas)),
            _ => self.error().map(|error| error.to_string()),
        }
    }
}

fn no_leader(replicas: &[String]) -> String {
    let names: Vec<String> = replicas.iter().map(|name| Quoted(name).to_string()).collect();
    let what = match names.is_empty() {
        true => "the replicated store has not been created yet".to_owned(),
        false => format!("the replicas of the store ({}) have not elected a leader", names.join(", ")),
    };
    format!("{what}. Run `tidings store status` for details")
}

impl fmt::Display for Away {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, advice) = match self.cause {
            AwayCause::Stopped => ("was stopped at", "Start its agent again"),
            AwayCause::Unreachable => ("has been unreachable since", "Bring the host back online"),
            AwayCause::Left => ("left the cluster at", "Start its agent again"),
            AwayCause::WithoutStore => ("has been running without the store since", "Restart it with -store"),
            AwayCause::WithoutData => {
                ("has been running without the store since", "Restart it with its old data directory")
            }
            AwayCause::Unverified => {
                let host = Quoted(&self.host);
                return write!(
                    f,
                    "the store host {host} could not be verified with TLS. Check 'store_tls' and the certificates on both \
                     agents, and that this agent can reach that host's gossip port over TCP"
                );
            }
            AwayCause::LostFromMemory => {
                return write!(
                    f,
                    "the -dev agent {} has stopped or is unreachable. If it has stopped, its keys, sessions and locks \
                     are lost. No other store takes over for {} s, so that lock holders can stop first",
                    Quoted(&self.host),
                    LOCK_HOLDER_TIME.as_secs()
                );
            }
        };
        let since = self.since.to_rfc3339_opts(SecondsFormat::Secs, true);
        write!(
            f,
            "the store host {} {what} {since}. {advice}. If the store is gone for good, run `tidings force-leave {}`",
            Quoted(&self.host),
            EscapedText(&self.host)
        )
    }
}

impl fmt::Display for Replaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, previous) = (Quoted(&self.host), Quoted(&self.previous_host));
        if self.is_outdated_copy {
            write!(
                f,
                "{host} has an outdated copy of the store, which {previous} has served since. Bring {previous} back \
                 online, and restart {host} without -store"
            )?;
        } else if self.host == self.previous_host {
            write!(
                f,
                "{host} came back with a new store, which may be empty. Restart it with its old data directory"
            )?;
        } else {
            write!(
                f,
                "{host} has a new store, which may be empty, but the cluster's store was on {previous}. Bring \
                 {previous} back online, and restart {host} without -store"
            )?;
        }
        write!(
            f,
            ". To use the {} instead, run `tidings force-leave {}`",
            if self.is_outdated_copy { "copy" } else { "new store" },
            EscapedText(&self.previous_host)
        )
    }
}
