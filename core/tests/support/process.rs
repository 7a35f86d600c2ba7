//! Inspects processes, and gives a test its own.

use std::process::Command;

use crate::wait::poll;

/// Runs the body of the calling test in a separate process, in which no other test runs.
pub fn without_other_tests(body: impl FnOnce()) {
    const IS_ALONE: &str = "TIDINGS_TEST_IS_ALONE";
    if std::env::var_os(IS_ALONE).is_some() {
        return body();
    }
    let test = std::thread::current().name().expect("the harness names a test's thread").to_owned();
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args(["--exact", &test]).env(IS_ALONE, "1").output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("test result: ok. 1 passed"), "{printed}");
}

/// One column that `ps` shows for a process, such as `stat` or `rss`. It is empty if there is no such process.
pub fn ps_column(id: u32, column: &str) -> String {
    // A minimal Linux system has no `ps`.
    if cfg!(target_os = "linux") {
        let read = |file| std::fs::read_to_string(format!("/proc/{id}/{file}")).unwrap_or_default();
        let label = match column {
            "args" => return read("cmdline").replace('\0', " ").trim().to_owned(),
            "stat" => "State:",
            "rss" => "VmRSS:",
            other => panic!("the column {other} is not supported on Linux"),
        };
        return read("status")
            .split_whitespace()
            .skip_while(|word| *word != label)
            .nth(1)
            .unwrap_or_default()
            .to_owned();
    }
    let output =
        Command::new("ps").args(["-ww", "-o", &format!("{column}="), "-p", &id.to_string()]).output();
    String::from_utf8_lossy(&output.expect("`ps` is installed").stdout).trim().to_owned()
}

/// Waits until a process no longer exists, or is a zombie.
pub fn wait_for_exit(id: u32) {
    poll(|| match ps_column(id, "stat") {
        state if state.is_empty() || state.starts_with('Z') => Ok(()),
        state => Err(format!("process {id} is still in state {state}")),
    });
}
