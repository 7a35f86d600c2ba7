//! Replacing Consul: its configuration, the features that its setups need, and the migration.

mod api;
mod check;
mod configuration;
mod failing_handlers;
mod huge_pages;
mod listeners;
mod log_file;
mod migrate;
mod recorded;
mod reload;
mod saved_state;
mod servers;
mod site;
mod sources;
mod stored;
mod supervisor;
mod upgrade;
mod watches;

use std::fs;
use std::path::Path;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

/// Copies a data directory that a release wrote, such as `0.4.0/other`.
fn copy_stored(name: &str, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(Path::new(STORED).join(name)).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// A response that was recorded with the data of a release.
fn stored_answer(release: &str, name: &str) -> serde_json::Value {
    serde_json::from_slice(&fs::read(format!("{STORED}/{release}/answers/{name}.json")).unwrap()).unwrap()
}
