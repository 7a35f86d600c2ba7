//! The driver conformance tests on tokio.

mod actors;
mod hosted;

use std::sync::LazyLock;

use hosted::{Host, Hosted};
use tidings_core::{Actor, Config};
use tidings_test_support::conformance;
use tidings_test_support::wait::TIMEOUT;
use tidings_tokio::{ActorHandle, Events, Handle, Options, SpawnError, spawn_with_events};
use tokio::runtime::Runtime;

static TOKIO: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

struct Tested;

fn spawn_actor<A: Actor>(config: Config, options: Options, actor: A) -> Result<ActorHandle<A>, SpawnError> {
    let _inside = TOKIO.enter();
    tidings_tokio::spawn_actor(config, options, actor)
}

impl Host for Tested {
    fn start(config: Config, options: Options) -> (Handle, Events) {
        let _inside = TOKIO.enter();
        spawn_with_events(config, options).unwrap()
    }

    fn wait<T>(future: impl Future<Output = T>) -> T {
        TOKIO.block_on(async { tokio::time::timeout(TIMEOUT, future).await.expect("it never happened") })
    }
}

conformance!(Hosted<Tested>);
