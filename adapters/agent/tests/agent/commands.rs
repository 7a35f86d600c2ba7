//! `tidings kv`, `session` and `lock` against real agents, and beside Consul's own command, as recorded. Then those that
//! keep services and elections at such an agent.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tidings_test_support::wait::until;

use crate::support::commands::{Store, run};
use crate::support::{Process, own_addr, start_alpha};

/// The flags of locks, with one holder and with several.
const FLAGS: [u64; 2] = [3_304_740_253_564_472_344, 16_210_313_421_097_356_768];

#[test]
fn any_key_is_written_read_and_deleted_as_it_is() {
    let store = Store::start();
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
        store.stdout_of(&["kv", "put", word, "x"]);
        assert_eq!(store.entries().keys().collect::<Vec<_>>(), [key], "{word:?}");
        assert_eq!(store.stdout_of(&["kv", "get", word]), "x\n", "{word:?}");
        assert_eq!(
            store.stdout_of(&["kv", "get", "-recurse", "-raw", word]).matches(":x\n").count(),
            1,
            "{word:?}"
        );
        store.stdout_of(&["kv", "delete", word]);
        assert!(store.entries().is_empty(), "{word:?}");
    }
}

#[test]
fn values_are_bytes_and_come_from_words_files_and_the_input() {
    let store = Store::start();
    fs::write(store.dir.path().join("value"), b"\xff\0\r\n").unwrap();
    let value = |key: &str| store.entries()[key]["Value"].clone();
    for (words, expected) in [
        (&["plain", "10.0.0.1"][..], json!("MTAuMC4wLjE=")),
        (&["dash", "-5"], json!("LTU=")),
        (&["help", "-h"], json!("LWg=")),
        (&["flag", "-flags=3"], json!("LWZsYWdzPTM=")),
        (&["none"], Value::Null),
        (&["file", "@value"], json!("/wANCg==")),
        (&["-base64", "coded", "/wA="], json!("/wA=")),
    ] {
        let output = store.command(&[&["kv", "put"], words].concat()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let key = words.iter().find(|word| !word.starts_with('-')).unwrap();
        assert_eq!(value(key), expected, "{words:?}");
    }
    let output = store.command(&["kv", "get", "-raw", "file"]).output().unwrap();
    assert_eq!(output.stdout, b"\xff\0\r\n");
    // Agents refuse it before it is sent.
    fs::write(store.dir.path().join("value"), vec![b'x'; 5 << 20]).unwrap();
    let refused = store.command(&["kv", "put", "large", "@value"]).output().unwrap();
    let stdout_of = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && stdout_of.contains("5242880 bytes"), "{stdout_of}");
    assert!(!store.entries().contains_key("large"));
    let (exit, _, stderr) = store.run(&["kv", "put", "a", "b", "-flags=3"]);
    assert!(exit == 1 && stderr.contains("flags before the key"), "{stderr}");
}

#[test]
fn a_condition_that_does_not_hold_has_a_status_of_its_own() {
    let store = Store::start();
    store.stdout_of(&["kv", "put", "-flags=7", "a", "1"]);
    let entry: Value = serde_json::from_str(&store.stdout_of(&["kv", "get", "-format=json", "a"])).unwrap();
    let index = format!("-modify-index={}", entry["ModifyIndex"]);
    assert_eq!((entry["Flags"].as_u64(), entry["Value"].as_str()), (Some(7), Some("MQ==")));
    assert_eq!(store.run(&["kv", "put", "-cas", "a", "2"]).0, 2, "it is there");
    assert_eq!(store.run(&["kv", "put", "-cas", &index, "a", "2"]).0, 0);
    assert_eq!(store.run(&["kv", "put", "-cas", &index, "a", "3"]).0, 2);
    assert_eq!(store.run(&["kv", "delete", "-cas", &index, "a"]).0, 2);
    assert_eq!(store.run(&["kv", "put", &index, "a", "3"]).0, 1, "an index without -cas");
    assert_eq!(store.run(&["kv", "delete", "-recurse", ""]).0, 1, "a variable that is not set");
    assert_eq!(store.stdout_of(&["kv", "get", "a"]), "2\n");
    let (exit, stdout, stderr) = store.run(&["kv", "get", "b"]);
    assert_eq!((exit, stdout.as_str(), stderr.as_str()), (2, "", "Error: key 'b' not found\n"));

    let session = store.stdout_of(&["session", "create", "-name=mine", "-lock-delay=0s"]);
    let held = format!("-session={}", session.trim());
    assert_eq!(store.run(&["kv", "put", "-acquire", &held, "a", "4"]).0, 0);
    assert!(store.stdout_of(&["kv", "get", "-detailed", "a"]).contains(session.trim()));
    let other = format!("-session={}", store.stdout_of(&["session", "create"]).trim());
    assert_eq!(store.run(&["kv", "put", "-acquire", &other, "a", "5"]).0, 2);
    assert_eq!(store.run(&["kv", "put", "-release", &other, "a", "5"]).0, 2);
    assert!(store.stdout_of(&["session", "list"]).contains("mine"));
    store.stdout_of(&["session", "renew", session.trim()]);
    assert!(store.stdout_of(&["session", "info", session.trim()]).contains("LockDelay      0s"));
    store.stdout_of(&["session", "destroy", session.trim()]);
    assert_eq!(store.run(&["session", "destroy", session.trim()]).0, 2);
    assert_eq!(store.run(&["kv", "put", "-acquire", &other, "a", "5"]).0, 0);
}

#[test]
fn folders_are_listed_like_folders() {
    let store = Store::start();
    for key in ["app/db/host", "app/db/port", "app/name", "apple", "//odd/one"] {
        store.stdout_of(&["kv", "put", key, "x"]);
    }
    for (words, expected) in [
        (&["kv", "list"][..], "/\napp/\napple\n"),
        (&["kv", "list", "app"], "app/\napple\n"),
        (&["kv", "list", "app/db"], "app/db/host\napp/db/port\n"),
        (&["kv", "list", "-recurse", "/app/"], "app/db/host\napp/db/port\napp/name\n"),
        (&["kv", "list", "//"], "/odd/\n"),
        (&["kv", "get", "-keys", "app/"], "app/db/\napp/name\n"),
        (&["kv", "get", "-recurse", "-base64", "app/n"], "app/name:eA==\n"),
        (&["kv", "list", "nothing"], ""),
    ] {
        assert_eq!(store.stdout_of(words), expected, "{words:?}");
    }
    let keys: Value =
        serde_json::from_str(&store.stdout_of(&["kv", "list", "-format=json", "app/"])).unwrap();
    assert_eq!(keys, json!(["app/db/", "app/name"]));
}

#[test]
fn an_export_brings_everything_back_elsewhere() {
    let (store, other) = (Store::start(), Store::start());
    let large = "x".repeat(450_000);
    let keys = (0..3000).map(|at| (format!("many/{at}"), at, format!("value {at}")));
    let odd = [("/lead", 1, ""), ("a//b", 2, "x"), ("large", u64::MAX, large.as_str()), ("ü \"?", 3, "\r\n")];
    let odd = odd.map(|(key, flags, value)| (key.to_owned(), flags, value.to_owned()));
    let entry = |(key, flags, value): (String, u64, String)| json!({ "key": key, "flags": flags, "value": base64(value.as_bytes()) });
    let list: Vec<Value> = keys.chain(odd).map(entry).collect();
    // As an editor of another system saves it.
    let text = serde_json::to_string_pretty(&list).unwrap().replace('\n', "\r\n");
    fs::write(store.dir.path().join("keys.json"), format!("\u{feff}{text}\r\n")).unwrap();
    let file = store.dir.path().join("keys.json");
    assert_eq!(store.stdout_of(&["kv", "import", file.to_str().unwrap()]), "Imported 3004 keys\n");
    let exported = store.stdout_of(&["kv", "export"]);
    assert!(exported.starts_with("[\n\t{\n\t\t\"flags\": "), "{}", &exported[..40]);

    fs::write(&file, &exported).unwrap();
    other.stdout_of(&["kv", "import", "-prefix=copy/", &format!("@{}", file.display())]);
    let content = |store: &Store, prefix: &str| -> Vec<(String, Value, Value)> {
        let all = store.entries().into_iter();
        all.map(|(key, it)| (format!("{prefix}{key}"), it["Flags"].clone(), it["Value"].clone())).collect()
    };
    let expected = content(&store, "copy/");
    assert!(expected.len() == 3004 && content(&other, "") == expected);

    let before = store.entries();
    let (exit, _, stderr) =
        store.run(&["kv", "import", r#"[{"key":"new","value":""},{"key":"bad","value":"?"}]"#]);
    assert!(exit == 1 && stderr.contains("entry 2 ('bad')"), "{stderr}");
    assert!(store.entries() == before, "nothing is written of a damaged file");
}

fn base64(bytes: &[u8]) -> String {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    BASE64_STANDARD.encode(bytes)
}

/// A session as Consul's command makes it; recorded as `cli-lock-2` and `cli-sema-2`.
fn consul_session(store: &Store, deletes: bool) -> String {
    let mut body = json!({ "Name": "Consul lock for 'sleep 1' at 'job'", "TTL": "15s" });
    if deletes {
        body["Behavior"] = json!("delete");
        // Its slot is free as soon as the session ends, so the test need not wait.
        body["LockDelay"] = json!("0s");
    }
    store.send("PUT", "/v1/session/create", &body.to_string())["ID"].as_str().unwrap().to_owned()
}

#[test]
fn consuls_command_and_ours_take_turns_with_one_lock() {
    let store = Store::start();
    let consul = consul_session(&store, false);
    let [acquire, release] =
        ["acquire", "release"].map(|verb| format!("/v1/kv/job/.lock?{verb}={consul}&flags={}", FLAGS[0]));
    // `cli-lock-4`: Consul's command has it.
    assert_eq!(store.send("PUT", &acquire, ""), json!(true));
    let mut ours = store.command(&[
        "lock",
        "-verbose",
        "/job/",
        "echo $CONSUL_LOCK_HELD $TIDINGS_LOCK_KEY; read x < go",
    ]);
    assert!(Command::new("mkfifo").arg(store.dir.path().join("go")).status().unwrap().success());
    let ours = Process::spawn_with_stderr(&mut ours);
    until("it waits", || store.send("GET", "/v1/session/list", "").as_array().unwrap().len() == 2);
    std::thread::sleep(Duration::from_millis(300));
    assert!(!ours.printed().contains("true"), "it has not waited");
    // `cli-lock-11`: Consul's command frees it.
    assert_eq!(store.send("PUT", &release, ""), json!(true));
    ours.wait_for("true job/.lock", 1);
    // `cli-lock-5` and `cli-lock-4`: now Consul's command sees whose it is, and has to wait.
    let entry = &store.send("GET", "/v1/kv/job/.lock?consistent=", "")[0];
    assert_eq!((entry["Flags"].as_u64(), entry["LockIndex"].as_u64()), (Some(FLAGS[0]), Some(2)));
    assert!(entry["Session"].is_string() && entry["Session"] != consul.as_str());
    assert_eq!(store.send("PUT", &acquire, ""), json!(false));
    fs::write(store.dir.path().join("go"), "\n").unwrap();
    assert_eq!(ours.end().0, Some(0));
    // Free at once, without a lock-delay, and nothing is left behind.
    assert_eq!(store.send("PUT", &acquire, ""), json!(true));
    store.send("PUT", &format!("/v1/session/destroy/{consul}"), "");
    assert_eq!(store.send("GET", "/v1/session/list", ""), json!([]));
}

#[test]
fn a_semaphore_has_as_many_holders_as_its_limit_consuls_among_them() {
    let store = Store::start();
    // `cli-sema-2` to `cli-sema-5`: Consul's command has the first of two places.
    let consul = consul_session(&store, true);
    let own = format!("/v1/kv/job/{consul}?acquire={consul}&flags={}", FLAGS[1]);
    assert_eq!(store.send("PUT", &own, ""), json!(true));
    // Beside a holder that no longer exists, as in `cli-prune-3`.
    let list = json!({ "Limit": 2, "Holders": { (consul.as_str()): true, "85361630-1627-1c98-9f3f-7f0374f365ed": true } });
    let path = format!("/v1/kv/job/.lock?cas=0&flags={}", FLAGS[1]);
    assert_eq!(store.send("PUT", &path, &list.to_string()), json!(true));

    let ours = Process::spawn(
        store.command(&["lock", "-n=2", "job", "echo second; sleep 100"]).stdout(Stdio::piped()),
    );
    ours.wait_for("second", 1);
    let output = store.command(&["lock", "-n=2", "-timeout=300ms", "job", "echo third"]).output().unwrap();
    assert_eq!((output.status.code(), output.stdout.as_slice()), (Some(3), &b""[..]), "{output:?}");
    let output = store.command(&["lock", "-n=3", "job", "echo third"]).output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("with a limit of 2 (-n=2), but this client"),
        "{output:?}"
    );
    ours.signal("INT");
    assert_eq!(ours.end().0, Some(130));

    let left = store.entries();
    assert_eq!(left.len(), 2, "{left:?}");
    store.send("PUT", &format!("/v1/session/destroy/{consul}"), "");
    // The last one clears up.
    assert_eq!(run(store.command(&["lock", "-n=2", "job", "echo third"])).stdout, b"third\n");
    assert!(store.entries().is_empty());
}

#[test]
fn what_dead_holders_have_left_keeps_no_contender_out() {
    let store = Store::start();
    let list = json!({ "Limit": 3, "Holders": { "85361630-1627-1c98-9f3f-7f0374f365ed": true } });
    for limit in ["-n=1", "-n=2"] {
        let lock = || run(store.command(&["lock", limit, "-timeout=30s", "job", "echo ours"]));
        store.send("PUT", &format!("/v1/kv/job/.lock?flags={}", FLAGS[1]), &list.to_string());
        assert_eq!(lock().stdout, b"ours\n", "{limit} after -n=3");

        // A note that was written to the key of a lock has cleared its flags.
        let session = consul_session(&store, true);
        store.send("PUT", &format!("/v1/kv/job/.lock?acquire={session}&flags={}", FLAGS[0]), "");
        store.send("PUT", &format!("/v1/kv/job/.lock?release={session}"), "a note");
        assert_eq!(lock().stdout, b"ours\n", "{limit} after a note");
    }
}

#[test]
fn scripts_can_distinguish_the_outcomes_of_a_lock() {
    let store = Store::start();
    let status = |words: &[&str]| run(store.command(&[&["lock"], words].concat())).status.code();
    assert_eq!(status(&["job", "exit 5"]), Some(0));
    assert_eq!(status(&["-child-exit-code", "job", "exit 5"]), Some(2));
    assert_eq!(status(&["-child-exit-code", "job", "exit 0"]), Some(0));
    assert_eq!(status(&["-shell=false", "job", "no such program"]), Some(1));
    assert_eq!(status(&["job"]), Some(1));
    // What stands behind the prefix is the other command's, whatever it looks like.
    assert_eq!(run(store.command(&["lock", "job", "echo", "-v", "--", "-h"])).stdout, b"-v -- -h\n");
    // Another application's key is no lock.
    store.stdout_of(&["kv", "put", "data/.lock", "mine"]);
    let output = run(store.command(&["lock", "data", "true"]));
    assert!(output.status.code() == Some(1) && !output.stderr.is_empty(), "{output:?}");
    assert_eq!(store.stdout_of(&["kv", "get", "data/.lock"]), "mine\n");
}

#[test]
fn who_loses_the_lock_is_stopped_with_all_that_it_started() {
    let store = Store::start();
    // It has a child in the background, and neither ends by itself.
    let script = "sh -c 'trap \"echo child >> ended; exit\" TERM; echo ready >> up; while :; do sleep 0.05; done' & \
                  trap 'echo parent >> ended; exit' TERM; echo ready >> up; while :; do sleep 0.05; done";
    let ours = Process::spawn_with_stderr(&mut store.command(&["lock", "job", script]));
    until("both run", || store.file("up").lines().count() == 2);
    let session = store.entries()["job/.lock"]["Session"].as_str().unwrap().to_owned();
    store.stdout_of(&["session", "destroy", &session]);
    let (status, printed) = ours.end();
    assert_eq!(status, Some(4), "{printed}");
    assert!(printed.contains("lost the lock 'job/.lock'"), "{printed}");
    let ended = store.file("ended");
    assert!(ended.contains("parent") && ended.contains("child"), "{ended}");
}

#[test]
fn neither_an_agent_that_is_down_for_a_moment_nor_a_write_to_its_key_costs_the_lock() {
    let dir = tempfile::tempdir().unwrap();
    let addr = own_addr();
    let start = |dir: &Path| {
        let agent = start_alpha(dir, &[&format!("-http-addr={addr}"), "-data-dir=data", "-store"]);
        agent.wait_for("Log data will now stream", 1);
        agent
    };
    let store = Store { _agent: start(dir.path()), addr, dir };
    let mut ours = store.command(&["lock", "job", "echo up; read x < go; echo done"]);
    assert!(Command::new("mkfifo").arg(store.dir.path().join("go")).status().unwrap().success());
    let ours = Process::spawn(ours.stdout(Stdio::piped()));
    ours.wait_for("up", 1);
    let held = store.entries()["job/.lock"].clone();
    let Store { _agent: agent, dir, .. } = store;
    agent.signal("KILL");
    agent.end();
    std::thread::sleep(Duration::from_secs(2));
    let store = Store { _agent: start(dir.path()), addr, dir };
    assert_eq!(store.entries()["job/.lock"], held);
    store.stdout_of(&["kv", "put", "job/.lock", "mine"]);
    // It has looked again meanwhile.
    std::thread::sleep(Duration::from_secs(2));
    fs::write(store.dir.path().join("go"), "\n").unwrap();
    let (status, printed) = ours.end();
    assert_eq!((status, printed.as_str()), (Some(0), "up\ndone\n"));
    assert!(store.entries().is_empty());
}

#[test]
fn a_command_is_a_service_until_it_ends_or_is_signalled() {
    let store = Store::start();
    let url = format!("-store=tidings://{}", store.addr);
    // As a store the agent gives the same lines.
    let watches = [&["watch", "service", "web"][..], &["watch", &url, "web"]];
    let watches = watches.map(|words| Process::spawn(&mut store.command(words)));
    assert!(Command::new("mkfifo").arg(store.dir.path().join("go")).status().unwrap().success());
    let script = "trap 'read x < go; exit 5' TERM; echo up; while :; do sleep 0.05; done";
    let flags = ["register", "-keep", "-name=web", "-id=w1", "-address=10.0.0.1", "-port=80", "-tag=v1"];
    let ours = Process::spawn(&mut store.command(&[&flags[..], &["sh", "-c", script, "-h"]].concat()));
    ours.wait_for("up", 1);
    watches.iter().for_each(|watch| watch.wait_for("+ alpha/w1", 1));
    assert_eq!(store.stdout_of(&["service", "web"]), "alpha  w1  10.0.0.1:80  passing  v1\n");
    ours.signal("TERM");
    // It gets no new requests while it finishes the old ones.
    until("it is withdrawn", || store.run(&["service", "web"]).0 == 2);
    fs::write(store.dir.path().join("go"), "\n").unwrap();
    assert_eq!(ours.end().0, Some(5));
    for watch in watches {
        watch.wait_for("- alpha/w1\n", 1);
        watch.signal("INT");
        assert_eq!(watch.end(), (Some(0), "+ alpha/w1 10.0.0.1:80 passing v1\n- alpha/w1\n".into()));
    }
}

#[test]
fn commands_lead_one_after_the_other() {
    let store = Store::start();
    let elect = |flags: &[&str], script: &[&str]| {
        Process::spawn(&mut store.command(&[&["elect"], flags, &["job"], script].concat()))
    };
    assert!(Command::new("mkfifo").arg(store.dir.path().join("go")).status().unwrap().success());
    let echo = "echo token $TIDINGS_ELECTION_TOKEN; read x < go; exit 7";
    let seen = elect(&["-observe"], &[]);
    seen.wait_for("Nobody leads\n", 1);
    let first = elect(&["-proposal=a"], &["sh", "-c", echo]);
    first.wait_for("token ", 1);
    let second = elect(&["-proposal=b"], &["sh", "-c", echo]);
    let mut tokens = Vec::new();
    for (leader, name) in [(first, "a"), (second, "b")] {
        leader.wait_for("\n", 1);
        let token: u64 = leader.printed().trim().strip_prefix("token ").unwrap().parse().unwrap();
        seen.wait_for(&format!("{name} leads with the token {token}\n"), 1);
        tokens.push(token);
        fs::write(store.dir.path().join("go"), "\n").unwrap();
        assert_eq!(leader.end().0, Some(7));
    }
    assert!(tokens[0] < tokens[1], "{tokens:?}");
    seen.signal("INT");
    assert_eq!(seen.end().0, Some(0));
}

#[test]
fn who_is_killed_takes_its_command_along() {
    let store = Store::start();
    let script = "(while :; do echo >> beats; sleep 0.02; done) & wait";
    for words in
        [&["register", "-keep", "-name=web"][..], &["elect", "one"], &["lock", "-shell=false", "other"]]
    {
        let ours = Process::spawn(&mut store.command(&[words, &["sh", "-c", script]].concat()));
        until("it runs", || !store.file("beats").is_empty());
        ours.signal("KILL");
        until("it has ended", || {
            let beats = store.file("beats");
            std::thread::sleep(Duration::from_millis(300));
            store.file("beats") == beats
        });
        ours.end();
        fs::remove_file(store.dir.path().join("beats")).unwrap();
    }
}
