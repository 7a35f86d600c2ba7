//! How to put a node into a program: which driver, or a loop of your own.
//!
//! | your program | take | why |
//! | --- | --- | --- |
//! | runs on tokio | crate `tidings-tokio` | `spawn` gives a handle, `spawn_with_events` the events as well |
//! | runs on async-std, smol or another executor | crate `tidings-async-std` | the same handle; a plain future if you like |
//! | has threads, or a loop around `poll` | [`own_loop`] | no executor, one thread, 150 lines that you own |
//! | has a tick and no operating system | [`fixed_tick`] | `no_std` with `alloc`; no timer, fixed queues |
//! | is a simulator, or a test of what is built on membership | [`own_simulator`] | the node is one of your actors, in your time |
//! | has no simulator yet | crate `tidings-sim` | faults, invariants, shrinking and replay are there |
//! | is not in Rust | the agent, `tidings` | RPC, HTTP and DNS on the same host |
//!
//! Use a driver if it fits your runtime; write a loop if your program must control the waiting. The rules are the same:
//! pass an input, drain all outputs, and return no later than the deadline.
//!
//! Each page below ends with the full source of an example of this crate. They are compiled with the tests, run
//! with them or by themselves, and start with `cargo run -p tidings-core --example NAME`.

/// A complete member of a cluster on one thread, with `mio`: the example `mio`.
///
/// The loop polls its sockets until [`Node::poll_timeout`](crate::Node::poll_timeout), passes on what it received, and
/// executes the outputs. Its duties:
///
/// - The datagram socket is bound to the address that is advertised, as answers go to where a datagram
///   came from.
/// - A full socket drops datagrams. The protocol tolerates that; a queue would only delay them.
/// - Streams are ordered and reliable: buffer what a socket does not accept at once, and flush it before `Close`. The
///   node limits their number and lifetime; the loop must drop a peer that does not read the rest.
/// - Names are looked up on the same thread; with slow name servers, give that to a thread of its own.
///
/// The drivers' conformance tests also run against this loop.
///
/// ```ignore
#[doc = include_str!("../examples/mio.rs")]
/// ```
pub mod own_loop {}

/// A loop with a fixed tick, as firmware has one: the example `tick`.
///
/// There is no timer: each tick checks whether the node's deadline has passed. The node is late by one
/// tick at most, so let a tick be short against the probe's time-out (500 ms in
/// [`Config::lan`](crate::Config::lan), 200 ms in [`Config::local`](crate::Config::local)).
///
/// - All queues have a fixed capacity, and report what they drop. A tick handles a bounded number of inputs, so a flood
///   delays nothing else.
/// - Two devices on one link need few streams; a connection without a free slot fails, and is retried later.
/// - The node itself needs an allocator. What it may hold is set in [`Config`](crate::Config): start with
///   `members.max`, `stream.message_max`, `events.buffer` and `queries.buffer`.
/// - The RNG seed must differ between devices and, with encryption, between starts.
///
/// ```ignore
#[doc = include_str!("../examples/tick.rs")]
/// ```
pub mod fixed_tick {}

/// A node inside a simulator of your own: the example `own_simulator`.
///
/// A node reads no clock and draws from its own seeded generator, so it is an actor like all others: its
/// deadline is an entry in your queue, its outputs are entries for others. With the same seeds the whole
/// run is the same.
///
/// - Order things that happen at the same time by a number of your own, never by an address or a hash.
/// - A wake-up that is no longer needed does no harm; nothing has to be taken out of the queue.
/// - Streams keep their order: give all pieces of one the same delay, or make each wait for the one before.
/// - To crash a node, drop it. Messages in flight to it are lost, and connections are refused.
/// - With [`Config::trace`](crate::Config) a node reports the cause of each decision.
/// - Thousands of nodes are smaller and faster when they share a [`ViewPool`](crate::ViewPool):
///   [`Node::share_settings`](crate::Node::share_settings) once, then
///   [`Node::handle_input_with`](crate::Node::handle_input_with) and
///   [`Node::poll_output_with`](crate::Node::poll_output_with).
///
/// ```ignore
#[doc = include_str!("../examples/own_simulator.rs")]
/// ```
pub mod own_simulator {}
