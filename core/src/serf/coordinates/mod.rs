//! FOLDER

pub mod coordinate;
pub(crate) mod peers;
pub mod vivaldi;
