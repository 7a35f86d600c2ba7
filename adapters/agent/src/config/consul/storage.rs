//! Turns servers into the store, and keeps the agent out of Consul's data directory.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tidings_replica::File;

use super::translator::Translator;

/// Whether Consul has used a data directory. Both programs write `node-id`, so that does not count.
fn has_consul_data(dir: &Path) -> bool {
    let names =
        ["raft", "serf/local.snapshot", "serf/local.keyring", "services", "checks", "acl-tokens.json"];
    names.iter().any(|name| dir.join(name).exists())
}

impl Translator<'_> {
    fn data_dir(&self) -> Option<PathBuf> {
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

    pub(super) fn store(&mut self) {
        let (bootstrap, expected) =
            (self.consul.is_on("bootstrap"), self.consul.number("bootstrap_expect").unwrap_or(0));
        let may_create = bootstrap || expected != 0;
        let is_voter =
            self.is_server() && !self.consul.is_on("non_voting_server") && !self.consul.is_on("read_replica");
        let has = |file: File| {
            self.data_dir().is_some_and(|dir| dir.join(file.name()).metadata().is_ok_and(|it| it.len() > 0))
        };
        let (has_store, has_replica) = (has(File::Store), has(File::Log));
        if self.is_server() && !may_create && !self.is_dev {
            self.ours.set("store_bootstrap", false);
        }
        let store = match expected {
            _ if may_create && !self.is_server() => {
                Err("'bootstrap' and 'bootstrap_expect' require 'server'".to_owned())
            }
            _ if self.overlay.has("store") || self.overlay.has("store.endpoints") => return,
            _ if !is_voter => Ok(false.into()),
            2.. if bootstrap || self.is_dev => {
                Err("'bootstrap_expect' cannot be combined with 'bootstrap' or -dev".to_owned())
            }
            // Operators remove `bootstrap` after the first start.
            0 if bootstrap || self.is_dev || has_store && !has_replica => Ok(true.into()),
            0 => {
                if !has_replica {
                    let text = "this server has neither 'bootstrap' nor 'bootstrap_expect', so it creates no store. It is \
                                a spare for a replicated store, and adds no redundancy to a store on a single server";
                    self.warnings.push(text.to_owned());
                }
                Ok(3.into())
            }
            1 => Ok(true.into()),
            3 | 5 => Ok(Value::from(expected)),
            _ => Err(format!(
                "'bootstrap_expect' is {expected}, but the store has 1, 3 or 5 voters. Use one of these numbers, or set \
                 'store' in the overlay. Additional servers become spares"
            )),
        };
        match store {
            Ok(store) => self.ours.set("store", store),
            Err(problem) => self.problems.push(problem),
        }
    }
}
