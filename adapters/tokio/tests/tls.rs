//! Tests of the TLS transport on the loopback interface.

mod support;

use std::hash::{BuildHasher as _, RandomState};
use std::net::Ipv4Addr;
use std::time::Duration;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use tidings_core::{Config, QueryParams, Status};
use tidings_test_support::driver::hits::Hits;
use tidings_test_support::loopback::own_port;
use tidings_tokio::{Options, QueryItem, Tls};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

use self::support::{
    Ca, DATAGRAMS, LOCALHOST, Member, STREAM, accept, config, pem, soon, until, until_closed,
};

/// No other test can take the member's port while the member is down.
fn with_reserved_port(mut config: Config) -> Config {
    config.advertise = own_port(Ipv4Addr::LOCALHOST);
    config
}

fn with_short_timeout(mut config: Config) -> Config {
    config.stream.timeout = Duration::from_secs(2);
    config
}

/// Adds a member to the cluster, and replaces it with a socket that never responds.
async fn add_frozen_member(ca: &Ca, seed: &Member) -> TcpListener {
    let member = ca.start(with_reserved_port(config("frozen")));
    member.join(seed.addr()).await.unwrap();
    seed.until_status("frozen", Status::Alive).await;
    member.node.shutdown().await.unwrap();
    TcpListener::bind(member.addr()).await.unwrap()
}

#[tokio::test]
async fn members_exchange_events_and_properties_without_udp() {
    let ca = Ca::new("cluster");
    let [mut a, b, mut c] = ["a", "b", "c"].map(|name| ca.start(with_reserved_port(config(name))));
    let udp = UdpSocket::bind(a.addr()).await.expect("the member has no UDP socket");
    // Larger than a datagram, and than the buffer of a pipe.
    let large = "x".repeat(100_000);
    a.node.set_property("large", &large).await.unwrap();
    b.join(a.addr()).await.unwrap();
    c.join(a.addr()).await.unwrap();
    b.until_status("c", Status::Alive).await;

    b.send_event(&mut c, "deploy").await;
    c.send_event(&mut a, "done").await;
    b.node.set_property("load", "0.7").await.unwrap();
    for member in [&a, &b, &c] {
        until(|| member.node.property("a", "large").as_ref() == Some(&large)).await;
        until(|| member.node.property("b", "load").as_deref() == Some("0.7")).await;
    }
    assert!(udp.try_recv_from(&mut [0; 2048]).is_err());
}

#[tokio::test]
async fn a_burst_of_queries_loses_no_acks() {
    let ca = Ca::new("cluster");
    let [a, b, c] = ["a", "b", "c"].map(|name| ca.start(config(name)));
    for (member, name) in [(&b, "b"), (&c, "c")] {
        member.join(a.addr()).await.unwrap();
        a.until_status(name, Status::Alive).await;
    }
    let mut queries = JoinSet::new();
    for _ in 0..300 {
        let node = a.node.clone();
        queries.spawn(async move {
            let params = QueryParams {
                name: "load".into(),
                ack: true,
                timeout: Duration::from_secs(10),
                ..QueryParams::default()
            };
            let (mut items, mut acks) = (node.query(params).await.unwrap(), 0);
            while acks < 3 && matches!(items.next().await, Some(QueryItem::Ack { .. })) {
                acks += 1;
            }
            acks
        });
    }
    assert_eq!(queries.join_all().await.iter().sum::<usize>(), 900);
}

#[tokio::test]
async fn a_crashed_member_is_detected_and_reconnects_after_a_restart() {
    let ca = Ca::new("cluster");
    let mut a = ca.start(config("a"));
    // Detection is faster when three members find the port closed.
    let witnesses = ["c", "d"].map(|name| ca.start(config(name)));
    for witness in &witnesses {
        witness.join(a.addr()).await.unwrap();
    }
    let config = with_reserved_port(config("b"));
    for run in ["first", "second"] {
        let mut b = ca.start(config.clone());
        b.join(a.addr()).await.unwrap();
        a.until_status("b", Status::Alive).await;
        a.send_event(&mut b, &format!("{run} from a")).await;
        b.send_event(&mut a, &format!("{run} from b")).await;
        // A shutdown without a leave looks like a crash.
        b.node.shutdown().await.unwrap();
        a.until_status("b", Status::Failed).await;
    }
}

#[tokio::test]
async fn a_client_without_a_certificate_is_rejected() {
    let ca = Ca::new("cluster");
    let mut a = ca.start(config("a"));
    ca.connect(&a, None, STREAM, LOCALHOST).await.unwrap_err();
    a.until_error("no certificates").await;
}

#[tokio::test]
async fn a_certificate_from_another_ca_is_rejected_in_both_directions() {
    let ca = Ca::new("cluster");
    let mut a = ca.start(config("a"));
    let outsider = ca.start_as(config("outsider"), &Ca::new("other"), LOCALHOST).unwrap();
    outsider.join(a.addr()).await.unwrap_err();
    a.until_error("UnknownIssuer").await;
    let error = a.join(outsider.addr()).await.unwrap_err().to_string();
    assert!(error.to_lowercase().contains("unknownissuer"), "{error}");
    assert_eq!((a.node.view().len(), outsider.node.view().len()), (1, 1));
}

#[tokio::test]
async fn a_client_can_claim_only_an_address_in_its_certificate() {
    let ca = Ca::new("cluster");
    let mut a = ca.start(config("a"));
    for kind in [STREAM, DATAGRAMS] {
        ca.connect(&a, Some(ca.issue(LOCALHOST)), kind, LOCALHOST).await.unwrap();
        ca.connect(&a, Some(ca.issue(LOCALHOST)), kind, "127.0.0.2").await.unwrap_err();
        a.until_error("does not cover 127.0.0.2").await;
    }
}

#[tokio::test]
async fn a_server_with_a_certificate_for_another_address_is_rejected() {
    let ca = Ca::new("cluster");
    let a = ca.start(config("a"));
    let server = TcpListener::bind((LOCALHOST, 0)).await.unwrap();
    let mock = async { accept(&server, ca.issue("127.0.0.2")).await.unwrap_err() };
    let (joined, _) = tokio::join!(a.join(server.local_addr().unwrap()), mock);
    let error = joined.unwrap_err().to_string();
    assert!(error.contains("not valid for name"), "{error}");
}

#[tokio::test]
async fn a_member_does_not_start_with_a_certificate_for_another_address() {
    let ca = Ca::new("cluster");
    let error = ca.start_as(config("a"), &ca, "127.0.0.2").err().unwrap().to_string();
    assert!(error.contains("does not cover 127.0.0.1"), "{error}");
}

#[tokio::test]
async fn a_silent_client_times_out() {
    let mut a = Ca::new("cluster").start(with_short_timeout(config("a")));
    until_closed(&mut TcpStream::connect(a.addr()).await.unwrap()).await;
    a.until_error("timed out").await;
}

/// One test covers both limits, so that their sockets are not open at the same time.
#[cfg_attr(target_os = "macos", ignore = "needs more than the default limit of 256 open files")]
#[tokio::test]
async fn clients_that_reach_the_connection_limits_do_not_lock_out_members() {
    let ca = Ca::new("cluster");
    let mut a = ca.start(config("a"));
    let mut silent = Vec::new();
    for _ in 0..=128 {
        silent.push(TcpStream::connect(a.addr()).await.unwrap());
    }
    until_closed(&mut silent[0]).await;
    let b = ca.start(config("b"));
    b.join(a.addr()).await.unwrap();
    drop(silent);

    let mut idle = Vec::new();
    for _ in 0..=64 {
        idle.push(ca.connect(&a, Some(ca.issue("127.0.0.2")), DATAGRAMS, "127.0.0.2").await);
    }
    a.until_error("too many inbound connections").await;
    b.join(a.addr()).await.unwrap();
}

#[tokio::test]
async fn a_full_queue_for_one_peer_does_not_block_the_others() {
    let ca = Ca::new("cluster");
    let [a, mut b] = ["a", "b"].map(|name| ca.start(config(name)));
    b.join(a.addr()).await.unwrap();
    let _frozen = add_frozen_member(&ca, &a).await;
    soon(async {
        while a.node.socket_metrics().send_errors < 10 {
            // The queue must fill up before the frozen member is declared failed.
            let mut burst = JoinSet::new();
            for node in vec![a.node.clone(); 50] {
                let noise =
                    Vec::from_iter((0..50).flat_map(|n| RandomState::new().hash_one(n).to_le_bytes()));
                burst.spawn(async move { node.user_event("noise", noise, false).await.unwrap() });
            }
            burst.join_all().await;
            a.send_event(&mut b, "fill").await;
        }
    })
    .await;
    a.send_event(&mut b, "last").await;
}

#[tokio::test]
async fn a_datagram_connection_is_reused_until_acknowledgments_are_overdue() {
    let ca = Ca::new("cluster");
    let a = ca.start(with_short_timeout(config("a")));
    let frozen = add_frozen_member(&ca, &a).await;
    let next_connection = async || loop {
        a.node.user_event("traffic", "", false).await.unwrap();
        if let Ok((DATAGRAMS, connection)) = accept(&frozen, ca.issue(LOCALHOST)).await {
            return connection;
        }
    };
    let mut connection = soon(next_connection()).await;
    for _ in 0..2 {
        let length = soon(connection.read_u16()).await.unwrap();
        connection.read_exact(&mut vec![0; length.into()]).await.unwrap();
    }
    until_closed(&mut connection).await;
    soon(next_connection()).await;
}

#[tokio::test]
async fn a_cluster_replaces_its_ca_and_closes_the_connections_of_the_old_one() {
    let (old, new) = (Ca::new("old"), Ca::new("new"));
    let [mut a, b] = ["a", "b"].map(|name| old.start(config(name)));
    let mut former = old.connect(&a, Some(old.issue(LOCALHOST)), DATAGRAMS, LOCALHOST).await.unwrap();
    let both = old.pem() + &new.pem();
    for (trusted, issuer) in [(&both, &old), (&both, &new), (&new.pem(), &new)] {
        for member in [&a, &b] {
            let [certificate, key] = pem(issuer.issue(LOCALHOST));
            member.tls.reload(trusted, certificate, key).unwrap();
            b.join(a.addr()).await.unwrap();
        }
    }
    until_closed(&mut former).await;
    a.until_error("UnknownIssuer").await;
    new.connect(&a, Some(old.issue(LOCALHOST)), STREAM, LOCALHOST).await.unwrap_err();
    b.send_event(&mut a, "renewed").await;
}

#[tokio::test]
async fn a_reload_with_unusable_files_names_the_problem_and_changes_nothing() {
    let ca = Ca::new("cluster");
    let [a, b] = ["a", "b"].map(|name| ca.start(config(name)));
    let other = Ca::new("other");
    let (trusted, empty) = (other.pem(), String::new());
    let [[certificate, key], [other_certificate, other_key]] =
        [LOCALHOST, "127.0.0.2"].map(|ip| pem(other.issue(ip)));
    for (trusted, certificate, key, expected) in [
        (&empty, &certificate, &key, "the CA: no certificate found"),
        (&trusted, &key, &key, "the certificate: no certificate found"),
        (&trusted, &certificate, &certificate, "the key: no private key found"),
        (&trusted, &certificate, &other_key, "the key does not belong to the certificate"),
        (&trusted, &other_certificate, &other_key, "does not cover 127.0.0.1"),
    ] {
        let error = a.tls.reload(trusted, certificate, key).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    for (identity, expected) in [
        (other.issue(LOCALHOST), "UnknownIssuer"),
        (ca.issue_with(LOCALHOST, |it| it.not_after = rcgen::date_time_ymd(2001, 1, 1)), "expired"),
        (ca.issue_with(LOCALHOST, |it| it.extended_key_usages = vec![ClientAuth]), "for server"),
        (ca.issue_with(LOCALHOST, |it| it.extended_key_usages = vec![ServerAuth]), "for client"),
    ] {
        let [certificate, key] = pem(identity);
        let error = a.tls.reload(ca.pem(), certificate, key).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    b.join(a.addr()).await.unwrap();
}

#[tokio::test]
async fn actors_call_each_other() {
    let ca = Ca::new("cluster");
    let [certificate, key] = pem(ca.issue(LOCALHOST));
    let (tls, dir) = (Tls::from_pem(ca.pem(), certificate, key).unwrap(), tempfile::tempdir().unwrap());
    let [a, b] = ["a", "b"].map(|name| {
        let (mut config, mut options) = (config(name), Options::default());
        config.tags.insert("app", "hits");
        options.actor_storage = Some(dir.path().join(name));
        tls.spawn_actor(config, options, Hits { size: 2, ..Hits::default() }).unwrap()
    });
    b.join(vec![a.local_addr().to_string()], false).await.unwrap();
    soon(a.synced()).await.unwrap();
    assert_eq!([a.call("/".into()).await, b.call("/".into()).await], [Ok(Some(1)), Ok(Some(2))]);
}

/// The driver's promises also hold on this transport.
mod promises {
    use std::sync::LazyLock;

    use tidings_test_support::driver::Host;
    use tidings_tokio::{Events, Handle, SpawnError};
    use tokio::runtime::Runtime;

    use super::*;

    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());
    static TLS: LazyLock<Tls> = LazyLock::new(|| {
        let ca = Ca::new("cluster");
        let [certificate, key] = pem(ca.issue(LOCALHOST));
        Tls::from_pem(ca.pem(), certificate, key).unwrap()
    });

    struct Tested;

    impl Host for Tested {
        fn try_start(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
            let _entered = RUNTIME.enter();
            TLS.spawn(config, options)
        }

        fn wait<T>(future: impl Future<Output = T>) -> T {
            RUNTIME.block_on(soon(future))
        }
    }

    tidings_test_support::promises!(Tested);
}
