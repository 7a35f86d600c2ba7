//! Wrote `properties.log` to stdout, as an example of `tidings-core` at commit 94df75ba. Both files are frozen.
//!
//! The agent has no way to set a property with a TTL, so `write.sh` cannot cover that format.

use std::io::Write as _;
use std::time::Duration;

use tidings_core::{Command, Config, Input, Node, Output, Persist, Time, Token};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut config = Config::lan("alpha", "127.0.0.1:7946".parse()?);
    (config.registry.enabled, config.registry.durable) = (true, true);
    config.registry.generation = 1_800_000_000_000;
    let mut node = Node::new(config, [1; 32], Time::ZERO)?;
    let ttl = Duration::from_secs(3600);
    for command in [
        Command::SetPropertyWithTtl { key: "lease".into(), value: "held".into(), ttl },
        Command::SetProperty { key: "zone".into(), value: Some("eu".into()) },
    ] {
        node.handle_input(Time::ZERO, Input::Command { token: Token(0), command })?;
    }
    let mut log = Vec::new();
    while let Some(output) = node.poll_output() {
        if let Output::Persist(Persist::Registry { bytes, replace, .. }) = output {
            if replace {
                log.clear();
            }
            log.extend_from_slice(&bytes);
        }
    }
    Ok(std::io::stdout().write_all(&log)?)
}
