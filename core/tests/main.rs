//! The core's integration tests, except for those that count allocations and so need their own allocator.

mod conformance;
mod fuzz;
mod law;
mod layers;
mod links;
mod merge;
mod own_loop;
mod readme;
mod recorded;
mod registry;
mod wire;
