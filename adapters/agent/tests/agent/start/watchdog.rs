//! A command never runs under a lock, an election or a registration without its watchdog.

use super::host::{self, VETH};
use crate::support::{assert_contains, needs};

const WITHOUT_PROC: &str = r#"
tidings agent -dev -node=a > agent.log &
await 'Log data' agent.log
mount -t tmpfs none /proc
tidings lock job 'touch ran'; echo "lock: $?"
tidings elect job touch ran; echo "elect: $?"
tidings register -keep -name=web -port=80 touch ran; echo "register: $?"
umount /proc
ls ran
tidings lock -timeout=5s job 'echo the lock was released'
"#;

#[test]
fn a_command_is_not_run_if_its_watchdog_cannot_start() {
    needs!(IP, VETH);
    let output = host::run(WITHOUT_PROC);
    let reason =
        "cannot start the watchdog that stops the command if this process dies: /proc is not mounted";
    assert_eq!(output.matches(reason).count(), 3, "{output}");
    assert_contains(
        &output,
        &["lock: 1\n", "elect: 126", "register: 126", "No such file", "the lock was released"],
    );
}
