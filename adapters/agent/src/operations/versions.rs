//! `versions`: the version of each member's program.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::operator::{OperationError, Operator};
use crate::access::Resource;
use crate::util::version;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Request {}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Versions {
    /// By member; `None`: unknown.
    pub(crate) versions: BTreeMap<String, Option<String>>,
}

pub(crate) async fn run(operator: Operator, _request: Request) -> Result<Versions, OperationError> {
    let node = operator.control.node();
    if !node.config().registry.enabled {
        return Err(OperationError::Failed(
            "member versions come from the catalog, which is not enabled on this agent: start the agent with \
             -http-addr or -data-dir"
                .to_owned(),
        ));
    }
    let (view, registry) = (node.view(), node.registry());
    let entry = |name: &str| (name.to_owned(), version::of(&registry, name).map(str::to_owned));
    let names = view.iter().map(|member| member.name());
    let visible = names.filter(|name| operator.caller.sees(Resource::Node, name));
    Ok(Versions { versions: visible.map(entry).collect() })
}
