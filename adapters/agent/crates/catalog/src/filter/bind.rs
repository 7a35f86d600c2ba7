//! Binds parsed matches to the fields of a schema.

use regex::bytes::Regex;
use tidings_core::serf::filter;

use super::project::Projection;
use super::schema::{Fields, Kind};
use super::syntax::{Expr, Match, Operator, Selector};
use super::{PATTERNS_MAX, Problem, coerce};

/// A type-checked match.
#[derive(Clone, Debug)]
pub(super) struct Test {
    /// The path to the field.
    pub(super) path: Vec<Step>,
    pub(super) check: Check,
    /// Whether the check must not hold.
    pub(super) negated: bool,
}

/// A step on the path to a field.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// A field; a missing one counts as empty.
    Field(&'static str),
    /// A map entry, if present.
    Key(String),
    /// To any object of a list.
    Any,
}

/// The test applied to a field.
#[derive(Clone, Debug)]
pub(super) enum Check {
    Text(String),
    Number(i64),
    Bool(bool),
    /// A substring.
    Part(String),
    /// An element of a list of strings.
    Element(String),
    /// A key of a map.
    Key(String),
    Pattern(Regex),
    Empty,
}

/// Binds every match to its field, and adds that field to `projection`.
pub(super) fn bind(
    expr: Expr<Match>,
    fields: Fields,
    projection: &mut Projection,
) -> Result<Expr<Test>, Problem> {
    let mut patterns = 0;
    expr.try_map(&mut |written: Match| {
        let (path, kind) = resolve(&written.selector, fields)?;
        projection
            .add(path.iter().map_while(|step| if let Step::Field(name) = step { Some(*name) } else { None }));
        let negated = written.operator.is_negated();
        let check = check(kind, written)?;
        patterns += usize::from(matches!(check, Check::Pattern(_)));
        if patterns > PATTERNS_MAX {
            Err(Problem::TooManyPatterns)
        } else {
            Ok(Test { path, check, negated })
        }
    })
}

/// Finds the path to a field, and its kind.
fn resolve(selector: &Selector, fields: Fields) -> Result<(Vec<Step>, Kind), Problem> {
    let mut path = Vec::with_capacity(selector.0.len());
    let mut kind = Kind::Object(fields);
    for (i, part) in selector.0.iter().enumerate() {
        kind = match kind {
            Kind::Map(values) => {
                path.push(Step::Key(part.clone()));
                *values
            }
            Kind::Object(fields) | Kind::Objects(fields) => {
                let field = fields
                    .iter()
                    .find(|field| field.name == part)
                    .ok_or_else(|| Problem::Selector(selector.up_to(i + 1)))?;
                if matches!(kind, Kind::Objects(_)) {
                    path.push(Step::Any);
                }
                path.push(Step::Field(field.name));
                field.kind
            }
            Kind::Text | Kind::Number | Kind::Bool | Kind::Texts => {
                return Err(Problem::Selector(selector.up_to(i + 1)));
            }
        };
    }
    Ok((path, kind))
}

/// What an operator means for a field of this kind.
fn check(kind: Kind, written: Match) -> Result<Check, Problem> {
    use Operator::{Equal, In, IsEmpty, IsNotEmpty, Matches, NotEqual, NotIn, NotMatches};
    let Match { selector, operator, value } = written;
    let invalid = |reason| Problem::Value { value: value.clone(), selector: selector.text(), reason };
    Ok(match (kind, operator) {
        (Kind::Text, Equal | NotEqual) => Check::Text(value),
        (Kind::Text, In | NotIn) => Check::Part(value),
        (Kind::Text, Matches | NotMatches) => Check::Pattern(pattern(value)?),
        (Kind::Number, Equal | NotEqual) => Check::Number(coerce::number(&value).map_err(invalid)?),
        (Kind::Bool, Equal | NotEqual) => Check::Bool(coerce::boolean(&value).map_err(invalid)?),
        (Kind::Texts, In | NotIn) => Check::Element(value),
        (Kind::Map(_), In | NotIn) => Check::Key(value),
        (Kind::Texts | Kind::Map(_) | Kind::Objects(_), IsEmpty | IsNotEmpty) => Check::Empty,
        _ => return Err(Problem::Operator { operator: operator.name(), selector: selector.text() }),
    })
}

fn pattern(pattern: String) -> Result<Regex, Problem> {
    filter::compile(&pattern).map_err(|error| Problem::Pattern { reason: in_go(&error, &pattern), pattern })
}

/// A regular expression's error, in Go's wording where there is a simple equivalent.
fn in_go(error: &str, pattern: &str) -> String {
    // The library prints the pattern first; the reason is in the last line.
    let last = error.lines().last().unwrap_or_default();
    match last.strip_prefix("error: ").unwrap_or(last) {
        "unclosed group" => format!("missing closing ): `{pattern}`"),
        "unopened group" => format!("unexpected ): `{pattern}`"),
        reason => format!("{reason}: `{pattern}`"),
    }
}
