//! A member that rejoins after a restart: known members, received events and what was registered at it
//! lie in two files of a directory. Ctrl-C stops it at once, as a crash would.
//!
//! ```text
//! cargo run --example remember -- a 127.0.0.1:7946 /tmp/a
//! cargo run --example remember -- b 127.0.0.1:7947 /tmp/b 127.0.0.1:7946
//! ```
//!
//! Stop either and start it again without the address of the other.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tidings_core::{Config, Event, Persist, Restored, View};
use tidings_tokio::{Events, Notice, Options, PersistRequest, spawn_with_events};
use tokio::sync::mpsc;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let usage = "usage: remember NAME ADDRESS DIRECTORY [JOIN...]";
    let mut arguments = std::env::args().skip(1);
    let (name, addr) = (arguments.next().ok_or(usage)?, arguments.next().ok_or(usage)?);
    let directory = PathBuf::from(arguments.next().ok_or(usage)?);
    fs::create_dir_all(&directory)?;

    let mut config = Config::lan(name.clone(), addr.parse()?);
    config.snapshot = true;
    config.registry.enabled = true;
    config.registry.durable = true;
    let mut options = Options::default();
    options.restored = Restored::read(&read(&directory.join("snapshot"))?, false, config.members.max);
    options.restored.registrations = read(&directory.join("registrations"))?.into();
    let known = options.restored.alive.iter().filter(|(member, _)| *member != name);
    let known: Vec<String> = known.map(|(member, addr)| format!("{member}/{addr}")).collect();
    let (writer, requests) = mpsc::channel(1024);
    options.persist = Some(writer);
    // Disks may take their time, and the node must not wait for them.
    std::thread::spawn(move || write_all(&directory, requests));

    let (node, events) = spawn_with_events(config, options)?;
    let others: Vec<String> = arguments.collect();
    if !others.is_empty() {
        node.join(others, false).await?;
    } else if !known.is_empty()
        && let Err(nobody) = node.rejoin(known).await
    {
        // Perhaps all were stopped. A member that starts later finds us; an agent would try again.
        println!("alone for now: {nobody}");
    }
    println!(
        "{} members; registered here: {:?}",
        node.view().len(),
        registered(&node.registry(), &node.view(), &name)
    );
    let service = Service { name: "greeter".into(), port: 80, ..Service::default() };
    let id = "greeter-1".into();
    node.register(RegistryCommand::Register { id, service, checks: vec![], replace_checks: false }).await?;
    tokio::select! {
        stopped = tokio::signal::ctrl_c() => stopped?,
        () = name_lost(events) => println!("another member has this name, and the others side with it"),
    }
    Ok(())
}

/// Waits until the others have decided that the name is another member's. The node then has to stop.
async fn name_lost(mut events: Events) {
    while let Some(notice) = events.next().await {
        if matches!(&notice, Notice::Event(event) if matches!(**event, Event::NameLost { .. })) {
            return;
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

fn read(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

/// Writes what the node wants written, until it stops.
fn write_all(directory: &Path, mut requests: mpsc::Receiver<PersistRequest>) {
    let mut snapshot = Kept { path: directory.join("snapshot"), torn: false };
    let mut registrations = Kept { path: directory.join("registrations"), torn: false };
    while let Some(PersistRequest { persist, reply, .. }) = requests.blocking_recv() {
        let written = match persist {
            Persist::Append { lines, .. } => snapshot.append(&lines),
            Persist::Replace { lines } => snapshot.replace(&lines),
            Persist::Registry { bytes, replace: false, .. } => registrations.append(&bytes),
            Persist::Registry { bytes, .. } => registrations.replace(&bytes),
            _ => Err(io::Error::other("this program keeps no keys")),
        };
        if let Err(error) = &written {
            eprintln!("cannot write to {}: {error}", directory.display());
        }
        if let Some(reply) = reply {
            reply.done(written.map_err(|error| error.to_string()));
        }
    }
}

/// A file that the node has written to.
struct Kept {
    path: PathBuf,
    /// A part of something may stand at its end: what followed could not be read.
    torn: bool,
}

impl Kept {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.torn {
            return Err(io::Error::other("an earlier write failed"));
        }
        let mut file = OpenOptions::new().append(true).create(true).open(&self.path)?;
        let good = file.metadata()?.len();
        file.write_all(bytes).and_then(|()| file.sync_data()).inspect_err(|_| {
            // A disk that is full now may have room later.
            self.torn = file.set_len(good).is_err();
        })
    }

    /// A reader finds the old content or the new one, whenever the power fails.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        let new = self.path.with_extension("new");
        let mut file = File::create(&new)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(new, &self.path)?;
        self.path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())?;
        self.torn = false;
        Ok(())
    }
}
