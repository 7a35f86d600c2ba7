//! The driver conformance tests on async-std.

#[path = "../../tokio/tests/actors/mod.rs"]
mod actors;
#[path = "../../tokio/tests/hosted/mod.rs"]
mod hosted;

use hosted::{Host, Hosted};
use tidings_async_std::{Events, Handle, Options, spawn_actor, spawn_with_events};
use tidings_core::Config;
use tidings_test_support::conformance;
use tidings_test_support::wait::TIMEOUT;

struct Tested;

impl Host for Tested {
    fn start(config: Config, options: Options) -> (Handle, Events) {
        spawn_with_events(config, options).unwrap()
    }

    fn wait<T>(future: impl Future<Output = T>) -> T {
        let patient = async_std::future::timeout(TIMEOUT, future);
        async_std::task::block_on(patient).expect("it never happened")
    }
}

conformance!(Hosted<Tested>);
