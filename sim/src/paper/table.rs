//! Published figures beside ours.

use std::fmt;

use serde_json::{Value, json};

use super::stats::Estimate;

/// The acceptable range for a figure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Band {
    /// Between these bounds, inclusive.
    Within(f64, f64),
    /// The outcome of a single published run, which must fall within our interval. Our figure is then a distribution,
    /// and its interval is the central 95% of our runs.
    Holds(f64),
    /// Shown for comparison only.
    Free,
}

impl Band {
    /// Within a fraction of the published figure: 0.03 means 3%.
    #[must_use]
    pub fn share(published: f64, share: f64) -> Self {
        Band::Within(published * (1.0 - share), published * (1.0 + share))
    }

    /// Within a factor of the published figure.
    #[must_use]
    pub fn factor(published: f64, factor: f64) -> Self {
        Band::Within(published / factor, published * factor)
    }

    /// Within an absolute distance of the published figure.
    #[must_use]
    pub fn plus_minus(published: f64, units: f64) -> Self {
        Band::Within(published - units, published + units)
    }
}

/// A known deviation from the published band, and its reason. The figure is reported as outside the band, and is
/// checked against this range instead so that a regression is still caught.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Stated {
    /// Lower end of the range in which our figure is expected.
    pub low: f64,
    /// Upper end of the range.
    pub high: f64,
    /// The reason, printed after the word "because".
    pub because: &'static str,
}

/// How a figure compares with its band.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Within the published band.
    Ok,
    /// Outside the published band, but within the stated range.
    Outside,
    /// Outside both the published band and any stated range, or not measurable.
    Missed,
    /// Not checked, because there is no band.
    Shown,
}

impl Verdict {
    /// The text printed in tables.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Verdict::Ok => "ok",
            Verdict::Outside => "outside, as stated",
            Verdict::Missed => "MISSED",
            Verdict::Shown => "",
        }
    }
}

/// One figure of an experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// What the figure measures.
    pub name: String,
    /// The published value, or `None` if only a band is known.
    pub published: Option<f64>,
    /// The value measured in the simulator.
    pub ours: Estimate,
    /// The range that our figure must fall in.
    pub band: Band,
    /// The known deviation, if our figure is expected to fall outside the band.
    pub stated: Option<Stated>,
}

impl Row {
    /// A published figure and ours.
    #[must_use]
    pub fn new(name: impl Into<String>, published: f64, ours: Estimate, band: Band) -> Self {
        Row { name: name.into(), published: Some(published), ours, band, stated: None }
    }

    /// A figure for which only a band is known.
    #[must_use]
    pub fn within(name: impl Into<String>, ours: Estimate, low: f64, high: f64) -> Self {
        Row { name: name.into(), published: None, ours, band: Band::Within(low, high), stated: None }
    }

    /// Records that our figure is known to fall in `low..=high` instead of the band, and why.
    #[must_use]
    pub fn stated(mut self, low: f64, high: f64, because: &'static str) -> Self {
        self.stated = Some(Stated { low, high, because });
        self
    }

    #[doc(hidden)]
    #[deprecated(note = "compare `band` with `Band::Free`")]
    #[must_use]
    pub const fn is_judged(&self) -> bool {
        matches!(self.band, Band::Within(..))
    }

    /// Checks our figure against the published band, and then against the stated range.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let inside = |low: f64, high: f64| (low..=high).contains(&self.ours.value);
        match (self.band, self.stated) {
            (Band::Free, _) => Verdict::Shown,
            (Band::Holds(published), _) if (self.ours.low..=self.ours.high).contains(&published) => {
                Verdict::Ok
            }
            (Band::Within(low, high), _) if inside(low, high) => Verdict::Ok,
            (_, Some(stated)) if inside(stated.low, stated.high) => Verdict::Outside,
            _ => Verdict::Missed,
        }
    }

    fn bounds(&self) -> Option<(f64, f64)> {
        match self.band {
            Band::Within(low, high) => Some((low, high)),
            Band::Holds(published) => Some((published, published)),
            Band::Free => None,
        }
    }

    fn record(&self) -> Value {
        json!({
            "name": self.name,
            "published": self.published,
            "ours": self.ours.value,
            "low": self.ours.low,
            "high": self.ours.high,
            "band": self.bounds().map(|(low, high)| [low, high]),
            "stated": self.stated.map(|stated| json!({
                "low": stated.low,
                "high": stated.high,
                "because": stated.because,
            })),
            "verdict": self.verdict().as_str(),
        })
    }
}

/// The outcome of an experiment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// What was run.
    pub title: String,
    /// The figures.
    pub rows: Vec<Row>,
    /// Footnotes, one line each.
    pub notes: Vec<String>,
}

impl Table {
    /// An empty table.
    #[must_use]
    pub fn new(title: impl Into<String>) -> Self {
        Table { title: title.into(), rows: Vec::new(), notes: Vec::new() }
    }

    /// The figures with this verdict.
    pub fn with(&self, verdict: Verdict) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(move |row| row.verdict() == verdict)
    }

    /// The table as JSON, with its title, rows and notes.
    #[must_use]
    pub fn record(&self) -> Value {
        let rows: Vec<Value> = self.rows.iter().map(Row::record).collect();
        json!({ "title": self.title, "rows": rows, "notes": self.notes })
    }

    /// Looks up a row by name.
    #[must_use]
    pub fn row(&self, name: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.name == name)
    }
}

/// Tables as CSV, a line for each figure; missing values are empty.
#[must_use]
pub fn csv(tables: &[Table]) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
    let number =
        |value: Option<f64>| value.filter(|v| v.is_finite()).map_or_else(String::new, |v| v.to_string());
    let mut text = String::from("table,figure,published,ours,low,high,band_low,band_high,verdict\n");
    for (table, row) in tables.iter().flat_map(|table| table.rows.iter().map(move |row| (table, row))) {
        let (low, high) = row.bounds().unzip();
        let ours = row.ours;
        let numbers = [row.published, Some(ours.value), Some(ours.low), Some(ours.high), low, high];
        let cells = [quoted(&table.title), quoted(&row.name)].into_iter().chain(numbers.map(number));
        let line: Vec<String> = cells.chain([quoted(row.verdict().as_str())]).collect();
        text.push_str(&line.join(","));
        text.push('\n');
    }
    text
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.rows.iter().map(|row| row.name.len()).max().unwrap_or(0);
        writeln!(f, "{}", self.title)?;
        writeln!(f, "  {:width$}  {:>9}  {:>9}  {:>19}  {:>19}", "", "published", "ours", "95 %", "band")?;
        for row in &self.rows {
            let published = row.published.map_or_else(|| "-".into(), short);
            let doubt = format!("{} .. {}", short(row.ours.low), short(row.ours.high));
            let band = row
                .bounds()
                .map_or_else(String::new, |(low, high)| format!("{} .. {}", short(low), short(high)));
            let verdict = row.verdict().as_str();
            let ours = short(row.ours.value);
            let line = format!(
                "  {:width$}  {published:>9}  {ours:>9}  {doubt:>19}  {band:>19}  {verdict}",
                row.name
            );
            writeln!(f, "{}", line.trim_end())?;
        }
        self.reasons(f)?;
        self.notes.iter().try_for_each(|note| writeln!(f, "  {note}"))
    }
}

impl Table {
    /// Prints why figures are outside their bands, listing each reason once.
    fn reasons(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outside = || self.with(Verdict::Outside).filter_map(|row| Some((row, row.stated?)));
        let mut described: Vec<&str> = Vec::new();
        for (_, Stated { because, .. }) in outside() {
            if described.contains(&because) {
                continue;
            }
            described.push(because);
            let same = outside().filter(|(_, stated)| stated.because == because);
            let rows: Vec<String> = same
                .map(|(row, stated)| {
                    format!("{} (accepted range: {} .. {})", row.name, short(stated.low), short(stated.high))
                })
                .collect();
            writeln!(
                f,
                "  known deviation from the paper: {}. The results differ because {because}",
                rows.join("; ")
            )?;
        }
        Ok(())
    }
}

/// Formats a number with a precision that suits its magnitude.
fn short(value: f64) -> String {
    match value.abs() {
        _ if !value.is_finite() => "-".into(),
        size if size >= 1000.0 => format!("{value:.0}"),
        size if size >= 0.1 || size == 0.0 => format!("{value:.2}"),
        _ => format!("{value:.1e}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_figure_gets_the_verdict_it_deserves() {
        let stated = Some((20.0, 30.0));
        let table = [
            (Band::share(10.0, 0.03), 10.2, None, Verdict::Ok),
            (Band::share(10.0, 0.03), 10.31, None, Verdict::Missed),
            (Band::factor(10.0, 2.0), 20.0, None, Verdict::Ok),
            (Band::factor(10.0, 2.0), 21.0, None, Verdict::Missed),
            (Band::factor(10.0, 2.0), 21.0, stated, Verdict::Outside),
            (Band::factor(10.0, 2.0), 4.9, stated, Verdict::Missed),
            (Band::factor(10.0, 2.0), 30.1, stated, Verdict::Missed),
            (Band::factor(10.0, 2.0), 15.0, stated, Verdict::Ok),
            (Band::plus_minus(10.0, 5.0), f64::NAN, None, Verdict::Missed),
            (Band::plus_minus(10.0, 5.0), f64::NAN, stated, Verdict::Missed),
            (Band::Free, 99.0, None, Verdict::Shown),
            (Band::Free, f64::NAN, None, Verdict::Shown),
        ];
        for (band, ours, stated, verdict) in table {
            let mut row = Row::new("x", 10.0, Estimate::exact(ours), band);
            if let Some((low, high)) = stated {
                row = row.stated(low, high, "of the test");
            }
            assert_eq!(row.verdict(), verdict, "{ours} in {band:?}, stated {stated:?}");
        }
    }

    #[test]
    fn a_single_published_run_must_lie_among_ours() {
        let spread = |low, high| Estimate { value: 4.0, low, high };
        let table = [(2.0, 6.0, Verdict::Ok), (2.0, 5.0, Verdict::Ok), (2.0, 4.5, Verdict::Outside)];
        for (low, high, verdict) in table {
            let row = Row::new("x", 5.0, spread(low, high), Band::Holds(5.0)).stated(3.5, 4.5, "of luck");
            assert_eq!(row.verdict(), verdict, "{low} .. {high}");
            let row = Row { stated: None, ..row };
            assert_eq!(row.verdict() == Verdict::Missed, verdict == Verdict::Outside);
        }
        // A mean equal to the published value is not enough: the interval must contain that value.
        let row = Row::new("x", 4.0, Estimate { value: 4.0, low: 5.0, high: 6.0 }, Band::Holds(4.0));
        assert_eq!(row.verdict(), Verdict::Missed);
    }

    #[test]
    fn outliers_are_shown_with_their_reason() {
        let mut table = Table::new("x");
        let row = Row::new("a", 10.0, Estimate::exact(25.0), Band::factor(10.0, 2.0));
        table.rows.push(row.clone().stated(20.0, 30.0, "the moon was full"));
        table.rows.push(Row { name: "b".into(), ..row.clone() }.stated(24.0, 26.0, "the moon was full"));
        table.rows.push(row);
        let text = table.to_string();
        let reason = "known deviation from the paper: a (accepted range: 20.00 .. 30.00); b (accepted range: \
            24.00 .. 26.00). The results differ because the moon was full\n";
        assert!(text.contains(reason), "{text}");
        assert_eq!(text.matches("the moon").count(), 1, "{text}");
        assert_eq!(text.matches("MISSED").count(), 1);
        assert_eq!(csv(&[table.clone()]).matches("outside, as stated").count(), 2);
        assert_eq!(table.record()["rows"][0]["stated"]["because"], "the moon was full");
    }
}
