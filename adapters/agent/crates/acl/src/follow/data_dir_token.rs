//! Lets root on a server remove a lost store, although only a store could check any other token.
//!
//! Anyone who can read a server's data directory can already read every token in it, so this grants nothing new.

use std::path::PathBuf;

use tidings_agent_access::cache::CachedToken;
use tidings_agent_access::{Gate, Level, Proof, Resource, Rule, Scope, TokenSpec};
use tidings_agent_runtime::util::uuid;
use tidings_agent_runtime::{env, files};
use tidings_agent_store::tracker::StoreState;

use crate::call::Shared;
use crate::compile::Compiler;

const FILE: &str = "force-leave.token";
pub(super) const ADVICE: &str = "On this server, `tidings doctor` and `tidings force-leave` work with \
    -token-file=DATA_DIR/force-leave.token. To replace a lost store, stop this agent, run `tidings restore \
    -data-dir=DATA_DIR BACKUP`, start it, and force-leave each old server";

pub(super) struct DataDirToken {
    /// `None` unless this agent is a server.
    path: Option<PathBuf>,
    state: State,
}

#[derive(PartialEq, Eq)]
enum State {
    Absent,
    /// A previous run has left its file behind. The secret no longer works.
    LeftOver,
    WriteFailed,
    Valid,
}

impl DataDirToken {
    pub(super) fn new(shared: &Shared) -> DataDirToken {
        let path = shared.data_dir.as_ref().filter(|_| shared.store.is_shared()).map(|dir| dir.join(FILE));
        let state = if path.as_ref().is_some_and(|it| it.exists()) { State::LeftOver } else { State::Absent };
        DataDirToken { path, state }
    }

    pub(super) fn exists(&self) -> bool {
        self.state == State::Valid
    }

    /// Creates the token if the cluster is waiting for a store that this server does not have.
    pub(super) async fn update(&mut self, shared: &Shared, compiler: &mut Compiler) {
        let Some(path) = self.path.clone().filter(|_| !self.exists()) else { return };
        let agent = shared.store.context();
        let is_needed = match agent.tracker.state() {
            StoreState::Away(_) | StoreState::Replaced(_) | StoreState::Several(_) => true,
            StoreState::Leaderless(replicas) => !replicas.is_empty() && agent.tracker.hosted().is_none(),
            _ => false,
        };
        let Some(Ok(secret)) = is_needed.then(uuid::random) else { return };
        if let Err(error) = files::replace(path, format!("{secret}\n")).await {
            if std::mem::replace(&mut self.state, State::WriteFailed) != State::WriteFailed {
                agent.log.warn("access", format_args!("Cannot create a token for force-leave: {error}"));
            }
            return;
        }
        let rights = compiler.standalone([
            Rule::prefix(Resource::Operator, "", Level::Write),
            Rule::prefix(Resource::Node, "", Level::Read),
            Rule::exact(Resource::Agent, agent.name(), Level::Read),
        ]);
        let spec = TokenSpec {
            name: FILE.to_owned(),
            hashes: vec![Proof::of(&secret).hash()],
            ..TokenSpec::default()
        };
        let token = CachedToken::new(String::new(), spec, rights, Vec::new(), false);
        agent.gate.set_data_dir_token(Some(token.limited_to(Scope::Recovery)));
        agent.log.warn("access", format_args!("No store can check tokens. {ADVICE}"));
        self.state = State::Valid;
    }

    pub(super) async fn remove(&mut self, gate: &Gate) {
        if std::mem::replace(&mut self.state, State::Absent) != State::Absent
            && let Some(path) = self.path.clone()
        {
            gate.set_data_dir_token(None);
            // A file that stays is harmless.
            let _ = env::spawn_blocking(|| std::fs::remove_file(path)).await;
        }
    }
}
