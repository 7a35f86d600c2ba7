//! The `http_limits` tests that need other programs, root or long timers.

use std::net::SocketAddr;
use std::process::Command;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::web::{Response, parse};
use crate::support::{Spec, agent, is_here};

const REGISTER: &str = "/v1/agent/service/register";

/// Sends all, and only then reads, as many clients do.
async fn send_all_first(addr: SocketAddr, head: &str, body: usize) -> Response {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let head = format!("{head}\r\nHost: a\r\nContent-Length: {body}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b'x'; body]).await.expect("the agent reads on");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.expect("the connection is not reset");
    parse(&answer)
}

#[tokio::test]
async fn a_refusal_arrives_though_the_client_still_sends() {
    let agent = agent(&Spec::new("alpha", &["-http-addr=127.0.0.1:0", "-http-token=t"])).await;
    let addr = agent.http().unwrap().addr();
    let has_curl = is_here("curl", "--version", "curl");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("body");
    std::fs::write(&file, vec![b'x'; 2 << 20]).unwrap();
    for (query, status) in [("?token=t", 413), ("", 403)] {
        for path in ["/v1/txn", REGISTER] {
            for _ in 0..10 {
                let answer = send_all_first(addr, &format!("PUT {path}{query} HTTP/1.1"), 2 << 20).await;
                assert_eq!(answer.status, status, "{path}{query}: {}", answer.text());
            }
        }
        if has_curl {
            let url = format!("http://{addr}/v1/txn{query}");
            let body = format!("@{}", file.display());
            let words = ["-sS", "-X", "PUT", "-H", "Expect:", "-o", "/dev/null", "-w", "%{http_code}"];
            let mut curl = Command::new("curl");
            curl.args(words).args(["--data-binary", &body, &url]);
            let output = tokio::task::spawn_blocking(move || curl.output().unwrap()).await.unwrap();
            let errors = String::from_utf8_lossy(&output.stderr);
            assert_eq!(String::from_utf8_lossy(&output.stdout), status.to_string(), "{errors}");
        }
    }
}
