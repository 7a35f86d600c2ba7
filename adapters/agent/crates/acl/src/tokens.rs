//! Validates, writes and deletes tokens.

use chrono::{DateTime, TimeDelta, Utc};
use tidings_agent_access::{ANONYMOUS, Denied, LIFETIME_MAX, Proof, SECRET_MAX};
use tidings_agent_runtime::env;
use tidings_agent_web::response::Response;

use crate::call::Call;
use crate::draft::{Draft, Error, ensure, invalid, new_id};
use crate::model::{
    ANONYMOUS_ID, AuthMethod, Grants, HIDDEN, Kind, Link, Policy, Record, Role, Source, Token, format_time,
};
use crate::records::Records;
use crate::revision::Change;
use crate::validate::LIFETIME_MIN;
use crate::writes::{Mode, require_uuid};

const RESERVED_PREFIX: &str = "00000000-0000-0000-0000-0000000000";

/// A token with random IDs.
pub(crate) fn new_token(description: String, grants: Grants) -> Result<Token, Error> {
    Ok(Token {
        id: new_id()?,
        secret: new_id()?,
        description,
        grants,
        create_time: format_time(env::now()),
        ..Token::default()
    })
}

/// Checks the fields that never change, and copies them.
fn keep_fixed_fields(token: &mut Token, old: Token) -> Result<(), Error> {
    ensure!(["", &old.secret].contains(&&*token.secret), "Changing a tokens SecretID is not permitted");
    ensure!(token.local == old.local, "cannot toggle local mode of {}", old.id);
    ensure!(["", &old.auth_method].contains(&&*token.auth_method), "Cannot change AuthMethod of {}", old.id);
    ensure!(
        token.ttl_nanos.is_none() && token.expires().is_none_or(|it| Some(it) == old.expires()),
        "Cannot change expiration time of {}",
        old.id
    );
    (token.secret, token.auth_method, token.expiration_time, token.create_time) =
        (old.secret, old.auth_method, old.expiration_time, old.create_time);
    Ok(())
}

fn check_new(token: &mut Token) -> Result<(), Error> {
    ensure!(token.auth_method.is_empty(), "AuthMethod field is disallowed outside of Login");
    if !token.secret.is_empty() {
        require_uuid(Kind::Token, "SecretID", &token.secret)?;
    }
    ensure!(
        ![&token.id, &token.secret].iter().any(|it| it.starts_with(RESERVED_PREFIX)),
        "Invalid Token: UUIDs with the prefix {RESERVED_PREFIX:?} are reserved"
    );
    let now = env::now();
    if let Some(nanos) = token.ttl_nanos.take() {
        ensure!(
            token.expiration_time.is_none(),
            "Token Expiration TTL and Expiration Time cannot both be set"
        );
        token.expiration_time = Some(format_time(now + TimeDelta::nanoseconds(nanos)));
    }
    ensure!(
        token.expires().is_none_or(|it| (now + LIFETIME_MIN..=now + LIFETIME_MAX).contains(&it)),
        "ExpirationTime must be between one minute and ten years in the future"
    );
    token.create_time = format_time(now);
    Ok(())
}

/// Drops the links to what does not exist. A link without an ID is looked up by name.
pub(crate) async fn retain_existing<T: Record>(
    records: &mut Records<'_>,
    links: &mut Vec<Link>,
) -> Result<(), Error> {
    for link in std::mem::take(links) {
        let found = if link.id.is_empty() {
            records.named::<T>(&link.name).await?
        } else {
            records.get(&link.id).await?
        };
        links.extend(found.map(|_| link));
    }
    Ok(())
}

impl Call<'_> {
    pub(crate) async fn put_token(
        &self,
        mut draft: Draft<'_>,
        mode: Mode<'_>,
        mut token: Token,
    ) -> Result<Response, Error> {
        ensure!(token.rules.is_none(), "Rules cannot be specified for this token");
        for time in token.expiration_time.iter().chain((mode == Mode::Import).then_some(&token.create_time)) {
            time.parse::<DateTime<Utc>>()
                .map_err(|_| Response::bad("Bad request: a time must look like \"2030-01-31T12:00:00Z\""))?;
        }
        let old = self.identify::<Token>(&mut draft, mode, &mut token.id, &mut token.metadata).await?;
        match (mode, old) {
            (Mode::Create, Some(_)) => return Err(invalid("Invalid Token: AccessorID is already in use")),
            (Mode::Create, None) => {
                check_new(&mut token)?;
                self.claim_secret(&mut draft, mode, &mut token).await?;
            }
            (_, Some(old)) if mode != Mode::Import || old.id == ANONYMOUS_ID => {
                keep_fixed_fields(&mut token, old)?
            }
            _ => {
                ensure!(token.ttl_nanos.is_none(), "Invalid Token: an import cannot have an ExpirationTTL");
                ensure!(
                    !["", HIDDEN, ANONYMOUS].contains(&&*token.secret) && token.secret.len() <= SECRET_MAX,
                    "Invalid Token: SecretID is missing or too long"
                );
                if let Some(name) = token.owner() {
                    let method = draft.records.get::<AuthMethod>(name).await?;
                    token.metadata.issuer = method
                        .ok_or_else(|| invalid(format_args!("cannot find auth method with name {name:?}")))?
                        .metadata
                        .issuer;
                }
                self.claim_secret(&mut draft, mode, &mut token).await?;
            }
        }
        ensure!(
            !token.local || token.grants.service_identities.iter().all(|it| it.datacenters.is_empty()),
            "A service identity cannot specify a list of datacenters on a local token"
        );
        self.check_grants(&mut draft, &mut token.grants).await?;
        self.save(draft, token).await
    }

    /// Generates a secret, or checks the client's. Accessor IDs appear in logs, so none may be a secret.
    async fn claim_secret(
        &self,
        draft: &mut Draft<'_>,
        mode: Mode<'_>,
        token: &mut Token,
    ) -> Result<(), Error> {
        let [id_hash, hash] = [&token.id, &token.secret].map(|it| Proof::of(it).hash());
        let is_secret =
            draft.records.token_with(id_hash).await?.is_some() || self.files.with_hash(id_hash).is_some();
        ensure!(
            !is_secret && !token.id.eq_ignore_ascii_case(&token.secret),
            "Invalid Token: AccessorID is already in use as a SecretID"
        );
        if token.secret.is_empty() {
            token.secret = new_id()?;
            return Ok(());
        }
        let is_free = match draft.records.token_with(hash).await?.filter(|it| it.id != token.id) {
            Some(other) if mode == Mode::Import && other.metadata.source.is_some() => {
                draft.delete(&other).await.map(|()| true)?
            }
            Some(_) => false,
            None => mode == Mode::Import || self.files.with_hash(hash).is_none(),
        };
        ensure!(
            is_free && draft.records.stored::<Token>(&token.secret).await?.is_none(),
            "Invalid Token: SecretID is already in use"
        );
        draft.changes.push(Change::NewSecret);
        Ok(())
    }

    pub(crate) async fn clone_token(&self, id: &str, description: String) -> Result<Response, Error> {
        self.require_not_in_files(Kind::Token, id)?;
        let mut draft = self.draft().await?;
        let mut old = draft.records.get::<Token>(id).await?.ok_or(Denied::Unknown)?;
        ensure!(old.auth_method.is_empty(), "Cannot clone a token created from an auth method");
        retain_existing::<Policy>(&mut draft.records, &mut old.grants.policies).await?;
        retain_existing::<Role>(&mut draft.records, &mut old.grants.roles).await?;
        self.check_grants(&mut draft, &mut old.grants).await?;
        let token =
            new_token(if description.is_empty() { old.description } else { description }, old.grants)?;
        self.save(draft, Token { local: old.local, expiration_time: old.expiration_time, ..token }).await
    }

    pub(crate) async fn delete_token(&self, id: &str) -> Result<(), Error> {
        ensure!(
            !self.caller.accessor_id().is_some_and(|own| own.eq_ignore_ascii_case(id)),
            "Deletion of the request's authorization token is not permitted"
        );
        // Neither case may look like a successful revocation.
        if let Some(token) = self.delete::<Token>(id).await? {
            let in_files =
                self.files.with_hash(Proof::of(&token.secret).hash()).map_or("", |it| &it.spec.name);
            ensure!(
                in_files.is_empty(),
                "the token was deleted from the store, but its secret works until you remove token {in_files:?} from the configuration files"
            );
        } else {
            let hash = Proof::of(id).hash();
            let is_secret = Records::open(self.backend).await?.token_with(hash).await?.is_some()
                || self.files.with_hash(hash).is_some();
            ensure!(
                !is_secret,
                "nothing was deleted, because this is a token's SecretID; use its AccessorID"
            );
        }
        Ok(())
    }

    /// Stores `initial_management_token`.
    pub(crate) async fn seed(&self, draft: Draft<'_>, secret: String) -> Result<(), Error> {
        let mut token =
            Token { secret, ..new_token("Initial Management Token".to_owned(), Grants::management())? };
        token.metadata.source = Some(Source::Seed);
        self.save(draft, token).await.map(drop)
    }
}
