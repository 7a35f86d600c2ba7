//! The allocator's setting of transparent huge pages stays within the program.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::process::CommandExt as _;

use nix::sys::prctl::set_thp_disable;
use serde_json::json;

use crate::support::drop_in::listeners::{Site, command};
use crate::support::{own_addr, until};

#[test]
fn children_get_the_huge_page_setting_that_the_program_was_started_with() {
    let script = |file: &str| format!("grep THP_enabled /proc/self/status > {file}");
    let setting = |status: String| {
        status.lines().find(|line| line.starts_with("THP_enabled")).map(|it| format!("{it}\n"))
    };
    // Kernels before 5.0 and emulators do not show it.
    let Some(own) = setting(fs::read_to_string("/proc/self/status").unwrap()) else { return };
    let http = own_addr();
    let site = Site::start(&json!({
        "http_addr": http, "enable_local_script_checks": true, "event_handlers": [script("event")],
        "watches": { "type": "nodes", "handler": script("watch") },
        "check": { "name": "a", "args": ["sh", "-c", script("check")], "interval": "1s" },
    }));
    let read = |file| fs::read_to_string(site.dir.path().join(file)).unwrap_or_default();
    let lock = |file| {
        let mut command = command(site.dir.path(), &format!("lock -http-addr={http} a"));
        command.arg(script(file));
        command
    };
    assert!(lock("lock").output().unwrap().status.success());
    for file in ["event", "watch", "check", "lock"] {
        until(file, || read(file) == own);
    }
    // SAFETY: the closure makes one system call.
    assert!(
        unsafe { lock("off").pre_exec(|| Ok(set_thp_disable(true)?)).output() }.unwrap().status.success()
    );
    assert_eq!(read("off"), "THP_enabled:\t0\n");
}
