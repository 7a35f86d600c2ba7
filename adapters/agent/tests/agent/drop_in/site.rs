//! A host on which the program has taken Consul's place.

use std::net::{Ipv4Addr, SocketAddr};

use crate::support::web::{Response, request};

pub(super) const KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";
pub(super) const OTHER_KEY: &str = "EBESExQVFhcYGRobHB0eHw==";

pub(super) fn call(ip: Ipv4Addr, method: &str, path: &str) -> Response {
    request(
        SocketAddr::from((ip, 8500)),
        method,
        &format!("/v1/{path}"),
        if method == "PUT" { "value" } else { "" },
    )
}
