//! Generated programs call every public method of the libraries. Each seed must replay, and each call must keep its promise.
//!
//! `TIDINGS_SIM_SEEDS` selects other seeds. With `TIDINGS_TRACE=1`, a run prints everything that its tasks observe.

/// Calls a method, and records that the generated programs use it.
macro_rules! used {
    ($trace:expr, $receiver:ident . $method:ident ( $($argument:expr),* )) => {{
        $trace.on_call(std::any::type_name_of_val(&$receiver), stringify!($method));
        $receiver.$method($($argument),*)
    }};
}

/// Like `used!`, and adds the result to the trace.
macro_rules! seen {
    ($trace:expr, $receiver:ident . $method:ident ( $($argument:expr),* ) $(. $wait:tt)?) => {
        $trace.see(stringify!($method), used!($trace, $receiver.$method($($argument),*)) $(.$wait)?)
    };
}

mod calls;
mod client;
mod members;
mod trace;

use std::time::Duration;

use self::trace::{assert_replays, public_methods};

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

#[test]
fn every_call_of_a_member_replays_and_keeps_its_promise() {
    let types = ["Handle", "Events", "QueryStream", "PropertyWatch", "MemberAnswer", "MemberReply"];
    assert_replays(0..8, members::run, &public_methods("tokio/src", &types));
}

/// In this run, a member syncs with a peer that has records of its earlier run, but not the node record.
#[test]
fn a_restart_is_reported_after_a_sync_with_an_incomplete_peer() {
    members::run(335, &trace::Trace::default());
}

#[test]
fn every_call_of_the_client_replays_and_keeps_its_promise() {
    let types = [
        "Discovery",
        "ServiceHandle",
        "Watch",
        "Picker",
        "Report",
        "Election",
        "Leadership",
        "Leaders",
        "Memory",
    ];
    assert_replays(0..8, client::run, &public_methods("client/src/discovery", &types));
}
