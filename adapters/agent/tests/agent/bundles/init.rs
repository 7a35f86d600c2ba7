//! `init` without a running cluster.

use super::Desk;
use crate::support::{needs, own_ip};

#[test]
fn each_secret_is_only_in_the_files_that_need_it() {
    let desk = Desk::new();
    let script =
        "umask 0; tidings init -servers=a.test,b.test,fd00::1 c; tidings init -offline -replace-ca=install c";
    let printed = desk.script(script).succeeds().stdout;
    let (cluster, files) = (desk.content("c/cluster.json"), desk.files("c"));
    assert!(files.values().all(|(mode, _)| mode & 0o77 == 0));
    for (secret, expected) in [
        ("/ca/key", "ca-key.pem cluster.json"),
        ("/replacement/other_ca/key", "cluster.json"),
        ("/operator_token", "cluster.json operator.token"),
        ("/prometheus_token", "cluster.json tidings-token"),
        ("/servers/a.test/key", "a.test.bundle cluster.json"),
        ("/https/a.test/key", "a.test.bundle cluster.json"),
        ("/client/key", "client.bundle cluster.json"),
        ("/gossip_key", "a.test.bundle b.test.bundle client.bundle cluster.json fd00__1.bundle"),
    ] {
        let line = cluster.pointer(secret).unwrap().as_str().unwrap().lines().take(2).last().unwrap();
        let holders = files.iter().filter(|(_, (_, bytes))| String::from_utf8_lossy(bytes).contains(line));
        let names: Vec<_> = holders.map(|(path, _)| path.file_name().unwrap().to_str().unwrap()).collect();
        assert_eq!((&*names.join(" "), printed.contains(line)), (expected, false), "{secret}");
    }
}

#[test]
fn invalid_requests_change_nothing() {
    needs!(MANY_IPS);
    let (desk, ip) = Desk::with_cluster();
    desk.0.write("full/notes", "mine");
    for (flags, message) in [
        ("-servers=a,b new", "one, three or five"),
        ("-servers=a,b,A. new", "already listed"),
        ("-servers=a,b,127.0.0.1 new", "loopback"),
        ("-servers=../a new", "not a host's"),
        ("-servers=a, b, c new", "exactly one directory"),
        ("-servers=a -datacenter=a.b new", "DNS label"),
        ("-servers=a full", "not empty"),
        ("-servers=a c", "already has a cluster"),
        ("-servers=a -renew c", "cannot be combined"),
        ("-renew -datacenter=b c", "requires -servers"),
        ("-renew -cert-days=0 c", "cert-days"),
        ("-servers=a -ca-days=3654 new", "ca-days"),
        ("-offline -renew-https -cert-days=30 c", "requires -servers or -renew"),
        ("-offline -renew -ca-days=30 c", "requires -servers or -replace-ca=install"),
        ("-update -offline -require-installed c", "cannot be combined with -offline"),
        ("-offline -recover-from=full/notes c", "requires -offline and -keyring-file"),
        ("-renew full", "has no cluster.json"),
        ("-renew c", "pass -offline"),
        ("-offline -replace-ca=remove c", "out of order"),
        ("-offline -remove-server=a c", "not one of"),
        (&format!("-offline -remove-server={ip} c"), "from 1 to 16"),
        ("-offline -keyring-file=full/notes c", "keyring"),
    ] {
        desk.rejects(&format!("init {flags}"), message);
    }
}

#[test]
fn the_number_of_voters_follows_the_servers_but_never_returns_to_one() {
    let desk = Desk::new();
    desk.script("tidings init -servers=a c").succeeds();
    let changes = ["b", "c", "d", "e", "f"]
        .map(|it| ("add", it))
        .into_iter()
        .chain(["a", "b", "c", "d", "e"].map(|it| ("remove", it)));
    for ((verb, server), voters) in changes.zip([1, 3, 3, 5, 5, 5, 5, 3, 3, 3]) {
        desk.script(&format!("tidings init -offline -{verb}-server={server} c")).succeeds();
        assert_eq!(desk.content("c/client.bundle")["voters"], voters, "{verb} {server}");
        assert_eq!(desk.path(&format!("c/{server}.bundle")).exists(), verb == "add");
    }
}

#[test]
fn an_update_restores_missing_files_and_keeps_edited_ones() {
    let desk = Desk::new();
    desk.script("tidings init -servers=a c; echo '# Mine' >> c/operator.env").succeeds();
    let before = desk.files("c");
    let printed = desk
        .script("rm -r c/*.bundle c/*.pem c/*.token c/prometheus; tidings init -update -offline c")
        .succeeds()
        .stdout;
    assert!(desk.files("c") == before && printed.contains("operator.env was edited"), "{printed}");
}

#[test]
fn the_printed_commands_work_for_a_directory_that_looks_like_a_flag() {
    needs!(MANY_IPS);
    let desk = Desk::new();
    let script = format!(
        "tidings init -servers={} -- -dash; tidings init -offline -replace-ca=install -- -dash",
        own_ip()
    );
    let printed = desk.script(&script).succeeds().stdout;
    let command = |start: &str| printed[printed.rfind(start).unwrap()..].lines().next().unwrap();
    desk.script(command("tidings setup")).succeeds();
    desk.script(&command("tidings init").replace("init", "init -offline")).succeeds();
    desk.script(&command("source").replace("source", ".")).succeeds();
}
