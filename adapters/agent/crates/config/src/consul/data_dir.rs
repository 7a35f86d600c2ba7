//! Chooses the data directory, and keeps the agent out of Consul's.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::input::Input;
use super::state::Marker;
use super::translator::{Overlay, Translator};

/// Whether Consul has used a data directory. Both programs write `node-id`, so that does not count.
fn has_consul_data(dir: &Path) -> bool {
    let names =
        ["raft", "serf/local.snapshot", "serf/local.keyring", "services", "checks", "acl-tokens.json"];
    names.iter().any(|name| dir.join(name).exists())
}

#[derive(Debug, Default)]
pub(super) struct Directories {
    /// Where Consul keeps its keyring and tokens.
    pub(super) consul: Option<PathBuf>,
    pub(super) own: Option<PathBuf>,
    /// Version 0.4.0 created `own`.
    pub(super) is_upgraded: bool,
}

impl Directories {
    pub(super) fn choose(input: &Input, overlay: &Overlay, is_image_guessed: bool) -> Directories {
        let [merged, released] =
            [&input.values, &input.released].map(|it| it.text("data_dir").map(PathBuf::from));
        let is_outside_image = is_image_guessed
            && released.as_deref().is_some_and(has_consul_data)
            && !merged.as_deref().is_some_and(has_consul_data);
        let consul = if is_outside_image { released.clone() } else { merged };
        let is_upgraded = |dir: &PathBuf| Marker::is_from_0_4(dir);
        let own = overlay.values.text("data_dir").map(PathBuf::from);
        // Version 0.4.0 preferred a file's `data_dir` to the image's. Its data must not be left behind.
        let own = own.or(released.filter(is_upgraded)).or(consul.clone());
        Directories { consul, is_upgraded: own.as_ref().is_some_and(is_upgraded), own }
    }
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
        let Directories { consul, own: Some(dir), .. } = self.directories else {
            return self.problems.push("'data_dir' is required, except with -dev".to_owned());
        };
        if has_consul_data(dir) {
            return self.problems.push(format!(
                "The data directory {} contains Consul's data, which Tidings cannot read. Starting would look as if all \
                 keys and services were lost. Set another 'data_dir' in the overlay, and copy the data from the running \
                 Consul with `tidings migrate`",
                dir.display()
            ));
        }
        self.ours.set("data_dir", dir.to_string_lossy());
        self.ours.set("snapshot_path", dir.join("snapshot").to_string_lossy());
        let is_elsewhere = |it: &&PathBuf| it.canonicalize().ok() != dir.canonicalize().ok();
        if let Some(meant) = consul.as_ref().filter(|it| !self.overlay.has("data_dir") && is_elsewhere(it)) {
            let (is_taken, dir, meant) = (has_consul_data(meant), dir.display(), meant.display());
            let seen =
                format!("The agent's data is in {dir}, but Consul would use {meant}, which may be a volume.");
            let advice = match is_taken {
                false => format!("Stop the agent, and move everything in {dir} to {meant}."),
                true => format!(
                    "Stop the agent, move {dir} into {meant}, and set `data_dir` in the overlay to its new path."
                ),
            };
            self.warnings.push(format!("{seen} {advice}"));
            self.suggest(seen, advice);
        }
    }
}
