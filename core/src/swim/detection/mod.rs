//! Failure detection of members (`core/docs/gossip.md#probing`). Health checks of services are in `registry`.
//!
//! | source | contents |
//! |---|---|
//! | `probe.rs`, `probe_state.rs` | a probe: ping, indirect ping, TCP fallback, ack and nack |
//! | `suspicion.rs`, `suspicion_table.rs` | the time-out of one suspicion; all suspicions and their timers |
//! | `confirmation.rs` | probing a suspect at once |
//! | `firewall.rs` | members whose port looks closed while they run |
//! | `awareness.rs` | local health |
//! | `tcp_only.rs` | how a node without UDP learns of failures |
//! | `ping_back.rs` | asking a peer to test this node's address |
//! | `grace.rs` | how long stalls may postpone a suspicion |
//! | `restart.rs` | announced restarts |
//! | `diagnostic_probe.rs` | extra pings for a diagnosis |

pub(super) mod awareness;
pub(super) mod confirmation;
pub(crate) mod diagnostic_probe;
pub(super) mod firewall;
mod grace;
pub(crate) mod ping_back;
pub(super) mod probe;
pub(crate) mod probe_state;
pub(super) mod restart;
pub(super) mod suspicion;
pub(super) mod suspicion_table;
pub(super) mod tcp_only;
