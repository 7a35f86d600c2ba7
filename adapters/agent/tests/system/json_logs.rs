//! The `json_logs` tests that need other programs, root or long timers.

use std::process::Command;

use crate::support::{Process, is_here, own_addr};

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidings");
const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the `script` of util-linux")]
fn on_a_terminal_the_banner_names_only_tidings() {
    if !is_here("script", "--version", "bsdutils") {
        return;
    }
    // The failed join ends the agent after its banner.
    let agent =
        format!("\"$TIDINGS\" agent -node=a -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0 -join={}", own_addr());
    let mut command = Command::new("script");
    command.args(["-qc", &agent, "/dev/null"]).env("TIDINGS", PROGRAM).env("SHELL", "/bin/sh");
    let (_, printed) = Process::spawn(&mut command).end();
    assert!(printed.contains("==> Tidings agent running!") && !printed.contains("Serf"), "{printed}");
    assert!(printed.contains(&format!("Version: 'Tidings {VERSION}")), "{printed}");
}
