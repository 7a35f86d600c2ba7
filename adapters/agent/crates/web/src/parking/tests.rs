use std::cell::Cell;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufWriter};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::*;
use crate::streaming_body::Payload;

/// What a client sends, each piece after a pause in milliseconds.
#[derive(Debug)]
struct Script {
    pieces: Vec<(u64, String)>,
    /// The client reads this many bytes per millisecond.
    read_len: usize,
    shutdown_at: Option<u64>,
}

#[derive(Debug, PartialEq)]
struct Seen {
    /// Without the `Date` headers.
    received: String,
    closed_after_secs: u64,
}

/// The paths are `/LEN/FORM`. Each response takes a second, and has `LEN` bytes: whole, or in two chunks a second apart.
async fn respond(request: Request<Incoming>) -> Outcome {
    let (head, body) = request.into_parts();
    let (len, form) = head.uri.path()[1..].split_once('/').unwrap();
    let mut text = body.collect().await.map_err(io::Error::other)?.to_bytes().to_vec();
    text.resize(len.parse().unwrap(), b'x');
    sleep(Duration::from_secs(1)).await;
    let payload = if form == "chunks" {
        let (sender, lines) = mpsc::channel(2);
        tokio::spawn(async move {
            let _ = sender.send(Bytes::from(text)).await;
            sleep(Duration::from_secs(1)).await;
            let _ = sender.send(Bytes::from_static(b"end")).await;
        });
        Payload::Lines(lines)
    } else {
        Payload::Complete(Full::new(text.into()))
    };
    let mut response = Response::new(Outgoing::new(payload, None));
    if form == "last" {
        response.headers_mut().insert(CONNECTION, "close".parse().unwrap());
    }
    Ok(response)
}

/// Also returns how often the server was found parked during a request, and between requests.
async fn play(script: &Script, is_blocking: bool) -> (Seen, [usize; 2]) {
    let (client, socket) = tokio::io::duplex(script.read_len);
    // Like TLS, this stream has a buffer of its own.
    let stream = &ClientStream::new(Box::new(BufWriter::with_capacity(500, socket)));
    let handler = |request| -> BoxFuture<'_, _> {
        stream.set_blocking(is_blocking);
        Box::pin(respond(request))
    };
    let (current, start, parked) = (CurrentRequest::default(), Instant::now(), [Cell::new(0), Cell::new(0)]);
    let mut server = Server::new(stream, ParserState::new(Duration::from_secs(10)), &current, &handler);
    let (mut reader, mut writer) = tokio::io::split(client);
    let pieces = script.pieces.clone();
    let sender = tokio::spawn(async move {
        for (pause, piece) in pieces {
            sleep(Duration::from_millis(pause)).await;
            let _ = writer.write_all(piece.as_bytes()).await;
        }
    });
    let mut received = Vec::new();
    let serving = async {
        let mut shutdown =
            script.shutdown_at.map(|at| Box::pin(sleep_until(start + Duration::from_millis(at))));
        poll_fn(|cx| {
            if shutdown.take_if(|it| it.as_mut().poll(cx).is_ready()).is_some() {
                server.graceful_shutdown();
            }
            let poll = Pin::new(&mut server).poll(cx);
            match server.state {
                State::Active(_) => {}
                State::Waiting => parked[0].update(|count| count + 1),
                State::Idle => parked[1].update(|count| count + 1),
            }
            poll
        })
        .await;
        let _ = (&mut &*stream).shutdown().await;
    };
    // In a separate task, so that it does not wake the server.
    let reading = tokio::spawn(async move {
        while reader.read_buf(&mut received).await.unwrap() > 0 {
            sleep(Duration::from_millis(1)).await;
        }
        (received, start.elapsed().as_secs())
    });
    tokio::time::timeout(Duration::from_secs(3600), serving).await.expect("the server hangs");
    let (received, closed_after_secs) = reading.await.unwrap();
    sender.abort();
    let text = String::from_utf8(received).unwrap();
    let received = text.split_inclusive("\r\n").filter(|line| !line.starts_with("Date: ")).collect();
    (Seen { received, closed_after_secs }, parked.map(Cell::into_inner))
}

fn random_script(random: &mut fastrand::Rng) -> Script {
    let mut pieces = Vec::new();
    for _ in 0..random.usize(1..6) {
        let mut pick = |common: &'static str, rare: &[&'static str]| {
            if random.u8(..4) > 0 { common } else { rare[random.usize(..rare.len())] }
        };
        let request = format!(
            "{} /{}/{}?a=\"b\" HTTP/{}\r\nHost: a\r\n{}",
            pick("GET", &["GET", "HEAD", "PUT"]),
            pick("10", &["0", "400", "3000"]),
            pick("whole", &["chunks", "chunks", "last"]),
            pick("1.1", &["1.1", "1.0"]),
            pick(
                "\r\n",
                &[
                    "Connection: keep-alive\r\n\r\n",
                    "Connection: TE, Close\r\n\r\n",
                    "Content-Length: 2\r\n\r\nab",
                    "Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n",
                ]
            ),
        );
        let (first, rest) = request.split_at(if random.bool() { 0 } else { random.usize(..request.len()) });
        pieces.push(([0, 500, 1500, 3000, 3000][random.usize(..5)], first.to_owned()));
        pieces.push(([0, 0, 700][random.usize(..3)], rest.to_owned()));
    }
    let shutdown_at = (random.u8(..4) == 0).then(|| random.u64(..100) * 100 + 77);
    Script { pieces, read_len: [64, 1 << 16][random.usize(..2)], shutdown_at }
}

#[tokio::test(start_paused = true)]
async fn a_client_cannot_tell_whether_the_server_was_parked() {
    let (mut random, mut parked) = (fastrand::Rng::with_seed(1), [0, 0]);
    for _ in 0..1000 {
        let script = random_script(&mut random);
        let (expected, never) = play(&script, false).await;
        let (seen, counts) = play(&script, true).await;
        assert_eq!((seen, never), (expected, [0, 0]), "{script:?}");
        parked = [0, 1].map(|state| parked[state] + counts[state].min(1));
    }
    assert!(parked.iter().all(|scripts| *scripts > 200), "{parked:?}");
}

#[tokio::test(start_paused = true)]
async fn a_parked_connection_is_closed_once_it_has_been_idle_for_two_minutes() {
    let request = || (100_000, "GET /2/whole HTTP/1.1\r\n\r\n".to_owned());
    let script = Script { pieces: vec![request(), request()], read_len: 1000, shutdown_at: None };
    let (seen, parked) = play(&script, true).await;
    let received = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nxx".repeat(2);
    assert_eq!(seen, Seen { received, closed_after_secs: 201 + 120 });
    assert!(parked.iter().all(|count| *count >= 2), "{parked:?}");
}
