//! A member that keeps its cluster and its registrations across restarts. Ctrl-C stops it without leaving.
//!
//! ```text
//! cargo run --example remember -- a 127.0.0.1:7946 /tmp/a
//! cargo run --example remember -- b 127.0.0.1:7947 /tmp/b 127.0.0.1:7946
//! ```
//!
//! Stop either and start it again without the address of the other.

use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tidings_core::{Config, Event, View};
use tidings_tokio::{Events, Notice, Options, spawn_with_events};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let usage = "usage: remember NAME ADDRESS DIRECTORY [JOIN...]";
    let mut arguments = std::env::args().skip(1);
    let (name, addr) = (arguments.next().ok_or(usage)?, arguments.next().ok_or(usage)?);
    let mut config = Config::lan(name.clone(), addr.parse()?);
    config.registry.enabled = true;
    let mut options = Options::default();
    options.data_dir = Some(arguments.next().ok_or(usage)?.into());

    let (node, events) = spawn_with_events(config, options)?;
    let others: Vec<String> = arguments.collect();
    if !others.is_empty() {
        node.join(others, false).await?;
    }
    println!("registered here: {:?}", registered(&node.registry(), &node.view(), &name));
    let service = Service { name: "greeter".into(), port: 80, ..Service::default() };
    let id = "greeter-1".into();
    node.register(RegistryCommand::Register { id, service, checks: vec![], replace_checks: false }).await?;
    tokio::select! {
        stopped = tokio::signal::ctrl_c() => stopped?,
        () = follow(events) => {}
    }
    Ok(node.shutdown().await?)
}

/// Prints what happens. Returns if the cluster gives the name to another member, because the node must then stop.
async fn follow(mut events: Events) {
    while let Some(notice) = events.next().await {
        match notice {
            Notice::DataDirWarning(text) => eprintln!("{text}"),
            Notice::Event(event) => match &*event {
                Event::Members(change) => {
                    change.members.iter().for_each(|it| println!("{}: {}", change.kind, it.name()))
                }
                Event::NameLost { .. } => return eprintln!("another member has this name"),
                _ => {}
            },
            _ => {}
        }
    }
}

/// Services registered at a node, as the registry has them.
fn registered(registry: &RegistryView, members: &View, name: &str) -> Vec<String> {
    let mut catalog = Catalog::new(1);
    catalog.update(members, registry.records());
    let node = catalog.node(name);
    node.into_iter().flat_map(|node| node.services()).map(|service| service.id().to_string()).collect()
}
