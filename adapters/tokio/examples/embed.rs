//! A program that is a member of a cluster, and prints its events. Ctrl-C: it leaves.
//!
//! ```text
//! cargo run --example embed -- a 127.0.0.1:7946
//! cargo run --example embed -- b 127.0.0.1:7947 127.0.0.1:7946
//! ```

use std::pin::pin;

use tidings_core::{Config, Event};
use tidings_tokio::{Notice, Options, spawn_with_events};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let name = arguments.next().ok_or("usage: embed NAME ADDRESS [JOIN...]")?;
    let addr = arguments.next().ok_or("usage: embed NAME ADDRESS [JOIN...]")?.parse()?;

    let mut config = Config::lan(name, addr);
    config.tags.insert("role", "example");
    let (node, mut events) = spawn_with_events(config, Options::default())?;

    let seeds: Vec<String> = arguments.collect();
    if !seeds.is_empty() {
        let joined = node.join(seeds, false).await?;
        println!("joined through {} addresses", joined.contacted);
    }
    node.user_event("hello", node.config().name.clone(), false).await?;

    let mut stop = pin!(tokio::signal::ctrl_c());
    while let Some(notice) = tokio::select! {
        notice = events.next() => notice,
        _ = &mut stop => None,
    } {
        match notice {
            Notice::Event(event) => match &*event {
                Event::Members(change) => {
                    let names: Vec<_> = change.members.iter().map(|member| member.name()).collect();
                    println!("{}: {}; {} members", change.kind, names.join(", "), node.view().len());
                }
                Event::User(event) => println!("event {}: {:?}", event.name, event.payload),
                Event::Query(query) => {
                    // Too late, perhaps: the originator sets the time-out of a query.
                    if let Err(error) = node.respond(query.id, "here I am").await {
                        println!("query {} has no answer: {error}", query.name);
                    }
                }
                Event::NameLost { .. } => {
                    println!("another member has this name, and the others side with it");
                    return Ok(node.shutdown().await?);
                }
                _ => {}
            },
            Notice::Missed(n) => println!("{n} events were too fast"),
            _ => {}
        }
    }
    node.leave_and_shutdown().await?;
    Ok(())
}
