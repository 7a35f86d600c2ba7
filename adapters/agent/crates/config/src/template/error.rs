//! Why an address template cannot be used.

use thiserror::Error;

/// Why a template gives no address. No message quotes the whole template, which could be a misplaced secret.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum TemplateError {
    #[error(
        "unsupported address template; use {{{{ GetInterfaceIP \"NAME\" }}}}, {{{{ GetPrivateIP }}}}, \
         {{{{ GetPublicIP }}}} or a pipeline such as {{{{ GetAllInterfaces | include \"name\" \"eth0\" | attr \
         \"address\" }}}}, optionally followed by :PORT, or use an IP address"
    )]
    Unsupported,
    /// Holds the rule that a step of the pipeline breaks.
    #[error("unsupported address template; {0}")]
    Step(&'static str),
    #[error(
        "the address template selects {0} addresses, but this setting takes one; use a function such as \
         GetPrivateIP, or end the pipeline with attr \"address\""
    )]
    Several(usize),
    #[error("a pattern in an address template must be an interface name or a short regular expression")]
    Pattern,
    #[error("the port after the address template must be a number from 0 to 65535")]
    Port,
    #[error("cannot list the network interfaces for the address template: {0}")]
    Interfaces(String),
    #[error("{function} found no address; {advice}")]
    NoAddress { function: String, advice: String },
}
