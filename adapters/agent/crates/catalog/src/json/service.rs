//! Instances of services.

use serde::Serialize;
use serde::ser::Serializer;
use serde_json::json;
use tidings_client::consul::{self, ServiceAddress, Weights};
use tidings_core::registry::catalog::{CatalogEntry, Instance};
use tidings_core::registry::service::{Address, Service, Text};

use super::node::{NodeAddress, NodeAddresses, NodeMeta, datacenter};
use super::parts::{Entry, Meta, MetaOrNull, Texts, fields, pairs};

struct Addresses<'a>(&'a [(Text, Address)]);

impl<'a> Addresses<'a> {
    fn wan(&self) -> Option<(&'a str, i64)> {
        self.0.iter().find(|(name, _)| &**name == "wan").map(|(_, it)| (&*it.address, it.port))
    }

    const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Addresses<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct At<'a> {
            address: &'a str,
            port: i64,
        }
        serializer.collect_map(self.0.iter().map(|(name, it)| {
            let at = At { address: &it.address, port: it.port };
            (&**name, at)
        }))
    }
}

const fn weights(service: &Service) -> Weights {
    Weights { passing: service.weights.passing, warning: service.weights.warning }
}

/// Service mesh fields.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Proxy {
    mesh_gateway: Nothing,
    expose: Nothing,
}

/// `{}`
#[derive(Default, Serialize)]
struct Nothing {}

/// An instance as its own agent shows it.
pub fn own_service<'a>(id: &'a str, service: &'a Service) -> impl Serialize {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Entry<'a> {
        #[serde(rename = "ID")]
        id: &'a str,
        service: &'a str,
        tags: Texts<'a>,
        meta: Meta<'a>,
        port: i64,
        address: &'a str,
        #[serde(skip_serializing_if = "Addresses::is_empty")]
        tagged_addresses: Addresses<'a>,
        weights: Weights,
        enable_tag_override: bool,
    }
    Entry {
        id,
        service: &service.name,
        tags: Texts(&service.tags),
        meta: Meta(&service.meta),
        port: service.port,
        address: &service.address,
        tagged_addresses: Addresses(&service.tagged_addresses),
        weights: weights(service),
        enable_tag_override: service.enable_tag_override,
    }
}

/// An instance in the listing of a node, or beside its node and checks.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceEntry<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: Texts<'a>,
    address: &'a str,
    #[serde(skip_serializing_if = "Addresses::is_empty")]
    tagged_addresses: Addresses<'a>,
    meta: MetaOrNull<'a>,
    port: i64,
    weights: Weights,
    enable_tag_override: bool,
    proxy: Proxy,
    connect: Nothing,
    create_index: u64,
    modify_index: u64,
}

impl Entry for ServiceEntry<'_> {
    fn use_wan_addresses(&mut self) {
        (self.address, self.port) = self.tagged_addresses.wan().unwrap_or((self.address, self.port));
    }
}

impl ServiceEntry<'_> {
    pub(super) fn to_shared(&self) -> consul::Service {
        let tagged = self.tagged_addresses.0.iter();
        let tagged = tagged.map(|(name, it)| {
            (name.to_string(), ServiceAddress { address: it.address.to_string(), port: it.port })
        });
        consul::Service {
            id: self.id.to_owned(),
            name: self.service.to_owned(),
            tags: Some(self.tags.to_vec()),
            address: self.address.to_owned(),
            port: self.port,
            tagged_addresses: (!self.tagged_addresses.is_empty()).then(|| tagged.collect()),
            meta: pairs(self.meta.0.iter().map(|(key, value)| (key, value))),
            weights: Some(self.weights),
            create_index: self.create_index,
            other: fields([
                ("EnableTagOverride", json!(self.enable_tag_override)),
                ("Proxy", json!(self.proxy)),
                ("Connect", json!(self.connect)),
                ("ModifyIndex", json!(self.modify_index)),
            ]),
        }
    }
}

/// Combines an instance's catalog entry with its definition.
pub fn service<'a>(shown: &'a CatalogEntry, service: &'a Service) -> ServiceEntry<'a> {
    ServiceEntry {
        id: shown.id(),
        service: &service.name,
        tags: Texts(&service.tags),
        address: &service.address,
        tagged_addresses: Addresses(&service.tagged_addresses),
        meta: MetaOrNull(&service.meta),
        port: service.port,
        weights: weights(service),
        enable_tag_override: service.enable_tag_override,
        proxy: Proxy::default(),
        connect: Nothing {},
        create_index: shown.created,
        modify_index: shown.modified,
    }
}

/// An instance in the catalog: everything in one object.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CatalogEntryJson<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: NodeAddress<'a>,
    datacenter: &'a str,
    tagged_addresses: NodeAddresses<'a>,
    node_meta: NodeMeta<'a>,
    service_kind: &'static str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: Texts<'a>,
    service_address: &'a str,
    #[serde(skip_serializing_if = "Addresses::is_empty")]
    service_tagged_addresses: Addresses<'a>,
    service_weights: Weights,
    service_meta: Meta<'a>,
    service_port: i64,
    service_enable_tag_override: bool,
    service_proxy: Proxy,
    service_connect: Nothing,
    create_index: u64,
    modify_index: u64,
}

impl Entry for CatalogEntryJson<'_> {
    fn use_wan_addresses(&mut self) {
        self.address = self.tagged_addresses.wan();
        let usual = (self.service_address, self.service_port);
        (self.service_address, self.service_port) = self.service_tagged_addresses.wan().unwrap_or(usual);
    }
}

pub fn catalog_service<'a>(instance: &Instance<'a>, dc: &'a str) -> CatalogEntryJson<'a> {
    let Instance { node, shown, service } = *instance;
    let info = node.info();
    CatalogEntryJson {
        id: info.map_or("", |info| &info.id),
        node: node.name(),
        address: NodeAddress::of(node),
        datacenter: datacenter(info, dc),
        tagged_addresses: NodeAddresses(node),
        node_meta: NodeMeta(node),
        service_kind: "",
        service_id: shown.id(),
        service_name: &service.name,
        service_tags: Texts(&service.tags),
        service_address: &service.address,
        service_tagged_addresses: Addresses(&service.tagged_addresses),
        service_weights: weights(service),
        service_meta: Meta(&service.meta),
        service_port: service.port,
        service_enable_tag_override: service.enable_tag_override,
        service_proxy: Proxy::default(),
        service_connect: Nothing {},
        create_index: shown.created,
        modify_index: shown.modified,
    }
}
