//! Changes to a running cluster.

use std::net::SocketAddr;

use serde_json::Value;

use super::Desk;
use crate::support::wait::until;
use crate::support::{Command, Http as _, Process, needs};

/// A server in the directory `s` and a client in `h`, which both work. The test needs `MANY_IPS`.
pub(super) struct Pair {
    /// The server comes first.
    pub(super) agents: Vec<Process>,
    pub(super) desk: Desk,
}

impl Pair {
    /// Also writes `app.token`, a token in the store that may use all keys.
    pub(super) fn start() -> Pair {
        let (desk, _) = Desk::with_cluster();
        let pair = Pair { agents: vec![desk.start("s", "server"), desk.start("h", "c/client.bundle")], desk };
        pair.desk.script("tidings setup -wait=30s -dir=h c/client.bundle").succeeds();
        pair.desk
            .0
            .write("app.hcl", r#"key_prefix "" { policy = "write" } node_prefix "" { policy = "read" }"#);
        pair.operate("acl policy create -name=app -rules=@app.hcl").succeeds();
        let token: Value = pair.operate("acl token create -policy-name=app -format=json").succeeds().json();
        pair.desk.0.write("app.token", token["SecretID"].as_str().unwrap());
        pair
    }

    /// A command with the operator's token, through the server's HTTPS port.
    pub(super) fn operate(&self, words: &str) -> Command {
        self.desk.0.shell(&format!(". c/operator.env; tidings {words}"))
    }

    /// A command through the socket of the agent in a directory.
    pub(super) fn rpc(&self, dir: &str, words: &str) -> Command {
        self.desk.0.shell(&format!("tidings {words} -rpc-addr=$PWD/{dir}/data/rpc.sock"))
    }

    fn http(&self, dir: &str) -> String {
        let config = self.desk.read(&format!("{dir}/config/00-cluster.hcl"));
        let line = config.lines().find(|it| it.starts_with("http_addr")).unwrap();
        line.split('"').nth(1).unwrap().to_owned()
    }

    /// A command without a token, as an application on the host in a directory would run it.
    pub(super) fn on(&self, dir: &str, words: &str) -> Command {
        self.desk.0.shell(&format!("tidings {words}")).env("TIDINGS_HTTP_ADDR", self.http(dir))
    }

    /// Checks that an application on this host can write a key, and look up the nodes.
    #[track_caller]
    pub(super) fn check_host(&self, dir: &str) {
        self.on(dir, "kv put -token-file=app.token key value").succeeds();
        assert!(self.on(dir, "nodes").succeeds().stdout.matches("host-127-").count() >= self.agents.len());
    }
}

#[test]
fn a_change_waits_for_every_host_and_picks_up_the_gossip_key() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    let client = r#"'a "${b}'\''s'"#;
    let agents = [desk.start("h", "server"), desk.start(client, "c/client.bundle")];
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
    let _new = desk.start("new", "c/client.bundle");
    until("doctor sees three healthy members", || {
        let output = operate("doctor").run();
        output.is_success() && output.stdout.contains("3 of 3")
    });
}

#[test]
fn an_older_copy_of_the_directory_continues_only_by_recovery() {
    needs!(MANY_IPS);
    let pair = Pair::start();
    let (desk, name) = (&pair.desk, pair.desk.path("server").read_link().unwrap());
    let name = name.file_name().unwrap().display();
    let install = "tidings setup -dir=s server; tidings setup -dir=h c/client.bundle";
    let accepts = |token: &str| {
        pair.on("h", "keys -list -http-addr=$TIDINGS_HTTP_ADDR").env("TIDINGS_HTTP_TOKEN_FILE", token).works()
    };
    desk.script("cp -R c copy; cp c/operator.token leaked").succeeds();
    assert!(accepts("leaked"));
    pair.rpc("s", "keys -rotate").succeeds();
    desk.script(&format!("tidings init -replace-tokens c; {install}")).succeeds();
    desk.0.shell("tidings init -renew copy").fails_with(1).stderr_has("a later one is installed");
    for _ in 0..3 {
        desk.script("tidings init -offline -renew copy").succeeds();
        desk.0.shell("tidings init -renew copy").fails_with(1).stderr_has("another copy of this directory");
        desk.0.shell(&format!("tidings setup -dir=s copy/{name}")).fails_with(1).stderr_has("-recover-from");
        desk.0.shell("tidings setup -dir=h copy/client.bundle").fails_with(1).stderr_has("another copy");
    }
    let recover = "tidings init -offline -recover-from=s/data/installed.json -keyring-file=s/data/keyring c";
    desk.0.shell(recover).fails_with(1).stderr_has("nothing to recover");
    desk.script(&format!("cp c/operator.token lost; rm -r c; mv copy c; {recover}; {install}")).succeeds();
    assert_eq!(["leaked", "lost", "c/operator.token"].map(accepts), [false, false, true]);
    let _new = desk.start("new", "c/client.bundle");
    desk.script("tidings setup -wait=30s -dir=new c/client.bundle").succeeds();
    ["s", "h", "new"].into_iter().for_each(|host| pair.check_host(host));
    until("every host has its bundle", || desk.0.shell("tidings init -update -require-installed c").works());
}

#[test]
fn a_server_reports_a_client_whose_lookups_fail_until_that_client_works_or_is_removed() {
    needs!(MANY_IPS);
    let mut pair = Pair::start();
    let token = pair.desk.read("c/prometheus/tidings-token");
    let scrape = pair.http("s").parse::<SocketAddr>().unwrap().get("/metrics").token(token.trim());
    let line = |count| format!("\ntidings_cluster_members_failing {count}\n");
    let reports = |count| scrape.until(|response| response.text().contains(&line(count)));
    reports(0);
    for (text, count) in [
        ("dns_token = \"unknown-to-this-cluster\"", 1),
        ("ui = false", 0),
        ("dns_token = \"unknown-here-as-well\"", 1),
    ] {
        pair.desk.0.write("h/config/mine.hcl", text);
        pair.desk.script("tidings setup -dir=h c/client.bundle").succeeds();
        reports(count);
    }
    let name = format!("host-{}", pair.http("h").split(':').next().unwrap().replace('.', "-"));
    pair.agents.remove(1).stop("KILL");
    scrape.until(|response| {
        assert!(response.text().contains(&line(1)));
        response.text().contains("\ntidings_serf_members_failed 1\n")
    });
    pair.operate(&format!("force-leave {name}")).succeeds();
    reports(0);
}
