//! Test hooks in the core, for deliberate bugs and rare branches.
//!
//! Both exist only in builds with debug assertions and the feature `testing`. Everywhere else `bug!` and
//! `rare!` are `false`, and nothing of this is left in the program.

/// Whether a deliberate bug is on here: `bug!(cx, ForgetsToRefute)`.
#[cfg(all(feature = "testing", debug_assertions))]
macro_rules! bug {
    ($cx:expr, $name:ident) => {
        $cx.config.bugs.contains($crate::testing::bugs::Bug::$name)
    };
}

/// Whether a deliberate bug is on here: never.
#[cfg(not(all(feature = "testing", debug_assertions)))]
macro_rules! bug {
    ($cx:expr, $name:ident) => {{
        let _ = &$cx;
        false
    }};
}

/// Whether to take a rare branch this time: `rare!(cx, SyncRefused)`.
#[cfg(all(feature = "testing", debug_assertions))]
macro_rules! rare {
    ($cx:expr, $name:ident) => {
        $cx.rares.strike($crate::testing::rare::Rare::$name)
    };
}

/// Whether to take a rare branch this time: no.
#[cfg(not(all(feature = "testing", debug_assertions)))]
macro_rules! rare {
    ($cx:expr, $name:ident) => {{
        let _ = &$cx;
        false
    }};
}

/// An enum with a list of its variants, and a name and a text for each.
#[cfg(feature = "testing")]
macro_rules! named {
    (
        $(#[$about:meta])* $enum:ident,
        $(#[$about_text:meta])* $text:ident: $type:ty,
        $($(#[$doc:meta])* $name:ident = $value:expr,)*
    ) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum $enum {
            $($(#[$doc])* $name,)*
        }

        impl $enum {
            /// All of them.
            pub const ALL: &[$enum] = &[$($enum::$name,)*];

            /// As it is written in scripts.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $($enum::$name => stringify!($name),)*
                }
            }

            /// The one with this name.
            #[must_use]
            pub fn named(name: &str) -> Option<$enum> {
                Self::ALL.iter().copied().find(|one| one.name() == name)
            }

            $(#[$about_text])*
            #[must_use]
            pub const fn $text(self) -> $type {
                match self {
                    $($enum::$name => $value,)*
                }
            }
        }
    };
}
