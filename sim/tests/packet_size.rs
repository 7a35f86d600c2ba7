//! No datagram exceeds `packet.size` (M11), whatever the size of the message in it.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Command, QueryParams, Reply};
use tidings_sim::{Checks, Cluster};

/// Printable characters that do not compress.
fn noise(len: usize) -> String {
    let mut state = len as u64;
    let next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        char::from(b'!' + (state % 94) as u8)
    };
    std::iter::repeat_with(next).take(len).collect()
}

fn start_cluster(limit: usize, is_encrypted: bool) -> Cluster {
    let plan = Cluster::lan(6).traced().registry().configure(|host, config| {
        config.packet.size = limit;
        config.gossip.rings = host != 5;
        config.events.size_limit = 2 * limit;
        config.queries.size_limit = 2 * limit;
        config.queries.response_size_limit = 2 * limit;
        if is_encrypted {
            config.security.keys = vec![Bytes::from(vec![1; 32])];
            config.security.label = "production".into();
        }
    });
    let mut cluster = plan.start();
    cluster.watch_from_now(Checks::new());
    cluster.answer_queries(false);
    cluster
}

#[test]
fn messages_of_every_size_near_the_limit_fit_their_datagrams() {
    for (limit, is_encrypted, loss) in [(1178, false, 0.0), (1178, true, 0.2), (576, false, 0.2)] {
        let mut cluster = start_cluster(limit, is_encrypted);
        cluster.loss(loss);
        let sizes = limit - 250..limit + 5;
        for size in sizes.clone() {
            let (payload, timeout) = (Bytes::from(noise(size)), Duration::from_secs(3));
            cluster.event(0, "e", &payload);
            cluster.command(1, Command::SetProperty { key: size.to_string(), value: Some(noise(size)) });
            let params = QueryParams {
                name: "q".into(),
                payload: payload.clone(),
                relay_factor: 2,
                timeout,
                ..QueryParams::default()
            };
            let Ok(Reply::QueryStarted { id, .. }) = cluster.ask(2, Command::Query(Box::new(params))) else {
                panic!("a query of {size} bytes was rejected");
            };
            cluster.run(timeout / 3).command(3, Command::Respond { id, payload });
            cluster.run(timeout / 3);
            assert!(loss > 0.0 || cluster.answers(2, id).responses.len() == 1, "no response of {size} bytes");
        }
        cluster.heal().run(Duration::from_secs(90));
        for host in cluster.living() {
            assert_eq!(cluster.user_events(host, "e").len(), sizes.len());
            assert_eq!(cluster.host(host).node().unwrap().list_properties("n1", "").count(), sizes.len());
        }
    }
}
