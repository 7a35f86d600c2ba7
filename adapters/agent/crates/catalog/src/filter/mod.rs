//! The filter language of the HTTP API's `filter=` (`adapters/agent/docs/http.md#filters`).
//!
//! ```
//! use serde_json::json;
//! use tidings_agent_catalog::filter::{Filter, selectors};
//!
//! let filter = Filter::new("Checks.Status != passing and web in Service.Tags", selectors::HEALTH_SERVICE)?;
//! assert!(filter.matches(&json!({
//!     "Service": { "Tags": ["web"] },
//!     "Checks": [{ "Status": "passing" }, { "Status": "warning" }],
//! })));
//!
//! let error = Filter::new("Service.Nope == 1", selectors::HEALTH_SERVICE).unwrap_err();
//! assert_eq!(
//!     error.to_string(),
//!     "Failed to create boolean expression evaluator: Selector \"Service.Nope\" is not valid"
//! );
//! # Ok::<(), tidings_agent_catalog::filter::FilterError>(())
//! ```
//!
//! An expression is parsed into a tree of matches (`parse`), each match is bound to a field of the schema (`bind`), and
//! the bound tree is evaluated on one object after another (`evaluate`). All errors are reported before evaluation.
//!
//! # Bounds
//! Expressions come from clients: their length, their nesting and the number of their regular
//! expressions are limited, and each of these is compiled within the bounds of
//! [`tidings_core::serf::filter::compile`].

use serde::Serialize;
use serde_json::Value;
use thiserror::Error;
use tidings_agent_runtime::util::quote::Quoted;

use self::bind::Test;
use self::project::Projection;
use self::syntax::Expr;

mod bind;
mod coerce;
mod evaluate;
mod parse;
mod project;
mod scan;
pub mod schema;
pub mod selectors;
mod syntax;

pub use self::scan::{Position, SyntaxError};

/// Maximum bytes of an expression.
pub const EXPRESSION_BYTES_MAX: usize = 8 << 10;
/// Maximum nesting of parentheses and `not`s.
pub const NESTING_MAX: usize = 64;
/// Maximum regular expressions in one expression.
pub const PATTERNS_MAX: usize = 16;

/// A compiled filter.
#[derive(Clone, Debug)]
pub struct Filter {
    /// `None` lets everything through.
    expr: Option<Expr<Test>>,
    projection: Projection,
}

impl Filter {
    /// Makes a filter for objects with these fields. The empty expression matches all of them.
    ///
    /// # Errors
    /// The expression is malformed, or does not fit these fields.
    pub fn new(expression: &str, fields: schema::Fields) -> Result<Self, FilterError> {
        if expression.is_empty() {
            return Ok(Filter { expr: None, projection: Projection::default() });
        }
        if expression.len() > EXPRESSION_BYTES_MAX {
            return Err(FilterError(Problem::TooLong(expression.len())));
        }
        let expr = parse::parse(expression).map_err(|error| FilterError(Problem::Syntax(error)))?;
        let mut projection = Projection::default();
        let expr = bind::bind(expr, fields, &mut projection).map_err(FilterError)?;
        Ok(Filter { expr: Some(expr), projection })
    }

    /// As [`matches`](Self::matches), for an entry that is not a JSON value yet.
    #[doc(hidden)]
    pub fn passes(&self, entry: &impl Serialize) -> bool {
        self.is_empty() || self.matches(&self.projection.of(entry).expect("all keys of entries are strings"))
    }

    /// Whether everything passes.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.expr.is_none()
    }

    /// Whether an object passes. Fields that are missing, or not of the schema's type, count as empty.
    #[must_use]
    pub fn matches(&self, object: &Value) -> bool {
        self.expr.as_ref().is_none_or(|expr| evaluate::holds(expr, object))
    }
}

/// Why an expression cannot be compiled.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("Failed to create boolean expression evaluator: {0}")]
pub struct FilterError(pub Problem);

/// What is wrong with an expression; in Consul's wording where there is one.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Problem {
    /// The expression is too long: it has this many bytes.
    #[error("the expression is {0} bytes long; the limit is {EXPRESSION_BYTES_MAX}")]
    TooLong(usize),
    /// It has too many regular expressions.
    #[error("the expression has more than {PATTERNS_MAX} regular expressions")]
    TooManyPatterns,
    /// The expression cannot be parsed.
    #[error(transparent)]
    Syntax(SyntaxError),
    /// An unknown field: the selector up to the first unknown part.
    #[error("Selector {} is not valid", Quoted(.0))]
    Selector(String),
    /// The operator does not apply to the field's type.
    #[error("Invalid match operator \"{operator}\" for selector {}", Quoted(.selector))]
    Operator {
        /// The operator's name.
        operator: &'static str,
        /// The field.
        selector: String,
    },
    /// A value cannot be converted to the field's type.
    #[error("Failed to coerce value {} for selector {}: {reason}", Quoted(.value), Quoted(.selector))]
    Value {
        /// The value.
        value: String,
        /// The field.
        selector: String,
        /// The parser's error message.
        reason: String,
    },
    /// A regular expression is invalid.
    #[error("Failed to compile regular expression {}: error parsing regexp: {reason}", Quoted(.pattern))]
    Pattern {
        /// The regular expression.
        pattern: String,
        /// The parser's error message.
        reason: String,
    },
}
