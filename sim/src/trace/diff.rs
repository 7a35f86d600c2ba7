//! Finds the first difference between two traces.

use std::cell::RefCell;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::rc::Rc;

use super::{Filter, Line, trace};
use crate::digest::Digest;
use crate::script::Scenario;

/// Where a trace comes from.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    Run(Box<Scenario>, u64),
    /// A file of JSON lines, written earlier.
    File(PathBuf),
}

impl Source {
    /// Calls back with each line that passes the filter, until the callback breaks.
    fn each(
        &self,
        filter: &Filter,
        mut each: impl FnMut(Line) -> ControlFlow<()> + 'static,
    ) -> Result<(), String> {
        let path = match self {
            Source::Run(script, seed) => {
                trace(script, *seed, filter, each);
                return Ok(());
            }
            Source::File(path) => path,
        };
        let wrong = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let file = BufReader::new(File::open(path).map_err(|error| wrong(&error))?);
        for (number, text) in file.lines().enumerate() {
            let text = text.map_err(|error| wrong(&error))?;
            let line: Line = serde_json::from_str(&text)
                .map_err(|error| wrong(&format!("line {} is not a valid trace line: {error}", number + 1)))?;
            if filter.passes(&line) && each(line).is_break() {
                break;
            }
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Divergence {
    /// Number of identical lines before the divergence.
    pub(crate) same: usize,
    pub(crate) before: Vec<Line>,
    /// The left trace's lines, starting at the divergence.
    pub(crate) left: Vec<Line>,
    /// The right trace's lines, starting at the divergence.
    pub(crate) right: Vec<Line>,
}

fn hash(line: &Line) -> u64 {
    let mut digest = Digest::default();
    digest.word(line.at_ns);
    for part in [&line.member, &line.what, &line.text].into_iter().chain(&line.about).chain(&line.messages) {
        digest.bytes(part.as_bytes());
        digest.word(part.len() as u64);
    }
    digest.get()
}

/// Compares two traces. Returns the number of matching lines and the divergence, if any. Only one hash per line of the
/// left trace is stored, so both traces are produced again to show the lines around a divergence.
pub(crate) fn diff(
    left: &Source,
    right: &Source,
    filter: &Filter,
    context: usize,
) -> Result<(usize, Option<Divergence>), String> {
    let hashes = Rc::new(RefCell::new(Vec::new()));
    let sink = hashes.clone();
    left.each(filter, move |line| {
        sink.borrow_mut().push(hash(&line));
        ControlFlow::Continue(())
    })?;
    let hashes = hashes.take();
    let count = hashes.len();
    let found = Rc::new(RefCell::new((0, None)));
    let sink = found.clone();
    right.each(filter, move |line| {
        let (seen, parted) = &mut *sink.borrow_mut();
        if hashes.get(*seen) != Some(&hash(&line)) {
            *parted = Some(*seen);
            return ControlFlow::Break(());
        }
        *seen += 1;
        ControlFlow::Continue(())
    })?;
    let (seen, parted) = found.take();
    // The traces also diverge if the right one ends early.
    let Some(same) = parted.or((seen < count).then_some(seen)) else { return Ok((count, None)) };
    let (before, left) = around(left, filter, same, context)?;
    let (_, right) = around(right, filter, same, context)?;
    Ok((same, Some(Divergence { same, before, left, right })))
}

/// The lines around the point where a trace diverges.
fn around(
    source: &Source,
    filter: &Filter,
    index: usize,
    context: usize,
) -> Result<(Vec<Line>, Vec<Line>), String> {
    let found = Rc::new(RefCell::new((Vec::new(), Vec::new())));
    let (sink, mut seen) = (found.clone(), 0);
    source.each(filter, move |line| {
        let (before, after) = &mut *sink.borrow_mut();
        if seen >= index {
            after.push(line);
        } else if index - seen <= context {
            before.push(line);
        }
        seen += 1;
        if after.len() > context { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(found.take())
}
