//! `versions`: the version of each member's program.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_agent_access::Resource;
use tidings_agent_runtime::version;

use super::operator::{OperationError, Operator};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {}

#[derive(Debug, Serialize, Deserialize)]
pub struct Versions {
    /// By member; `None`: unknown.
    pub versions: BTreeMap<String, Option<String>>,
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
