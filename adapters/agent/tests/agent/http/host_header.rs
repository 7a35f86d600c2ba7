//! The `Host` header that our clients send. Proxies compare it as text, so it must not have a default port.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::thread;

use crate::support::{needs, sandbox, tidings};

#[test]
fn only_the_default_port_is_omitted() {
    needs!(SANDBOX);
    if !sandbox::is_inside() {
        return assert!(sandbox::passes_inside(thread::current().name().unwrap(), 0));
    }
    sandbox::hosts(&[]);
    for (addr, expected) in [("127.0.0.1:80", "127.0.0.1"), ("127.0.0.1:443", "127.0.0.1:443")] {
        let listener = TcpListener::bind(addr).unwrap();
        let server = thread::spawn(move || {
            let lines = BufReader::new(listener.accept().unwrap().0).lines().map(Result::unwrap);
            lines.take_while(|it| !it.is_empty()).find_map(|it| Some(it.strip_prefix("host: ")?.to_owned()))
        });
        tidings(&format!("kv get -http-addr={addr} color")).run();
        assert_eq!(server.join().unwrap().as_deref(), Some(expected));
    }
}
