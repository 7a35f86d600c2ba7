//! How to run a node in your program, either with an existing driver or with your own event loop.
//!
//! A *driver* connects a node to sockets and timers. Use an existing driver if there is one for your runtime. Write
//! your own loop if your program needs to control how it waits for I/O and timers.
//!
//! | Your program | What to use | What you get |
//! | --- | --- | --- |
//! | Runs on tokio | The `tidings-tokio` crate | A handle from `spawn`, or a handle and events from `spawn_with_events` |
//! | Runs on async-std, smol or another executor | The `tidings-async-std` crate | The same handle, and optionally a plain future to run |
//! | Uses threads or its own `poll` loop | The [`own_loop`] example | A short, single-threaded loop that needs no executor |
//! | Runs on a fixed tick, without an operating system | The [`fixed_tick`] example | `no_std` with `alloc`, no timers, and fixed-size queues |
//! | Is a simulator, or a test with its own clock | The [`own_simulator`] example | A node that runs in your simulated time |
//! | Needs a simulator to test code that depends on membership | The `tidings-sim` crate | Fault injection, invariants, shrinking and replay |
//! | Is not written in Rust | The `tidings` agent | RPC, HTTP and DNS interfaces on the same host |
//!
//! Every driver repeats the same three steps: pass an input to the node, handle all of the node's outputs, and call the
//! node again no later than its deadline.
//!
//! Each module below explains one of this crate's examples and ends with its full source. To run an example, use
//! `cargo run -p tidings-core --example NAME`. The examples are compiled along with the crate's tests.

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
