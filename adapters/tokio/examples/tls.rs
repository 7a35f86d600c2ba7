//! A cluster member that uses only mutual TLS over TCP. It prints membership changes, and leaves on Ctrl-C.
//!
//! ```text
//! cargo run --features tls --example tls -- ca.pem a.pem a.key a 127.0.0.1:7946
//! cargo run --features tls --example tls -- ca.pem b.pem b.key b 127.0.0.1:7947 127.0.0.1:7946
//! ```
//!
//! The crate's README shows how to create the certificates.

use std::pin::pin;

use tidings_core::{Config, Event};
use tidings_tokio::{Notice, Options, Tls};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [ca, certificate, key, name, addr, seeds @ ..] = arguments.as_slice() else {
        return Err("usage: tls CA CERTIFICATE KEY NAME ADDRESS [JOIN...]".into());
    };
    let read = |path| std::fs::read(path).map_err(|error| format!("cannot read {path}: {error}"));
    let tls = Tls::from_pem(read(ca)?, read(certificate)?, read(key)?)?
        .on_error(|peer, error| eprintln!("connection with {peer} failed: {error}"));

    let (node, mut events) = tls.spawn(Config::lan(name, addr.parse()?), Options::default())?;
    if !seeds.is_empty() {
        node.join(seeds.to_vec(), false).await?;
    }

    let mut stop = pin!(tokio::signal::ctrl_c());
    while let Some(notice) = tokio::select! {
        notice = events.next() => notice,
        _ = &mut stop => None,
    } {
        let Notice::Event(event) = notice else { continue };
        match &*event {
            Event::Members(change) => {
                for member in &change.members {
                    println!("{}: {}", change.kind, member.name());
                }
            }
            Event::NameLost { .. } => {
                node.shutdown().await?;
                return Err(format!("another member is named {name}; choose a unique name").into());
            }
            _ => {}
        }
    }
    Ok(node.leave_and_shutdown().await?)
}
