//! Commands that show a cluster as it changes: `members -watch`, and `top` in a terminal.

use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use crate::support::start_tidings;
use crate::support::watching::{agent, rpc};

#[test]
fn each_change_of_a_member_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let at = rpc(dir.path());
    let a = agent(dir.path(), "a", &[&format!("-rpc-addr={at}")]);
    let a_addr: String = a.shown("Bind addr");
    let words = ["members", "-watch", &format!("-rpc-addr={at}")].map(str::to_owned);
    let watching = start_tidings(dir.path(), &words);
    watching.wait_for(&format!("+ a {a_addr} alive\n"), 1);
    let b = agent(dir.path(), "b", &[&format!("-join={a_addr}"), "-tag=role=web"]);
    let b_addr: String = b.shown("Bind addr");
    watching.wait_for(&format!("+ b {b_addr} alive role=web\n"), 1);
    drop(b);
    watching.wait_for(&format!("~ b {b_addr} failed role=web\n"), 1);
    watching.signal("INT");
    assert_eq!(watching.end().0, Some(0));
}

#[test]
fn top_requests_all_distances_in_one_round_trip() {
    let dir = tempfile::tempdir().unwrap();
    let a = agent(dir.path(), "a", &[&format!("-rpc-addr={}", rpc(dir.path()))]);
    let join = format!("-join={}", a.shown::<String>("Bind addr"));
    let _others = ["b", "c"].map(|name| agent(dir.path(), name, &[&join]));
    a.wait_for("EventMemberJoin", 3);
    // A slow link, which counts the requests for coordinates that travel together.
    let link = TcpListener::bind("127.0.0.1:0").unwrap();
    let flag = format!("-rpc-addr={}", link.local_addr().unwrap());
    let (socket, (counter, counts)) = (dir.path().join("rpc"), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        for mut client in link.incoming().flatten() {
            let (mut agent, counter) = (UnixStream::connect(&socket).unwrap(), counter.clone());
            let (mut from, mut to) = (agent.try_clone().unwrap(), client.try_clone().unwrap());
            std::thread::spawn(move || io::copy(&mut from, &mut to));
            std::thread::spawn(move || {
                let mut bytes = [0; 4096];
                while let Ok(1) = client.peek(&mut [0]) {
                    std::thread::sleep(Duration::from_millis(50));
                    let len = client.read(&mut bytes).unwrap_or(0);
                    let _ = counter
                        .send(String::from_utf8_lossy(&bytes[..len]).matches("get-coordinate").count());
                    let _ = agent.write_all(&bytes[..len]);
                }
            });
        }
    });
    let (status, page) =
        start_tidings(dir.path(), &["top", "-interval=100ms", &flag].map(str::to_owned)).end();
    assert_eq!((status, counts.try_iter().max()), (Some(0), Some(3)), "{page}");
}
