//! Parses the body of a request that creates or replaces a prepared query.
//!
//! A lost field would send clients to the wrong instances, so an unknown field is an error unless its value is empty.
//! Newer clients send empty values for all the fields that they know.

use serde_json::Value;
use tidings_agent_catalog::decode::{Fields, Names};
use tidings_agent_catalog::registration::RegistrationError;
use tidings_agent_member::lookup::query::{
    Criteria, Failover, FailoverTarget, PreparedQuery, QueryDns, Template,
};
use tidings_agent_member::lookup::template;
use tidings_agent_runtime::util::{duration, spelling};

/// The fields that an error about an unknown field may suggest.
const SUGGESTED: [&str; 18] = [
    "Name",
    "Template",
    "Template.Type",
    "Template.Regexp",
    "Template.RemoveEmptyTags",
    "Service.Service",
    "Service.Failover",
    "Service.Failover.NearestN",
    "Service.Failover.Datacenters",
    "Service.Failover.Targets",
    "Service.IgnoreCheckIDs",
    "Service.OnlyPassing",
    "Service.Near",
    "Service.Tags",
    "Service.NodeMeta",
    "Service.ServiceMeta",
    "Service.Connect",
    "DNS.TTL",
];

/// Fields that the agent sets. A client may send them back with a query that it has read.
const READ_ONLY: Names = &["ID", "CreateIndex", "ModifyIndex", "RaftIndex"];

/// Fields that select instances outside the catalog: their names, the value that means "here", and the feature.
const SCOPES: [(Names, &str, &str); 4] = [
    (&["Namespace"], "default", "namespaces"),
    (&["Partition"], "default", "admin partitions"),
    (&["Peer"], "", "cluster peers"),
    (&["SamenessGroup"], "", "sameness groups"),
];

/// Status 500, which Consul returns for the same mistakes.
fn invalid(message: &str) -> RegistrationError {
    RegistrationError::Refused(format!("Invalid prepared query: {message}"))
}

/// Status 400.
fn bad(message: &str) -> RegistrationError {
    RegistrationError::Invalid(format!("Invalid prepared query: {message}"))
}

/// Parses a query, and fills in the defaults.
pub fn read(body: &[u8]) -> Result<PreparedQuery, RegistrationError> {
    let mut fields = Fields::parse(body)?;
    let (name, token) = (fields.text(&["Name"])?, fields.text(&["Token"])?);
    if !fields.text(&["Session"])?.is_empty() {
        return Err(invalid(
            "tying a query to a session is not supported: omit Session, and delete the query when it is no \
             longer needed",
        ));
    }
    let template = read_template(fields.object(&["Template"])?.unwrap_or_default())?;
    let service = read_criteria(fields.object(&["Service"])?.unwrap_or_default())?;
    let dns = read_dns(fields.object(&["DNS"])?.unwrap_or_default())?;
    fields.take(READ_ONLY);
    reject_unknown(fields, "")?;
    if service.service.is_empty() {
        return Err(invalid("Must provide a Service name to query"));
    }
    let query = PreparedQuery { name, token, template, service, dns, ..PreparedQuery::default() };
    if query.is_template() {
        template::check(&query).map_err(|why| invalid(&why))?;
    }
    Ok(query)
}

fn read_template(mut fields: Fields) -> Result<Template, RegistrationError> {
    let template = Template {
        kind: fields.text(&["Type"])?,
        regexp: fields.text(&["Regexp"])?,
        remove_empty_tags: fields.boolean(&["RemoveEmptyTags"])?,
        ..Template::default()
    };
    reject_unknown(fields, "Template.")?;
    Ok(template)
}

fn read_dns(mut fields: Fields) -> Result<QueryDns, RegistrationError> {
    let ttl = fields.text(&["TTL"])?;
    if !ttl.is_empty() && !matches!(duration::parse_nanos(&ttl), Ok(0..)) {
        return Err(RegistrationError::Refused(format!(
            "Bad DNS TTL '{ttl}': it must be a duration such as 10s, and not negative"
        )));
    }
    reject_unknown(fields, "DNS.")?;
    Ok(QueryDns { ttl, ..QueryDns::default() })
}

fn list(texts: Vec<String>) -> Option<Vec<String>> {
    (!texts.is_empty()).then_some(texts)
}

fn read_criteria(mut fields: Fields) -> Result<Criteria, RegistrationError> {
    let map = |pairs: Vec<(String, String)>| (!pairs.is_empty()).then(|| pairs.into_iter().collect());
    let criteria = Criteria {
        service: fields.text(&["Service"])?,
        failover: read_failover(fields.object(&["Failover"])?.unwrap_or_default())?,
        only_passing: fields.boolean(&["OnlyPassing"])?,
        ignored_checks: list(fields.texts(&["IgnoreCheckIDs"])?),
        near: fields.text(&["Near"])?,
        tags: list(fields.texts(&["Tags"])?),
        node_meta: map(fields.pairs(&["NodeMeta"])?),
        service_meta: map(fields.pairs(&["ServiceMeta"])?),
        connect: fields.boolean(&["Connect"])?,
        ..Criteria::default()
    };
    reject_scopes(&mut fields, "Service.")?;
    reject_unknown(fields, "Service.")?;
    Ok(criteria)
}

fn read_failover(mut fields: Fields) -> Result<Failover, RegistrationError> {
    let nearest_n = fields.number(&["NearestN"])?.unwrap_or(0);
    let mut datacenters = fields.texts(&["Datacenters"])?;
    let targets: Vec<_> =
        fields.objects(&["Targets"])?.into_iter().map(read_target).collect::<Result<_, _>>()?;
    reject_unknown(fields, "Service.Failover.")?;
    if nearest_n < 0 {
        return Err(invalid(&format!("Bad NearestN '{nearest_n}': it must not be negative")));
    }
    if !targets.is_empty() {
        let names: Vec<String> = targets.iter().map(|target| target.datacenter.clone()).collect();
        // The stored form, which agents of version 0.2.0 also return, has the same names in both fields.
        if nearest_n > 0 || !datacenters.is_empty() && datacenters != names {
            return Err(bad("Service.Failover.Targets cannot be combined with NearestN or Datacenters"));
        }
        datacenters = names;
    }
    Ok(Failover { nearest_n, datacenters: list(datacenters), targets, ..Failover::default() })
}

fn read_target(mut fields: Fields) -> Result<FailoverTarget, RegistrationError> {
    let datacenter = fields.text(&["Datacenter"])?;
    reject_scopes(&mut fields, "Service.Failover.Targets.")?;
    reject_unknown(fields, "Service.Failover.Targets.")?;
    if datacenter.is_empty() {
        return Err(bad("each entry of Service.Failover.Targets must have a Datacenter"));
    }
    Ok(FailoverTarget { datacenter, ..FailoverTarget::default() })
}

fn reject_scopes(fields: &mut Fields, path: &str) -> Result<(), RegistrationError> {
    for (names, here, feature) in SCOPES {
        let value = fields.text(names)?;
        if !value.is_empty() && value != here {
            return Err(bad(&format!("{feature} are not supported: omit {path}{}", names[0])));
        }
    }
    Ok(())
}

/// Fails if a field with a value has not been read. `path` precedes the field's name in the error.
fn reject_unknown(fields: Fields, path: &str) -> Result<(), RegistrationError> {
    let Some((name, _)) = fields.into_map().into_iter().find(|(_, value)| !is_empty(value)) else {
        return Ok(());
    };
    let leaves = SUGGESTED.map(|field| field.rsplit('.').next().unwrap_or(field).to_ascii_lowercase());
    let nearest = spelling::nearest(&name, leaves.iter().map(String::as_str));
    let meant = SUGGESTED.iter().zip(&leaves).find(|(_, leaf)| Some(leaf.as_str()) == nearest);
    let advice = meant.map(|(field, _)| format!("; did you mean {field}?")).unwrap_or_default();
    Err(bad(&format!("unknown field {:?}{advice}", format!("{path}{name}"))))
}

/// Whether this is what Go writes for a field that was never set.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
    }
}
