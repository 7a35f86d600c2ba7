//! `tidings kv`, `session` and `lock` against real agents, and beside Consul's own command, as recorded. Then those that
//! keep services and elections at such an agent.

mod moved_store;

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::wait::until;
use crate::support::{Agent, Command, Http as _, own_addr};

/// The flags of locks, with one holder and with several.
const FLAGS: [u64; 2] = [3_304_740_253_564_472_344, 16_210_313_421_097_356_768];

/// All entries in the store, by key.
pub(crate) fn entries(store: &Agent) -> BTreeMap<String, Value> {
    let response = store.get("/v1/kv/?recurse").send();
    let all = if response.body.is_empty() { json!([]) } else { response.json() };
    let all = all.as_array().unwrap().iter();
    all.map(|entry| (entry["Key"].as_str().unwrap().to_owned(), entry.clone())).collect()
}

/// Whether the command that keeps appending to the file `beats` has ended.
pub(crate) fn is_silent(store: &Agent) -> bool {
    let beats = store.read("beats");
    std::thread::sleep(Duration::from_millis(300));
    store.read("beats") == beats
}

#[test]
fn any_key_is_written_read_and_deleted_as_it_is() {
    let store = Agent::named("alpha").store().start();
    for (word, key) in [
        ("a b", "a b"),
        ("50% off?", "50% off?"),
        ("a#b&c=d+e", "a#b&c=d+e"),
        ("ключ/鍵/ü", "ключ/鍵/ü"),
        ("/config/db", "config/db"),
        ("//lead", "/lead"),
        ("a//b", "a//b"),
        ("a/../b", "a/../b"),
        ("%2F", "%2F"),
        ("line\nend", "line\nend"),
    ] {
        store.command("kv put").args([word, "x"]).run_in_process().succeeds().without_stderr();
        assert_eq!(entries(&store).keys().collect::<Vec<_>>(), [key], "{word:?}");
        let value = store.command("kv get").arg(word).run_in_process();
        assert_eq!(value.parts(), (0, "x\n", ""), "{word:?}");
        let listed = store.command("kv get -recurse -raw").arg(word).run_in_process();
        assert_eq!(listed.succeeds().without_stderr().stdout.matches(":x\n").count(), 1, "{word:?}");
        store.command("kv delete").arg(word).run_in_process().succeeds().without_stderr();
        assert!(entries(&store).is_empty(), "{word:?}");
    }
}

#[test]
fn values_are_bytes_and_come_from_words_files_and_the_input() {
    let store = Agent::named("alpha").store().start();
    store.write("value", b"\xff\0\r\n");
    let value = |key: &str| entries(&store)[key]["Value"].clone();
    for (words, expected) in [
        (&["plain", "10.0.0.1"][..], json!("MTAuMC4wLjE=")),
        (&["dash", "-5"], json!("LTU=")),
        (&["help", "-h"], json!("LWg=")),
        (&["flag", "-flags=3"], json!("LWZsYWdzPTM=")),
        (&["none"], Value::Null),
        (&["file", "@value"], json!("/wANCg==")),
        (&["-base64", "coded", "/wA="], json!("/wA=")),
    ] {
        store.command("kv put").args(words).succeeds();
        let key = words.iter().find(|word| !word.starts_with('-')).unwrap();
        assert_eq!(value(key), expected, "{words:?}");
    }
    assert_eq!(store.command("kv get -raw file").run().stdout_bytes, b"\xff\0\r\n");
    // Agents refuse it before it is sent.
    store.write("value", vec![b'x'; 5 << 20]);
    store.command("kv put large @value").fails_with(1).stderr_has("5242880 bytes");
    assert!(!entries(&store).contains_key("large"));
    store.command("kv put a b -flags=3").run_in_process().fails_with(1).stderr_has("flags before the key");
}

#[test]
fn a_condition_that_does_not_hold_has_a_status_of_its_own() {
    let store = Agent::named("alpha").store().start();
    store.command("kv put -flags=7 a 1").run_in_process().succeeds().without_stderr();
    let entry = store.command("kv get -format=json a").run_in_process().succeeds().without_stderr().json();
    let index = format!("-modify-index={}", entry["ModifyIndex"]);
    assert_eq!((entry["Flags"].as_u64(), entry["Value"].as_str()), (Some(7), Some("MQ==")));
    // The key exists.
    store.command("kv put -cas a 2").run_in_process().fails_with(2);
    store.command(&format!("kv put -cas {index} a 2")).run_in_process().succeeds();
    store.command(&format!("kv put -cas {index} a 3")).run_in_process().fails_with(2);
    store.command(&format!("kv delete -cas {index} a")).run_in_process().fails_with(2);
    // An index requires -cas.
    store.command(&format!("kv put {index} a 3")).run_in_process().fails_with(1);
    // An empty prefix may come from a shell variable that is not set.
    store.command("kv delete -recurse").arg("").run_in_process().fails_with(1);
    assert_eq!(store.command("kv get a").run_in_process().parts(), (0, "2\n", ""));
    assert_eq!(store.command("kv get b").run_in_process().parts(), (2, "", "Error: key 'b' not found\n"));

    let [held, other] = ["session create -name=mine -lock-delay=0s", "session create"].map(|line| {
        store.command(line).run_in_process().succeeds().without_stderr().stdout.trim().to_owned()
    });
    store.command(&format!("kv put -acquire -session={held} a 4")).run_in_process().succeeds();
    store.command("kv get -detailed a").run_in_process().succeeds().without_stderr().stdout_has(&held);
    let acquire = store.command(&format!("kv put -acquire -session={other} a 5"));
    acquire.run_in_process().fails_with(2);
    store.command(&format!("kv put -release -session={other} a 5")).run_in_process().fails_with(2);
    store.command("session list").run_in_process().succeeds().without_stderr().stdout_has("mine");
    store.command("session renew").arg(&held).run_in_process().succeeds().without_stderr();
    let info = store.command("session info").arg(&held).run_in_process();
    info.succeeds().without_stderr().stdout_has("LockDelay      0s");
    store.command("session destroy").arg(&held).run_in_process().succeeds().without_stderr();
    store.command("session destroy").arg(&held).run_in_process().fails_with(2);
    acquire.run_in_process().succeeds();
}

#[test]
fn folders_are_listed_like_folders() {
    let store = Agent::named("alpha").store().start();
    for key in ["app/db/host", "app/db/port", "app/name", "apple", "//odd/one"] {
        store.command("kv put").args([key, "x"]).run_in_process().succeeds().without_stderr();
    }
    for (line, expected) in [
        ("kv list", "/\napp/\napple\n"),
        ("kv list app", "app/\napple\n"),
        ("kv list app/db", "app/db/host\napp/db/port\n"),
        ("kv list -recurse /app/", "app/db/host\napp/db/port\napp/name\n"),
        ("kv list //", "/odd/\n"),
        ("kv get -keys app/", "app/db/\napp/name\n"),
        ("kv get -recurse -base64 app/n", "app/name:eA==\n"),
        ("kv list nothing", ""),
    ] {
        assert_eq!(store.command(line).run_in_process().parts(), (0, expected, ""), "{line}");
    }
    let keys = store.command("kv list -format=json app/").run_in_process().succeeds().without_stderr().json();
    assert_eq!(keys, json!(["app/db/", "app/name"]));
}

#[test]
fn an_export_brings_everything_back_elsewhere() {
    let (store, other) = (Agent::named("alpha").store().start(), Agent::named("alpha").store().start());
    let large = "x".repeat(450_000);
    let keys = (0..3000).map(|at| (format!("many/{at}"), at, format!("value {at}")));
    let odd = [("/lead", 1, ""), ("a//b", 2, "x"), ("large", u64::MAX, large.as_str()), ("ü \"?", 3, "\r\n")];
    let odd = odd.map(|(key, flags, value)| (key.to_owned(), flags, value.to_owned()));
    let entry = |(key, flags, value): (String, u64, String)| json!({ "key": key, "flags": flags, "value": base64(value.as_bytes()) });
    let list: Vec<Value> = keys.chain(odd).map(entry).collect();
    // As an editor of another system saves it.
    let text = serde_json::to_string_pretty(&list).unwrap().replace('\n', "\r\n");
    store.write("keys.json", format!("\u{feff}{text}\r\n"));
    let file = store.path("keys.json");
    assert_eq!(
        store.command("kv import").arg(&file).run_in_process().parts(),
        (0, "Imported 3004 keys\n", "")
    );
    let exported = store.command("kv export").run_in_process().succeeds().without_stderr().stdout;
    assert!(exported.starts_with("[\n\t{\n\t\t\"flags\": "), "{}", &exported[..40]);

    fs::write(&file, &exported).unwrap();
    let import = other.command("kv import -prefix=copy/").arg(format!("@{}", file.display()));
    import.run_in_process().succeeds().without_stderr();
    let content = |store: &Agent, prefix: &str| -> Vec<(String, Value, Value)> {
        let all = entries(store).into_iter();
        all.map(|(key, it)| (format!("{prefix}{key}"), it["Flags"].clone(), it["Value"].clone())).collect()
    };
    let expected = content(&store, "copy/");
    assert!(expected.len() == 3004 && content(&other, "") == expected);

    let before = entries(&store);
    let damaged = r#"[{"key":"new","value":""},{"key":"bad","value":"?"}]"#;
    store.command("kv import").arg(damaged).run_in_process().fails_with(1).stderr_has("entry 2 ('bad')");
    assert!(entries(&store) == before, "nothing is written of a damaged file");
}

fn base64(bytes: &[u8]) -> String {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    BASE64_STANDARD.encode(bytes)
}

/// A session as Consul's command makes it; recorded as `cli-lock-2` and `cli-sema-2`.
fn consul_session(store: &Agent, deletes: bool) -> String {
    let mut body = json!({ "Name": "Consul lock for 'sleep 1' at 'job'", "TTL": "15s" });
    if deletes {
        body["Behavior"] = json!("delete");
        // Its slot is free as soon as the session ends, so the test need not wait.
        body["LockDelay"] = json!("0s");
    }
    store.put("/v1/session/create", &body).send().json()["ID"].as_str().unwrap().to_owned()
}

#[test]
fn consuls_command_and_ours_take_turns_with_one_lock() {
    let store = Agent::named("alpha").store().start();
    let consul = consul_session(&store, false);
    let [acquire, release] =
        ["acquire", "release"].map(|verb| format!("/v1/kv/job/.lock?{verb}={consul}&flags={}", FLAGS[0]));
    // `cli-lock-4`: Consul's command has it.
    assert_eq!(store.put(&acquire, "").send().json(), json!(true));
    Command::new("mkfifo").arg(store.path("go")).succeeds();
    let script = "echo $CONSUL_LOCK_HELD $TIDINGS_LOCK_KEY; read x < go";
    let ours = store.command("lock -verbose /job/").arg(script).merged().spawn();
    store.get("/v1/session/list").until(|it| it.json().as_array().unwrap().len() == 2);
    std::thread::sleep(Duration::from_millis(300));
    assert!(!ours.printed().contains("true"), "it has not waited");
    // `cli-lock-11`: Consul's command frees it.
    assert_eq!(store.put(&release, "").send().json(), json!(true));
    ours.wait_for("true job/.lock", 1);
    // `cli-lock-5` and `cli-lock-4`: now Consul's command sees whose it is, and has to wait.
    let entry = &store.get("/v1/kv/job/.lock?consistent=").send().json()[0];
    assert_eq!((entry["Flags"].as_u64(), entry["LockIndex"].as_u64()), (Some(FLAGS[0]), Some(2)));
    assert!(entry["Session"].is_string() && entry["Session"] != consul.as_str());
    assert_eq!(store.put(&acquire, "").send().json(), json!(false));
    store.write("go", "\n");
    ours.end().succeeds();
    // Free at once, without a lock-delay, and nothing is left behind.
    assert_eq!(store.put(&acquire, "").send().json(), json!(true));
    store.put(&format!("/v1/session/destroy/{consul}"), "").send().ok();
    assert_eq!(store.get("/v1/session/list").send().json(), json!([]));
}

#[test]
fn a_semaphore_has_as_many_holders_as_its_limit_consuls_among_them() {
    let store = Agent::named("alpha").store().start();
    // `cli-sema-2` to `cli-sema-5`: Consul's command has the first of two places.
    let consul = consul_session(&store, true);
    let own = format!("/v1/kv/job/{consul}?acquire={consul}&flags={}", FLAGS[1]);
    assert_eq!(store.put(&own, "").send().json(), json!(true));
    // Beside a holder that no longer exists, as in `cli-prune-3`.
    let list = json!({ "Limit": 2, "Holders": { (consul.as_str()): true, "85361630-1627-1c98-9f3f-7f0374f365ed": true } });
    let path = format!("/v1/kv/job/.lock?cas=0&flags={}", FLAGS[1]);
    assert_eq!(store.put(&path, &list).send().json(), json!(true));

    let ours = store.command("lock -n=2 job").arg("echo second; sleep 100").spawn();
    ours.wait_for("second", 1);
    assert_eq!(store.command("lock -n=2 -timeout=300ms job").arg("echo third").fails_with(3).stdout, "");
    let conflict = store.command("lock -n=3 job").arg("echo third").run();
    conflict.stderr_has("with a limit of 2 (-n=2), but this client");
    ours.stop("INT").fails_with(130);

    let left = entries(&store);
    assert_eq!(left.len(), 2, "{left:?}");
    store.put(&format!("/v1/session/destroy/{consul}"), "").send().ok();
    // The last one clears up.
    assert_eq!(store.command("lock -n=2 job").arg("echo third").run().stdout, "third\n");
    assert!(entries(&store).is_empty());
}

#[test]
fn what_dead_holders_have_left_keeps_no_contender_out() {
    let store = Agent::named("alpha").store().start();
    let list = json!({ "Limit": 3, "Holders": { "85361630-1627-1c98-9f3f-7f0374f365ed": true } });
    for limit in ["-n=1", "-n=2"] {
        let lock = store.command("lock").args([limit, "-timeout=30s", "job", "echo ours"]);
        store.put(&format!("/v1/kv/job/.lock?flags={}", FLAGS[1]), &list).send().ok();
        assert_eq!(lock.run().stdout, "ours\n", "{limit} after -n=3");

        // A note that was written to the key of a lock has cleared its flags.
        let session = consul_session(&store, true);
        store.put(&format!("/v1/kv/job/.lock?acquire={session}&flags={}", FLAGS[0]), "").send().ok();
        store.put(&format!("/v1/kv/job/.lock?release={session}"), "a note").send().ok();
        assert_eq!(lock.run().stdout, "ours\n", "{limit} after a note");
    }
}

#[test]
fn scripts_can_distinguish_the_outcomes_of_a_lock() {
    let store = Agent::named("alpha").store().start();
    store.command("lock job").arg("exit 5").succeeds();
    store.command("lock -child-exit-code job").arg("exit 5").fails_with(2);
    store.command("lock -child-exit-code job").arg("exit 0").succeeds();
    store.command("lock -shell=false job").arg("no such program").fails_with(1);
    store.command("lock job").fails_with(1);
    // What stands behind the prefix is the other command's, whatever it looks like.
    assert_eq!(store.command("lock job echo -v -- -h").run().stdout, "-v -- -h\n");
    // Another application's key is no lock.
    store.command("kv put data/.lock mine").run_in_process().succeeds().without_stderr();
    assert_ne!(store.command("lock data true").fails_with(1).stderr, "");
    assert_eq!(store.command("kv get data/.lock").run_in_process().parts(), (0, "mine\n", ""));
}

#[test]
fn who_loses_the_lock_is_stopped_with_all_that_it_started() {
    let store = Agent::named("alpha").store().start();
    // It has a child in the background, and neither ends by itself.
    let script = "sh -c 'trap \"echo child >> ended; exit\" TERM; echo ready >> up; while :; do sleep 0.05; done' & \
                  trap 'echo parent >> ended; exit' TERM; echo ready >> up; while :; do sleep 0.05; done";
    let ours = store.command("lock job").arg(script).merged().spawn();
    until("both run", || store.read("up").lines().count() == 2);
    let session = entries(&store)["job/.lock"]["Session"].as_str().unwrap().to_owned();
    store.command("session destroy").arg(&session).run_in_process().succeeds().without_stderr();
    ours.end().fails_with(4).stdout_has("lost the lock 'job/.lock'");
    let ended = store.read("ended");
    assert!(ended.contains("parent") && ended.contains("child"), "{ended}");
}

#[test]
fn neither_an_agent_that_is_down_for_a_moment_nor_a_write_to_its_key_costs_the_lock() {
    let mut store = Agent::named("alpha").store().arg(format!("-http-addr={}", own_addr())).start();
    Command::new("mkfifo").arg(store.path("go")).succeeds();
    let ours = store.command("lock job").arg("echo up; read x < go; echo done").spawn();
    ours.wait_for("up", 1);
    let held = entries(&store)["job/.lock"].clone();
    store.kill();
    std::thread::sleep(Duration::from_secs(2));
    store.start();
    assert_eq!(entries(&store)["job/.lock"], held);
    store.command("kv put job/.lock mine").run_in_process().succeeds().without_stderr();
    // It has looked again meanwhile.
    std::thread::sleep(Duration::from_secs(2));
    store.write("go", "\n");
    assert_eq!(ours.end().succeeds().stdout, "up\ndone\n");
    assert!(entries(&store).is_empty());
}

#[test]
fn a_command_is_a_service_until_it_ends_or_is_signalled() {
    let store = Agent::named("alpha").store().start();
    // As a store the agent gives the same lines.
    let as_store = format!("watch -store=tidings://{} web", store.http());
    let watches = ["watch service web", &as_store].map(|line| store.command(line).spawn());
    Command::new("mkfifo").arg(store.path("go")).succeeds();
    let script = "trap 'read x < go; exit 5' TERM; echo up; while :; do sleep 0.05; done";
    let register = store.command("register -keep -name=web -id=w1 -address=10.0.0.1 -port=80 -tag=v1");
    let ours = register.args(["sh", "-c", script, "-h"]).spawn();
    ours.wait_for("up", 1);
    watches.iter().for_each(|watch| watch.wait_for("+ alpha/w1", 1));
    assert_eq!(
        store.command("service web").run_in_process().parts(),
        (0, "alpha  w1  10.0.0.1:80  passing  v1\n", "")
    );
    ours.signal("TERM");
    // It gets no new requests while it finishes the old ones.
    until("it is withdrawn", || store.command("service web").run_in_process().code() == 2);
    store.write("go", "\n");
    ours.end().fails_with(5);
    for watch in watches {
        watch.wait_for("- alpha/w1\n", 1);
        assert_eq!(watch.stop("INT").succeeds().stdout, "+ alpha/w1 10.0.0.1:80 passing v1\n- alpha/w1\n");
    }
}

#[test]
fn commands_lead_one_after_the_other() {
    let store = Agent::named("alpha").store().start();
    Command::new("mkfifo").arg(store.path("go")).succeeds();
    let echo = "echo token $TIDINGS_ELECTION_TOKEN; read x < go; exit 7";
    let seen = store.command("elect -observe job").spawn();
    seen.wait_for("Nobody leads\n", 1);
    let first = store.command("elect -proposal=a job sh -c").arg(echo).spawn();
    first.wait_for("token ", 1);
    let second = store.command("elect -proposal=b job sh -c").arg(echo).spawn();
    let mut tokens = Vec::new();
    for (leader, name) in [(first, "a"), (second, "b")] {
        leader.wait_for("\n", 1);
        let token: u64 = leader.printed().trim().strip_prefix("token ").unwrap().parse().unwrap();
        seen.wait_for(&format!("{name} leads with the token {token}\n"), 1);
        tokens.push(token);
        store.write("go", "\n");
        leader.end().fails_with(7);
    }
    assert!(tokens[0] < tokens[1], "{tokens:?}");
    seen.stop("INT").succeeds();
}

#[test]
fn who_is_killed_takes_its_command_along() {
    let store = Agent::named("alpha").store().start();
    let script = "(while :; do echo >> beats; sleep 0.02; done) & wait";
    for line in ["register -keep -name=web", "elect one", "lock -shell=false other"] {
        let ours = store.command(line).args(["sh", "-c", script]).spawn();
        until("it runs", || !store.read("beats").is_empty());
        ours.signal("KILL");
        until("it has ended", || is_silent(&store));
        ours.end();
        fs::remove_file(store.path("beats")).unwrap();
    }
}
