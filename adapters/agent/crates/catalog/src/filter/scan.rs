//! The scanner for expressions. It records the expected tokens for error messages.

use std::fmt;

use thiserror::Error;

/// A position in an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line, from 1.
    pub line: usize,
    /// The character in the line, from 1; a line's end counts as character 0 of the next line.
    pub column: usize,
    /// The byte, from 0.
    pub offset: usize,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{} ({})", self.line, self.column, self.offset)
    }
}

/// Why an expression cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SyntaxError {
    /// The parser expected another token.
    #[error("{at}: no match found, expected: {expected}")]
    Expected {
        /// The furthest position reached.
        at: Position,
        /// The expected tokens.
        expected: String,
    },
    /// A construct is malformed.
    #[error("{at}: rule \"{rule}\": {problem}")]
    Broken {
        /// Where that was found.
        at: Position,
        /// The grammar rule.
        rule: &'static str,
        /// What is wrong.
        problem: &'static str,
    },
}

/// A token that would have matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedToken {
    Text(&'static str),
    /// One character of a class, which is shown like this.
    Class(&'static str),
    End,
}

/// The blanks between words.
const BLANK: &str = r"[ \t\r\n]";

/// Scans from left to right, with backtracking.
#[derive(Debug)]
pub(super) struct Scanner<'a> {
    text: &'a str,
    at: usize,
    /// The furthest offset at which a token did not match.
    furthest: usize,
    /// The tokens expected there.
    candidates: Vec<ExpectedToken>,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Scanner { text, at: 0, furthest: 0, candidates: Vec::new() }
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    /// Backtracks to an earlier offset.
    pub(super) fn back_to(&mut self, at: usize) {
        self.at = at;
    }

    /// The input consumed since `start`.
    pub(super) fn since(&self, start: usize) -> &'a str {
        &self.text[start..self.at]
    }

    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    pub(super) fn text(&mut self, text: &'static str) -> bool {
        let fits = self.rest().starts_with(text);
        self.take(fits, text.len(), ExpectedToken::Text(text))
    }

    /// Reads an ASCII character of a class, which messages show like this.
    pub(super) fn class(&mut self, shown: &'static str, fits: impl Fn(u8) -> bool) -> bool {
        let fits = self.rest().bytes().next().is_some_and(|byte| byte.is_ascii() && fits(byte));
        self.take(fits, 1, ExpectedToken::Class(shown))
    }

    /// Reads as many characters of a class as there are, and returns whether there were any.
    pub(super) fn classes(&mut self, shown: &'static str, fits: impl Fn(u8) -> bool) -> bool {
        let start = self.at;
        while self.class(shown, &fits) {}
        self.at > start
    }

    /// Reads blanks, at least one.
    pub(super) fn blanks(&mut self) -> bool {
        self.classes(BLANK, |byte| b" \t\r\n".contains(&byte))
    }

    /// Matches the end of the input.
    pub(super) fn end(&mut self) -> bool {
        let fits = self.rest().is_empty();
        self.take(fits, 0, ExpectedToken::End)
    }

    /// Consumes input unchecked.
    pub(super) fn skip(&mut self, bytes: usize) {
        self.at += bytes;
    }

    fn take(&mut self, fits: bool, bytes: usize, token: ExpectedToken) -> bool {
        if fits {
            self.at += bytes;
        } else if self.at >= self.furthest {
            if self.at > self.furthest {
                self.candidates.clear();
                self.furthest = self.at;
            }
            if !self.candidates.contains(&token) {
                self.candidates.push(token);
            }
        }
        fits
    }

    /// An error for a malformed construct at the current position.
    pub(super) fn broken(&self, rule: &'static str, problem: &'static str) -> SyntaxError {
        self.broken_at(self.at, rule, problem)
    }

    /// An error for a malformed construct at `at`.
    pub(super) fn broken_at(&self, at: usize, rule: &'static str, problem: &'static str) -> SyntaxError {
        SyntaxError::Broken { at: self.position(at), rule, problem }
    }

    /// An error that lists the expected tokens.
    pub(super) fn unexpected(&self) -> SyntaxError {
        let mut expected: Vec<String> = self
            .candidates
            .iter()
            .filter_map(|token| match token {
                ExpectedToken::Text(text) => Some(format!("{text:?}")),
                ExpectedToken::Class(shown) => Some((*shown).to_owned()),
                ExpectedToken::End => None,
            })
            .collect();
        expected.sort_unstable();
        if self.candidates.contains(&ExpectedToken::End) {
            expected.push("EOF".to_owned());
        }
        let expected = match expected.split_last() {
            Some((last, [])) => last.clone(),
            Some((last, others)) => format!("{} or {last}", others.join(", ")),
            None => String::new(),
        };
        SyntaxError::Expected { at: self.position(self.furthest), expected }
    }

    fn position(&self, offset: usize) -> Position {
        let before = &self.text[..offset];
        let line = 1 + before.matches('\n').count();
        if self.text[offset..].starts_with('\n') {
            return Position { line: line + 1, column: 0, offset };
        }
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Position { line, column: 1 + before[line_start..].chars().count(), offset }
    }
}
