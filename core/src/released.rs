//! Aliases that keep released paths working after their code has moved. Each module here is re-exported by the public
//! module of the same name. Code in this crate imports the real paths.

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::collections::trie;
    pub use crate::interface::view;
    #[doc(hidden)]
    #[allow(deprecated)]
    pub use crate::interface::{command::HeardReport, holdings::Holding};
    #[doc(hidden)]
    pub use crate::standalone::{diagnosis, discovery, federation, store};
}

pub(crate) mod registry {
    #[doc(hidden)]
    pub use crate::log;
}

pub(crate) mod serf {
    pub use crate::serf::coordinates::{coordinate, vivaldi};
    #[doc(hidden)]
    pub use crate::serf::events::dedup;
    pub use crate::serf::events::{coalesce, delivered as told};
    pub use crate::serf::members::intent;
    pub use crate::serf::queries::{filter, keys};
    pub use crate::serf::restart::{restore, snapshot};

    #[doc(hidden)]
    #[deprecated(note = "use `tidings_core::{LamportClock, LamportTime}`")]
    pub mod clock {
        pub use crate::interface::lamport::{LamportClock, LamportTime};
    }
    #[doc(hidden)]
    #[deprecated(note = "use `tidings_core::swim::tags`")]
    pub mod tags {
        pub use crate::members::tags::{Iter, Tags};
    }
}

pub(crate) mod swim {
    pub use crate::members::{member, tags};
}
