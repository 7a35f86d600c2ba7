//! The client library, one file a topic.

mod agents;
mod balance;
mod client_talks;
mod disconnects;
mod discovery;
mod faults;
mod fuzz;
mod grpc;
mod input;
mod pacing;
mod protocol_laws;
mod recorded_talks;
mod support;
