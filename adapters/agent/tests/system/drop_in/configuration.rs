//! The `drop_in::configuration` tests that need other programs, root or long timers.

use std::process::Command;

use crate::support::drop_in::site::Site;
use crate::support::skipped;

#[test]
fn commands_named_consul_reach_the_agent_without_flags() {
    let site = Site::new();
    let isolated = |script: &str| {
        let script = format!("ip link set lo up; {script}");
        let mut command = Command::new("unshare");
        command.args(["--net", "--pid", "--fork", "--kill-child", "timeout", "60", "sh", "-ec", &script]);
        command.current_dir(site.0.path()).output()
    };
    if !isolated("true").is_ok_and(|it| it.status.success()) {
        return skipped("namespaces", "`unshare --net --pid` is not allowed");
    }
    let output = isolated(
        "./consul agent -dev -client=127.0.0.1 & until ./consul members; do sleep 0.2; done
         ./consul reload; ./consul leave; wait $!",
    )
    .unwrap();
    assert!(output.status.success(), "{output:?}");
}
