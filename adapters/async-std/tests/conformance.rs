//! The driver conformance tests on async-std.

use tidings_async_std::{ActorHandle, Events, Handle, Options, SpawnError, spawn_actor, spawn_with_events};
use tidings_core::{Actor, Config};
use tidings_test_support::driver::actors::ActorHost;
use tidings_test_support::driver::{Host, Hosted, published_checks};
use tidings_test_support::wait::TIMEOUT;
use tidings_test_support::{actor_conformance, conformance, data_dir_tests, promises};

struct Tested;

impl Host for Tested {
    fn try_start(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
        spawn_with_events(config, options)
    }

    fn wait<T>(future: impl Future<Output = T>) -> T {
        let patient = async_std::future::timeout(TIMEOUT, future);
        async_std::task::block_on(patient).expect("it never happened")
    }
}

impl ActorHost for Tested {
    fn spawn_actor<A: Actor>(
        config: Config,
        options: Options,
        actor: A,
    ) -> Result<ActorHandle<A>, SpawnError> {
        spawn_actor(config, options, actor)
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
