//! The driver conformance tests on smol's executor.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidings_async_std::{Error, Events, Handle, Notice, Options, SpawnError, node};
use tidings_core::{Config, Event};
use tidings_test_support::conformance;
use tidings_test_support::driver::{Host, Hosted};
use tidings_test_support::loopback;
use tidings_test_support::wait::TIMEOUT;

struct Smol;

impl Host for Smol {
    fn try_start(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
        let (handle, events, task) = node(config, options)?;
        smol::spawn(task).detach();
        Ok((handle, events))
    }

    fn wait<T>(future: impl Future<Output = T>) -> T {
        let too_late = async {
            smol::Timer::after(TIMEOUT).await;
            panic!("it never happened")
        };
        smol::block_on(smol::future::or(future, too_late))
    }
}

conformance!(Hosted<Smol>);

/// The reactor reports datagrams only during a wait, and streams run in the node's own task.
#[test]
fn a_busy_node_still_receives_datagrams() {
    let make = |name| node(Config::lan(name, "127.0.0.1:0".parse().unwrap()), Options::default()).unwrap();
    let ((a, mut events, busy), (b, _, task)) = (make("a"), make("b"));
    smol::spawn(task).detach();
    // Other tests need the executor that all share.
    std::thread::spawn(|| smol::block_on(busy));
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    let inspect = a.inspect(|_| std::thread::sleep(Duration::from_millis(1)));
                    smol::block_on(inspect).unwrap();
                }
            });
        }
        let received = Smol::wait(async {
            b.join(vec![a.local_addr().to_string()], false).await?;
            b.user_event("hello", "", false).await?;
            while let Some(notice) = events.next().await {
                if matches!(&notice, Notice::Event(event) if matches!(**event, Event::User(_))) {
                    break;
                }
            }
            Ok::<_, Error>(())
        });
        is_over.store(true, Ordering::Relaxed);
        received.unwrap();
    });
}

#[test]
fn dropping_the_future_closes_everything() {
    let config = Config::local("a", loopback::own_addr());
    let (handle, _events, task) = node(config, Options::default()).unwrap();
    let addr = handle.local_addr();
    let peer = Smol::wait(async {
        let polled = smol::spawn(task);
        let peer = smol::net::TcpStream::connect(addr).await.unwrap();
        handle.stats().await.unwrap();
        polled.cancel().await;
        peer
    });
    std::net::TcpListener::bind(addr).unwrap();
    // A connection that was open is closed, too.
    let mut peer = peer;
    let read = Smol::wait(async { smol::io::AsyncReadExt::read(&mut peer, &mut [0; 1]).await });
    assert!(matches!(read, Ok(0) | Err(_)), "{read:?}");
}
