//! The `dns` tests that need other programs, root or long timers.

mod dig;
mod resolvers;
mod silent;
