//! A node's beginning and end, and what it refuses.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use loopback::own_addr;
use tidings_core::{Config, Status};
use tidings_test_support::loopback;
use tidings_tokio::{Error, Options, SpawnError, spawn};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream, UdpSocket};

/// Long enough for any machine; nothing waits for it unless it fails.
const TIMEOUT: Duration = Duration::from_secs(60);

fn any_port() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}

#[tokio::test]
async fn a_busy_port_is_an_error_that_names_it() {
    let addr = own_addr();
    let _taken = TcpListener::bind(addr).await.unwrap();
    let error = spawn(Config::lan("a", addr), Options::default()).unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "Failed to start TCP listener on \"{}\" port {}: listen tcp {addr}: bind: address already in use",
            addr.ip(),
            addr.port()
        )
    );
}

#[tokio::test]
async fn a_fixed_seed_is_refused_with_encryption_keys_alone() {
    let mut config = Config::lan("a", any_port());
    let mut options = Options::default();
    options.seed = Some([1; 32]);
    drop(spawn(config.clone(), options.clone()).unwrap());
    config.security.keys.push(Bytes::from_static(&[7; 16]));
    assert!(matches!(spawn(config.clone(), options.clone()), Err(SpawnError::SeedWithKeys)));
    options.seed = None;
    drop(spawn(config, options).unwrap());
}

#[tokio::test]
async fn a_wrong_configuration_opens_no_socket() {
    let taken = TcpListener::bind(any_port()).await.unwrap();
    let mut config = Config::lan("a", taken.local_addr().unwrap());
    config.protocol = 9;
    assert!(matches!(spawn(config, Options::default()), Err(SpawnError::Config(_))));
}

#[tokio::test]
async fn persistence_without_a_writer_is_refused() {
    let mut config = Config::lan("a", any_port());
    config.snapshot = true;
    let error = spawn(config, Options::default()).unwrap_err();
    assert!(error.to_string().starts_with("`snapshot` is enabled, but `Options::persist` is not set"));
    let mut config = Config::lan("a", any_port());
    config.security.persist_keyring = true;
    assert!(matches!(spawn(config, Options::default()), Err(SpawnError::NoPersist(_))));
}

#[test]
fn without_a_runtime_there_is_an_error_and_no_panic() {
    let error = spawn(Config::lan("a", any_port()), Options::default()).unwrap_err();
    assert!(matches!(error, SpawnError::NoRuntime));
}

#[test]
fn a_runtime_without_time_or_sockets_is_an_error_and_no_panic() {
    let start = || spawn(Config::lan("a", any_port()), Options::default()).unwrap_err().to_string();
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let bare = builder.build().unwrap().block_on(async { start() });
    assert_eq!(
        bare,
        "cannot set up the sockets: the tokio runtime was built without the time or I/O driver: \
         call `enable_all` on its builder"
    );
    assert_eq!(builder.enable_time().build().unwrap().block_on(async { start() }), bare);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    assert_eq!(builder.enable_io().build().unwrap().block_on(async { start() }), bare);
}

#[tokio::test]
async fn the_real_address_is_advertised() {
    let mut options = Options::default();
    options.bind = Some(any_port());
    let node = spawn(Config::lan("a", "0.0.0.0:0".parse().unwrap()), options).unwrap();
    assert_ne!(node.local_addr().port(), 0);
    assert_eq!(node.config().advertise, node.local_addr());
    let seen = node.inspect(|node| node.config().advertise).await.unwrap();
    assert_eq!(seen, node.local_addr());
}

#[tokio::test]
async fn after_a_shutdown_the_port_is_free_and_requests_fail() {
    let node = spawn(Config::lan("a", own_addr()), Options::default()).unwrap();
    let mut events = node.subscribe();
    let other = node.clone();
    node.shutdown().await.unwrap();
    let _tcp = TcpListener::bind(node.local_addr()).await.unwrap();
    let _udp = UdpSocket::bind(node.local_addr()).await.unwrap();
    assert_eq!(other.stats().await, Err(Error::Stopped));
    assert_eq!(other.leave().await, Err(Error::Stopped));
    assert_eq!(other.ended().await, Error::Stopped);
    while events.next().await.is_some() {}
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn ending_a_node_twice_does_not_cut_its_leave_short() {
    let [a, b] = ["a", "b"].map(|name| spawn(Config::local(name, any_port()), Options::default()).unwrap());
    b.join(vec![a.local_addr().to_string()], false).await.unwrap();
    let (first, second) = tokio::join!(b.leave_and_shutdown(), b.leave_and_shutdown());
    assert_eq!((first, second), (Ok(()), Ok(())));
    let received = async {
        while a.view().get("b").map(|member| member.status()) != Some(Status::Left) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, received).await.expect("its leave succeeded");
    assert_eq!(b.leave_and_shutdown().await, Ok(()));
}

#[tokio::test]
async fn ending_a_leaving_node_waits_for_its_leave() {
    let [a, b, c] =
        ["a", "b", "c"].map(|name| spawn(Config::local(name, any_port()), Options::default()).unwrap());
    for node in [&b, &c] {
        node.join(vec![a.local_addr().to_string()], false).await.unwrap();
    }
    let (left, ended) = tokio::join!(b.leave(), b.leave_and_shutdown());
    assert_eq!((left, ended), (Ok(()), Ok(())));
    // Cancelling the call does not keep the node from leaving and stopping.
    let impatient = tokio::time::timeout(Duration::ZERO, c.leave_and_shutdown()).await;
    assert!(impatient.is_err());
    assert_eq!(tokio::time::timeout(TIMEOUT, c.ended()).await, Ok(Error::Stopped));
    let received = async {
        while a.view().iter().any(|member| member.name() != "a" && member.status() != Status::Left) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, received).await.expect("both leaves succeeded");
}

#[tokio::test]
async fn changes_are_signalled_until_the_node_ends() {
    let [a, b] = ["a", "b"].map(|name| spawn(Config::local(name, any_port()), Options::default()).unwrap());
    let mut changes = a.changes();
    b.join(vec![a.local_addr().to_string()], false).await.unwrap();
    while a.view().len() < 2 {
        tokio::time::timeout(TIMEOUT, changes.changed()).await.unwrap().unwrap();
    }
    a.shutdown().await.unwrap();
    while tokio::time::timeout(TIMEOUT, changes.changed()).await.unwrap().is_ok() {}
    assert!(a.changes().changed().await.is_err());
}

#[tokio::test]
async fn dropping_the_last_handle_stops_the_node() {
    let node = spawn(Config::lan("a", own_addr()), Options::default()).unwrap();
    let addr = node.local_addr();
    let mut events = node.subscribe();
    let clone = node.clone();
    drop(node);
    clone.stats().await.unwrap();
    drop(clone);
    while tokio::time::timeout(TIMEOUT, events.next()).await.unwrap().is_some() {}
    let bound = async {
        while UdpSocket::bind(addr).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, bound).await.unwrap();
}

#[tokio::test]
async fn a_panic_in_inspect_reaches_only_the_caller() {
    let node = spawn(Config::lan("a", any_port()), Options::default()).unwrap();
    let looker = node.clone();
    let inspect = tokio::spawn(async move { looker.inspect(|_| panic!("curiosity")).await.map(|(): ()| ()) });
    assert!(inspect.await.unwrap_err().is_panic());
    node.stats().await.unwrap();
}

#[tokio::test]
async fn half_open_connections_beyond_the_bound_do_not_stop_the_node() {
    let mut config = Config::lan("a", any_port());
    config.stream.open_max = 8;
    let node = spawn(config, Options::default()).unwrap();
    let mut peers = Vec::new();
    // Those beyond the bound wait in the system's queue, or are rejected; none is an error.
    for _ in 0..100 {
        peers.push(TcpStream::connect(node.local_addr()).await.unwrap());
    }
    let outsider = UdpSocket::bind(any_port()).await.unwrap();
    outsider.send_to(b"nonsense", node.local_addr()).await.unwrap();
    node.stats().await.unwrap();
    assert_eq!(node.socket_metrics().accept_errors, 0);
    node.shutdown().await.unwrap();
    for mut peer in peers {
        // Reset or closed, but not left hanging.
        let mut rest = Vec::new();
        let _ = tokio::time::timeout(TIMEOUT, peer.read_to_end(&mut rest)).await.unwrap();
    }
}

/// Others would prefer what an earlier run had registered.
#[tokio::test]
async fn each_run_of_a_registry_has_a_greater_number() {
    let mut config = Config::lan("a", any_port());
    config.registry.enabled = true;
    let run =
        |config: &Config| spawn(config.clone(), Options::default()).unwrap().config().registry.generation;
    let first = run(&config);
    tokio::time::sleep(Duration::from_millis(2)).await;
    assert!(first > 0 && run(&config) > first);
    config.registry.generation = 7;
    assert_eq!(run(&config), 7);
}

#[tokio::test]
async fn time_until_uses_the_nodes_clock() {
    let node = spawn(Config::lan("a", any_port()), Options::default()).unwrap();
    let hour = Duration::from_secs(3600);
    let left = node.time_until(tidings_core::Time::ZERO + hour);
    assert!(left <= hour && left > hour / 2, "{left:?}");
    assert_eq!(node.time_until(tidings_core::Time::ZERO), Duration::ZERO);
}
