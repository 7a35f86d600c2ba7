//! `migrate acls -store`: makes the imported ACLs in the store equal to Consul's, with the same IDs and secrets.
//!
//! A token that cannot be imported completely is deleted, because an earlier import of it may allow more.

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use serde::Deserialize;
use serde_json::json;
use tidings_agent_acl::model::{
    ANONYMOUS_ID, AuthMethod, BindingRule, GLOBAL_MANAGEMENT_ID, Grants, Object, Policy, Record, Role,
    Source, StoreStatus, Token,
};
use tidings_agent_command::connection::web::{HttpFlags, part};
use tidings_agent_command::terminal::{Failure, Terminal};

use super::agents::{Credentials, allows_bootstrap, api_with_token};
use super::api::{Api, ApiError, System};
use super::consul_acl::{self, Directory, Inconvertible, Link, Links};
use super::report::{Progress, Report};
use super::tenancy;

#[derive(Deserialize)]
struct ConsulRole {
    #[serde(flatten)]
    link: Link,
    #[serde(default, rename = "Description")]
    description: String,
    #[serde(flatten)]
    links: Links,
}

#[derive(Default)]
pub(super) struct Plan {
    datacenter: String,
    policies: BTreeMap<String, Policy>,
    roles: Vec<Role>,
    methods: Vec<AuthMethod>,
    rules: Vec<BindingRule>,
    tokens: Vec<Token>,
    problems: Vec<String>,
}

impl Plan {
    pub(super) async fn read(
        consul: &Api,
        directory: &Directory,
        datacenter: &str,
    ) -> Result<Plan, ApiError> {
        let policies = directory.policies.iter().filter(|(id, _)| *id != GLOBAL_MANAGEMENT_ID);
        let mut plan = Plan {
            datacenter: datacenter.to_owned(),
            policies: policies.map(|(id, it)| (id.clone(), it.original.clone())).collect(),
            rules: consul.list("acl/binding-rules").await?,
            problems: tenancy::left_behind(consul).await?,
            ..Plan::default()
        };
        for ConsulRole { link: Link { id, name }, description, links } in consul.list("acl/roles").await? {
            match links.for_store(datacenter, &mut plan.policies) {
                Ok(grants) => plan.roles.push(Role { id, name, description, grants, ..Role::default() }),
                Err(why) => plan.problems.push(format!("role {name:?}: {why}")),
            }
        }
        for Link { name, .. } in consul.list("acl/auth-methods").await? {
            match consul.get::<AuthMethod>(&format!("acl/auth-method/{}", part(&name))).await? {
                method if method.kind == "jwt" => plan.methods.push(method),
                _ => plan.problems.push(format!("auth-method {name:?}: only the type jwt is supported")),
            }
        }
        Ok(plan)
    }

    pub(super) fn add_token(&mut self, token: &consul_acl::Token, checked: Result<(), Inconvertible>) {
        match checked.and_then(|()| token.for_store(&self.datacenter, &mut self.policies)) {
            Ok(token) => self.tokens.push(token),
            Err(why) => self.problems.push(format!("token {:?}: {why}", token.id)),
        }
    }

    /// Checks the store before it gets any secret, and returns whether it allows a bootstrap.
    async fn check(&self, tidings: &Api, allows_by_default: bool) -> Result<bool, ApiError> {
        if allows_bootstrap(tidings).await?.is_none() {
            return Err(
                tidings.error("the agent has no ACL API; check -http-addr, and set api = true in 'access'")
            );
        }
        let status: StoreStatus = tidings.get("acl/store").await?;
        if !status.datacenter.eq_ignore_ascii_case(&self.datacenter) {
            return Err(tidings.error(format!(
                "the datacenter is {:?}, but Consul's is {:?}",
                status.datacenter, self.datacenter
            )));
        }
        if status.allows_by_default && !allows_by_default {
            return Err(tidings.error("the default policy is \"allow\", but Consul's is \"deny\", so every token would gain permissions"));
        }
        Ok(status.allows_bootstrap)
    }

    pub(super) async fn apply(
        self,
        consul: &Api,
        web: &HttpFlags,
        allows_by_default: bool,
        is_dry_run: bool,
        terminal: &mut Terminal<'_>,
    ) -> Result<Report, Failure> {
        let own: consul_acl::Token = consul.get(consul.own_token_path()).await?;
        let secret = web.token(terminal)?.unwrap_or_else(|| own.secret.clone());
        let tidings =
            &api_with_token(System::Tidings, web, Credentials::All, Some(secret.clone()), terminal)?;
        let is_new = self.check(tidings, allows_by_default).await?;
        if is_new && !is_dry_run {
            let first = self
                .tokens
                .iter()
                .find(|it| it.secret == secret && it.auth_method.is_empty() && it.id == own.id);
            let first = first.ok_or_else(|| {
                tidings.error("the store has no tokens yet, so use the same management token as for Consul")
            })?;
            // It has `acl:write`, so this grants nothing new. Its real policies follow below.
            tidings
                .put(
                    "acl/import",
                    json!(Object::Token(Token { grants: Grants::management(), ..first.clone() })),
                )
                .await?;
        }
        let report = Report { problems: self.problems, ..Report::default() };
        let mut run = Run {
            tidings,
            is_dry_run,
            is_new,
            secret,
            report,
            imported: [GLOBAL_MANAGEMENT_ID.to_owned()].into(),
            counts: Vec::new(),
        };
        let policies = run.import(self.policies.into_values().collect(), Object::Policy, terminal).await?;
        let roles = run.import(self.roles, Object::Role, terminal).await?;
        let methods = run.import(self.methods, Object::AuthMethod, terminal).await?;
        let rules = run.import(self.rules, Object::BindingRule, terminal).await?;
        let tokens = run.import(self.tokens, Object::Token, terminal).await?;
        // Tokens go first, so that none outlives a policy that restricts it.
        run.delete_others::<Token>(tokens).await?;
        run.delete_others::<BindingRule>(rules).await?;
        run.delete_others::<AuthMethod>(methods).await?;
        run.delete_others::<Role>(roles).await?;
        run.delete_others::<Policy>(policies).await?;
        let summary = format!(
            "{} ({})",
            if is_dry_run { "Would import ACLs" } else { "Imported ACLs" },
            run.counts.join(", ")
        );
        Ok(Report { summary, ..run.report })
    }
}

struct Run<'a> {
    tidings: &'a Api,
    is_dry_run: bool,
    /// The store had no ACLs.
    is_new: bool,
    secret: String,
    report: Report,
    /// The IDs that later objects may refer to.
    imported: BTreeSet<String>,
    counts: Vec<String>,
}

fn label<T: Record>(record: &T) -> String {
    format!("{} {:?}", T::KIND.singular(), record.name().unwrap_or(record.id()))
}

impl Run<'_> {
    /// Returns the IDs of the objects that were accepted.
    async fn import<T: Record>(
        &mut self,
        records: Vec<T>,
        wrap: fn(T) -> Object,
        terminal: &mut Terminal<'_>,
    ) -> Result<BTreeSet<String>, ApiError> {
        let (mut ids, mut progress) = (BTreeSet::new(), Progress::new("Importing ACLs", records.len()));
        for mut record in records {
            progress.advance(1, terminal);
            let (id, label, owner) =
                (record.id().to_ascii_lowercase(), label(&record), record.owner().map(str::to_owned));
            let links = record.grants_mut().into_iter().flat_map(|it| it.policies.iter().chain(&it.roles));
            if let Some(missing) = links
                .map(|it| &it.id)
                .chain(&owner)
                .find(|id| !self.imported.contains(&id.to_ascii_lowercase()))
            {
                self.report
                    .problems
                    .push(format!("{label}: it depends on {missing:?}, which was not imported"));
                continue;
            }
            match if self.is_dry_run {
                Ok(())
            } else {
                self.tidings.put("acl/import", json!(wrap(record))).await
            } {
                Ok(()) => _ = ids.insert(id),
                Err(error) if error.status == Some(http::StatusCode::BAD_REQUEST) => {
                    self.report.problems.push(format!("{label}: {error}"))
                }
                Err(error) => return Err(error),
            }
        }
        self.counts.push(format!("{}: {}", T::KIND.plural(), ids.len()));
        self.imported.extend(ids.iter().cloned());
        Ok(ids)
    }

    async fn delete_others<T: Record>(&mut self, kept: BTreeSet<String>) -> Result<(), ApiError> {
        let all = if self.is_new && self.is_dry_run {
            Vec::new()
        } else {
            self.tidings.list::<T>(&format!("acl/{}", T::KIND.plural())).await?
        };
        for record in all.iter().filter(|it| !kept.contains(&it.id().to_ascii_lowercase())) {
            let (label, path) = (label(record), format!("acl/{}/{}", T::KIND.singular(), part(record.id())));
            match (record.metadata().source, record.as_token()) {
                (None, Some(token)) if token.id != ANONYMOUS_ID => {
                    self.report.notes.push(format!("Kept {label}, which was created in Tidings"))
                }
                (None | Some(Source::File), _) => {}
                (_, Some(token)) if token.secret == self.secret => self.report.problems.push(format!(
                    "{label} is this command's own, and does not match Consul; delete it with another token"
                )),
                _ if self.is_dry_run => self.report.notes.push(format!("Would delete {label}")),
                (_, Some(token)) if token.id == ANONYMOUS_ID => self.tidings.put(&path, "{}").await?,
                _ => {
                    self.tidings.send(Method::DELETE, &path, String::new()).await?;
                    self.report.notes.push(format!("Deleted {label}"));
                }
            }
        }
        Ok(())
    }
}
