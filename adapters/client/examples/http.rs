//! An HTTP service that is found by its name, and a client that spreads its requests over all that are there.
//!
//! ```text
//! tidings agent -dev
//! cargo run --example http -- serve       # as often as you like
//! cargo run --example http -- call
//! ```
//!
//! Kill a server with `kill -9`: the client goes round it from the first refused connection on.

use std::convert::Infallible;
use std::error::Error;
use std::time::Duration;

use http::{Request, Response};
use http_body_util::BodyExt;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tidings_client::discovery::{Discovery, Registration};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::ctrl_c;
use tokio::time::sleep;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let discovery = Discovery::from_env()?;
    match std::env::args().nth(1).as_deref() {
        Some("serve") => serve(&discovery).await,
        Some("call") => call(&discovery).await,
        _ => Err("usage: http serve|call".into()),
    }
}

async fn serve(discovery: &Discovery) -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("0.0.0.0:0").await?;
    let port = listener.local_addr()?.port();
    // Others find it from here on, for as long as this program runs.
    let registered = discovery.register(Registration::new("hello", port))?;
    println!("serving on port {port}");
    let hello =
        service_fn(
            move |_| async move { Ok::<_, Infallible>(Response::new(format!("hello from port {port}"))) },
        );
    let accept = async {
        loop {
            let (stream, _) = listener.accept().await?;
            tokio::spawn(
                hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), hello),
            );
        }
    };
    tokio::select! {
        done = accept => done,
        // No client calls it any more once it has left.
        _ = ctrl_c() => Ok(registered.leave().await?),
    }
}

async fn call(discovery: &Discovery) -> Result<(), Box<dyn Error>> {
    let mut watch = discovery.watch("hello");
    watch.wait_for_instances(1, Duration::from_secs(10)).await?;
    let picker = watch.picker();
    loop {
        match picker.pick() {
            Some((instance, report)) => match get(&instance.addr()).await {
                Ok(text) => {
                    report.succeeded();
                    println!("{text}");
                }
                Err(error) => {
                    report.failed();
                    println!("{}: {error}", instance.addr());
                }
            },
            None => println!("no instances available"),
        }
        sleep(Duration::from_millis(500)).await;
    }
}

async fn get(addr: &str) -> Result<String, Box<dyn Error>> {
    let stream = TokioIo::new(TcpStream::connect(addr).await?);
    let (mut requests, connection) = hyper::client::conn::http1::handshake(stream).await?;
    tokio::spawn(connection);
    let request = Request::get("/").header("host", addr).body(String::new())?;
    let answer = requests.send_request(request).await?.into_body().collect().await?;
    Ok(String::from_utf8(answer.to_bytes().into())?)
}
