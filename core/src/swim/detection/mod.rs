//! Failure detection of members (`core/docs/gossip.md#probing`). Health checks of services are in `registry`.
//!
//! | source | contents |
//! |---|---|
//! | `probe.rs`, `probe_state.rs` | a probe: ping, indirect ping, TCP fallback, ack and nack |
//! | `suspicion.rs`, `suspicion_table.rs` | the time-out of one suspicion; all suspicions and their timers |
//! | `confirmation.rs` | probing a suspect at once |
//! | `awareness.rs` | local health |
//! | `stall.rs` | what waits while the socket is blocked |
//! | `restart.rs` | announced restarts |
//! | `diagnostic_probe.rs` | extra pings for a diagnosis |

pub(crate) mod awareness;
pub(crate) mod confirmation;
pub(crate) mod diagnostic_probe;
pub(crate) mod probe;
pub(crate) mod probe_state;
pub(crate) mod restart;
pub(crate) mod stall;
pub(crate) mod suspicion;
pub(crate) mod suspicion_table;
