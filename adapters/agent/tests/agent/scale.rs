//! Large inputs: costs grow no faster than they do, and what is too large is refused without being read.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::web::request;
use crate::support::{Process, own_addr, start_alpha};

/// Processor time so far, in clock ticks. Unlike elapsed time, it hardly depends on how busy the machine is.
fn ticks(process: &Process) -> u64 {
    if !cfg!(target_os = "linux") {
        // The format is `MINUTES:SECONDS.HUNDREDTHS`.
        let time = crate::support::ps_column(process.id(), "time");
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
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0"]);
    let addr = agent.shown("HTTP addr");
    assert_eq!(request(addr, "PUT", "/v1/agent/check/register", r#"{"Name":"c","TTL":"1h"}"#).status, 200);
    let mut stream = TcpStream::connect(addr).unwrap();
    let cost = |stream: &mut TcpStream| {
        let before = ticks(&agent);
        put_all(stream, &[CREATE, "/v1/agent/check/warn/c", "/v1/agent/check/pass/c"], 300);
        ticks(&agent) - before
    };
    let among_few = cost(&mut stream);
    put_all(&mut stream, &[CREATE; 50], 100);
    let among_many = cost(&mut stream);
    assert!(among_many <= 3 * among_few + 5, "{among_few} ticks, then {among_many}");
}

#[test]
fn a_configuration_with_ten_thousand_wrong_tags_is_checked_to_an_end() {
    let dir = tempfile::tempdir().unwrap();
    for value in [json!([1]), json!("x".repeat(100))] {
        let tags: Value = (0..10_000).map(|n| (format!("t{n}"), value.clone())).collect();
        fs::write(dir.path().join("a.json"), json!({"tags": tags}).to_string()).unwrap();
        let (status, output) = start_alpha(dir.path(), &["-config-file=a.json", "-check-config"]).end();
        assert!(status == Some(1) && output.contains("tags"), "{output}");
    }
}

#[test]
fn a_huge_file_is_refused_as_a_value_without_being_read() {
    let dir = tempfile::tempdir().unwrap();
    File::create(dir.path().join("huge")).unwrap().set_len(5 << 30).unwrap();
    let script = format!("ulimit -d 1000000; exec \"$0\" kv put -http-addr={} key @huge", own_addr());
    let mut command = Command::new("sh");
    command.args(["-c", &script, env!("CARGO_BIN_EXE_tidings")]).current_dir(dir.path());
    let (status, output) = Process::spawn_with_stderr(&mut command).end();
    assert!(status == Some(1) && output.contains("524288 bytes"), "{output}");
}
