//! `acl`, `login` and `logout`.

pub mod auth_method;
pub mod binding_rule;
mod grants;
pub mod login;
mod objects;
pub mod policy;
mod print;
pub mod role;
pub mod token;
