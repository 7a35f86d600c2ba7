//! The driver conformance tests on tokio.

use std::sync::LazyLock;

use tidings_core::{Actor, Config};
use tidings_test_support::driver::actors::ActorHost;
use tidings_test_support::driver::{Host, Hosted, published_checks};
use tidings_test_support::wait::TIMEOUT;
use tidings_test_support::{actor_conformance, conformance, data_dir_tests, promises};
use tidings_tokio::{ActorHandle, Events, Handle, Options, SpawnError, spawn_with_events};
use tokio::runtime::Runtime;

static TOKIO: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

struct Tested;

impl Host for Tested {
    fn try_start(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
        let _inside = TOKIO.enter();
        spawn_with_events(config, options)
    }

    fn wait<T>(future: impl Future<Output = T>) -> T {
        TOKIO.block_on(async { tokio::time::timeout(TIMEOUT, future).await.expect("it never happened") })
    }
}

impl ActorHost for Tested {
    fn spawn_actor<A: Actor>(
        config: Config,
        options: Options,
        actor: A,
    ) -> Result<ActorHandle<A>, SpawnError> {
        let _inside = TOKIO.enter();
        tidings_tokio::spawn_actor(config, options, actor)
    }
}

#[test]
fn the_published_checks_pass() {
    published_checks::<Tested>().unwrap();
}

conformance!(Hosted<Tested>);
actor_conformance!(Tested);
promises!(Tested);
data_dir_tests!(Tested);
