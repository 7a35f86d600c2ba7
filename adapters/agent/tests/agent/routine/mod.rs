//! Responses, logs and messages during routine operations. The drill in `slow/drill` combines these operations.

mod duplicate;
mod external;
mod input;
mod lookups;
mod secrets;
mod unit;

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::dns::client::{Question, TIMEOUT};
use crate::support::doctor::Host;
use crate::support::web::{Response, request};

/// The response code of a query, which is given in the words of `dig`.
pub(crate) fn dns_status(server: SocketAddr, words: &[&str]) -> &'static str {
    let (socket, mut response) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0; 2048]);
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send_to(&Question::of(words).bytes(), server).unwrap();
    socket.recv(&mut response).unwrap();
    ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"][usize::from(response[3] & 15)]
}

fn get(host: Host, path: &str) -> Response {
    request(host.http, "GET", &format!("/v1/{path}"), "")
}

#[track_caller]
fn put(host: Host, path: &str, body: &Value) -> Response {
    let response = request(host.http, "PUT", &format!("/v1/{path}"), &body.to_string());
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response
}

/// Runs a shell command in which `$T` is the program. Returns its exit status, and its stdout followed by its stderr.
fn shell(dir: &Path, line: &str) -> (i32, String) {
    let mut command = Command::new("/bin/sh");
    let output = command
        .args(["-c", line])
        .env_clear()
        .env("T", env!("CARGO_BIN_EXE_tidings"))
        .current_dir(dir)
        .output()
        .unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}
