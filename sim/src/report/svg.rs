//! Charts as SVG, drawn with the page's own styles.

use std::fmt::Write as _;

use super::markup::Svg;
use crate::util::xml::escape;

/// Size of a chart and the margins around its plot area.
const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 250.0;
const LEFT: f64 = 54.0;
/// Right margin, which leaves room for half of the last axis label.
const RIGHT: f64 = 24.0;
const TOP: f64 = 12.0;
const BOTTOM: f64 = 42.0;

/// Maximum number of bars listed individually for screen readers.
const BARS_DESCRIBED: usize = 12;

/// Formats a number for display: `0.25`, `3.1`, `420`, `1.2 k`, `3.4 M`.
pub(super) fn number(value: f64) -> String {
    let (value, unit) = match value.abs() {
        size if size >= 999_500_000.0 => (value / 1e9, " G"),
        size if size >= 999_500.0 => (value / 1e6, " M"),
        size if size >= 9_999.5 => (value / 1e3, " k"),
        _ => (value, ""),
    };
    let digits = match value.abs() {
        size if size >= 99.95 || size.fract() < 1e-9 => 0,
        size if size >= 9.995 => 1,
        _ => 2,
    };
    let text = format!("{value:.digits$}");
    let text = if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
    format!("{text}{unit}")
}

/// Formats a duration in seconds for display: `0.4 ms`, `350 ms`, `2.5 s`, `2:30`.
pub(super) fn seconds(value: f64) -> String {
    if value > 0.0 && value < 0.000_95 {
        format!("{} ms", number((value * 10_000.0).round() / 10.0))
    } else if value > 0.0 && value < 0.9995 {
        format!("{} ms", number((value * 1000.0).round()))
    } else if value < 120.0 {
        format!("{} s", number((value * 100.0).round() / 100.0))
    } else {
        clock(value)
    }
}

/// Formats seconds as `m:ss` or `h:mm:ss`: `2:05`, `1:02:05`.
pub(super) fn clock(value: f64) -> String {
    let all = value.round() as u64;
    let (hours, minutes, seconds) = (all / 3600, all / 60 % 60, all % 60);
    if hours > 0 { format!("{hours}:{minutes:02}:{seconds:02}") } else { format!("{minutes}:{seconds:02}") }
}

/// An axis: from zero to `max`, or, if it is logarithmic, from `least`.
#[derive(Clone, Debug)]
pub(super) struct Axis {
    pub(super) label: String,
    /// The start of a logarithmic axis, or `None` for a linear axis.
    pub(super) least: Option<f64>,
    pub(super) max: f64,
    pub(super) ticks: Vec<(f64, String)>,
}

impl Axis {
    /// A linear axis with round tick values that ends on a tick.
    pub(super) fn numbers(label: &str, max: f64) -> Axis {
        let step = nice_step(max.max(1e-9) / 4.0);
        let count = (max / step - 1e-9).ceil().max(1.0) as u32;
        let ticks = (0..=count).map(|i| f64::from(i) * step).map(|value| (value, number(value))).collect();
        Axis { label: label.into(), least: None, max: f64::from(count) * step, ticks }
    }

    /// An axis from 0% to 100%.
    pub(super) fn share(label: &str) -> Axis {
        let ticks = (0..=4).map(|i| (f64::from(i) / 4.0, format!("{} %", 25 * i))).collect();
        Axis { label: label.into(), least: None, max: 1.0, ticks }
    }

    /// An axis of virtual time, in seconds.
    pub(super) fn time(label: &str, max: f64) -> Axis {
        const STEPS: [f64; 16] = [
            0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0, 7200.0,
        ];
        let step = STEPS.into_iter().find(|step| max / step <= 8.0).unwrap_or_else(|| nice_step(max / 8.0));
        let count = (max / step + 1e-9).floor() as u32;
        let name = |value: f64| if max > 120.0 { clock(value) } else { format!("{} s", number(value)) };
        let ticks = (0..=count).map(|i| f64::from(i) * step).map(|value| (value, name(value))).collect();
        Axis { label: label.into(), least: None, max: max.max(step), ticks }
    }

    /// A logarithmic axis in seconds that starts and ends on a power of ten.
    pub(super) fn decades(label: &str, least: f64, max: f64) -> Axis {
        let from = libm::floor(libm::log10(least) + 1e-9) as i32;
        let to = (libm::ceil(libm::log10(max) - 1e-9) as i32).max(from + 1);
        let ticks = (from..=to).map(|power| libm::pow(10.0, power.into())).map(|v| (v, seconds(v)));
        let (least, max) = (libm::pow(10.0, from.into()), libm::pow(10.0, to.into()));
        Axis { label: label.into(), least: Some(least), max, ticks: ticks.collect() }
    }

    /// The position of a value along the axis, from 0 to 1.
    fn position(&self, value: f64) -> f64 {
        let part = match self.least {
            Some(least) => libm::log(value.max(least) / least) / libm::log(self.max / least),
            None => value / self.max,
        };
        part.clamp(0.0, 1.0)
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn nice_step(least: f64) -> f64 {
    let power = libm::pow(10.0, libm::floor(libm::log10(least)));
    [1.0, 2.0, 5.0, 10.0].into_iter().map(|k| k * power).find(|s| *s >= least * 0.999).unwrap_or(10.0 * power)
}

/// A named data series in a chart, with its style.
#[derive(Clone, Debug)]
pub(super) struct Series {
    pub(super) name: String,
    /// A class of the style sheet, such as `s1` or `reference`.
    pub(super) class: &'static str,
    pub(super) shape: Shape,
}

impl Series {
    /// Whether the series has anything to draw.
    fn shows(&self) -> bool {
        match &self.shape {
            Shape::Line(points) => !points.is_empty(),
            Shape::Bars(bars) => !bars.is_empty(),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum Shape {
    Line(Vec<(f64, f64)>),
    Bars(Vec<Bar>),
}

/// A bar: left, right, bottom, top, and tooltip text.
pub(super) type Bar = (f64, f64, f64, f64, String);

#[derive(Clone, Debug)]
pub(super) struct Chart {
    /// Unique in the page.
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    /// A sentence or two below the title.
    pub(super) about: String,
    pub(super) x: Axis,
    pub(super) y: Axis,
    pub(super) series: Vec<Series>,
    /// The intervals in which faults were active.
    pub(super) shades: Vec<(f64, f64)>,
    /// HTML below the legend.
    pub(super) below: String,
}

impl Chart {
    fn x(&self, value: f64) -> f64 {
        LEFT + self.x.position(value) * (WIDTH - LEFT - RIGHT)
    }

    fn y(&self, value: f64) -> f64 {
        HEIGHT - BOTTOM - self.y.position(value) * (HEIGHT - TOP - BOTTOM)
    }

    /// The chart with its title and legend.
    pub(super) fn figure(&self) -> String {
        // Writing to a string cannot fail.
        let mut html = String::new();
        let _ = writeln!(
            html,
            "<figure class=\"card\"><figcaption><h2>{}</h2><p>{}</p></figcaption>",
            escape(self.title),
            self.about,
        );
        // Empty axes would be less useful than the text.
        if self.series.iter().any(Series::shows) {
            self.picture(&mut html);
        }
        html.push_str(&self.below);
        html.push_str("</figure>\n");
        html
    }

    fn picture(&self, html: &mut String) {
        let _ = writeln!(
            html,
            "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-labelledby=\"{id}-t {id}-d\">\
             <title id=\"{id}-t\">{}</title><desc id=\"{id}-d\">{}</desc>",
            escape(self.title),
            escape(&self.description()),
            id = self.id,
        );
        let mut svg = Svg::default();
        self.frame(&mut svg);
        self.series.iter().for_each(|series| self.draw(series, &mut svg));
        html.push_str(&svg.0);
        html.push_str("</svg>\n");
        self.legend(html);
    }

    /// The text for screen readers.
    fn description(&self) -> String {
        let describe = |series: &Series| match &series.shape {
            Shape::Line(points) => {
                let most = points.iter().map(|point| point.1).fold(0.0, f64::max);
                let last = points.last().map_or(0.0, |point| point.1);
                format!("{}: peak {}, final value {}", series.name, number(most), number(last))
            }
            Shape::Bars(bars) => {
                let texts: Vec<_> = bars.iter().take(BARS_DESCRIBED).map(|bar| bar.4.as_str()).collect();
                format!(
                    "{}: {}",
                    series.name,
                    if texts.is_empty() { "none".into() } else { texts.join(", ") }
                )
            }
        };
        let described: Vec<_> = self.series.iter().map(describe).collect();
        format!("{} against {}. {}.", self.y.label, self.x.label, described.join("; "))
    }

    fn frame(&self, svg: &mut Svg) {
        let bottom = HEIGHT - BOTTOM;
        for (from, to) in &self.shades {
            let (left, right) = (self.x(*from), self.x(*to));
            svg.rect("shade", [left, TOP, (right - left).max(1.0), bottom - TOP], "");
        }
        for (value, text) in &self.y.ticks {
            let y = self.y(*value);
            svg.path("grid", format_args!("M{LEFT} {y:.1}H{}", WIDTH - RIGHT), "");
            svg.text("tick end", (LEFT - 7.0, y + 4.0), text);
        }
        for (value, text) in &self.x.ticks {
            let x = self.x(*value);
            svg.path("grid tickmark", format_args!("M{x:.1} {bottom}v4"), "");
            svg.text("tick mid", (x, bottom + 17.0), text);
        }
        svg.text("label mid", (f64::midpoint(LEFT, WIDTH - RIGHT), HEIGHT - 6.0), &self.x.label);
    }

    fn draw(&self, series: &Series, svg: &mut Svg) {
        let class = series.class;
        match &series.shape {
            Shape::Line(points) => {
                let mut line = String::new();
                for (number, (x, y)) in points.iter().enumerate() {
                    let command = if number == 0 { 'M' } else { 'L' };
                    let _ = write!(line, "{command}{:.1} {:.1}", self.x(*x), self.y(*y));
                }
                svg.path(&format!("line {class}"), line, "");
            }
            Shape::Bars(bars) => {
                for (left, right, low, high, text) in bars {
                    let (x, y) = (self.x(*left), self.y(*high));
                    let (width, height) = ((self.x(*right) - x - 1.0).max(1.0), (self.y(*low) - y).max(0.0));
                    svg.rect(&format!("bar {class}"), [x, y, width, height], text);
                }
            }
        }
    }

    fn legend(&self, html: &mut String) {
        html.push_str("<ul class=\"legend\">");
        for series in &self.series {
            let shape = if matches!(series.shape, Shape::Line(_)) { "line" } else { "box" };
            let _ =
                write!(html, "<li><i class=\"{shape} {}\"></i>{}</li>", series.class, escape(&series.name));
        }
        if !self.shades.is_empty() {
            html.push_str("<li><i class=\"box shade\"></i>active faults</li>");
        }
        html.push_str("</ul>\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_short_and_right() {
        for (value, text) in [
            (0.0, "0"),
            (0.25, "0.25"),
            (2.345_67, "2.35"),
            (42.0, "42"),
            (42.55, "42.5"),
            (999.96, "1000"),
            (12_345.0, "12.3 k"),
            (3_400_000.0, "3.4 M"),
        ] {
            assert_eq!(number(value), text, "{value}");
        }
        assert_eq!(
            [0.0004, 0.35, 2.5, 90.0, 150.0, 3_725.0].map(seconds),
            ["0.4 ms", "350 ms", "2.5 s", "90 s", "2:30", "1:02:05"]
        );
    }

    #[test]
    fn axes_hold_their_greatest_value_and_have_few_ticks() {
        for max in [0.003, 0.7, 1.0, 3.9, 17.0, 99.0, 100.0, 12_345.0] {
            let axis = Axis::numbers("", max);
            assert!(axis.max >= max && axis.max <= 2.6 * max, "{max}: {}", axis.max);
            assert!((2..=6).contains(&axis.ticks.len()), "{max}: {:?}", axis.ticks);
            assert!(Axis::time("", max).ticks.len() <= 9, "{max}");
        }
    }
}
