//! The program as containers run it: as process 1, with single files mounted.

use std::process::Command;

use crate::support::start_alpha;

#[test]
fn the_missing_interpreter_of_a_handler_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let script = r"printf '#!/no/python -u\n' > a; printf '#!/bin/sh\r\n' > b; chmod +x a b";
    assert!(Command::new("sh").args(["-c", script]).current_dir(dir.path()).status().unwrap().success());
    let agent = start_alpha(dir.path(), &["-event-handler=./a x", "-event-handler=./b"]);
    agent.wait_for(r#"interpreter "/no/python" not found"#, 1);
    agent.wait_for(r#"interpreter "/bin/sh\r" not found"#, 1);
}

/// By systemd.exec(5) and capabilities(7).
#[test]
fn the_systemd_unit_lets_handlers_compile_code_and_ping() {
    let unit = include_str!("../../packaging/tidings.service");
    let setting = |key: &str| unit.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    assert!(matches!(setting("MemoryDenyWriteExecute"), None | Some("no")), "JIT compilers need such memory");
    // Under NoNewPrivileges file capabilities grant nothing new, so that ping has to inherit its own.
    for key in ["CapabilityBoundingSet", "AmbientCapabilities"] {
        assert!(setting(key).is_some_and(|it| it.split(' ').any(|name| name == "CAP_NET_RAW")), "{key}");
    }
}
