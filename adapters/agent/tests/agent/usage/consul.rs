//! `tidings consul`. `tests/acl/commands.py` compares it with the real command.

use std::os::unix::fs::symlink;

use crate::support::{Agent, Command, PROGRAM, tidings};

#[test]
fn scripts_get_consuls_output() {
    let agent = Agent::named("alpha").store().start();
    let file = agent.path("backup").display().to_string();
    for (line, status, start) in [
        ("services register -name=web -tag=b -tag=a -port=80", 0, "Registered service: web\n"),
        ("catalog services -tags", 0, "web      a,b\n"),
        ("catalog datacenters", 0, "dc1\n"),
        ("services deregister -id=web", 0, "Deregistered service: web\n"),
        ("services deregister", 1, ""),
        ("snapshot save FILE", 0, "Saved and verified snapshot to index "),
        ("snapshot inspect FILE", 0, "ID           "),
        ("snapshot restore FILE", 0, "Restored snapshot\n"),
        ("operator autopilot get-config", 0, "CleanupDeadServers = true\n"),
        ("operator raft remove-peer -id=nobody", 1, ""),
        ("members", 0, "Node "),
        ("members -status=failed", 2, ""),
        ("info", 0, "agent:\n\tcheck_monitors = 0\n\tcheck_ttls = 0\n\tchecks = "),
        ("members -filter=Status==1", 0, "Node "),
        ("members -filter=Name==nobody", 2, ""),
        ("members -filter=(", 1, ""),
        ("snapshot inspect -format=json FILE", 0, "{\n   \"Meta\": {\n      \"ID\": "),
        ("-autocomplete-install", 0, ""),
        ("version", 0, "Consul v1.8.7\nThis is Tidings "),
        ("connect envoy", 127, ""),
    ] {
        let words = line.split(' ').map(|word| if word == "FILE" { &file } else { word });
        let command = agent.command("consul").args(words).env_remove("TIDINGS_RPC_ADDR");
        let stdout = command.run_in_process().exits_with(status).stdout;
        assert_eq!(stdout.is_empty(), start.is_empty(), "{line}: {stdout}");
        assert!(stdout.starts_with(start), "{line}: {stdout}");
    }
}

#[test]
fn a_link_gets_the_new_commands_and_keeps_its_released_output() {
    let agent = Agent::named("alpha").store().start();
    let http = [("TIDINGS_HTTP_ADDR", agent.http().to_string())];
    symlink(PROGRAM, agent.path("consul")).unwrap();
    let link = Command::new(agent.path("consul")).envs(http.clone());
    assert_eq!(link.clone().line("catalog datacenters").run().stdout, "dc1\n");
    assert!(link.clone().line("members -filter Status==1").run().stdout.starts_with("Node "));
    for line in ["members", "version", "services"] {
        let expected = tidings(line).envs(http.clone()).run_in_process().succeeds().without_stderr();
        assert_eq!(link.clone().line(line).run().stdout, expected.stdout);
    }
}
