//! The selections of members and the counts in expectations.

use std::fmt;

use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::faults::Pick;

/// A selection of members. A random one would not match the members that a fault has hit, so there is none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(crate) enum Hosts {
    /// The members that are running at the moment.
    #[default]
    Running,
    /// The union of these, each of which is all members, one member or one zone.
    Listed(Vec<Pick>),
}

impl TryFrom<Value> for Hosts {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let pick = |value: &Value| match value {
            Value::Integer(host) => Some(Pick::These(vec![usize::try_from(*host).ok()?])),
            other => Pick::parse(other.as_str()?).filter(|pick| matches!(pick, Pick::All | Pick::Zone(_))),
        };
        let picks = match &value {
            Value::String(text) if text == "running" => return Ok(Self::Running),
            Value::String(_) => pick(&value).map(|pick| vec![pick]),
            Value::Array(list) if !list.is_empty() => list.iter().map(pick).collect(),
            _ => None,
        };
        picks.map(Self::Listed).ok_or(
            "expected \"all\", \"running\", \"zone N\", or a list of member numbers and zones, such as [0, \"zone 1\"]; \
             an expectation cannot select members at random",
        )
    }
}

impl From<Hosts> for Value {
    fn from(hosts: Hosts) -> Value {
        let Hosts::Listed(picks) = hosts else { return "running".into() };
        let values = Vec::from_iter(picks.iter().map(|pick| match pick {
            Pick::These(host) => Value::Integer(host[0] as i64),
            Pick::Zone(zone) => format!("zone {zone}").into(),
            _ => "all".into(),
        }));
        match &values[..] {
            [only @ Value::String(_)] => only.clone(),
            _ => Value::Array(values),
        }
    }
}

impl fmt::Display for Hosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Listed(picks) = self else { return f.write_str("the running members") };
        f.write_str(&super::describe::list(picks.iter().map(|pick| match pick {
            Pick::These(host) => format!("n{}", host[0]),
            Pick::Zone(zone) => format!("zone {zone}"),
            _ => "the members".into(),
        })))
    }
}

/// A range of numbers, written as `3`, `{ min = 3 }` or `{ min = 1, max = 3 }`. The default is at least one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(crate) struct Count {
    min: usize,
    max: Option<usize>,
}

impl Default for Count {
    fn default() -> Self {
        Count { min: 1, max: None }
    }
}

impl Count {
    pub(super) fn is_below(self, other: Count) -> bool {
        self.max.is_some_and(|max| max < other.min)
    }

    pub(super) fn contains(self, number: usize) -> bool {
        self.min <= number && self.max.is_none_or(|max| number <= max)
    }
}

impl TryFrom<Value> for Count {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        const SYNTAX: &str = "expected a count such as 3, { min = 3 } or { min = 1, max = 3 }";
        let number = |value: &Value| value.as_integer().and_then(|it| usize::try_from(it).ok()).ok_or(SYNTAX);
        let (min, max) = match &value {
            Value::Table(range) if range.keys().all(|key| key == "min" || key == "max") => {
                (range.get("min").map_or(Ok(0), number)?, range.get("max").map(number).transpose()?)
            }
            exact => (number(exact)?, Some(number(exact)?)),
        };
        match max {
            Some(max) if max < min => Err("`min` must not exceed `max`"),
            None if min == 0 => Err("every count is in this range; raise `min`, or set `max`"),
            _ => Ok(Count { min, max }),
        }
    }
}

impl From<Count> for Value {
    fn from(Count { min, max }: Count) -> Value {
        if max == Some(min) {
            return Value::Integer(min as i64);
        }
        let limits = [("min", Some(min).filter(|min| *min > 0)), ("max", max)].into_iter();
        Table::from_iter(
            limits.filter_map(|(key, limit)| Some((key.to_owned(), Value::Integer(limit? as i64)))),
        )
        .into()
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.min, self.max) {
            (min, Some(max)) if min == max => write!(f, "{min}"),
            (0, Some(max)) => write!(f, "at most {max}"),
            (min, Some(max)) => write!(f, "{min} to {max}"),
            (min, None) => write!(f, "at least {min}"),
        }
    }
}
