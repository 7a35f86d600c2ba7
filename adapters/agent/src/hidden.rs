//! Modules that early releases have documented. They keep working, but are hidden from the documentation.
#![allow(deprecated)]

pub mod blued {
    pub use tidings_agent_api::blued::{App, Blued, Rest, Setup};
}

pub mod catalog {
    pub use tidings_agent_catalog::{Allowed, Directory, LiveCatalog, Watch};
}

pub mod checks {}

pub mod consul {
    pub use tidings_agent_api::consul::{ReloadRequest, Server, Setup};
}

pub mod dns {
    pub use tidings_agent_dns::{Counts, Limits, NamesTooLong, Server, Setup, Sockets, Truncation};
}

pub mod duration {
    pub use tidings_agent_runtime::util::duration::{DurationError, format, parse, parse_nanos};
}

pub mod errors {
    pub use tidings_agent_runtime::util::errors::{FileError, ListenError};
}

pub mod filter {
    pub use tidings_agent_catalog::filter::{
        EXPRESSION_BYTES_MAX, Filter, FilterError, NESTING_MAX, PATTERNS_MAX, Position, Problem, SyntaxError,
    };

    pub mod schema {
        pub use tidings_agent_catalog::filter::schema::{Field, Fields, Kind, field};
    }

    pub mod selectors {
        pub use tidings_agent_catalog::filter::selectors::{
            CATALOG_SERVICE, CHECK, HEALTH_SERVICE, NODE, SERVICE,
        };
    }
}

pub mod handlers {
    pub use tidings_agent_member::handlers::{EventFilter, EventScript, Handlers, InvalidFilter, Job};
}

pub mod quote {
    pub use tidings_agent_runtime::util::quote::{EscapedText, Quoted, Tame};
}

pub mod rpc {
    pub use tidings_agent_api::rpc::{Hub, Server, Setup};
}

pub mod store {
    pub use tidings_agent_store::{EtcdConfig, EtcdSettings, Handle, LogError, ReplicaConfig, StoreHandle};
}

pub mod tls {
    pub use tidings_agent_web::tls::{CertificateError, Certificates, PemError};
}

pub mod web {
    pub use tidings_agent_web::{Limits, Rules};
}
