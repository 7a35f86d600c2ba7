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

/// A complete cluster member on a single thread, using `mio` (the `mio` example).
///
/// The loop polls its sockets until the deadline from [`Node::poll_timeout`](crate::Node::poll_timeout), passes what
/// it received to the node, and acts on the node's outputs. Follow these rules in your own loop:
///
/// - Bind the UDP socket to the advertised address, because peers reply to a datagram's source address.
/// - Drop datagrams when the socket's buffer is full. The protocol tolerates loss, and a queue would only delay them.
/// - Keep streams ordered and reliable. Buffer any data that a socket does not accept immediately, and flush it before
///   you act on `Close`. The node limits the number and lifetime of streams, but your loop must disconnect a peer that
///   never reads the remaining data.
/// - Report a closed port as [`Refused`](crate::StreamEvent::Refused), so that crashes are detected sooner.
/// - Take a new seed from the operating system at every start, because encryption nonces are derived from it.
/// - Report a failed write in [`Input::Persisted`](crate::Input::Persisted), and keep running. The node retries, and a full disk
///   must not remove a member from its cluster.
/// - The example resolves hostnames and writes files on the loop's thread. If either is slow, use a separate thread.
///
/// Test your loop with the `tidings-conformance` crate, which names the mistakes that it finds. This example passes all of
/// its checks.
///
/// ```ignore
#[doc = include_str!("../examples/mio.rs")]
/// ```
pub mod own_loop {}

/// A loop with a fixed tick, as is common in firmware (the `tick` example).
///
/// The loop has no timer. Instead, each tick checks whether the node's deadline has passed, so the node runs at most
/// one tick late. Choose a tick that is much shorter than the probe timeout, which is 500 ms in
/// [`Config::lan`](crate::Config::lan) and 200 ms in [`Config::local`](crate::Config::local).
///
/// - Every queue has a fixed capacity and reports what it drops. Each tick handles a limited number of inputs, so a
///   flood of packets cannot delay other work.
/// - The example connects only two devices, so it has room for only a few streams (connections). If all are in use, a
///   new connection fails and is retried later.
/// - The node itself needs an allocator. To limit its memory use, start with these fields of [`Config`](crate::Config):
///   `members.max`, `stream.message_max`, `events.buffer` and `queries.buffer`.
/// - Each device needs a different RNG seed. If you use encryption, the seed must also change at every start.
///
/// ```ignore
#[doc = include_str!("../examples/tick.rs")]
/// ```
pub mod fixed_tick {}

/// A node inside your own simulator (the `own_simulator` example).
///
/// A node never reads a clock, and takes its random numbers from its own seeded generator. You can therefore treat it
/// like any other simulated process, and put its deadline and its outputs in your event queue. The same seeds always
/// produce the same run.
///
/// - Order simultaneous events by your own sequence number, never by an address or a hash.
/// - An unnecessary wake-up is harmless, so you do not need to remove outdated deadlines from the queue.
/// - Deliver a stream's data in order. Either give all of its chunks the same delay, or make each chunk wait for the
///   previous one.
/// - To crash a node, drop it. Then discard any messages in flight to it, and refuse connections to it.
/// - Set [`Config::trace`](crate::Config) to make a node report the cause of each decision.
/// - Thousands of nodes use less memory and run faster if they share a [`ViewPool`](crate::ViewPool). Call
///   [`Node::share_settings`](crate::Node::share_settings) once, and then use
///   [`Node::handle_input_with`](crate::Node::handle_input_with) and
///   [`Node::poll_output_with`](crate::Node::poll_output_with).
///
/// ```ignore
#[doc = include_str!("../examples/own_simulator.rs")]
/// ```
pub mod own_simulator {}
