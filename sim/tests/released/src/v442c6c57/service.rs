//! The service and its simulation from `adapters/tokio/docs/simulating-services.md`.

mod bans {
    use axum::{Router, extract::Path, extract::State, http::StatusCode, routing::get};
    use tidings_core::Config;
    use tidings_tokio::{Events, Handle};

    pub fn config(name: &str) -> Config {
        let mut config = Config::lan(name, ([0, 0, 0, 0], 7946).into());
        config.registry.enabled = true;
        config
    }

    pub fn app(member: Handle, _events: Events) -> Router {
        Router::new().route("/bans/{user}", get(is_banned).put(ban)).with_state(member)
    }

    async fn ban(State(member): State<Handle>, Path(user): Path<String>) -> StatusCode {
        member
            .set_property(format!("ban/{user}"), "")
            .await
            .map_or(StatusCode::SERVICE_UNAVAILABLE, |()| StatusCode::OK)
    }

    async fn is_banned(State(member): State<Handle>, Path(user): Path<String>) -> String {
        let key = format!("ban/{user}");
        member.view().iter().any(|owner| member.property(owner.name(), &key).is_some()).to_string()
    }
}

mod program {
    use super::bans;
    use std::time::Duration;

    /// Usage: `bans NAME SEED_ADDRESS...`
    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let mut args = std::env::args().skip(1);
        let config = bans::config(&args.next().ok_or("usage: bans NAME SEED_ADDRESS...")?);
        let (member, events) = tidings_tokio::spawn_with_events(config, Default::default())?;
        member.seek(tidings_core::Seeds::new(args, Duration::from_secs(1))).await?;
        let listener = tokio::net::TcpListener::bind("0.0.0.0:8080").await?;
        Ok(axum::serve(listener, bans::app(member, events)).await?)
    }
}

mod host {
    use super::bans;
    use std::{io, net::SocketAddr, time::Duration};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use turmoil::net::{TcpListener, TcpStream};

    pub const HOSTS: [&str; 3] = ["a", "b", "c"];

    pub async fn serve(name: &str, seed: u64) -> turmoil::Result {
        let (member, events) =
            tidings_tokio::turmoil::spawn_with_events(bans::config(name), Default::default(), seed)?;
        member.seek(tidings_core::Seeds::new(HOSTS, Duration::from_secs(1))).await?;
        let listener = Listener(TcpListener::bind("0.0.0.0:8080").await?);
        Ok(axum::serve(listener, bans::app(member, events)).await?)
    }

    struct Listener(TcpListener);

    impl axum::serve::Listener for Listener {
        type Io = TcpStream;
        type Addr = SocketAddr;

        async fn accept(&mut self) -> (TcpStream, SocketAddr) {
            self.0.accept().await.unwrap()
        }

        fn local_addr(&self) -> io::Result<SocketAddr> {
            self.0.local_addr()
        }
    }

    /// Sends an HTTP request such as `GET /bans/spammer`. Returns the body if the request succeeds within two seconds.
    pub async fn request(host: &str, line: &str) -> Option<String> {
        let exchange = async {
            let (mut stream, mut response) = (TcpStream::connect((host, 8080)).await.ok()?, String::new());
            stream.write_all(format!("{line} HTTP/1.0\r\n\r\n").as_bytes()).await.ok()?;
            stream.read_to_string(&mut response).await.ok()?;
            Some(response.strip_prefix("HTTP/1.0 200")?.split_once("\r\n\r\n")?.1.to_owned())
        };
        tokio::time::timeout(Duration::from_secs(2), exchange).await.ok()?
    }
}

use std::time::Duration;

use host::{HOSTS, request, serve};
use tidings_sim::{Sometimes, each_seed_parallel};
use tokio::time::sleep;

fn run_for(sim: &mut turmoil::Sim, seconds: u64) -> turmoil::Result {
    let end = sim.elapsed() + Duration::from_secs(seconds);
    while sim.elapsed() < end {
        sim.step()?;
    }
    Ok(())
}

fn simulate(seed: u64, is_banned: Sometimes) -> turmoil::Result {
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .tick_duration(Duration::from_millis(10))
        .simulation_duration(Duration::from_secs(300))
        .build();
    for name in HOSTS {
        sim.host(name, move || serve(name, seed));
    }

    let (ban_at, ban_host) = (rng.u64(5..40), HOSTS[rng.usize(..3)]);
    sim.client("client", async move {
        sleep(Duration::from_secs(ban_at)).await;
        println!("{:?}: ban at {ban_host}", turmoil::elapsed());
        request(ban_host, "PUT /bans/spammer").await;
        sleep(Duration::from_secs(90 - ban_at)).await;
        let mut answers = Vec::new();
        for host in HOSTS {
            answers.push(request(host, "GET /bans/spammer").await.ok_or("no response")?);
        }
        is_banned.record(answers[0] == "true");
        if answers.iter().any(|answer| *answer != answers[0]) {
            return Err(format!("the instances disagree at {:?}: {answers:?}", turmoil::elapsed()).into());
        }
        Ok(())
    });

    run_for(&mut sim, rng.u64(5..15))?;
    let (victim, crashes) = (HOSTS[rng.usize(..3)], rng.bool());
    let peers = || HOSTS.into_iter().chain(["client"]).filter(|peer| *peer != victim);
    println!("{:?}: {victim} {}", sim.elapsed(), if crashes { "crashes" } else { "is partitioned" });
    peers().for_each(|peer| sim.partition(victim, peer)); // before a crash too; see "What can break a replay"
    if crashes {
        sim.crash(victim);
    }
    run_for(&mut sim, rng.u64(1..15))?;
    println!("{:?}: {victim} is back", sim.elapsed());
    peers().for_each(|peer| sim.repair(victim, peer));
    if crashes {
        sim.bounce(victim);
    }
    sim.run()
}

#[test]
fn instances_agree() {
    // Without this assertion, the test would also pass for a service that ignores all bans.
    let is_banned = Sometimes::new("a ban takes effect");
    each_seed_parallel(0..20, |seed| {
        if let Err(error) = simulate(seed, is_banned.clone()) {
            panic!("{error}");
        }
    });
}
