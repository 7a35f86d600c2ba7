//! Validates and writes policies, roles, auth methods and binding rules.

use tidings_agent_access::deny_mistake;
use tidings_agent_runtime::util::uuid;
use tidings_agent_web::response::{Response, WARNING};

use crate::call::Call;
use crate::draft::{Draft, Error, ensure, invalid, new_id};
use crate::model::{
    AuthMethod, BindingRule, GLOBAL_MANAGEMENT_ID, Grants, Kind, Link, Metadata, Policy, READ_ONLY,
    READ_ONLY_ID, Record, Role, Source,
};
use crate::reads::encode;
use crate::records::Records;
use crate::{files, validate};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode<'a> {
    Create,
    /// With the ID in the path.
    Update(&'a str),
    /// Creates or replaces an object with a given ID.
    Import,
}

pub(crate) fn require_uuid(kind: Kind, field: &str, text: &str) -> Result<(), Error> {
    ensure!(
        uuid::is_valid(&text.to_ascii_lowercase()),
        "Invalid {}: {field} is not a valid UUID",
        kind.title()
    );
    Ok(())
}

fn remove_duplicates<T: PartialEq>(items: &mut Vec<T>) {
    for item in std::mem::take(items) {
        if !items.contains(&item) {
            items.push(item);
        }
    }
}

/// Joins warnings into one header, because clients show only the first, and proxies limit their size.
fn summarize(warnings: &[String]) -> String {
    let mut text = String::new();
    for (shown, warning) in warnings.iter().enumerate() {
        if text.len() > 2048 {
            return format!("{text}; the store host's log has {} more warnings", warnings.len() - shown);
        }
        text.extend([if shown == 0 { "" } else { "; " }, warning]);
    }
    text
}

/// Completes the links, and removes duplicates.
async fn resolve_links<T: Record>(
    call: &Call<'_>,
    draft: &mut Draft<'_>,
    links: &mut Vec<Link>,
) -> Result<(), Error> {
    let kind = T::KIND.singular();
    for Link { id, name } in std::mem::take(links) {
        let (found, field, value) = match &*id {
            "" => (draft.records.named::<T>(&name).await?, "name", &name),
            _ => (draft.records.get(&id).await?, "ID", &id),
        };
        let Some(found) = found else {
            let id = if id.is_empty() { &files::id(T::KIND, &name) } else { &id };
            let hint = files::name_of(&call.files, T::KIND, id)
                .map(|_| " in the store; only tokens in files can use policies in files");
            return Err(invalid(format_args!(
                "No such ACL {kind} with {field} {value:?}{}",
                hint.unwrap_or_default()
            )));
        };
        if links.iter().all(|it| it.id != found.id()) {
            links.push(Link { id: found.id().to_owned(), name: found.name().unwrap_or_default().to_owned() });
        }
    }
    Ok(())
}

impl Call<'_> {
    pub(crate) fn require_not_in_files(&self, kind: Kind, id: &str) -> Result<(), Error> {
        let Some(name) = files::name_of(&self.files, kind, id) else { return Ok(()) };
        Err(Response::bad(format!(
            "{} {name:?} is defined in configuration files, so the API cannot change it",
            kind.singular()
        ))
        .into())
    }

    /// Sets the ID and metadata of an object that is being written, and returns its previous version.
    pub(crate) async fn identify<T: Record>(
        &self,
        draft: &mut Draft<'_>,
        mode: Mode<'_>,
        id: &mut String,
        metadata: &mut Metadata,
    ) -> Result<Option<T>, Error> {
        let (kind, title) = (T::KIND.singular(), T::KIND.title());
        let bad = |text: String| Err(Response::bad(format!("Bad request: {text}")).into());
        match mode {
            Mode::Create if T::KIND == Kind::AuthMethod => {}
            Mode::Create if id.is_empty() => *id = new_id()?,
            Mode::Create if T::KIND != Kind::Token => {
                return bad(format!("Cannot specify the ID when creating a new {kind}"));
            }
            Mode::Update(path) if !id.is_empty() && !id.eq_ignore_ascii_case(path) => {
                return bad(format!("{title} ID in URL and payload do not match"));
            }
            Mode::Update(path) => {
                self.require_not_in_files(T::KIND, path)?;
                *id = path.to_owned();
            }
            Mode::Create => self.require_not_in_files(T::KIND, id)?,
            Mode::Import => {}
        }
        if T::KIND != Kind::AuthMethod {
            require_uuid(T::KIND, "the ID", id)?;
            id.make_ascii_lowercase();
        }
        let old = draft.records.get::<T>(id).await?;
        ensure!(old.is_some() || !matches!(mode, Mode::Update(_)), "Cannot find {kind} {id:?}");
        *metadata = old.as_ref().map(|it| it.metadata().clone()).unwrap_or_default();
        if mode == Mode::Import {
            metadata.source = Some(Source::Import);
        }
        Ok(old)
    }

    async fn check_name<T: Record>(
        &self,
        draft: &mut Draft<'_>,
        mode: Mode<'_>,
        record: &T,
    ) -> Result<(), Error> {
        let (title, name) = (T::KIND.title(), record.name().unwrap_or_default());
        validate::name(record, mode == Mode::Import)?;
        let is_free = match draft.records.named::<T>(name).await? {
            // Consul has given the name to another object since the last import.
            Some(other) => {
                other.id() == record.id()
                    || mode == Mode::Import && other.metadata().source == Some(Source::Import)
            }
            None => {
                mode == Mode::Import
                    || !files::names(&self.files, T::KIND).iter().any(|it| it.eq_ignore_ascii_case(name))
            }
        };
        ensure!(is_free, "Invalid {title}: A {title} with Name {name:?} already exists");
        Ok(())
    }

    pub(crate) async fn check_grants(&self, draft: &mut Draft<'_>, grants: &mut Grants) -> Result<(), Error> {
        validate::grants(grants)?;
        let Grants {
            policies,
            roles,
            service_identities: services,
            node_identities: nodes,
            templated_policies,
        } = grants;
        // An identity for all datacenters sorts first, and absorbs the others.
        services.sort_by(|a, b| (&a.service_name, &a.datacenters).cmp(&(&b.service_name, &b.datacenters)));
        services.dedup_by(|next, kept| {
            let is_same = next.service_name == kept.service_name;
            if is_same && !kept.datacenters.is_empty() {
                kept.datacenters.append(&mut next.datacenters);
                kept.datacenters.sort();
                kept.datacenters.dedup();
            }
            is_same
        });
        remove_duplicates(nodes);
        remove_duplicates(templated_policies);
        resolve_links::<Policy>(self, draft, policies).await?;
        resolve_links::<Role>(self, draft, roles).await?;
        self.check_rule_bytes(&mut draft.records, grants).await
    }

    pub(crate) async fn save<T: Record>(&self, draft: Draft<'_>, record: T) -> Result<Response, Error> {
        let record = draft.save(record).await?;
        self.log("written", &record);
        Ok(Response::written(encode(record)))
    }

    pub(crate) async fn put_policy(&self, mode: Mode<'_>, mut policy: Policy) -> Result<Response, Error> {
        let (rules, rewritten) = validate::rules(policy.rules.get_or_insert_default())?;
        let mut draft = self.draft().await?;
        let old = self.identify::<Policy>(&mut draft, mode, &mut policy.id, &mut policy.metadata).await?;
        // Tools that write back every policy that they have read also send the built-in ones.
        if mode != Mode::Import && Policy::builtin(&policy.id).is_some() && old.as_ref() == Some(&policy) {
            return Ok(Response::written(encode(policy)));
        }
        ensure!(
            policy.id != GLOBAL_MANAGEMENT_ID,
            "Changing the builtin global-management policy is not permitted"
        );
        ensure!(
            policy.id != READ_ONLY_ID || mode == Mode::Import,
            "Changing the {READ_ONLY} policy is not permitted"
        );
        self.check_name(&mut draft, mode, &policy).await?;
        policy.metadata.original_rules = rewritten.text.and_then(|strict| policy.rules.replace(strict));
        let mistake = rules.iter().find_map(deny_mistake);
        let warning = mistake.map(|it| {
            format!("a rule of policy {:?} probably does not deny what you meant: {it}", policy.name)
        });
        let weak = rewritten.weak_writes.first().map(|_| {
            "\"write\" has capitals. Unlike in Consul, it takes precedence over \"read\" in another policy".to_owned()
        });
        let ignored =
            rewritten.warnings.iter().chain(&weak).map(|it| format!("in policy {:?}, {it}", policy.name));
        let warnings = Vec::from_iter(warning.into_iter().chain(ignored));
        let response = self.save(draft, policy).await?;
        warnings.iter().for_each(|it| self.agent.log.warn("agent", format_args!("{it}")));
        Ok(if warnings.is_empty() { response } else { response.with(WARNING, summarize(&warnings)) })
    }

    pub(crate) async fn put_role(&self, mode: Mode<'_>, mut role: Role) -> Result<Response, Error> {
        ensure!(role.grants.roles.is_empty(), "Invalid Role: a role cannot have roles");
        let mut draft = self.draft().await?;
        self.identify::<Role>(&mut draft, mode, &mut role.id, &mut role.metadata).await?;
        self.check_name(&mut draft, mode, &role).await?;
        self.check_grants(&mut draft, &mut role.grants).await?;
        self.save(draft, role).await
    }

    pub(crate) async fn put_auth_method(
        &self,
        mode: Mode<'_>,
        mut method: AuthMethod,
    ) -> Result<Response, Error> {
        // As in Consul, both routes create or replace a method.
        let mode = match mode {
            Mode::Update(name) if method.name == name => Mode::Create,
            mode => mode,
        };
        if mode != Mode::Import {
            self.check_jwks(mode, &method).await?;
        }
        let mut draft = self.draft().await?;
        match self.identify::<AuthMethod>(&mut draft, mode, &mut method.name, &mut method.metadata).await? {
            Some(old) if method.kind.is_empty() => method.kind = old.kind,
            Some(_) => {}
            None => method.metadata.issuer = new_id()?,
        }
        validate::auth_method(&method)?;
        let warning = (!method.token_name_format.is_empty()).then(|| {
            format!(
                "TokenNameFormat of auth method {:?} has no effect, because tokens have no names",
                method.name
            )
        });
        Ok(self.save(draft, method).await?.warned(&self.agent.log, Vec::from_iter(warning)))
    }

    /// Tries a new source of keys, outside the write lock. Other changes must be possible while the issuer is down.
    async fn check_jwks(&self, mode: Mode<'_>, method: &AuthMethod) -> Result<(), Error> {
        // The write itself reports an invalid configuration.
        let Ok(config) = validate::config_of(method) else { return Ok(()) };
        let name = if let Mode::Update(name) = mode { name } else { &method.name };
        let old = Records::open(self.backend).await?.get::<AuthMethod>(name).await?;
        if old.and_then(|it| validate::config_of(&it).ok()).is_some_and(|it| it.has_jwks_of(&config)) {
            return Ok(());
        }
        config.check_jwks().await.map_err(|why| invalid(format_args!("Invalid Auth Method: {why}")))
    }

    pub(crate) async fn put_binding_rule(
        &self,
        mode: Mode<'_>,
        mut rule: BindingRule,
    ) -> Result<Response, Error> {
        let mut draft = self.draft().await?;
        if let Some(old) =
            self.identify::<BindingRule>(&mut draft, mode, &mut rule.id, &mut rule.metadata).await?
        {
            ensure!(
                ["", &old.auth_method].contains(&&*rule.auth_method),
                "the AuthMethod field of a Binding Rule is immutable"
            );
            rule.auth_method = old.auth_method;
        }
        let method = draft.records.get::<AuthMethod>(&rule.auth_method).await?;
        let method = method.ok_or_else(|| {
            invalid(format_args!("cannot find auth method with name {:?}", rule.auth_method))
        })?;
        validate::binding_rule(&rule, &method)?;
        rule.metadata.issuer = method.metadata.issuer;
        self.save(draft, rule).await
    }

    /// Returns the object, if it existed.
    pub(crate) async fn delete<T: Record>(&self, id: &str) -> Result<Option<T>, Error> {
        self.require_not_in_files(T::KIND, id)?;
        if T::KIND != Kind::AuthMethod {
            require_uuid(T::KIND, "the ID", id)?;
        }
        ensure!(
            T::builtin(id).is_none(),
            "Delete operation not permitted on the builtin {}",
            T::KIND.singular()
        );
        let mut draft = self.draft().await?;
        let Some(record) = draft.records.stored::<T>(id).await? else { return Ok(None) };
        draft.delete(&record).await?;
        draft.commit().await?;
        self.log("deleted", &record);
        Ok(Some(record))
    }
}
