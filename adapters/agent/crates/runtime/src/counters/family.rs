//! Metrics with labels, and the two formats that HTTP serves them in.

use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use super::histogram::{BOUNDS, Histogram};
use super::table::{self, Kind};

/// Maximum number of nodes or services that a metric names. Every agent reports them, so a large outage would otherwise
/// create a number of time series that grows with the square of the cluster's size.
pub const NAMES_MAX: usize = 20;

/// Names and values. Values may be any text.
pub type Labels = Vec<(&'static str, String)>;

/// The value of one time series.
pub enum Reading {
    Gauge(u64),
    /// For most counters the number of increments equals their sum.
    Counter {
        count: u64,
        sum: u64,
    },
    Histogram(Histogram),
}

/// A metric with all its time series, which have the same type.
pub struct Family {
    pub name: &'static str,
    pub series: Vec<(Labels, Reading)>,
}

impl Reading {
    pub const fn counter(count: u64) -> Reading {
        Reading::Counter { count, sum: count }
    }

    const fn kind(&self) -> Kind {
        match self {
            Reading::Gauge(_) => Kind::Gauge,
            Reading::Counter { .. } => Kind::Counter,
            Reading::Histogram(_) => Kind::Histogram,
        }
    }
}

impl Family {
    /// A metric without labels.
    pub fn single(name: &'static str, reading: Reading) -> Family {
        Family { name, series: vec![(Vec::new(), reading)] }
    }

    pub fn gauge((name, value): (&'static str, u64)) -> Family {
        Family::single(name, Reading::Gauge(value))
    }
}

/// Prometheus' text format.
pub fn to_prometheus(families: &[Family]) -> String {
    let mut text = String::new();
    for Family { name, series } in families {
        let Some(kind) = series.first().map(|(_, reading)| reading.kind()) else { continue };
        table::debug_assert_described(kind, [*name]);
        let help = table::help(name, kind).unwrap_or_default();
        let name = table::prometheus_name(name);
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} {}", kind.name()).expect("strings take all");
        for (labels, reading) in series {
            let mut line = |suffix: &str, bound: Option<&str>, value: &dyn std::fmt::Display| {
                let labels = labels.iter().map(|(name, value)| (*name, value.as_str()));
                let labels = label_set(labels.chain(bound.map(|bound| ("le", bound))));
                writeln!(text, "{name}{suffix}{labels} {value}").expect("strings take all");
            };
            match reading {
                Reading::Gauge(value) | Reading::Counter { sum: value, .. } => line("", None, value),
                Reading::Histogram(Histogram { buckets, count, sum }) => {
                    for (bound, bucket) in BOUNDS.iter().zip(buckets) {
                        line("_bucket", Some(&bound.to_string()), bucket);
                    }
                    line("_bucket", Some("+Inf"), count);
                    line("_sum", None, &sum.as_secs_f64());
                    line("_count", None, count);
                }
            }
        }
    }
    text
}

/// `{name="value",...}`, or nothing if there are no labels.
fn label_set<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let escape = |value: &str| value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let pairs: Vec<String> = labels.map(|(name, value)| format!("{name}=\"{}\"", escape(value))).collect();
    if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) }
}

/// Consul's JSON format. Each group of metrics comes with the prefix of its names.
pub fn to_json(groups: &[(&str, &[Family])], timestamp: &str) -> Value {
    let (mut gauges, mut counters, mut samples) = (Vec::new(), Vec::new(), Vec::new());
    let families = groups.iter().flat_map(|(prefix, families)| families.iter().map(move |it| (prefix, it)));
    for (prefix, Family { name, series }) in families {
        let name = format!("{prefix}.{name}");
        for (labels, reading) in series {
            let labels: Map<_, _> =
                labels.iter().map(|(name, value)| ((*name).into(), json!(value))).collect();
            match reading {
                Reading::Gauge(value) => {
                    gauges.push(json!({ "Name": name, "Value": value, "Labels": labels }))
                }
                Reading::Counter { count, sum } => {
                    counters.push(json!({ "Name": name, "Count": count, "Sum": sum, "Labels": labels }));
                }
                Reading::Histogram(Histogram { count, sum, .. }) => {
                    let sum = sum.as_secs_f64();
                    let mean = sum / (*count).max(1) as f64;
                    samples.push(
                        json!({ "Name": name, "Count": count, "Sum": sum, "Mean": mean, "Labels": labels }),
                    );
                }
            }
        }
    }
    json!({ "Timestamp": timestamp, "Gauges": gauges, "Points": [], "Counters": counters, "Samples": samples })
}
