//! Bundles as shells, editors and secret stores pass them on.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use super::Desk;
use crate::support::needs;

/// What Python's `str` makes of the parsed JSON.
fn python_notation(value: &Value) -> String {
    match value {
        Value::Null => "None".to_owned(),
        Value::String(text) => format!("'{}'", text.replace('\n', "\\n")),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(python_notation)).join(", ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| format!("'{name}': {}", python_notation(value)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        other => other.to_string(),
    }
}

#[test]
fn a_bundle_installs_after_ansible_has_parsed_it() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    for (dir, name) in [("s", "server"), ("h", "c/client.bundle")] {
        let text = python_notation(&serde_json::from_str(&desk.read(name)).unwrap());
        desk.script(&format!("tidings setup -dir={dir} -")).stdin(&text).succeeds();
        desk.script(&format!("tidings setup -dir={dir} {name}")).succeeds().stdout_has("Nothing has changed");
        desk.0.write("edited", &text.replace("dc1", "dc2"));
        desk.rejects("setup -dir=new edited", "checksum does not match");
    }
}

#[test]
fn the_error_names_what_happened_to_a_bundle_and_quotes_none_of_it() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    let bundle = desk.read("server");
    let wrapped =
        |text: &str| Vec::from_iter(text.as_bytes().chunks(76).map(String::from_utf8_lossy)).join("\n");
    let key = desk.content("server")["gossip_key"].as_str().unwrap().to_owned();
    for (text, message) in [
        (" \n".to_owned(), "it is empty"),
        (desk.read("c/cluster.json"), "it is the cluster file"),
        (bundle.replace("\\n", "\n"), "`echo` in some shells"),
        (Vec::from_iter(bundle.lines().map(wrapped)).join("\n"), "wrapping long lines"),
        (bundle.replace('"', "\u{201d}"), "quot"),
        (wrapped(&BASE64_STANDARD.encode(&bundle)), "base64 -d"),
        ("$ANSIBLE_VAULT;1.1;AES256\n3031".to_owned(), "it is encrypted"),
        ("-----BEGIN PGP MESSAGE-----\n".to_owned(), "it is encrypted"),
        (
            r#"{"kind": "ENC[AES256_GCM,data:]", "format": "ENC[AES256_GCM,data:]"}"#.to_owned(),
            "it is encrypted",
        ),
        ("\u{1f}\0\u{8}".to_owned(), "compressed or encrypted"),
        (format!("# Ansible managed\n{bundle}"), "starts with a comment"),
        (bundle.replacen('\n', "\n  // Do not edit\n", 1), "does not allow comments"),
        (format!("BUNDLE={bundle}"), "text before the opening brace"),
        (Value::from(&*bundle).to_string(), "enclosed in quotes"),
        (format!("```json\n{bundle}```"), "Markdown code fence"),
    ] {
        desk.0.write("bad", &text);
        assert!(!desk.rejects("setup -dir=h bad", message).contains(&key), "{message}");
    }
}
