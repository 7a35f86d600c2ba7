//! Formats faults in one line, with the names that scripts use.

use std::fmt;

use serde_json::Value;

use super::FaultKind;

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ok(Value::Object(fault_kind)) = serde_json::to_value(self) else { return write!(f, "{self:?}") };
        for (name, settings) in fault_kind {
            write!(f, "{name}")?;
            for (key, value) in settings.as_object().into_iter().flatten() {
                write!(f, " {}", setting(key, value))?;
            }
        }
        Ok(())
    }
}

fn setting(key: &str, value: &Value) -> String {
    match (key, value) {
        ("members", value) => plain(value),
        ("links", links) => {
            // Defaults are omitted.
            let end = |key| links.get(key).map_or_else(|| "all".into(), plain);
            let arrow = if links["both"] == Value::Bool(false) { "→" } else { "↔" };
            format!("{} {arrow} {}", end("from"), end("to"))
        }
        (key, value) => format!("{key} {}", plain(value)),
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => hosts(list.iter().filter_map(Value::as_u64)),
        Value::Object(map) => {
            map.iter().map(|(key, value)| format!("{key} {}", plain(value))).collect::<Vec<_>>().join(" ")
        }
        Value::Number(number) if number.is_u64() => number.to_string(),
        other => other.to_string(),
    }
}

/// Maximum number of member ranges listed. Further members are only counted.
const RUNS_MAX: usize = 20;

/// Members by number; three or more in a row become a range.
fn hosts(numbers: impl Iterator<Item = u64>) -> String {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for number in numbers {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == number => *last = number,
            _ => runs.push((number, number)),
        }
    }
    let rest = runs.split_off(runs.len().min(RUNS_MAX));
    let rest: u64 = rest.into_iter().map(|(first, last)| last - first + 1).sum();
    let names = runs.into_iter().map(|(first, last)| match last - first {
        0 => format!("n{first}"),
        1 => format!("n{first}, n{last}"),
        _ => format!("n{first} to n{last}"),
    });
    let more = (rest > 0).then(|| format!("{rest} more"));
    names.chain(more).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::{LinkPick, Pick, RestartMode, Shape};
    use super::*;

    #[test]
    fn faults_are_shown_with_script_names() {
        let one_way = LinkPick { from: Pick::These(vec![3]), to: Pick::All, both: false };
        for (fault_kind, text) in [
            (FaultKind::Loss { rate: 0.25, links: LinkPick::default() }, "loss rate 0.25"),
            (FaultKind::Loss { rate: 1.0, links: one_way }, "loss n3 → all rate 1.0"),
            (FaultKind::Freeze { members: Pick::These(vec![1, 4]) }, "freeze n1, n4"),
            (
                FaultKind::Freeze { members: Pick::These((0..50).map(|host| 2 * host).collect()) },
                "freeze n0, n2, n4, n6, n8, n10, n12, n14, n16, n18, n20, n22, n24, n26, n28, n30, n32, n34, n36, \
                 n38, 30 more",
            ),
            (
                FaultKind::Crash { members: Pick::Random(2), comes_back: RestartMode::Never, rolling: false },
                "crash random 2 return never",
            ),
            (
                FaultKind::Flap {
                    shape: Shape::Apart(Pick::These(vec![2, 3, 4, 5])),
                    every: Duration::from_secs(5),
                },
                "flap every 5s shape apart n2 to n5",
            ),
        ] {
            assert_eq!(fault_kind.to_string(), text);
        }
    }
}
