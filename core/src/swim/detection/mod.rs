//! FOLDER

pub(crate) mod awareness;
pub(crate) mod confirmation;
pub(crate) mod diagnostic_probe;
pub(crate) mod probe;
pub(crate) mod probe_state;
pub(crate) mod restart;
pub(crate) mod stall;
pub(crate) mod suspicion;
pub(crate) mod suspicion_table;
