//! The `availability` tests that need other programs, root or long timers.

use socket2::SockRef;

use crate::support::availability::{QUESTION, dns_client};
use crate::support::{skipped, start_alpha};

/// Linux's default buffer holds fewer than 300 datagrams.
#[test]
fn a_burst_of_dns_queries_waits_for_a_busy_agent() {
    const BURST: usize = 1000;
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-dns-addr=127.0.0.1:0"]);
    let client = dns_client(agent.shown("DNS addr"));
    let buffer = SockRef::from(&client);
    if !buffer
        .set_recv_buffer_size(2 << 20)
        .and_then(|()| buffer.recv_buffer_size())
        .is_ok_and(|size| size >= 2 << 20)
    {
        return skipped("large-buffers", "net.core.rmem_max is below 2 MiB");
    }
    agent.signal("STOP");
    for _ in 0..BURST {
        client.send(QUESTION).unwrap();
    }
    agent.signal("CONT");
    assert_eq!((0..BURST).take_while(|_| client.recv(&mut [0; 512]).is_ok()).count(), BURST);
}
