//! The allocator's setting of transparent huge pages stays within the program.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::process::CommandExt as _;

use nix::sys::prctl::set_thp_disable;
use serde_json::json;

use super::agent_with;
use crate::support::needs::Need;
use crate::support::wait::until;
use crate::support::{needs, own_addr};

/// Kernels before 5.0 and emulators do not show the setting.
const HUGE_PAGE_STATUS: Need =
    Need::Capability("huge-page-status", "/proc/self/status has no THP_enabled", || own_setting().is_some());

fn own_setting() -> Option<String> {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    status.lines().find(|line| line.starts_with("THP_enabled")).map(|it| format!("{it}\n"))
}

#[test]
fn children_get_the_huge_page_setting_that_the_program_was_started_with() {
    needs!(HUGE_PAGE_STATUS);
    let script = |file: &str| format!("grep THP_enabled /proc/self/status > {file}");
    let own = own_setting().unwrap();
    let http = own_addr();
    let agent = agent_with(&json!({
        "http_addr": http, "enable_local_script_checks": true, "event_handlers": [script("event")],
        "watches": { "type": "nodes", "handler": script("watch") },
        "check": { "name": "a", "args": ["sh", "-c", script("check")], "interval": "1s" },
    }));
    let lock = |file| agent.command("lock a").arg(script(file));
    lock("lock").succeeds();
    for file in ["event", "watch", "check", "lock"] {
        until(file, || agent.read(file) == own);
    }
    // SAFETY: the closure makes one system call.
    assert!(
        unsafe { lock("off").to_std().pre_exec(|| Ok(set_thp_disable(true)?)).output() }
            .unwrap()
            .status
            .success()
    );
    assert_eq!(agent.read("off"), "THP_enabled:\t0\n");
}
