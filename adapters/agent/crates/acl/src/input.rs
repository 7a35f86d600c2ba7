//! Decodes request bodies as Go does. An unknown field is an error, because it might have restricted a token.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_agent_catalog::decode::{DecodeError, Fields, Names};
use tidings_agent_runtime::util::duration;
use tidings_agent_store::tenancy;

use crate::model::{
    AuthMethod, BindingRule, Grants, Kind, Link, NEVER, NodeIdentity, Object, Policy, Role, ServiceIdentity,
    Token,
};
use crate::templates::{TemplatedPolicy, Variables};

/// Clients send these back as they have read them.
const READ_ONLY: &[&str] = &["CreateIndex", "ModifyIndex", "CreateTime", "Hash", "Source"];

pub(crate) struct Login {
    pub(crate) method: String,
    pub(crate) jwt: String,
    pub(crate) meta: BTreeMap<String, String>,
}

fn read<T>(
    mut fields: Fields,
    read: impl FnOnce(&mut Fields) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    tenancy::require_default(&mut fields)?;
    let value = read(&mut fields)?;
    fields.done_or_empty(READ_ONLY).map(|()| value)
}

fn parse(body: &[u8]) -> Result<Fields, DecodeError> {
    Fields::parse(if body.trim_ascii().is_empty() { b"{}" } else { body })
}

fn list<T>(
    fields: &mut Fields,
    names: Names,
    item: fn(&mut Fields) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    fields.objects(names)?.into_iter().map(|fields| read(fields, item)).collect()
}

fn link(it: &mut Fields) -> Result<Link, DecodeError> {
    Ok(Link { id: it.text(&["ID"])?, name: it.text(&["Name"])? })
}

fn templated_policy(it: &mut Fields) -> Result<TemplatedPolicy, DecodeError> {
    // Consul derives the ID from the name, and has it in responses.
    it.remove(&["TemplateID"]);
    let name = it.object(&["TemplateVariables"])?.map(|it| read(it, |it| it.text(&["Name"]))).transpose()?;
    Ok(TemplatedPolicy {
        template_name: it.text(&["TemplateName"])?,
        template_variables: name.filter(|name| !name.is_empty()).map(|name| Variables { name }),
        datacenters: it.texts(&["Datacenters"])?,
    })
}

fn grants(it: &mut Fields) -> Result<Grants, DecodeError> {
    Ok(Grants {
        policies: list(it, &["Policies"], link)?,
        roles: list(it, &["Roles"], link)?,
        templated_policies: list(it, &["TemplatedPolicies"], templated_policy)?,
        service_identities: list(it, &["ServiceIdentities"], |it| {
            Ok(ServiceIdentity {
                service_name: it.text(&["ServiceName"])?,
                datacenters: it.texts(&["Datacenters"])?,
            })
        })?,
        node_identities: list(it, &["NodeIdentities"], |it| {
            Ok(NodeIdentity { node_name: it.text(&["NodeName"])?, datacenter: it.text(&["Datacenter"])? })
        })?,
    })
}

pub(crate) fn token(body: &[u8]) -> Result<Token, DecodeError> {
    read(parse(body)?, |it| {
        Ok(Token {
            id: it.text(&["AccessorID"])?,
            secret: it.text(&["SecretID"])?,
            description: it.text(&["Description"])?,
            grants: grants(it)?,
            local: it.boolean(&["Local"])?,
            auth_method: it.text(&["AuthMethod"])?,
            expiration_time: Some(it.text(&["ExpirationTime"])?)
                .filter(|time| !["", NEVER].contains(&&**time)),
            ttl_nanos: Some(it.nanos(&["ExpirationTTL"])?).filter(|nanos| *nanos != 0),
            rules: Some(it.text(&["Rules"])?).filter(|rules| !rules.is_empty()),
            ..Token::default()
        })
    })
}

fn policy(it: &mut Fields) -> Result<Policy, DecodeError> {
    let (Link { id, name }, description) = (link(it)?, it.text(&["Description"])?);
    let (rules, datacenters) = (Some(it.text(&["Rules"])?), it.texts(&["Datacenters"])?);
    Ok(Policy { id, name, description, rules, datacenters, ..Policy::default() })
}

fn role(it: &mut Fields) -> Result<Role, DecodeError> {
    let Link { id, name } = link(it)?;
    Ok(Role { id, name, description: it.text(&["Description"])?, grants: grants(it)?, ..Role::default() })
}

fn auth_method(it: &mut Fields) -> Result<AuthMethod, DecodeError> {
    // Go's client sends an empty string for no limit.
    let ttl = it.take(&["MaxTokenTTL"]).filter(|value| value != "");
    let nanos = ttl.map_or(Some(0), |value| u64::try_from(duration::from_json(&value)?.ok()?).ok());
    let nanos =
        nanos.ok_or_else(|| DecodeError::Json("MaxTokenTTL must be a duration such as \"1h\"".to_owned()))?;
    Ok(AuthMethod {
        name: it.text(&["Name"])?,
        kind: it.text(&["Type"])?,
        display_name: it.text(&["DisplayName"])?,
        description: it.text(&["Description"])?,
        max_token_ttl: if nanos == 0 { String::new() } else { duration::format(Duration::from_nanos(nanos)) },
        token_locality: it.text(&["TokenLocality"])?,
        token_name_format: it.text(&["TokenNameFormat"])?,
        config: it.object(&["Config"])?.map(Fields::into_map),
        ..AuthMethod::default()
    })
}

fn binding_rule(it: &mut Fields) -> Result<BindingRule, DecodeError> {
    Ok(BindingRule {
        id: it.text(&["ID"])?,
        description: it.text(&["Description"])?,
        auth_method: it.text(&["AuthMethod"])?,
        selector: it.text(&["Selector"])?,
        bind_type: it.text(&["BindType"])?,
        bind_name: it.text(&["BindName"])?,
        ..BindingRule::default()
    })
}

pub(crate) fn object(kind: Kind, body: &[u8]) -> Result<Object, DecodeError> {
    match kind {
        Kind::Token => token(body).map(Object::Token),
        Kind::Policy => read(parse(body)?, policy).map(Object::Policy),
        Kind::Role => read(parse(body)?, role).map(Object::Role),
        Kind::AuthMethod => read(parse(body)?, auth_method).map(Object::AuthMethod),
        Kind::BindingRule => read(parse(body)?, binding_rule).map(Object::BindingRule),
    }
}

pub(crate) fn login(body: &[u8]) -> Result<Login, DecodeError> {
    read(parse(body)?, |it| {
        let (method, jwt) = (it.text(&["AuthMethod"])?, it.text(&["BearerToken"])?);
        Ok(Login { method, jwt, meta: it.pairs(&["Meta"])?.into_iter().collect() })
    })
}

/// Reads a body that has only this field.
pub(crate) fn only_text(body: &[u8], names: Names) -> Result<String, DecodeError> {
    read(parse(body)?, |it| it.text(names))
}
