//! Reads and writes the names that scripts use for the nodes' injected bugs and rare branches. Requires
//! the `testing` feature.

use serde::{Deserialize, Deserializer, Serializer, de};
use tidings_core::testing::bugs::Bug;
use tidings_core::testing::rare::Rare;

/// A named marker in the core: an injected bug or a rare branch.
pub(crate) trait Mark: Copy + 'static {
    const ALL: &'static [Self];
    fn name(self) -> &'static str;
}

impl Mark for Bug {
    const ALL: &'static [Bug] = Bug::ALL;

    fn name(self) -> &'static str {
        Bug::name(self)
    }
}

impl Mark for Rare {
    const ALL: &'static [Rare] = Rare::ALL;

    fn name(self) -> &'static str {
        Rare::name(self)
    }
}

pub(crate) fn serialize<M: Mark, S: Serializer>(marks: &[M], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(marks.iter().map(|mark| mark.name()))
}

/// Reads a list of names. The name `all` selects every mark.
pub(crate) fn deserialize<'de, M: Mark, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<M>, D::Error> {
    let names = Vec::<String>::deserialize(deserializer)?;
    if !names.is_empty() && !tidings_core::testing::HOOKS {
        return Err(de::Error::custom("allowed only in builds with debug assertions"));
    }
    let mut marks = Vec::new();
    for name in names {
        match M::ALL.iter().find(|mark| mark.name() == name) {
            Some(mark) => marks.push(*mark),
            None if name == "all" => marks.extend(M::ALL),
            None => {
                let allowed: Vec<_> = M::ALL.iter().map(|mark| mark.name()).collect();
                let what = format!("unknown name `{name}`; valid names: all, {}", allowed.join(", "));
                return Err(de::Error::custom(what));
            }
        }
    }
    Ok(marks)
}
