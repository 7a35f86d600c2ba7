//! Tests that the driver must pass on every async runtime.

pub mod actors;
pub mod data_dir;
#[path = "../../../../adapters/tokio/docs/hits.rs"]
pub mod hits;
pub mod promises;
pub mod scripted;

use std::future::Future;
use std::net::SocketAddr;

use crate::conformance::{Delivery, Peer};
use tidings_conformance::{Check, Failure};
use tidings_core::registry::RegistryView;
use tidings_core::{Command, CommandError, Config, Output, Reply, View};
use tidings_tokio::{Error, Events, Handle, Notice, Options, SpawnError};

/// A runtime to test on.
pub trait Host {
    /// Starts a node on it.
    fn try_start(config: Config, options: Options) -> Result<(Handle, Events), SpawnError>;
    fn start(config: Config, options: Options) -> (Handle, Events) {
        Self::try_start(config, options).unwrap()
    }
    /// Runs a future to completion, within the tests' timeout.
    fn wait<T>(future: impl Future<Output = T>) -> T;
}

/// A node behind a [`Handle`], as the conformance tests see it.
pub struct Hosted<H> {
    handle: Handle,
    events: Events,
    host: std::marker::PhantomData<H>,
}

impl<H: Host> Peer for Hosted<H> {
    fn start(config: Config, events_max: usize) -> Self {
        let mut options = Options::default();
        options.events_max = events_max;
        let (handle, events) = H::start(config, options);
        Hosted { handle, events, host: std::marker::PhantomData }
    }

    fn addr(&self) -> SocketAddr {
        self.handle.local_addr()
    }

    fn command(&self, command: Command) -> Result<Reply, CommandError> {
        H::wait(self.handle.command(command)).map_err(|error| match error {
            Error::Command(error) => error,
            other => panic!("{other}"),
        })
    }

    fn view(&self) -> View {
        View::clone(&self.handle.view())
    }

    fn registry(&self) -> RegistryView {
        RegistryView::clone(&self.handle.registry())
    }

    fn next(&mut self) -> Delivery {
        match H::wait(self.events.next()).expect("the node stopped") {
            Notice::Event(event) => Delivery::Event(event),
            Notice::Missed(missed) => Delivery::Missed(missed),
            other => panic!("unexpected {other:?}"),
        }
    }

    fn stop(self) {
        H::wait(self.handle.shutdown()).unwrap();
    }
}

/// Runs the checks of `tidings-conformance`.
pub fn published_checks<H: Host>() -> Result<(), Failure> {
    tidings_conformance::run(Check::all(), |app| {
        let mut options = Options::default();
        options.data_dir = Some(app.data_dir().into());
        let (handle, events) = H::try_start(app.config(), options)?;
        let mut node = Hosted::<H> { handle, events, host: std::marker::PhantomData };
        while app.is_running() {
            while let Some((token, command)) = app.poll_command() {
                app.handle_output(Output::Reply { token, result: node.command(command) });
            }
            match H::wait(futures_lite::future::poll_once(node.events.next())) {
                Some(Some(Notice::Event(event))) => app.handle_output(Output::Event((*event).clone())),
                _ => std::thread::sleep(std::time::Duration::from_millis(5)),
            }
        }
        node.stop();
        Ok(())
    })
}
