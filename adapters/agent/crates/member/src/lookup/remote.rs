//! Lookups in remote datacenters. Between gateways, a lookup is an encoded HTTP request, and its result an encoded response.

use std::net::IpAddr;

use bytes::Bytes;
use http::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidings_agent_access::{Credentials, Identity, Level, Resource, Scope};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_store::forward::{read_answer, write_request_as};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_client::consul::{HealthEntry, Node};
use tidings_core::federation::Read;

use super::execute::Execution;
use super::{LookupError, Lookups};

/// The parameter that requests `wan` addresses.
pub const TRANSLATE: &str = "wan-addresses";
/// The parameter that accepts a response only from a gateway that enforces ACLs.
pub const ONLY_WITH_ACLS: &str = "only-judged";
/// The parameter that requests a query's instances in a fixed order, so that the cached response changes only with them.
pub const UNSHUFFLED: &str = "unshuffled";
pub const OVERVIEW: &str = "/v1/agent/overview";

/// A result from the cache of remote responses.
pub struct Cached<T> {
    pub value: T,
    /// The datacenter is unreachable, and this is the last result that it sent.
    pub(crate) is_stale: bool,
}

/// `Ok(None)`: there is no such thing, or the client may not see it.
type Found<T> = Result<Option<T>, LookupError>;

impl Lookups {
    pub async fn remote_instances(
        &self,
        client: Credentials,
        datacenter: &str,
        service: &str,
    ) -> Found<Cached<Vec<HealthEntry>>> {
        self.read(client, datacenter, format!("/v1/health/service/{}", segment(service)), Params::default())
            .await
    }

    pub async fn remote_node(&self, client: Credentials, datacenter: &str, name: &str) -> Found<Node> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct WithServices {
            node: Node,
        }
        let path = format!("/v1/catalog/node/{}", segment(name));
        let found = self.read::<Option<WithServices>>(client, datacenter, path, Params::default()).await?;
        Ok(found.and_then(|found| Some(found.value?.node)))
    }

    /// Executes a prepared query of a remote datacenter.
    pub async fn remote_execution(
        &self,
        client: Credentials,
        datacenter: &str,
        name: &str,
    ) -> Found<Execution> {
        let (path, params) =
            (format!("/v1/query/{}/execute", segment(name)), Params::default().with(UNSHUFFLED, ""));
        let mut found =
            self.read::<Execution>(client, datacenter, path, params).await?.map(|found| found.value);
        found.iter_mut().for_each(|execution| self.shuffle(&mut execution.nodes));
        Ok(found)
    }

    async fn read<T: DeserializeOwned>(
        &self,
        credentials: Credentials,
        datacenter: &str,
        path: String,
        params: Params,
    ) -> Found<Cached<T>> {
        let request = Request { credentials, ..Request::of_agent(Method::GET, path) };
        let encoded = self.encode_for_gateway(&request, params, None);
        let reading = self
            .federation
            .read(datacenter, encoded, Read::Last)
            .await
            .map_err(|_| LookupError::Unavailable)?;
        match read_answer(&reading.body) {
            Ok(Response { status: StatusCode::OK, body: Body::Written(json), .. }) => {
                let value =
                    bulk::run_if(json.plain().len() > bulk::BYTES, || serde_json::from_slice(json.plain()));
                let value = value.await.map_err(|_| LookupError::Unavailable)?;
                Ok(Some(Cached { value, is_stale: !reading.age.is_zero() }))
            }
            // 301 and 400: no path can hold the name.
            Ok(Response { status, .. }) if matches!(status.as_u16(), 301 | 400 | 403 | 404) => Ok(None),
            _ => Err(LookupError::Unavailable),
        }
    }

    /// Encodes a request for the remote gateway, which authorizes it. `from` is the client's address, for that gateway's log.
    pub fn encode_for_gateway(&self, request: &Request, mut params: Params, from: Option<IpAddr>) -> Bytes {
        if self.federation.translates() {
            params = params.with(TRANSLATE, "");
        }
        if self.is_restricted(request) {
            params = params.with(ONLY_WITH_ACLS, "");
        }
        let client = request.credentials;
        let identity = if self.withholds_token(client) { Identity::Anonymous } else { client.identity };
        write_request_as(request, &params, Credentials { identity, from })
    }

    /// Whether this agent's ACLs hide some of the requested data from the client. A datacenter without ACLs would show it all.
    fn is_restricted(&self, request: &Request) -> bool {
        let caller = self.gate.identify_for(request.credentials, Scope::Discovery);
        let kinds: &[Resource] = match &*request.path {
            OVERVIEW => &[Resource::Node, Resource::Service, Resource::Event],
            path if path.starts_with("/v1/status/") => &[],
            _ => &[Resource::Node, Resource::Service],
        };
        caller.is_enforced() && !kinds.iter().all(|kind| caller.may_all(Level::Read, *kind, ""))
    }

    /// Whether the client's token is left out of requests, because it would travel to a gateway without encryption.
    pub fn withholds_token(&self, client: Credentials) -> bool {
        matches!(client.identity, Identity::Proof(_))
            && !self.federation.is_private(|gateway| self.gate.is_private(gateway))
    }
}

fn segment(name: &str) -> impl std::fmt::Display {
    utf8_percent_encode(name, NON_ALPHANUMERIC)
}
