//! Large inputs: costs grow no faster than they do, and what is too large is refused without being read.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};
use tidings_test_support::process::ps_column;

use crate::support::{Agent, Http as _, Process, own_addr, shell};

/// Processor time so far, in clock ticks. Unlike elapsed time, it hardly depends on how busy the machine is.
fn ticks(process: &Process) -> u64 {
    if !cfg!(target_os = "linux") {
        // The format is `MINUTES:SECONDS.HUNDREDTHS`.
        let time = ps_column(process.id(), "time");
        let (minutes, seconds) = time.split_once(':').unwrap();
        return 6000 * minutes.parse::<u64>().unwrap() + seconds.replace('.', "").parse::<u64>().unwrap();
    }
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap();
    let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
    fields.skip(11).take(2).map(|field| field.parse::<u64>().unwrap()).sum()
}

/// Sends a `PUT` without a body to each path in turn.
fn put_all(stream: &mut TcpStream, paths: &[&str], rounds: usize) {
    let requests: String =
        paths.iter().flat_map(|path| ["PUT ", path, " HTTP/1.1\r\nHost: localhost\r\n\r\n"]).collect();
    for _ in 0..rounds {
        stream.write_all(requests.as_bytes()).unwrap();
        let (mut responses, mut chunk) = (String::new(), [0; 4096]);
        while responses.matches("HTTP/1.1 200").count() < paths.len() {
            let len = stream.read(&mut chunk).unwrap();
            responses += &String::from_utf8_lossy(&chunk[..len]);
            assert!(
                len > 0 && !responses.contains("HTTP/1.1 4") && !responses.contains("HTTP/1.1 5"),
                "{responses}"
            );
        }
    }
}

#[test]
fn a_new_session_and_a_changed_check_cost_the_same_among_many_sessions() {
    const CREATE: &str = "/v1/session/create";
    let agent = Agent::named("alpha").flags("-dev").dns().start();
    agent.put("/v1/agent/check/register", r#"{"Name":"c","TTL":"1h"}"#).send().ok();
    let mut stream = TcpStream::connect(agent.http()).unwrap();
    let cost = |stream: &mut TcpStream| {
        let before = ticks(agent.process());
        put_all(stream, &[CREATE, "/v1/agent/check/warn/c", "/v1/agent/check/pass/c"], 300);
        ticks(agent.process()) - before
    };
    let among_few = cost(&mut stream);
    put_all(&mut stream, &[CREATE; 50], 100);
    let among_many = cost(&mut stream);
    assert!(among_many <= 3 * among_few + 5, "{among_few} ticks, then {among_many}");
}

#[test]
fn a_configuration_with_ten_thousand_wrong_tags_is_checked_to_an_end() {
    for value in [json!([1]), json!("x".repeat(100))] {
        let tags: Value = (0..10_000).map(|n| (format!("t{n}"), value.clone())).collect();
        let agent = Agent::named("alpha").config(&json!({"tags": tags})).separate_stderr();
        agent.flags("-check-config").spawn().end().fails_with(1).stdout_has("tags");
    }
}

#[test]
fn a_huge_file_is_refused_as_a_value_without_being_read() {
    let dir = tempfile::tempdir().unwrap();
    File::create(dir.path().join("huge")).unwrap().set_len(5 << 30).unwrap();
    let script = format!("ulimit -d 1000000; exec \"$TIDINGS\" kv put -http-addr={} key @huge", own_addr());
    shell(&script).dir(dir.path()).merged().fails_with(1).stdout_has("524288 bytes");
}
