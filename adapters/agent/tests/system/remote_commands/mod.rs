//! The `remote_commands` tests that need other programs, root or long timers.

mod selection;
