//! Three members with actors inside turmoil, through a partition: an example of a runtime with a transport of its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::ready;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures_lite::future::block_on;
use tidings_core::{Config, Status};
use tidings_tokio::memory::Pipe;
use tidings_tokio::runtime::{Bound, Datagrams, Listener, Runtime, TokioAlarm};
use tidings_tokio::{ActorHandle, Options, SpawnError, actor};
use tokio::time::sleep;
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

use super::hits::Hits;

/// The simulated host on which it is used.
#[derive(Clone)]
struct Turmoil;

impl Runtime for Turmoil {
    type Datagrams = Udp;
    type Listener = Tcp;
    type Stream = Pipe;
    type Alarm = TokioAlarm;

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn bind(&self, addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        // Turmoil binds only to all addresses of a host, and never waits for that.
        let all = (Ipv4Addr::UNSPECIFIED, addr.port());
        let udp = block_on(UdpSocket::bind(all)).map_err(SpawnError::Socket)?;
        let tcp = block_on(TcpListener::bind(all)).map_err(SpawnError::Socket)?;
        Ok(Bound::new(Udp(udp), Tcp(tcp), addr))
    }

    #[expect(clippy::manual_async_fn, reason = "an `async fn` would borrow the runtime")]
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Pipe>> + Send + 'static {
        async move { pipe(TcpStream::connect(to).await?) }
    }

    fn look_up(
        &self,
        host: String,
        port: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static {
        ready(Ok(vec![SocketAddr::new(turmoil::lookup(host), port)]))
    }

    fn alarm(&self) -> TokioAlarm {
        TokioAlarm::default()
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        tokio::task::spawn_blocking(work);
    }
}

/// The same works for any stream of tokio, such as one of TLS.
fn pipe(mut stream: TcpStream) -> io::Result<Pipe> {
    let (nodes, mut carried) = Pipe::pair(stream.local_addr()?, stream.peer_addr()?);
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut stream, &mut carried).await });
    Ok(nodes)
}

struct Udp(UdpSocket);

impl Datagrams for Udp {
    async fn ready(&self, _sending: bool) {
        self.0.readable().await.expect("the host runs");
    }

    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.0.try_recv_from(buffer)
    }

    fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.0.try_send_to(payload, to)
    }
}

struct Tcp(TcpListener);

impl Listener for Tcp {
    type Stream = Pipe;

    async fn accept(&self) -> io::Result<(Pipe, SocketAddr)> {
        let (stream, from) = self.0.accept().await?;
        Ok((pipe(stream)?, from))
    }
}

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Cuts the owner of a page off, and checks what both sides see, then and after the repair.
async fn partition_and_repair(members: &BTreeMap<&str, ActorHandle<Hits>>) -> turmoil::Result {
    for name in ["b", "c"] {
        members[name].join(vec!["a".into()], false).await?;
    }
    sleep(Duration::from_secs(5)).await;
    let hit = async |name: &str| members[name].call("/index".into()).await;
    assert_eq!([hit("a").await?, hit("b").await?, hit("c").await?], [Some(1), Some(2), Some(3)]);

    let view = members["a"].view();
    let ranked: Vec<_> = view.ranked(b"/index").map(|member| member.name()).collect();
    let (owner, others) = (ranked[0], &ranked[1..]);
    others.iter().for_each(|other| turmoil::partition(owner, *other));
    sleep(Duration::from_secs(30)).await;
    let status = || members[others[0]].view().get(owner).map(|member| member.status());
    assert_eq!(status(), Some(Status::Failed));
    assert_eq!((hit(owner).await?, hit(others[0]).await?), (Some(4), None));
    assert_eq!(members[owner].reachable_members().await?, 1);
    assert_eq!(members[others[0]].reachable_members().await?, 2);

    others.iter().for_each(|other| turmoil::repair(owner, *other));
    while status() != Some(Status::Alive) {
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(hit(others[0]).await?, Some(5));
    Ok(())
}

#[test]
fn hits_are_counted_before_and_after_a_partition() -> turmoil::Result {
    let dir = tempfile::tempdir()?;
    let mut sim = turmoil::Builder::new()
        .rng_seed(1)
        .simulation_duration(Duration::from_secs(600))
        .tick_duration(Duration::from_millis(10))
        .max_message_latency(Duration::from_millis(20))
        .build();
    let members = Rc::new(RefCell::new(BTreeMap::new()));
    for name in NAMES {
        let (members, path) = (members.clone(), dir.path().join(name));
        sim.host(name, move || {
            let (members, mut options) = (members.clone(), Options::default());
            options.actor_storage = Some(path.clone());
            async move {
                let mut config = Config::lan(name, SocketAddr::new(turmoil::lookup(name), 7946));
                config.tags.insert("app", "hits");
                let (member, _, task) = actor(config, options, Turmoil, Hits { size: 3, ..Hits::default() })?;
                members.borrow_mut().insert(name, member);
                task.await;
                Ok(())
            }
        });
    }
    sim.client("test", async move {
        sleep(Duration::from_secs(1)).await;
        partition_and_repair(&members.take()).await
    });
    sim.run()
}
