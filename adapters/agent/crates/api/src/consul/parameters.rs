//! Parameters and headers that Consul documents and Tidings rejects, because ignoring them would give a wrong response
//! (`adapters/agent/docs/http.md#rejected-parameters`). `tests/fixtures/http_parameters.txt` lists the supported ones too.

use http::HeaderMap;
use tidings_agent_web::params::Params;
use tidings_agent_web::response::Response;

/// A parameter or header that asks for a feature that Tidings lacks.
pub(super) struct Unsupported {
    name: &'static str,
    /// Values that ask for what Tidings does anyway. The empty value always does.
    harmless: &'static [&'static str],
    reason: &'static str,
}

const NAMESPACES: &str = "Namespaces are a Consul Enterprise feature";
const PARTITIONS: &str = "Partitions are a Consul Enterprise feature";
const SAMENESS_GROUPS: &str = "Sameness groups are a Consul Enterprise feature";

/// Rejected on every route.
const PARAMETERS: &[Unsupported] = &[
    Unsupported { name: "ns", harmless: &[], reason: NAMESPACES },
    Unsupported { name: "partition", harmless: &["default"], reason: PARTITIONS },
    Unsupported {
        name: "peer",
        harmless: &[],
        reason: "Cluster peering is not supported; use \"dc\" to query another datacenter",
    },
    Unsupported { name: "sameness-group", harmless: &[], reason: SAMENESS_GROUPS },
    Unsupported { name: "sg", harmless: &[], reason: SAMENESS_GROUPS },
];

/// Rejected on every route.
const HEADERS: &[Unsupported] = &[
    Unsupported { name: "X-Consul-Namespace", harmless: &["default", "*"], reason: NAMESPACES },
    Unsupported { name: "X-Consul-Partition", harmless: &["default"], reason: PARTITIONS },
];

/// Rejected on the routes that list members or their coordinates.
pub(super) const SEGMENT: &[Unsupported] = &[Unsupported {
    name: "segment",
    harmless: &["_all"],
    reason: "Network segments are a Consul Enterprise feature",
}];

/// Rejected on the ACL routes.
pub(super) const ACL: &[Unsupported] = &[
    Unsupported { name: "authmethod-ns", harmless: &[], reason: NAMESPACES },
    Unsupported {
        name: "expanded",
        harmless: &["false"],
        reason: "Expanded tokens are not supported; read the token's policies from /v1/acl/policy/",
    },
];

impl Unsupported {
    fn rejects(&self, value: &[u8]) -> bool {
        !value.is_empty() && !self.harmless.iter().any(|it| it.as_bytes().eq_ignore_ascii_case(value))
    }

    /// The error in Consul's format. `kind` says where in the request the name was.
    fn error(&self, kind: &str) -> Response {
        Response::bad(format!("Bad request: Invalid {kind}: {:?} - {}", self.name, self.reason))
    }
}

/// The error for the first parameter that is unsupported everywhere, or is one of `of_route`.
pub(super) fn reject_params(params: &Params, of_route: &[Unsupported]) -> Option<Response> {
    let is_used = |it: &&Unsupported| params.all(it.name).any(|value| it.rejects(value.as_bytes()));
    PARAMETERS.iter().chain(of_route).find(is_used).map(|it| it.error("query parameter"))
}

/// The error for the first unsupported header.
pub(super) fn reject_headers(headers: &HeaderMap) -> Option<Response> {
    let is_used =
        |it: &&Unsupported| headers.get_all(it.name).iter().any(|value| it.rejects(value.as_bytes()));
    HEADERS.iter().find(is_used).map(|it| it.error("header"))
}
