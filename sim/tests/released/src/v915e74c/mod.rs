//! Programs against the API of commit 915e74c.

mod docs;
mod elections;
mod names;
mod programs;
mod rings;
mod store;
