//! Chooses the data directory, and keeps the agent out of Consul's.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::translator::Translator;

/// Whether Consul has used a data directory. Both programs write `node-id`, so that does not count.
fn has_consul_data(dir: &Path) -> bool {
    let names =
        ["raft", "serf/local.snapshot", "serf/local.keyring", "services", "checks", "acl-tokens.json"];
    names.iter().any(|name| dir.join(name).exists())
}

impl Translator<'_> {
    pub(super) fn data_dir(&self) -> Option<PathBuf> {
        self.effective("data_dir").and_then(Value::as_str).map(PathBuf::from)
    }

    pub(super) fn files(&mut self) {
        if self.is_dev {
            self.ours.0.remove("data_dir");
            return self.mark_unused(&["data_dir"]);
        }
        match self.data_dir() {
            None => self.problems.push("'data_dir' is required, except with -dev".to_owned()),
            Some(dir) if has_consul_data(&dir) => self.problems.push(format!(
                "The data directory {} contains Consul's data, which Tidings cannot read. Starting would look as if all \
                 keys and services were lost. Set another 'data_dir' in the overlay, and copy the data from the running \
                 Consul with `tidings migrate`",
                dir.display()
            )),
            Some(dir) => self.ours.set("snapshot_path", dir.join("snapshot").to_string_lossy()),
        }
    }
}
