//! Generates the tables of `docs/configuration.md`, and tests that the committed page has them.

use std::fs;
use std::path::Path;

use super::SECTIONS;
use super::row::{Setting, Slot};
use super::values::Settings;

const MARKER: &str = "<!-- Generated from src/config/settings/mod.rs. Do not edit below this line. -->\n";

fn row(setting: &Setting) -> String {
    let Setting { key, help, .. } = setting;
    let mut value = match (setting.slot)(&mut Settings::default()) {
        Slot::Text(_) => "string",
        Slot::Addresses(_) => "string or list of strings",
        Slot::Choice(_) => "boolean, number, string or object",
        Slot::Bool(_) | Slot::Switch(_) => "boolean",
        Slot::Int(_) => setting.unit.unwrap_or("integer"),
        Slot::Duration(_) => "duration",
        Slot::Texts(_) => "list of strings",
        Slot::Handlers(_) => "list of strings or objects",
        Slot::Map(_) => "map of strings",
        Slot::Definitions(_) | Slot::Watches(_) => "object or list of objects",
        Slot::Access(_) => "object",
        Slot::Group | Slot::Ignored | Slot::Timing(..) => "any",
    }
    .to_owned();
    value.extend(setting.range.map(|(min, max)| format!(", {min} to {max}")));
    let flag = setting.flag.map(|(name, _)| format!("`-{name}`")).unwrap_or_default();
    let reload = if setting.is_reloadable { "yes" } else { "" };
    format!("| `{key}` | {flag} | {value} | {} | {reload} | {help} |\n", setting.default)
}

fn tables() -> String {
    let mut text = String::new();
    for (title, rows) in SECTIONS {
        text += &format!("\n## {title}\n\n");
        text += "| Key | Flag | Value | Default | Reloadable | Description |\n|---|---|---|---|---|---|\n";
        text.extend(rows.iter().map(row));
    }
    text + "\n## Timings\n\n[Gossip tuning](../docs/timings.md) lists the keys of the `timings` object.\n"
}

#[test]
fn packaging_includes_a_reference_of_every_key() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/configuration.md");
    let page = fs::read_to_string(&path).unwrap();
    let (introduction, committed) = page.split_once(MARKER).expect("the page has the marker");
    if std::env::var("TIDINGS_PACKAGING").is_ok_and(|mode| mode == "write") {
        fs::write(&path, [introduction, MARKER, &tables()].concat()).unwrap();
    } else {
        assert!(committed == tables(), "docs/configuration.md is outdated: run with TIDINGS_PACKAGING=write");
    }
}
