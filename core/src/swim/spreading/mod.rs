//! FOLDER

pub(crate) mod broadcast;
pub(crate) mod gossip;
pub(crate) mod retransmit_limit;
pub(crate) mod rings;
