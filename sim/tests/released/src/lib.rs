//! Programs against the API of commit da6d756: the examples of the crates, and the code in their
//! documentation, as they were then. They have to compile and run with every later version.
//!
//! Frozen: nothing here is changed to make it compile. What moved since has left an alias where it stood, and
//! the code of a later version gets a module of its own.
#![cfg(test)]
#![allow(deprecated, reason = "what was released stays, under its old name, too")]
#![allow(unused, clippy::all, reason = "it is as its users wrote it")]

mod agent;
mod docs;
mod names;
mod programs;
mod unchanged;
mod v04f554d;
mod v1d352a54;
mod v442c6c57;
mod v915e74c;
mod v94df75ba;
mod ve1c94e04;
