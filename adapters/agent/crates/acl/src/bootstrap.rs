//! How a store gets its first token. Its first ACL write of any kind ends the bootstrap.

use std::fs::File;
use std::io::Read as _;

use tidings_agent_access::{Denied, Tokens};
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::acl_keys;
use tidings_agent_web::response::Response;
use tidings_core::store::{Condition, Operation};

use crate::call::Call;
use crate::draft::{Draft, Error, ensure, invalid, new_id};
use crate::model::{Grants, Token};
use crate::records::Records;
use crate::writes::Mode;

/// Allows one more bootstrap if it contains the reset index.
const RESET_FILE: &str = "acl-bootstrap-reset";

pub(crate) fn require_no_manager(files: &Tokens) -> Result<(), Denied> {
    let reason = "ACL bootstrap no longer allowed: management tokens are defined in configuration files";
    if files.has_manager() { Err(Denied::Lacks(reason.to_owned())) } else { Ok(()) }
}

impl Call<'_> {
    /// Seeds a new store, or records that the files have a management token, which might be removed later.
    pub(crate) async fn initialize(&self) -> Result<(), Error> {
        let secret = lock(&self.shared.initial_management_token).clone();
        if !self.agent.gate.has_api()
            || secret.is_none() && !self.files.has_manager()
            || Records::open(self.backend).await?.state().await?.index > 0
        {
            return Ok(());
        }
        let draft = self.draft().await?;
        if draft.state.index > 0 || draft.unready.is_some() {
            return Ok(());
        }
        match secret {
            Some(secret) if !has_had_acls(&draft.records).await? => self.seed(draft, secret).await,
            _ => draft.commit().await.map(drop),
        }
    }

    /// `None` if the store has never been bootstrapped.
    async fn reset_index(&self, records: &Records<'_>) -> Result<Option<u64>, Error> {
        // A store may have been recovered from a replica that had missed the bootstrap.
        let has_predecessor = self.agent.tracker.hosted().is_some_and(|it| !it.predecessors.is_empty());
        let is_closed = has_predecessor || records.state().await?.index > 0;
        Ok(records
            .entry(acl_keys::BOOTSTRAP.into())
            .await?
            .map(|it| it.modify_index)
            .or(is_closed.then_some(1)))
    }

    pub(crate) async fn allows_bootstrap(&self) -> Result<bool, Error> {
        self.initialize().await?;
        Ok(!self.files.has_manager()
            && self.reset_index(&Records::open(self.backend).await?).await?.is_none())
    }

    /// Starts a write that needs no token.
    pub(crate) async fn bootstrap_draft(&self) -> Result<Draft<'_>, Error> {
        require_no_manager(&self.files)?;
        self.initialize().await?;
        // Anyone can call this, so a refusal must not hold up the writers.
        let index = self.reset_index(&Records::open(self.backend).await?).await?;
        if let Some(index) = index
            && self.index_in_reset_file().await != Some(index)
        {
            return Err(
                Denied::Lacks(format!("ACL bootstrap no longer allowed (reset index: {index})")).into()
            );
        }
        let mut draft = self.draft().await?;
        let will_seed = index.is_none()
            && draft.unready.is_none()
            && lock(&self.shared.initial_management_token).is_some();
        if will_seed || self.reset_index(&draft.records).await? != index {
            return Err(Error::Conflict);
        }
        draft.close_bootstrap()?;
        Ok(draft)
    }

    async fn index_in_reset_file(&self) -> Option<u64> {
        let path = self.shared.data_dir.as_ref()?.join(RESET_FILE);
        let read = move || std::io::read_to_string(File::open(path).ok()?.take(64)).ok();
        tidings_agent_runtime::util::text::trimmed(&env::spawn_blocking(read).await.ok()??).parse().ok()
    }

    pub(crate) async fn bootstrap(&self, secret: String) -> Result<Response, Error> {
        let description = "Bootstrap Token (Global Management)".to_owned();
        let token = Token { secret, description, grants: Grants::management(), ..Token::default() };
        let response = self.put_token(self.bootstrap_draft().await?, Mode::Create, token).await?;
        if let Some(path) = self.shared.data_dir.as_ref().map(|dir| dir.join(RESET_FILE)) {
            // If the file stays, its index no longer matches.
            let _ = env::spawn_blocking(|| std::fs::remove_file(path)).await;
        }
        Ok(response)
    }

    /// Removes all ACLs before a rollback to a version that would not protect them.
    pub(crate) async fn purge(&self) -> Result<(), Error> {
        ensure!(
            !self.agent.gate.has_api(),
            "nothing was deleted, because the ACL API is on; first set api = false in 'access' on all agents"
        );
        let closed = Operation::Put {
            key: acl_keys::BOOTSTRAP.into(),
            value: new_id()?.into(),
            flags: 0,
            condition: Condition::Always,
        };
        // One tree for all of them would include the bootstrap record, and etcd would have to delete each key separately.
        let trees = ["token", "policy", "role", "auth-method", "binding-rule", "state", "revision"];
        let trees = trees.map(|start| Operation::DeleteTree {
            prefix: [acl_keys::PREFIX, start.as_bytes()].concat().into(),
        });
        let outcome = self.backend.transact(trees.into_iter().chain([closed]).collect()).await?;
        outcome.map(drop).map_err(|failed| invalid(&failed[0]))
    }
}

pub(crate) async fn has_had_acls(records: &Records<'_>) -> Result<bool, Error> {
    Ok(records.entry(acl_keys::BOOTSTRAP.into()).await?.is_some_and(|it| it.value != acl_keys::RESTORED))
}
