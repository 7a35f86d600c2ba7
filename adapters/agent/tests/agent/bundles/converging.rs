//! `setup` as configuration management runs it: again and again, on hosts that are in use.

use super::running::Pair;
use super::{Desk, own_ip};
use crate::support::needs;
use crate::support::wait::until;

#[test]
fn repeating_setup_keeps_what_was_set_at_run_time_until_a_file_changes() {
    needs!(MANY_IPS);
    let pair = Pair::start();
    let (desk, setup) = (&pair.desk, "tidings setup -dir=h c/client.bundle");
    desk.0.write("h/config/mine.hcl", "tags { zone = \"a\" }");
    desk.script(setup).succeeds().stdout_has("Reloaded the agent");
    pair.rpc("h", "tags -set role=canary").succeeds();
    pair.on("h", "acl set-agent-token default @app.token")
        .env("TIDINGS_HTTP_TOKEN_FILE", "c/operator.token")
        .succeeds();
    for before in [":", "touch h/config/mine.hcl", "cp h/config/mine.hcl x; mv x h/config/mine.hcl"] {
        for flag in ["-dry-run", "", "-wait=30s"] {
            let printed =
                desk.script(&format!("{before}; tidings setup {flag} -dir=h c/client.bundle")).succeeds();
            printed.stdout_has("Already installed").stdout_has("\nNothing has changed\n");
        }
        pair.on("h", "kv put a b").succeeds();
        pair.rpc("h", "members").succeeds().stdout_has("role=canary");
    }
    desk.0.write("h/config/mine.hcl", "tags { zone = \"b\" }");
    desk.script("tidings setup -dry-run -dir=h c/client.bundle")
        .succeeds()
        .stdout_has("Would reload the agent");
    pair.rpc("h", "members").succeeds().stdout_has("zone=a");
    let printed = desk.script(setup).succeeds().stdout_has("Reloaded the agent").stdout;
    assert!(!printed.contains("Nothing has changed"), "{printed}");
    pair.rpc("h", "members").succeeds().stdout_has("zone=b");
}

#[test]
fn a_run_that_ended_before_its_reload_is_completed() {
    needs!(MANY_IPS);
    let pair = Pair::start();
    pair.desk.script("tidings init -replace-tokens c").succeeds();
    // The agent is paused, so the first run waits for it until it is killed.
    pair.agents[0].signal("STOP");
    let first = pair.desk.0.shell("exec tidings setup -dir=s server").spawn();
    first.wait_for("Installed generation 2", 1);
    first.stop("KILL");
    pair.agents[0].signal("CONT");
    pair.operate("keys -list").fails_with(1);
    let second = pair.desk.script("tidings setup -dir=s server").succeeds();
    second.stdout_has("Already installed").stdout_has("Reloaded the agent");
    pair.operate("keys -list").succeeds();
}

#[test]
fn a_cluster_that_goes_back_to_its_old_gossip_key_keeps_it() {
    needs!(MANY_IPS);
    let pair = Pair::start();
    let (desk, old) = (&pair.desk, pair.desk.content("server")["gossip_key"].as_str().unwrap().to_owned());
    pair.rpc("s", "keys -rotate").succeeds();
    desk.script("tidings init -update c; tidings setup -dir=s server").succeeds();
    pair.rpc("s", &format!("keys -rotate -key={old}")).succeeds();
    let keyring = desk.read("s/data/keyring");
    desk.script("tidings setup -dir=s server")
        .succeeds()
        .stdout_has("Nothing has changed")
        .stdout_has("gone back");
    desk.0.shell("tidings setup -dir=h c/client.bundle").fails_with(1).stderr_has("could cut it off");
    desk.script("mv h/data/keyring k; ! tidings setup -dir=h c/client.bundle; test ! -e h/data/keyring; mv k h/data/keyring")
        .succeeds()
        .stdout_has("its keyring is missing");
    desk.script("tidings init -update c").succeeds().stdout_has("gone back to a gossip key");
    desk.script("tidings setup -wait=30s -dir=s server; tidings setup -wait=30s -dir=h c/client.bundle")
        .succeeds();
    assert_eq!([desk.read("s/data/keyring"), desk.read("h/data/keyring")], [&*keyring; 2]);
    pair.check_host("h");
}

#[test]
fn a_dry_run_lists_the_changes_and_writes_nothing() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    for (before, expected) in [
        (":", "Would create /h/config/00-cluster.hcl"),
        ("chmod 644 h/config/setup/ca.pem", "Would correct the owner and mode of /h/config/setup/ca.pem"),
        ("chmod 755 h/config/setup", "Would correct the owner and mode of /h/config/setup"),
        ("tidings init -offline -renew-https c", "Would replace /h/config/setup/https-cert-and-key.pem"),
        (":", "Nothing has changed"),
    ] {
        desk.script(before).succeeds();
        let files = desk.files("");
        let printed = desk.script("tidings setup -dry-run -dir=h server").succeeds().stdout;
        assert!(desk.files("") == files, "{before}");
        let root = desk.0.dir().canonicalize().unwrap();
        assert!(printed.replace(root.to_str().unwrap(), "").lines().any(|it| it == expected), "{printed}");
        desk.script("tidings setup -dir=h server").succeeds();
        // The directories above a new file are implied.
        for (path, _) in desk.files("h").iter().filter(|(path, new)| files.get(*path) != Some(new)) {
            assert!(printed.contains(path.canonicalize().unwrap().to_str().unwrap()), "{path:?}: {printed}");
        }
    }
}

#[test]
fn waiting_names_why_a_host_does_not_work() {
    needs!(MANY_IPS);
    let mut pair = Pair::start();
    let desk = &pair.desk;
    let fails = |words: &str, cause: &str| {
        until(cause, || {
            let output = desk.0.shell(&format!("tidings setup -wait=1s {words}")).run();
            assert!(!output.is_success(), "{}", output.stdout);
            output.stderr.contains(cause)
        });
    };
    fails("-dir=stopped c/client.bundle", "The agent does not respond");

    desk.script("cp c/client.bundle first; tidings init -replace-tokens c; tidings setup -dir=s server")
        .succeeds();
    let _late = desk.start("late", "first");
    until("the new host has joined", || pair.rpc("late", "members").succeeds().stdout.lines().count() == 3);
    fails("-dir=late first", "lacks a replacement of the tokens");
    desk.script("tidings setup -dir=late first").succeeds().stdout_has("lacks a replacement of the tokens");
    desk.script("tidings setup -wait=30s -dir=late c/client.bundle").succeeds();

    desk.0.write("late/config/mine.hcl", "dns_token = \"unknown-to-this-cluster\"");
    fails("-dir=late c/client.bundle", "DNS refuses all lookups");

    pair.rpc("s", "keys -rotate").succeeds();
    let _outdated = desk.start("outdated", "c/client.bundle");
    fails("-dir=outdated c/client.bundle", "outdated gossip key");

    pair.agents.remove(0).stop("KILL");
    let output = pair.desk.0.shell("tidings setup -wait=1s -dir=h c/client.bundle").fails_with(1);
    output.stderr_has("this host does not work after 1s");
}

#[test]
fn a_first_server_whose_clock_is_a_day_ahead_names_the_clock() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    desk.edit("server", &desk.content("server")["creates_store_until"].to_string(), "1000");
    desk.script("tidings setup -dir=s edited").succeeds().stdout_has("this host's clock");
    let _server = desk.start("s", "edited");
    desk.0.shell("tidings setup -wait=1s -dir=s edited").fails_with(1).stderr_has("this host's clock");
    desk.script("touch s/data/allow-new-store; tidings setup -wait=30s -dir=s edited").succeeds();
}

#[test]
fn init_can_fail_until_every_host_has_its_bundle() {
    needs!(MANY_IPS);
    let pair = Pair::start();
    let desk = &pair.desk;
    let require = desk.0.shell("tidings init -update -require-installed c");
    let succeeds = || until("every host has its bundle", || require.run().is_success());
    succeeds();
    desk.script("tidings init -renew-https c").succeeds();
    require.fails_with(1).stderr_has("generation 2 is not installed on host-127-");
    desk.script("tidings setup -dir=s server").succeeds();
    succeeds();
    desk.script("tidings init -renew c; tidings setup -dir=s server").succeeds();
    require.fails_with(1).stderr_has("generation 3 is not installed on host-127-");
    desk.script("tidings setup -dir=h c/client.bundle").succeeds();
    succeeds();
    let added = format!("tidings init -add-server={} c", own_ip());
    desk.script(&format!("{added}; tidings setup -dir=s server; tidings setup -dir=h c/client.bundle"))
        .succeeds();
    require.fails_with(1).stderr_has("only 1 of the 2 servers");
}

#[test]
fn a_host_that_has_left_counts_as_lagging_after_a_replacement_of_the_tokens() {
    needs!(MANY_IPS);
    let pair = Pair::start();
    let require = pair.desk.0.shell("tidings init -update -require-installed c");
    pair.rpc("h", "leave").succeeds();
    pair.desk.script("tidings init -renew c; tidings setup -dir=s server").succeeds();
    until("the server has its bundle", || require.run().is_success());
    pair.desk.script("tidings init -replace-tokens c; tidings setup -dir=s server").succeeds();
    until("the host that has left is named", || require.fails_with(1).stderr.contains("force-leave -prune"));
    let left = pair.rpc("s", "members -status=left").succeeds().stdout;
    pair.operate(&format!("force-leave -prune {}", left.split(' ').next().unwrap())).succeeds();
    until("no host lags", || require.run().is_success());
}

#[test]
fn doctor_names_a_server_that_the_bundles_no_longer_list() {
    needs!(MANY_IPS);
    let (pair, ip) = (Pair::start(), own_ip());
    let desk = &pair.desk;
    let install = "tidings setup -dir=s server; tidings setup -dir=h c/client.bundle";
    desk.script(&format!("tidings init -add-server={ip} c; cp c/{ip}.bundle spare.bundle; {install}"))
        .succeeds();
    let _spare = desk.start("spare", &format!("c/{ip}.bundle"));
    let is_healthy = || {
        let output = pair.rpc("s", "doctor").run();
        output.is_success() && output.stdout.contains("3 of 3")
    };
    until("the spare has joined", is_healthy);
    // A server that only lags is not accused.
    desk.script(&format!("tidings init -renew c; {install}")).succeeds();
    until("doctor finds nothing", is_healthy);
    desk.script(&format!("tidings init -remove-server={ip} c; {install}"))
        .succeeds()
        .stdout_has("Wipe its disk");
    until("doctor names the removed server", || {
        let report = pair.rpc("h", "doctor -format=json").run().json();
        let finding =
            report["findings"].as_array().unwrap().iter().find(|it| it["trouble"] == "unlisted-server");
        finding.is_some_and(|it| it["members"] == serde_json::json!([format!("host-{ip}").replace('.', "-")]))
    });
    desk.script("tidings setup -dir=spare spare.bundle").succeeds().stdout_has("a server was removed after");
}
