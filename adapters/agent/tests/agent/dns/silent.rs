//! The host's name server stops responding, while the agent has many checks by hostname.

use std::net::{TcpListener, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{RData, Record, RecordType};
use serde_json::{Value, json};

use crate::support::wait::until;
use crate::support::{Agent, Command, Http as _, needs, sandbox};

/// Longer than the 10 s for which the C library waits for a name server.
const OUTAGE: Duration = Duration::from_secs(13);

/// While it is set, the name server responds only for `good.test`.
static IS_SILENT: AtomicBool = AtomicBool::new(false);

fn serve_names(socket: &UdpSocket) {
    let mut bytes = [0; 512];
    while let Ok((len, client)) = socket.recv_from(&mut bytes) {
        let query = Message::from_vec(&bytes[..len]).unwrap();
        let question = &query.queries[0];
        if IS_SILENT.load(Ordering::Relaxed) && question.name().to_ascii() != "good.test." {
            continue;
        }
        let mut response = Message::response(query.metadata.id, OpCode::Query);
        response.metadata.recursion_available = true;
        response.add_query(question.clone());
        if question.query_type() == RecordType::A {
            response.add_answer(Record::from_rdata(
                question.name().clone(),
                0,
                RData::A(A::new(127, 0, 0, 1)),
            ));
        }
        socket.send_to(&response.to_vec().unwrap(), client).unwrap();
    }
}

/// Replaces the name server and the hosts file of the sandbox, and starts a server for the checks on port 80.
fn prepare_host() {
    sandbox::hosts(&[]);
    for (name, text) in
        [("resolv.conf", "nameserver 127.0.0.1\nsearch .\n"), ("hosts", "127.0.0.1 localhost listed.test\n")]
    {
        let file = std::env::temp_dir().join(name);
        fs::write(&file, text).unwrap();
        Command::new("mount").arg("--bind").arg(file).arg(format!("/etc/{name}")).succeeds();
    }
    let (names, server) =
        (UdpSocket::bind("127.0.0.1:53").unwrap(), TcpListener::bind("127.0.0.1:80").unwrap());
    thread::spawn(move || serve_names(&names));
    thread::spawn(move || server.incoming().for_each(drop));
}

/// Runs `count` checks for separate names that stop resolving, next to those for the `unaffected` hosts.
fn survive_an_outage(test: &str, count: usize, interval: &str, timeout: &str, unaffected: &[&str]) {
    if !sandbox::is_inside() {
        return assert!(sandbox::passes_inside(&format!("dns::silent::{test}"), 0));
    }
    prepare_host();
    let check = |host: &str, protocol: &str, interval: &str, timeout: &str| json!({"name": host, protocol: format!("{host}:80"), "interval": interval, "timeout": timeout});
    let mut checks =
        Vec::from_iter((0..count).map(|n| check(&format!("n{n}.test"), "tcp", interval, timeout)));
    checks.extend(unaffected.iter().map(|host| check(host, "tcp", "1s", "3s")));
    let agent = Agent::named("alpha").config(&json!({"checks": checks})).data_dir().start();
    let critical = || -> Vec<String> {
        let checks = agent.get("/v1/health/state/critical").send().json();
        checks.as_array().unwrap().iter().map(|it| it["CheckID"].as_str().unwrap().to_owned()).collect()
    };
    until("all checks pass", || critical().is_empty());

    IS_SILENT.store(true, Ordering::Relaxed);
    let (start, mut threads_max, mut slowest) = (Instant::now(), 0, Duration::ZERO);
    while start.elapsed() < OUTAGE || critical().len() < count {
        assert!(start.elapsed() < 4 * OUTAGE, "some checks pass without a name server");
        let failed = critical().into_iter().find(|it| unaffected.contains(&it.as_str()));
        assert_eq!(failed.map(|id| agent.get("/v1/agent/checks").send().json()[id].take()), None::<Value>);
        let (sent, service) = (Instant::now(), json!({"Name": "web", "Port": start.elapsed().as_millis()}));
        agent.put("/v1/agent/service/register", service).send().ok();
        slowest = slowest.max(sent.elapsed());
        threads_max =
            threads_max.max(fs::read_dir(format!("/proc/{}/task", agent.process().id())).unwrap().count());
        thread::sleep(Duration::from_millis(250));
    }
    println!("At most {threads_max} threads. The slowest registration took {slowest:?}");
    assert!(threads_max < 300 && slowest < Duration::from_secs(3));

    IS_SILENT.store(false, Ordering::Relaxed);
    until("all checks pass again", || critical().is_empty());
}

#[test]
fn only_the_checks_of_silent_names_fail() {
    needs!(SANDBOX, FULL_RUN);
    let unaffected = ["127.0.0.1", "localhost", "listed.test", "good.test"];
    survive_an_outage("only_the_checks_of_silent_names_fail", 130, "1s", "1s", &unaffected);
}

/// These are more checks than may run at a time, and more names than may be resolved at a time.
#[test]
fn local_checks_pass_next_to_any_number_of_silent_names() {
    needs!(SANDBOX, FULL_RUN);
    let unaffected = ["127.0.0.1", "localhost", "listed.test"];
    survive_an_outage(
        "local_checks_pass_next_to_any_number_of_silent_names",
        1300,
        "10s",
        "10s",
        &unaffected,
    );
}
