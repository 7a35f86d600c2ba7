//! Helpers of the `watching` tests that both programs use.

use std::path::Path;

use crate::support::{Process, start_tidings};

pub(crate) fn agent(dir: &Path, name: &str, flags: &[&str]) -> Process {
    let fixed =
        ["agent", &format!("-node={name}"), "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"];
    let words: Vec<String> = fixed.iter().chain(flags).map(|word| (*word).to_owned()).collect();
    let agent = start_tidings(dir, &words);
    agent.wait_for("Log data will now stream", 1);
    agent
}

/// The address of an agent's RPC, which it logs once it knows the port.
pub(crate) fn rpc(dir: &Path) -> String {
    format!("unix://{}", dir.join("rpc").display())
}
