//! The balanced client of the example `grpc`, while servers come, go and die.
#![cfg(feature = "tower")]

#[path = "../examples/grpc/balanced.rs"]
mod balanced;
#[path = "../examples/grpc/greeter.rs"]
mod greeter;

use std::time::{Duration, Instant};

use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::{Discovery, Registration, ServiceHandle};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::{sleep, timeout};

fn register(discovery: &Discovery, id: &str, port: u16) -> ServiceHandle {
    discovery.register(Registration::new("greeter", port).host("127.0.0.1").id(id)).unwrap()
}

async fn serve(discovery: &Discovery, id: &str) -> ServiceHandle {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(greeter::serve(listener, id.to_owned()));
    register(discovery, id, port)
}

#[tokio::test]
async fn a_dead_server_that_is_still_listed_costs_a_call_a_second_at_most() {
    let discovery = Discovery::with_store(Memory::new());
    let mut client = greeter::Client::new(balanced::balanced(discovery.watch("greeter")));
    let early = tokio::spawn(async move { (client.greet("me").await.unwrap(), client) });
    sleep(Duration::from_millis(100)).await;
    assert!(!early.is_finished(), "it waits for the first server");
    let one = serve(&discovery, "one").await;
    let (greeting, mut client) = timeout(Duration::from_secs(60), early).await.unwrap().unwrap();
    assert_eq!(greeting, "one greets me");

    // A port that is held, but refuses connections.
    let dead = TcpSocket::new_v4().unwrap();
    dead.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let dead = (register(&discovery, "dead", dead.local_addr().unwrap().port()), dead);
    dead.0.accepted().await.unwrap();
    let (start, mut failed, mut worked) = (Instant::now(), 0, 0);
    while start.elapsed() < Duration::from_secs(5) {
        match client.greet("me").await {
            Ok(_) => worked += 1,
            Err(_) => failed += 1,
        }
        sleep(Duration::from_millis(5)).await;
    }
    println!("{failed} of {} calls failed", failed + worked);
    assert!((1..=start.elapsed().as_secs()).contains(&failed) && worked > failed, "{failed} beside {worked}");

    // The last one goes when another one is there: nothing fails.
    let two = serve(&discovery, "two").await;
    dead.0.leave().await.unwrap();
    two.accepted().await.unwrap();
    one.leave().await.unwrap();
    let moved = async { while client.greet("me").await.unwrap() != "two greets me" {} };
    timeout(Duration::from_secs(60), moved).await.unwrap();
}
