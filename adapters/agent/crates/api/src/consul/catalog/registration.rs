//! `/v1/catalog/register` and `/v1/catalog/deregister` (`adapters/agent/docs/http.md#catalog`). This agent becomes the
//! owner of external nodes; a write about another agent is forwarded to it.

use serde_json::json;
use tidings_agent_catalog::decode::Fields;
use tidings_agent_catalog::registration::{self, Allowed, RegistrationError, reject};
use tidings_agent_catalog::{definition, unsupported, warning_of, warnings};
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_core::registry::check::{Check, Definition, Health};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::{Service, Text};

use super::writes;
use crate::consul::api::ConsulApi;
use crate::consul::remote_dc;

fn refused(message: &str) -> RegistrationError {
    RegistrationError::Refused(message.into())
}

pub(crate) async fn register(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let WriteRequest { datacenter, mut write, skip_node_update, warnings: mut all } =
        read_write(&request.body)?;
    api.check_datacenter(&datacenter)?;
    wait_for_owner(api, &write.node).await;
    write.node = api.catalog.canonical_name(write.node);
    if skip_node_update {
        if api.catalog.snapshot().node(&write.node).is_some() {
            write.info = None;
        }
        if write.info.as_ref().is_some_and(|info| info.address.is_empty()) {
            // If the node does exist, a new one without an address would replace it.
            api.catalog.check_ready().await?;
        }
    }
    all.extend(write.info.iter().filter_map(|info| warning_of(&info.address)));
    all.extend(write.service.iter().flat_map(|(_, service)| warnings(service)));
    let answer = writes::apply(api, &request.caller, RegistryCommand::Write(write)).await;
    Ok(true_on_success(answer).warned(api.control.log(), all))
}

/// Just after startup, this agent does not know who owns another node, and would take an existing node for a new one.
async fn wait_for_owner(api: &ConsulApi, node: &str) {
    if node != api.name() {
        api.catalog.synced().await;
        api.catalog.catch_up().await;
    }
}

pub(crate) async fn deregister(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (datacenter, erase) = read_erase(&request.body)?;
    api.check_datacenter(&datacenter)?;
    wait_for_owner(api, &erase.node).await;
    let erase = Erase { node: api.catalog.canonical_name(erase.node), ..erase };
    Ok(true_on_success(writes::apply(api, &request.caller, RegistryCommand::Erase(erase)).await))
}

/// These endpoints report success with the body `true`.
fn true_on_success(answer: Response) -> Response {
    match answer.body {
        Body::Empty => Response::json(json!(true)),
        _ => answer,
    }
}

/// The body of a registration.
pub(crate) struct WriteRequest {
    datacenter: String,
    pub(crate) write: Write,
    /// The node's fields apply only if the node does not exist yet.
    skip_node_update: bool,
    warnings: Vec<String>,
}

pub(crate) fn read_write(body: &[u8]) -> Result<WriteRequest, RegistrationError> {
    let mut fields = Fields::parse(body)?;
    let (id, node, address) = (fields.text(&["ID"])?, fields.text(&["Node"])?, fields.text(&["Address"])?);
    let datacenter = fields.text(&["Datacenter"])?;
    let tagged = fields.pairs(&["TaggedAddresses", "tagged_addresses"])?;
    let meta = fields.pairs(&["NodeMeta", "node_meta"])?;
    let service = fields.object(&["Service"])?;
    let skip = fields.boolean(&["SkipNodeUpdate", "skip_node_update"])?;
    let mut checks = fields.objects(&["Check"])?;
    checks.extend(fields.objects(&["Checks"])?);
    for unused in [&["Token"], &["WriteRequest"], &["Entry"], &["EnterpriseMeta"]] {
        fields.take(unused);
    }
    reject(unsupported::scope(&mut fields))?;
    reject(unsupported::locality(&mut fields))?;
    fields.done(&[])?;
    if node.is_empty() {
        return Err(refused("Must provide node"));
    }
    if address.is_empty() && !skip {
        return Err(refused("Must provide address if SkipNodeUpdate is not set"));
    }
    check_id(&id)?;
    // As in Consul, any metadata is accepted. Clients send back the reserved keys that they have read, and copy labels
    // from other systems.
    let info = Some(NodeInfo {
        id: id.as_str().into(),
        address: address.as_str().into(),
        tagged_addresses: registration::pairs(&tagged),
        meta: registration::pairs(&meta),
        datacenter: datacenter.as_str().into(),
        ..NodeInfo::default()
    });
    let mut warnings = Vec::new();
    let service = service.map(|fields| external_service(fields, &mut warnings)).transpose()?;
    let checks = checks
        .into_iter()
        .map(|fields| external_check(fields, &node, &mut warnings))
        .collect::<Result<_, RegistrationError>>()?;
    let write = Write { node: node.as_str().into(), info, service, checks };
    Ok(WriteRequest { datacenter, write, skip_node_update: skip, warnings })
}

/// An ID of a node is a UUID or empty.
fn check_id(id: &str) -> Result<(), RegistrationError> {
    let wrong = |what: &str| Err(RegistrationError::Refused(format!("Bad node ID: {what}")));
    if id.is_empty() {
        return Ok(());
    }
    if id.len() != 36 {
        return wrong("uuid string is wrong length");
    }
    let fits = |(index, byte): (usize, u8)| match index {
        8 | 13 | 18 | 23 => byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    if id.bytes().enumerate().all(fits) { Ok(()) } else { wrong("uuid is improperly formatted") }
}

/// Parses a service as for an agent, except that the name has another key, and zero weights (which clients send for
/// none) mean the defaults.
fn external_service(
    mut fields: Fields,
    warnings: &mut Vec<String>,
) -> Result<(Text, Service), RegistrationError> {
    let name = fields.text(&["Service", "Name"])?;
    let weights = fields.object(&["Weights"])?.filter(|weights| !weights.is_blank());
    let mut map = fields.into_map();
    map.extend(weights.map(|weights| ("Weights".into(), weights.into_map().into())));
    map.insert("Name".into(), name.as_str().into());
    for unused in ["CreateIndex", "ModifyIndex"] {
        map.remove(unused);
    }
    if name.is_empty() {
        return Err(refused("Must provide service name with ID"));
    }
    let read = registration::service(Fields::from_map(map), Allowed::default());
    let read = read.map_err(|bad| match bad {
        // Consul answers 500 to what it refuses here; ports it does not check.
        RegistrationError::Invalid(message) => RegistrationError::Refused(message),
        RegistrationError::Status => RegistrationError::Refused(bad.in_a_file()),
        other => other,
    })?;
    if !read.checks.is_empty() {
        return Err(RegistrationError::Invalid(
            "Check and Checks are not supported inside Service: put them next to Service, with its ID as ServiceID".into(),
        ));
    }
    warnings.extend(reject(read.unsupported)?);
    Ok((read.id, read.service))
}

/// Parses a check. The owner fills in the name and tags of its instance.
fn external_check(
    mut fields: Fields,
    node: &str,
    warnings: &mut Vec<String>,
) -> Result<(Text, Check), RegistrationError> {
    let (id, name) = (fields.text(&["CheckID", "ID", "check_id"])?, fields.text(&["Name"])?);
    let id = if id.is_empty() { name.clone() } else { id };
    let status = match &*fields.text(&["Status"])? {
        "" => Health::Critical,
        word => Health::from_word(word)
            .ok_or_else(|| RegistrationError::Invalid(format!("Invalid check status: '{word}'")))?,
    };
    let service_id = fields.text(&["ServiceID", "service_id"])?;
    let (notes, output) = (fields.text(&["Notes"])?, fields.text(&["Output"])?);
    let given = fields.text(&["Type"])?;
    let definition =
        fields.object(&["Definition"])?.map(|fields| definition::read(fields, warnings)).transpose()?;
    let definition = definition.filter(|it| *it != Definition::default()).map(Box::new);
    let kind = if given.is_empty() { definition.as_deref().map_or("", definition::kind) } else { &given };
    let service_name = fields.text(&["ServiceName", "service_name"])?;
    let tags = fields.texts(&["ServiceTags", "service_tags"])?;
    let named = fields.text(&["Node"])?;
    reject(unsupported::scope(&mut fields))?;
    reject(unsupported::exposed_port(&mut fields))?;
    // Responses have these fields, and clients send them back. Consul copies the durations from the definition.
    for unused in [&["CreateIndex"], &["ModifyIndex"], &["Interval"], &["Timeout"], &["EnterpriseMeta"]] {
        fields.take(unused);
    }
    // Not an error, because Consul and earlier releases accept any other field here.
    warnings.extend(fields.into_warnings("a check in the catalog"));
    if id.is_empty() {
        return Err(refused("Must provide check ID or name"));
    }
    if !named.is_empty() && named.to_lowercase() != node.to_lowercase() {
        return Err(RegistrationError::Invalid(format!(
            "Invalid check: its Node {} does not match the registration's Node {}",
            Quoted(&named),
            Quoted(node)
        )));
    }
    let check = Check {
        name: name.as_str().into(),
        status,
        notes: notes.as_str().into(),
        output: output.as_str().into(),
        service_id: service_id.as_str().into(),
        service_name: service_name.as_str().into(),
        service_tags: tags.iter().map(|tag| Text::from(tag.as_str())).collect(),
        kind: kind.into(),
        definition,
    };
    Ok((id.as_str().into(), check))
}

/// Parses the datacenter and the removal.
pub(crate) fn read_erase(body: &[u8]) -> Result<(String, Erase), RegistrationError> {
    let mut fields = Fields::parse(body)?;
    let (datacenter, node) = (fields.text(&["Datacenter"])?, fields.text(&["Node"])?);
    let (service, check) =
        (fields.text(&["ServiceID", "service_id"])?, fields.text(&["CheckID", "check_id"])?);
    reject(unsupported::scope(&mut fields))?;
    // Ignoring a misspelled ServiceID or CheckID would remove the whole node.
    fields.done_or_empty(&["Address", "Token", "WriteRequest", "EnterpriseMeta"])?;
    if node.is_empty() {
        return Err(refused("Must provide node"));
    }
    let what = if !service.is_empty() {
        Erased::Service(service.as_str().into())
    } else if !check.is_empty() {
        Erased::Check(check.as_str().into())
    } else {
        Erased::Node
    };
    Ok((datacenter, Erase { node: node.as_str().into(), what }))
}

impl ConsulApi {
    /// Refuses a write whose body names another datacenter. An empty name means the local one.
    fn check_datacenter(&self, datacenter: &str) -> Result<(), Response> {
        let name = datacenter.to_lowercase();
        if name.is_empty() || name == self.registry.datacenter {
            Ok(())
        } else if self.federation.knows(&name) {
            Err(remote_dc::local_only_error("A catalog update", &name, None))
        } else {
            Err(remote_dc::no_path(self, &name))
        }
    }
}
