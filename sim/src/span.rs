//! Parses and formats durations such as `200ms`, `1.5s`, `2m`, `1h`.

use std::fmt;
use std::time::Duration;

use serde::de::{Error, Visitor};
use serde::{Deserializer, Serializer};
use tidings_agent_timings::duration::parse_nanos;

/// The units, longest first, in nanoseconds.
const UNITS: [(&str, u64); 6] = [
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Parses a number with a unit (`h`, `m`, `s`, `ms`, `us` or `ns`), such as `1.5s`, or a sum such as `1m30s`.
///
/// # Errors
/// If the text is not a duration. The message describes the accepted format.
pub fn parse(text: &str) -> Result<Duration, String> {
    let wrong = || {
        format!(
            "`{text}` is not a duration; expected a number with a unit (h, m, s, ms, us or ns), such as `1.5s`"
        )
    };
    let digits = text.find(|c: char| c.is_ascii_alphabetic()).ok_or_else(wrong)?;
    let (number, unit) = text.split_at(digits);
    let Some((_, nanos)) = UNITS.iter().find(|(known, _)| *known == unit.trim()) else {
        let sum = parse_nanos(text).ok().and_then(|nanos| u64::try_from(nanos).ok());
        return sum.map(Duration::from_nanos).ok_or_else(wrong);
    };
    decimal(number.trim(), *nanos).map(Duration::from_nanos).ok_or_else(wrong)
}

/// Multiplies a decimal number by a unit exactly; a float would round long times.
fn decimal(number: &str, size: u64) -> Option<u64> {
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{part}").parse().ok()?;
    let scale = 10_u128.checked_pow(part.len() as u32)?;
    u64::try_from(digits.checked_mul(size.into())? / scale).ok()
}

/// Formats a duration so that it round-trips through [`parse`]: `2h`, `90s`, `51.3165s`, `1.5ms`.
#[must_use]
pub fn format(duration: Duration) -> String {
    let nanos = duration.as_nanos() as u64;
    let second = 1_000_000_000;
    // Minutes and hours are used only for whole numbers, never with a decimal point.
    let fits = |(_, size): &&(&str, u64)| nanos.is_multiple_of(*size) || *size <= second.min(nanos);
    match UNITS.iter().find(fits) {
        Some((unit, size)) if nanos > 0 => {
            let digits = size.ilog10() as usize;
            let part = format!("{:0digits$}", nanos % size);
            let part = part.trim_end_matches('0');
            let point = if part.is_empty() { "" } else { "." };
            format!("{}{point}{part}{unit}", nanos / size)
        }
        _ => "0s".into(),
    }
}

struct Text;

impl Visitor<'_> for Text {
    type Value = Duration;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a duration such as \"200ms\", \"1.5s\" or \"2m\"")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Duration, E> {
        parse(text).map_err(E::custom)
    }
}

pub(crate) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&format(*duration))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    deserializer.deserialize_str(Text)
}

/// Serde helpers for optional durations.
pub(crate) mod option {
    use std::time::Duration;

    use serde::{Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(d: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        match d {
            Some(duration) => super::serialize(duration, serializer),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Duration>, D::Error> {
        super::deserialize(deserializer).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;

    #[test]
    fn durations_are_read_in_every_unit() {
        for (text, nanos) in [
            ("0s", 0),
            ("200ms", 200_000_000),
            ("1.5s", 1_500_000_000),
            ("2m", 120_000_000_000),
            ("1h", 3_600_000_000_000),
            ("3us", 3_000),
            ("7ns", 7),
            ("1m30s", 90_000_000_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_nanos(nanos)), "{text}");
        }
        for text in ["", "5", "s", "-1s", "-1m30s", "1m30", "1 fortnight", "1e400s", "nans"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_are_written_as_people_do() {
        for (nanos, text) in [
            (0, "0s"),
            (7_200_000_000_000, "2h"),
            (90_000_000_000, "90s"),
            (1_500_000_000, "1.5s"),
            (51_316_532_669, "51.316532669s"),
            (60_050_000_000, "60.05s"),
            (200_000_000, "200ms"),
            (1_050_000, "1.05ms"),
            (7, "7ns"),
        ] {
            assert_eq!(format(Duration::from_nanos(nanos)), text);
        }
    }

    #[quickcheck]
    fn what_is_written_is_read_again(nanos: u64, shorter: u8) -> bool {
        let duration = Duration::from_nanos(nanos >> (shorter % 64));
        parse(&format(duration)) == Ok(duration)
    }
}
