use std::{io, net::SocketAddr, time::Duration};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use turmoil::net::{TcpListener, TcpStream};

pub const HOSTS: [&str; 3] = ["a", "b", "c"];

pub async fn serve(name: &str, seed: u64, replaces: Option<&str>) -> turmoil::Result {
    let (member, events) = tidings_tokio::turmoil::spawn_with_events(bans::config(name), Default::default(), seed)?;
    member.seek(tidings_core::Seeds::new(HOSTS, Duration::from_secs(1))).await?;
    if let Some(old) = replaces {
        member.join(HOSTS.map(String::from).into(), false).await?;
        member.remove(old, false).await?;
    }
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
