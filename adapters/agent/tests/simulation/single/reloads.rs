//! Reloads with `auto_reload_config`.

use serde_json::json;

use super::{OTHER, cluster_with};
use crate::harness::secs;

#[test]
fn a_change_causes_one_reload_with_or_without_a_signal() {
    let mut world = cluster_with(json!({}), json!({"auto_reload_config": true}));
    world.run(secs(5));
    // This change needs a restart, so every reload logs a warning.
    world.hosts[OTHER].config["retry_interval"] = "2s".into();
    for (role, is_manual) in [("web", true), ("database", false)] {
        let before = world.count_logged(OTHER, "retry_interval");
        world.hosts[OTHER].config["tags"] = json!({"role": role});
        if is_manual {
            world.reload(OTHER);
        } else {
            world.write_config(OTHER);
        }
        world.run(secs(5));
        assert_eq!(world.count_logged(OTHER, "retry_interval"), before + 1, "{role}");
    }
}
