//! Changes to the instances of a service.

use std::collections::BTreeMap;

use tidings_client::consul::HealthEntry;

use crate::cli::catalog::changes::changes;
use crate::cli::catalog::service::row;

/// What counts as a change of instances: neither the output of checks nor indexes do.
pub(super) fn essentials(found: &[HealthEntry]) -> BTreeMap<Vec<String>, impl PartialEq> {
    found
        .iter()
        .map(|it| (row(it), (&it.service.meta, it.service.weights, &it.service.tagged_addresses)))
        .collect()
}

/// The node and ID of an instance. Most stores know no nodes.
fn key(instance: &HealthEntry) -> String {
    let (node, id) = (&instance.node.name, &instance.service.id);
    if node.is_empty() { id.clone() } else { format!("{node}/{id}") }
}

/// Each instance's state, by node and ID.
fn instances(found: &[HealthEntry]) -> BTreeMap<String, String> {
    found.iter().map(|it| (key(it), row(it)[2..].join(" ").trim_end().to_owned())).collect()
}

/// The lines for a change. An instance with the same ID and address on another node has moved to another agent, and
/// counts as changed.
pub(super) fn lines(known: &[HealthEntry], found: &[HealthEntry]) -> Vec<String> {
    let only_in =
        |list: &[HealthEntry], others: &BTreeMap<String, String>| -> BTreeMap<Vec<String>, String> {
            let all = list.iter().map(|it| (row(it)[1..3].to_vec(), key(it)));
            all.filter(|(_, key)| !others.contains_key(key)).collect()
        };
    let (mut before, now) = (instances(known), instances(found));
    let removed = only_in(known, &now);
    for (id_and_address, new_key) in only_in(found, &before) {
        if let Some(old_key) = removed.get(&id_and_address) {
            before.remove(old_key);
            before.insert(new_key, String::new());
        }
    }
    changes(&before, &now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidings_agent_command::connection::web::typed;

    use super::*;

    #[test]
    fn an_instance_that_moves_to_another_agent_stays() {
        let on = |node: &str, port: u16| {
            let service = json!({ "ID": "x", "Service": "web", "Address": "h", "Port": port });
            typed::<Vec<HealthEntry>>(&json!([{ "Node": { "Node": node }, "Service": service }])).unwrap()
        };
        assert_eq!(lines(&on("a", 80), &on("b", 80)), ["~ b/x h:80 passing"]);
        assert_eq!(lines(&on("a", 80), &on("b", 81)), ["- a/x", "+ b/x h:81 passing"]);
    }
}
