//! Agents that answer late, or not at all, in virtual time.
#![cfg(feature = "discovery")]

use std::time::Duration;

use tidings_client::discovery::Discovery;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

/// The longest that a Consul server without a leader took to report that (`no-leader-session` among the recordings).
const LATE: Duration = Duration::from_millis(7330);

/// An agent that gives this answer to everything, so much later. Returns its address.
async fn agent(delay: Duration, status: &'static str, body: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") && stream.read_buf(&mut request).await.unwrap_or(0) > 0
                {
                }
                sleep(delay).await;
                let length = body.len();
                let head =
                    format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
                let _ = stream.write_all(format!("{head}{body}").as_bytes()).await;
            });
        }
    });
    addr
}

async fn leaderless(delay: Duration) -> String {
    agent(delay, "500 Internal Server Error", "No cluster leader").await
}

#[tokio::test(start_paused = true)]
async fn the_reason_is_waited_for() {
    let one = leaderless(LATE).await;
    for url in [format!("consul://{one}"), format!("consul://{one},{}", leaderless(LATE).await)] {
        let error = Discovery::open(&url).unwrap().list("web").await.unwrap_err().to_string();
        assert!(error.contains(&format!("{one} returned \"No cluster leader\"")), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_agent_answers_for_one_that_has_no_leader_or_is_silent() {
    let answers = agent(Duration::ZERO, "200 OK", "[]").await;
    for other in
        [leaderless(Duration::ZERO).await, leaderless(LATE).await, agent(Duration::MAX, "", "").await]
    {
        let discovery = Discovery::open(&format!("consul://{other},{answers}")).unwrap();
        for within in [3, 1] {
            let begun = Instant::now();
            discovery.list("web").await.unwrap();
            assert!(begun.elapsed() < Duration::from_secs(within), "{:?}", begun.elapsed());
        }
    }
}
