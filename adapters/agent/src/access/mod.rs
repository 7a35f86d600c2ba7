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
//! | `gate` | the tokens in force; counters, the log, and the limit on unknown secrets |
//! | `caller` | the questions that handlers put about one request |
//! | `digest` | the hash by which agents compare their ACLs |

mod caller;
mod digest;
mod gate;
mod lint;
mod rights;
pub(crate) mod rules;
mod secret;
mod tokens;

pub(crate) use self::caller::{Caller, Denied, Need};
pub(crate) use self::digest::{RuleGroup, announce_rules, announced_mode, announces_rules, hosts_by_rules};
pub(crate) use self::gate::{Gate, Mode};
pub(crate) use self::lint::deny_mistake;
pub(crate) use self::rights::Rights;
pub(crate) use self::rules::{Level, Resource, Rule};
pub(crate) use self::secret::{Credentials, Hash, Identity, Proof, ProofCache, SECRET_MAX, sha256};
pub(crate) use self::tokens::{
    ANONYMOUS, GLOBAL_MANAGEMENT, HTTP_TOKEN, LIFETIME_MAX, Token, TokenSpec, Tokens, WITHOUT_SECRET,
    check_name, identity_rules,
};
