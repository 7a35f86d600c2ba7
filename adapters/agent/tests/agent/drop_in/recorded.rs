//! Replays what real Consul 1.8.7 made of generated configurations and HCL. The scripts in `tests/consul_mode` record
//! these results with `--record`.

use std::collections::BTreeMap;
use std::fs;

use serde::Deserialize;
use serde_json::{Value, json};

use super::site::Site;
use crate::support::tidings;

/// The reasons for which Tidings may refuse a configuration that Consul runs, as in `configurations.py`.
const REFUSALS: [&str; 3] =
    ["Consul versions disagree", "Consul would skip", "Consul keeps its policies and tokens on its servers"];

fn recording(name: &str) -> String {
    fs::read_to_string(format!("{}/tests/consul_mode/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[derive(Deserialize)]
struct Configuration {
    seed: u32,
    files: BTreeMap<String, String>,
    links: BTreeMap<String, String>,
    flags: Vec<String>,
    variables: BTreeMap<String, String>,
    overlay: String,
    /// Consul's effective settings by our keys, or `None` if it did not start.
    consul: Option<BTreeMap<String, Value>>,
}

impl Configuration {
    fn translate(&self, site: &Site, overlay: &str) -> Result<Value, String> {
        site.write("overlay.hcl", overlay);
        let command = tidings("migrate config -consul-overlay=overlay.hcl").args(&self.flags);
        let output = command.envs(&self.variables).dir(site.dir()).run();
        serde_json::from_str(&output.stdout).map_err(|_| output.stderr)
    }
}

/// A translated setting, in the form in which Consul's was recorded.
fn setting(translation: &Value, key: &str) -> Value {
    let value = key.split('.').fold(translation, |object, name| &object[name]);
    let text = |default: &str| value.as_str().unwrap_or(default).to_owned();
    match key {
        "access" => json!(!value.is_null()),
        "datacenter" => json!(text("").to_lowercase()),
        "domain" => json!(text("consul").trim_end_matches('.')),
        "log_level" => json!(text("info").to_lowercase()),
        "http_addr" | "https_addr" | "dns_addr" => {
            // Consul's IPv4 wildcard stands for both IP versions.
            let addresses = text("").replace("[::]", "0.0.0.0");
            let mut addresses: Vec<&str> = addresses.split_whitespace().collect();
            addresses.sort_unstable();
            json!(addresses)
        }
        "recursors" | "retry_join" => {
            let all = value.as_array().map_or(&[][..], Vec::as_slice);
            all.iter()
                .enumerate()
                .filter(|(at, it)| !all[..*at].contains(it))
                .map(|(_, it)| it.clone())
                .collect()
        }
        _ => value.clone(),
    }
}

#[test]
fn generated_configurations_get_consuls_settings() {
    let recorded = recording("configurations.jsonl");
    let mut compared = 0;
    for case in recorded.lines().map(|line| serde_json::from_str::<Configuration>(line).unwrap()) {
        let (site, seed) = (Site::new(), case.seed);
        ["conf/.keep", "image/.keep"].iter().for_each(|name| site.write(name, ""));
        case.files.iter().for_each(|(name, text)| site.write(name, text));
        case.links.iter().for_each(|(name, target)| site.link(name, target));
        // Tidings gets ACLs only after it has noticed that it needs them.
        let translation =
            case.translate(&site, &case.overlay).or_else(|error| match error.contains("migrate acls") {
                true => case.translate(&site, &format!("{}access {{}}", case.overlay)),
                false => Err(error),
            });
        match (translation, case.consul) {
            (Ok(_), None) => panic!("seed {seed}: Consul refuses this"),
            (Err(_), None) => {}
            (Err(error), Some(_)) => {
                assert!(REFUSALS.iter().any(|it| error.contains(it)), "seed {seed}: {error}")
            }
            (Ok(translation), Some(consul)) => {
                compared += 1;
                for (key, expected) in consul {
                    let found = setting(&translation, &key);
                    let is_unset =
                        found.is_null() && [json!(false), json!(""), json!({})].contains(&expected);
                    assert!(is_unset || found == expected, "seed {seed}: '{key}' is {found}, not {expected}");
                }
            }
        }
    }
    assert!(compared >= 250, "only {compared} configurations were translated");
}

#[test]
fn generated_hcl_is_read_as_in_consul() {
    #[derive(Deserialize)]
    struct Literal {
        text: String,
        consul: Value,
        may_refuse: bool,
    }
    let (site, recorded) = (Site::new(), recording("literals.jsonl"));
    assert!(recorded.lines().count() >= 250);
    for Literal { text, consul, may_refuse } in
        recorded.lines().map(|line| serde_json::from_str(line).unwrap())
    {
        let output = site.translate(&text, "");
        if output.is_success() {
            let translation = output.json();
            let service = &translation["services"][0];
            let tags = service["tags"].as_array().cloned().unwrap_or_default();
            let port = service["port"].as_f64().unwrap_or(0.0) as i64;
            assert_eq!(json!({"tags": tags, "port": port}), consul, "{text}");
        } else {
            assert!(may_refuse, "{text}: {output}");
        }
    }
}
