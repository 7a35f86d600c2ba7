//! Access control: who may do what (`adapters/agent/docs/access.md`).
//!
//! A server takes a client's [`Credentials`] to the agent's [`Gate`], and gets a [`Caller`]. It checks the [`Need`] of
//! the route or command, and hands the caller to the handler, which authorizes the names that only it knows. At the end
//! [`Caller::record`] counts and logs the request.
//!
//! | file | purpose |
//! |---|---|
//! | `rules` | rules, read from JSON and written as text |
//! | `lint` | finds `deny` rules that probably miss their target |
//! | `rights` | the decisions of a set of rules; pure |
//! | `secret` | secrets, their proofs and hashes; what a client has shown |
//! | `tokens` | the policies and tokens of a configuration |
//! | `cache` | the tokens that were loaded from the store |
//! | `scope` | what a token counts for during an outage |
//! | `servers` | limits a client that has no ACLs, although its servers do |
//! | `gate` | the tokens in force; counters, the log, and the limit on unknown secrets |
//! | `caller` | the questions that handlers put about one request |
//! | `digest` | the hash by which agents compare their ACLs |
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod cache;
mod caller;
mod digest;
mod gate;
mod lint;
mod rights;
pub mod rules;
mod scope;
mod secret;
mod servers;
mod tokens;

pub use self::caller::{Caller, Denied, Need};
pub use self::digest::{
    RuleGroup, announce_rules, announced_mode, announces_api, announces_default_allow, announces_rules,
    any_member_enforces, hosts_by_rules,
};
pub use self::gate::{AgentTokens, Gate, Mode};
pub use self::lint::deny_mistake;
pub use self::rights::Rights;
pub use self::rules::{Level, Resource, Rule};
pub use self::scope::Scope;
pub use self::secret::{Credentials, Hash, Identity, Proof, ProofCache, SECRET_MAX, sha256};
pub use self::servers::ServerAcls;
pub use self::tokens::{
    ANONYMOUS, GLOBAL_MANAGEMENT, HTTP_TOKEN, LIFETIME_MAX, Options, POLICY_RULES_MAX, TOKEN_POLICIES_MAX,
    Token, TokenSpec, Tokens, WITHOUT_SECRET, check_name, identity_rules, management_rules,
};
