//! Names outside our domain: which recursor is queried, and with what result.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use hickory_proto::op::Message;
use serde_json::json;
use tidings::dns::Limits;
use tidings::log::Level;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

use super::agent_at;
use super::client::{Question, by_datagram};
use super::hostile::{limited, receive, send};
use crate::support::{AgentBuilder, Http as _, InProcessAgent, own_addr};

/// The answer to a query: an address, or a code.
fn answer_to(query: &[u8], rcode: u8, addr: [u8; 4]) -> Vec<u8> {
    let end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
    let mut answer = query[..end].to_vec();
    answer[2] |= 0x80;
    answer[3] = 0x80 | rcode;
    answer[10..12].copy_from_slice(&[0, 0]);
    // Answers address queries with an address.
    if rcode == 0 && query[end - 4..end - 2] == [0, 1] {
        answer[7] = 1;
        answer.extend_from_slice(&[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4]);
        answer.extend_from_slice(&addr);
    }
    answer
}

/// A name server that answers everything in its way.
async fn upstream(respond: impl Fn(&[u8]) -> Vec<Vec<u8>> + Send + 'static) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let addr = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut query = [0; 2048];
        loop {
            let (len, from) = socket.recv_from(&mut query).await.unwrap();
            for answer in respond(&query[..len]) {
                socket.send_to(&answer, from).await.unwrap();
            }
        }
    });
    addr
}

/// Settings with short time-outs that still suffice on a busy machine.
fn impatient(ip: &str, recursors: &[SocketAddr]) -> AgentBuilder {
    agent_at("alpha", ip)
        .config(&json!({"dns_config": {"recursor_timeout": "2s"}}))
        .args(recursors.iter().map(|addr| format!("-recursor={addr}")))
}

#[tokio::test]
async fn recursors_are_tried_one_after_another_until_one_answers() {
    let silent = upstream(|_| Vec::new()).await;
    let refusing = upstream(|query| vec![answer_to(query, 5, [0; 4])]).await;
    let honest = upstream(|query| {
        let right = answer_to(query, 0, [192, 0, 2, 1]);
        // Before it, what others might slip in.
        let mut wrong_number = answer_to(query, 0, [6, 6, 6, 6]);
        wrong_number[0] ^= 1;
        let mut wrong_question = answer_to(query, 0, [6, 6, 6, 6]);
        wrong_question[13] ^= 1;
        vec![wrong_number, wrong_question, b"junk".to_vec(), right]
    })
    .await;
    let agent = impatient("127.0.1.7", &[silent, refusing, honest]).start_in_process().await;
    let answer = Question::of(&["www.example.com"]).send(agent.dns()).await;
    assert_eq!(answer.answers(), ["www.example.com. 60 IN A 192.0.2.1"]);
    assert_eq!(answer.flags(), ["qr", "rd", "ra"]);
    // Our domain is still answered here; other names go to the recursor.
    let answer = Question::of(&["alpha.node.consul"]).send(agent.dns()).await;
    assert_eq!((answer.answers().len(), answer.flags()), (1, vec!["qr", "aa", "rd", "ra"]));
    assert_eq!(Question::of(&["nobody.node.consul"]).send(agent.dns()).await.rcode(), "NXDOMAIN");
    let answer = Question::of(&["-x", "203.0.113.5"]).send(agent.dns()).await;
    assert_eq!((answer.rcode(), answer.flags()), ("NOERROR", vec!["qr", "rd", "ra"]));
}

#[tokio::test]
async fn when_no_recursor_answers_the_question_fails() {
    let silent = upstream(|_| Vec::new()).await;
    let refusing = upstream(|query| vec![answer_to(query, 5, [0; 4])]).await;
    let agent = impatient("127.0.1.8", &[own_addr(), refusing, silent]).start_in_process().await;
    for words in [&["www.example.com"][..], &["-x", "203.0.113.5"], &["+tcp", "www.example.com"]] {
        let answer = Question::of(words).send(agent.dns()).await;
        assert_eq!((answer.rcode(), answer.flags()), ("SERVFAIL", vec!["qr", "rd", "ra"]), "{words:?}");
        assert_eq!(answer.payload(), Some(1232));
    }
}

#[tokio::test]
async fn names_of_others_are_followed() {
    let honest = upstream(|query| vec![answer_to(query, 0, [192, 0, 2, 1])]).await;
    let agent = impatient("127.0.1.10", &[honest]).start_in_process().await;
    let body = r#"{"Name":"db","Port":5432,"Address":"db.example.com"}"#;
    agent.put("/v1/agent/service/register", body).await.ok();
    let body = r#"{"Node":"ext","Address":"www.example.com","Service":{"Service":"www","Port":443}}"#;
    agent.put("/v1/catalog/register", body).await.ok();
    for (words, answers, additionals) in [
        (&["db.service.consul"][..], &["db.service.consul. 0 IN A 192.0.2.1"][..], &[][..]),
        (&["ext.node.consul"], &["ext.node.consul. 0 IN A 192.0.2.1"], &[]),
        (
            &["www.service.consul", "SRV"],
            &["www.service.consul. 0 IN SRV 1 1 443 www.example.com."],
            &["www.example.com. 60 IN A 192.0.2.1"],
        ),
        (&["db.service.consul", "AAAA"], &[], &[]),
    ] {
        let answer = Question::of(words).send(agent.dns()).await;
        assert_eq!(answer.answers(), answers, "{words:?}");
        assert_eq!(answer.additionals(), additionals, "{words:?}");
        assert_eq!(answer.flags(), ["qr", "aa", "rd", "ra"]);
    }
}

#[tokio::test]
async fn a_tcp_query_is_forwarded_over_tcp() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut query = vec![0; usize::from(stream.read_u16().await.unwrap())];
        stream.read_exact(&mut query).await.unwrap();
        let answer = answer_to(&query, 0, [192, 0, 2, 7]);
        stream.write_all(&(answer.len() as u16).to_be_bytes()).await.unwrap();
        stream.write_all(&answer).await.unwrap();
    });
    let agent = impatient("127.0.1.11", &[addr]).start_in_process().await;
    let answer = Question::of(&["+tcp", "www.example.com"]).send(agent.dns()).await;
    assert_eq!(answer.answers(), ["www.example.com. 60 IN A 192.0.2.7"]);
}

#[tokio::test]
async fn forwarded_queries_are_bounded_and_block_no_others() {
    let silent = upstream(|_| Vec::new()).await;
    let limits = Limits { recursions: 1, ..Limits::default() };
    let (_node, server) = limited(limits, &[silent]);
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let waits = Question::of(&["www.example.com"]).bytes();
    socket.send_to(&waits, server.addr()).await.unwrap();
    let second = Question::of(&["www.example.com"]).send(server.addr()).await;
    assert_eq!(second.rcode(), "SERVFAIL", "it does not wait");
    let own = Question::of(&["consul", "SOA"]).send(server.addr()).await;
    assert_eq!(own.rcode(), "NOERROR");
}

#[tokio::test]
async fn an_answer_that_does_not_fit_is_fetched_over_tcp() {
    // Forty addresses by TCP, and by UDP none of them.
    let addr = own_addr();
    let (listener, socket) = (TcpListener::bind(addr).await.unwrap(), UdpSocket::bind(addr).await.unwrap());
    tokio::spawn(async move {
        let mut query = [0; 512];
        loop {
            let (len, from) = socket.recv_from(&mut query).await.unwrap();
            let mut answer = answer_to(&query[..len], 5, [0; 4]);
            (answer[2], answer[3]) = (answer[2] | 2, 0x80);
            socket.send_to(&answer, from).await.unwrap();
        }
    });
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut query = vec![0; usize::from(stream.read_u16().await.unwrap())];
            stream.read_exact(&mut query).await.unwrap();
            let mut answer = answer_to(&query, 0, [192, 0, 2, 0]);
            let record = answer[answer.len() - 16..].to_vec();
            for n in 1..40 {
                answer.extend_from_slice(&record);
                *answer.last_mut().unwrap() = n;
            }
            answer[7] = 40;
            stream.write_all(&(answer.len() as u16).to_be_bytes()).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        }
    });
    let agent = impatient("127.0.1.13", &[addr]).start_in_process().await;
    agent
        .put("/v1/agent/service/register", r#"{"Name":"db","Port":1,"Address":"db.example.com"}"#)
        .await
        .ok();
    assert_eq!(Question::of(&["db.service.consul"]).send(agent.dns()).await.answers().len(), 40);
    assert_eq!(Question::of(&["+noedns", "db.service.consul"]).send(agent.dns()).await.answers().len(), 3);
}

#[tokio::test]
async fn a_server_that_does_not_know_edns_is_queried_without() {
    // It answers such a query with nothing but a head.
    let old = upstream(|query| {
        let mut answer = answer_to(query, 1, [0; 4]);
        if query[11] == 0 {
            return vec![answer_to(query, 0, [192, 0, 2, 1])];
        }
        answer.truncate(12);
        answer[5] = 0;
        vec![answer]
    })
    .await;
    let agent = impatient("127.0.1.14", &[old]).start_in_process().await;
    let answer = Question::of(&["www.example.com"]).send(agent.dns()).await;
    assert_eq!(answer.answers(), ["www.example.com. 60 IN A 192.0.2.1"]);
}

#[tokio::test]
async fn a_question_that_waits_holds_up_no_other() {
    let silent = upstream(|_| Vec::new()).await;
    let agent = impatient("127.0.1.15", &[silent]).start_in_process().await;
    agent
        .put("/v1/agent/service/register", r#"{"Name":"db","Port":1,"Address":"db.example.com"}"#)
        .await
        .ok();
    let mut stream = TcpStream::connect(agent.dns()).await.unwrap();
    for name in ["www.example.com", "db.service.consul", "alpha.node.consul"] {
        send(&mut stream, &Question::of(&[name]).bytes()).await;
    }
    // No more questions follow, and all answers come.
    stream.shutdown().await.unwrap();
    let mut reported = Vec::new();
    for _ in 0..3 {
        let message = Message::from_vec(&receive(&mut stream).await).unwrap();
        let first = message.answers.first().map(|record| (record.ttl, record.record_type().to_string()));
        reported.push((message.queries[0].name.to_ascii(), first));
    }
    let expected =
        |name: &str, first: Option<&str>| (name.to_owned(), first.map(|kind| (0, kind.to_owned())));
    assert_eq!(reported[0], expected("alpha.node.consul.", Some("A")));
    // The client may know what its address is.
    assert!(reported.contains(&expected("db.service.consul.", Some("CNAME"))), "{reported:?}");
    assert!(reported.contains(&expected("www.example.com.", None)), "{reported:?}");
}

/// A forwarder that sends every query to `agent`. With `merges` it holds back a query while an identical one is pending,
/// as dnsmasq does. Returns the number of queries that it has received.
fn forward_to(socket: UdpSocket, agent: SocketAddr, merges: bool) -> Arc<AtomicUsize> {
    let (socket, count) = (Arc::new(socket), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&count);
    tokio::spawn(async move {
        let (mut buffer, mut seen) = ([0; 512], HashSet::new());
        while let Ok((len, client)) = socket.recv_from(&mut buffer).await {
            counter.fetch_add(1, Ordering::Relaxed);
            let (socket, query) = (Arc::clone(&socket), buffer[..len].to_vec());
            if seen.insert(query[12..].to_vec()) || !merges {
                tokio::spawn(async move { socket.send_to(&by_datagram(agent, &query).await, client).await });
            }
        }
    });
    count
}

fn loop_warnings(agent: &InProcessAgent) -> Vec<String> {
    let lines = agent.control().log().subscribe(Level::Warn, "test".into()).backlog;
    lines.iter().map(|line| line.text.to_string()).filter(|text| text.contains("forwarding loop")).collect()
}

#[tokio::test]
async fn a_forwarding_loop_is_cut_and_logged() {
    for merges in [true, false] {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let forwarder = socket.local_addr().unwrap();
        let agent = impatient("127.0.1.16", &[forwarder]).start_in_process().await;
        let count = forward_to(socket, agent.dns(), merges);
        assert_eq!(Question::of(&["-x", "10.9.9.9"]).send(forwarder).await.rcode(), "NXDOMAIN");
        assert!(count.load(Ordering::Relaxed) < 40, "{count:?} queries");
        let warnings = loop_warnings(&agent);
        let expected = format!("recursor {forwarder} sends queries for 9.9.9.10.in-addr.arpa. back");
        assert!(warnings.len() == 1 && warnings[0].contains(&expected), "{warnings:?}");
    }
}

#[tokio::test]
async fn the_next_recursor_answers_after_a_loop() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let honest = upstream(|query| vec![answer_to(query, 0, [192, 0, 2, 1])]).await;
    let agent = impatient("127.0.1.17", &[socket.local_addr().unwrap(), honest]).start_in_process().await;
    forward_to(socket, agent.dns(), false);
    let answer = Question::of(&["www.example.com"]).send(agent.dns()).await;
    assert_eq!(answer.answers(), ["www.example.com. 60 IN A 192.0.2.1"]);
    assert_eq!(loop_warnings(&agent).len(), 1);
    let late_probe = Question::of(&["loop-check-1.www.example.com"]).send(agent.dns()).await;
    assert_eq!(late_probe.rcode(), "NXDOMAIN", "it is not forwarded");
}

#[tokio::test]
async fn identical_queries_to_a_slow_recursor_are_not_a_loop() {
    // Ignores the first attempt of each query.
    let seen = Mutex::new(HashSet::new());
    let slow = upstream(move |query| {
        let is_retry = !seen.lock().unwrap().insert(query.to_vec());
        Vec::from_iter(is_retry.then(|| answer_to(query, 0, [192, 0, 2, 1])))
    })
    .await;
    let agent = impatient("127.0.1.18", &[slow]).start_in_process().await;
    let (mut clients, server) = (JoinSet::new(), agent.dns());
    for _ in 0..20 {
        clients.spawn(async move { Question::of(&["www.example.com"]).send(server).await.answers().len() });
    }
    assert_eq!(clients.join_all().await, [1; 20]);
    assert_eq!(loop_warnings(&agent), [""; 0]);
}
