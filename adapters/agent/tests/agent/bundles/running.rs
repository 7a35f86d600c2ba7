//! Changes to a running cluster.

use super::Desk;
use crate::support::wait::until;
use crate::support::{Process, needs};

/// Installs a bundle, and runs the command that `setup` prints. `dir` is quoted for the shell.
fn start(desk: &Desk, dir: &str, bundle: &str) -> Process {
    let printed = desk.script(&format!("tidings setup -dir={dir} {bundle}")).succeeds().stdout;
    let agent = desk.0.shell(&format!("exec {}", printed.lines().last().unwrap())).spawn();
    agent.wait_for("Log data will now stream", 1);
    agent
}

#[test]
fn a_change_waits_for_every_host_and_picks_up_the_gossip_key() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    let client = r#"'a "${b}'\''s'"#;
    let agents = [start(&desk, "h", "server"), start(&desk, client, "c/client.bundle")];
    let operate = |words: &str| {
        desk.0.shell(&format!(". c/operator.env; tidings {words} -http-addr=$TIDINGS_HTTP_ADDR"))
    };
    agents[0].wait_for("Saved a backup", 1);
    operate("acl bootstrap").fails_with(1).stderr_has("no longer allowed");
    operate("keys -rotate").succeeds();
    desk.script("cp -R c copy; tidings init -replace-ca=install c")
        .succeeds()
        .stdout_has("with the new gossip key");
    for stage in ["use", "remove"] {
        let next = desk.0.shell(&format!("tidings init -replace-ca={stage} c"));
        desk.script("tidings setup -dir=h server").succeeds();
        next.fails_with(1).stderr_has("is not in effect on host-127-");
        if stage == "use" {
            desk.script("tidings init -update c")
                .succeeds()
                .stdout_has("generation 2 is not installed on host-127-");
            desk.0.shell("tidings init -renew copy").fails_with(1).stderr_has("Use the latest copy");
        }
        desk.script(&format!("tidings setup -dir={client} c/client.bundle"))
            .succeeds()
            .stdout_has("Reloaded the agent");
        until("every host has the change", || next.run().is_success());
    }
    let _new = start(&desk, "new", "c/client.bundle");
    until("doctor sees three healthy members", || {
        let output = operate("doctor").run();
        output.is_success() && output.stdout.contains("3 of 3")
    });
}
