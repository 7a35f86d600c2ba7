//! Parses HCL, which is common for Consul, into JSON with the same keys.
//!
//! Consul reads HCL 1, which allows `service { name = "web" port = 80 }` on one line, and quoted keys. Plain values
//! mean the same in HCL 2, so one parser serves both. Expressions are not evaluated.

pub mod ordered;
#[cfg(test)]
mod tests;
mod verbatim;

use std::mem::discriminant;

use serde_json::{Map, Number, Value};
use tidings_agent_runtime::util::{go, text};

use crate::settings::row::is_secret;

/// Maximum nesting of objects and lists. Each label of a block counts as a level, because it becomes an object.
const DEPTH_MAX: usize = 64;

/// The JSON value of a text in HCL, or in JSON. Blocks are objects, and several of one name a list of them.
///
/// # Errors
/// A syntax error with its position, or an expression.
pub fn parse(text: &str) -> Result<Value, String> {
    parse_with(text, Dialect::Own).map(|(value, _)| value)
}

/// Like [`parse`], but as Consul reads HCL: `${` is ordinary text, which scripts use for shell variables, a leading zero
/// means octal, and `key = { ... }` can be repeated like a block.
pub fn parse_verbatim(text: &str) -> Result<Value, String> {
    parse_with(text, Dialect::Consul).map(|(value, _)| value)
}

/// Like [`parse_verbatim`], but any key may be repeated: lists are joined, and otherwise the last value wins.
pub(crate) fn parse_repeated(text: &str) -> Result<(Value, Surprises), String> {
    parse_with(text, Dialect::ConsulWithRepeats)
}

/// Valid text that may not mean what its author expects.
#[derive(Debug, Default)]
pub(crate) struct Surprises {
    /// The first key that is repeated.
    pub(crate) repeated: Option<String>,
    /// The first key whose number is changed by a leading zero.
    pub(crate) octal: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Own,
    Consul,
    ConsulWithRepeats,
}

fn parse_with(text: &str, dialect: Dialect) -> Result<(Value, Surprises), String> {
    // Line ends close comments, and become part of heredocs, which may be scripts.
    let text = text.replace("\r\n", "\n");
    let text = &*if dialect == Dialect::Own { text.replace('\r', "\n") } else { text };
    let mut parser = Parser { text, at: 0, depth: 0, dialect, surprises: Surprises::default() };
    // JSON that starts with a comment is invalid, but only its own parser can say why.
    parser.skip()?;
    if parser.peek() == Some('{') {
        return text::json(text)
            .map(|value| (value, Surprises::default()))
            .map_err(|error| text::explained(text, &error));
    }
    let map = parser.entries(None)?;
    Ok((map.into(), parser.surprises))
}

struct Parser<'a> {
    text: &'a str,
    /// Byte offset into the text.
    at: usize,
    depth: usize,
    dialect: Dialect,
    surprises: Surprises,
}

impl<'a> Parser<'a> {
    fn is_verbatim(&self) -> bool {
        self.dialect != Dialect::Own
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    /// Consumes `expected` if it comes next.
    fn take(&mut self, expected: &str) -> bool {
        let is_there = self.rest().starts_with(expected);
        self.at += if is_there { expected.len() } else { 0 };
        is_there
    }

    fn take_while(&mut self, is_one: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let taken = &rest[..rest.find(|c| !is_one(c)).unwrap_or(rest.len())];
        self.at += taken.len();
        taken
    }

    fn wrong<T>(&self, problem: impl AsRef<str>) -> Result<T, String> {
        let before = &self.text[..self.at];
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        let hint = text::pasted(self.rest()).map(|hint| format!(": {hint}")).unwrap_or_default();
        Err(format!("{} at line {line} column {column}{hint}", problem.as_ref()))
    }

    /// Skips white space and comments.
    fn skip(&mut self) -> Result<(), String> {
        loop {
            self.take_while(char::is_whitespace);
            if self.take("#") || self.take("//") {
                // An editor shows the rest as settings, and Consul reads it as part of the comment.
                if self.take_while(|c| c != '\n').trim_end().contains('\r') {
                    return self.wrong("a carriage return without a line feed does not end the comment");
                }
            } else if let Some(inside) = self.rest().strip_prefix("/*") {
                match inside.find("*/") {
                    Some(end) => self.at += "/*".len() + end + "*/".len(),
                    None => return self.wrong("unterminated comment"),
                }
            } else {
                return Ok(());
            }
        }
    }

    /// Parses entries up to and including `end`, or to the end of the text.
    fn entries(&mut self, end: Option<&str>) -> Result<Map<String, Value>, String> {
        let mut map = Map::new();
        while self.has_entry_before(end)? {
            self.entry(&mut map)?;
        }
        Ok(map)
    }

    /// Advances to the next entry, or else consumes `end`.
    fn has_entry_before(&mut self, end: Option<&str>) -> Result<bool, String> {
        self.skip()?;
        while self.take(",") {
            self.skip()?;
        }
        match end {
            Some(end) if self.take(end) => Ok(false),
            Some(_) if self.peek().is_none() => self.wrong("missing '}'"),
            _ => Ok(self.peek().is_some()),
        }
    }

    /// `key = value`, or a block: `key "label" { ... }`.
    fn entry(&mut self, map: &mut Map<String, Value>) -> Result<(), String> {
        let name = self.key()?;
        let key = shown_key(&name);
        let mut labels = Vec::new();
        loop {
            self.skip()?;
            if self.take("=") || labels.is_empty() && self.take(":") {
                self.skip()?;
                let value = self.value(key)?;
                if !labels.is_empty() {
                    return self.wrong(format!("unexpected '=' in the labeled block '{key}'"));
                }
                if self.is_verbatim() && value.is_object() {
                    add(map, name, value);
                    return Ok(());
                }
                let Some(earlier) = map.get_mut(&name) else {
                    map.insert(name, value);
                    return Ok(());
                };
                let type_of = |value: &Value| (discriminant(value), value.is_f64());
                let may_repeat = self.dialect == Dialect::ConsulWithRepeats;
                match (earlier, value) {
                    (Value::Array(earlier), Value::Array(later)) if may_repeat => earlier.extend(later),
                    (earlier, later) if may_repeat && type_of(earlier) == type_of(&later) => *earlier = later,
                    _ => return self.wrong(format!("duplicate key '{key}' in the entry that ends")),
                }
                self.surprises.repeated.get_or_insert_with(|| key.to_owned());
                return Ok(());
            }
            if self.peek() == Some('{') {
                self.depth += labels.len();
                let body = self.object()?;
                self.depth -= labels.len();
                let wrap = |inner, label| Value::Object(Map::from_iter([(label, inner)]));
                add(map, name, labels.into_iter().rev().fold(body, wrap));
                return Ok(());
            }
            if self.peek().is_none_or(|c| !is_key_start(c)) {
                return self.wrong(format!("expected '=' or '{{' after '{key}'"));
            }
            if labels.len() == DEPTH_MAX {
                return self.wrong(format!("the block '{key}' has more than {DEPTH_MAX} labels"));
            }
            labels.push(self.key()?);
        }
    }

    fn key(&mut self) -> Result<String, String> {
        match self.peek() {
            Some('"') => self.string("a key"),
            Some(c) if is_key_start(c) => Ok(self.take_while(is_in_key).to_owned()),
            _ => self.wrong("expected a key"),
        }
    }

    fn object(&mut self) -> Result<Value, String> {
        self.deeper(|parser| {
            parser.take("{");
            parser.entries(Some("}")).map(Value::from)
        })
    }

    fn deeper<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, String>) -> Result<T, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return self.wrong(format!("objects and lists are nested more than {DEPTH_MAX} levels deep"));
        }
        let value = read(self);
        self.depth -= 1;
        value
    }

    fn value(&mut self, key: &str) -> Result<Value, String> {
        match self.peek() {
            Some('"') => self.string(key).map(Value::from),
            Some('{') => self.object(),
            Some('[') => self.deeper(|parser| parser.list(key, Self::value)).map(Value::from),
            Some('<') if self.rest().starts_with("<<") => self.heredoc(key).map(Value::from),
            Some('0'..='9' | '-' | '+' | '.') => self.number(key),
            _ => match self.take_while(is_in_key) {
                "true" => Ok(true.into()),
                "false" => Ok(false.into()),
                "null" => Ok(Value::Null),
                "" => self.wrong(format!("'{key}' needs a value")),
                _ => self.wrong(computed(key)),
            },
        }
    }

    fn list<T>(
        &mut self,
        key: &str,
        item: impl Fn(&mut Self, &str) -> Result<T, String>,
    ) -> Result<Vec<T>, String> {
        self.take("[");
        let mut items = Vec::new();
        loop {
            self.skip()?;
            if self.take("]") {
                return Ok(items);
            }
            if self.peek().is_none() {
                return self.wrong(format!("missing ']' in the list '{key}'"));
            }
            items.push(item(self, key)?);
            self.skip()?;
            if !self.take(",") && self.peek() != Some(']') {
                return self.wrong(format!("missing ',' in the list '{key}'"));
            }
        }
    }

    fn number(&mut self, key: &str) -> Result<Value, String> {
        let start = self.at;
        let word = self.take_while(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+' | '_'));
        let hex = word.strip_prefix("0x").and_then(|digits| i64::from_str_radix(digits, 16).ok());
        let number = match hex.or_else(|| word.parse().ok()) {
            _ if self.is_verbatim() && verbatim::has_radix(word) => {
                let number = go::parse_int(word).ok();
                if word.parse().is_ok_and(|decimal| Some(decimal) != number) {
                    self.surprises.octal.get_or_insert_with(|| key.to_owned());
                }
                number.map(Number::from)
            }
            Some(integer) => Some(Number::from(integer)),
            None => word.parse().ok().and_then(Number::from_f64),
        };
        number.map(Value::from).ok_or(()).or_else(|()| {
            self.at = start;
            // A long one may be a secret without its quotes.
            let shown =
                if word.len() > 16 || is_secret(key) { "the value".to_owned() } else { format!("'{word}'") };
            self.wrong(format!("{shown} is not a number (strings must be quoted)"))
        })
    }

    /// Parses a quoted string; `key` is for error messages.
    fn string(&mut self, key: &str) -> Result<String, String> {
        if self.is_verbatim() {
            return self.verbatim_string();
        }
        let start = self.at;
        self.take("\"");
        let mut out = String::new();
        loop {
            let Some(c) = self.peek().filter(|c| *c != '\n') else {
                self.at = start;
                return self.wrong("missing closing quote for the string that starts");
            };
            if let Some(text) = self.escaped_character() {
                out.push_str(&text);
                continue;
            }
            if matches!(c, '$' | '%') {
                out.push_str(self.template(key)?);
                continue;
            }
            self.at += c.len_utf8();
            match c {
                '"' => return Ok(out),
                '\\' => out.push(self.escape()?),
                c => out.push(c),
            }
        }
    }

    /// Parses escaped bytes that form one character in UTF-8, as in `\xc3\xbc`. Other `\x` escapes are Latin-1.
    fn escaped_character(&mut self) -> Option<String> {
        let (start, mut bytes) = (self.at, Vec::new());
        while bytes.len() < 4 && self.take("\\") {
            let Some(byte) = self.escaped_byte() else { break };
            bytes.push(byte);
            if let Ok(text) = str::from_utf8(&bytes) {
                return Some(text.to_owned());
            }
        }
        self.at = start;
        None
    }

    /// Parses `$` or `%`. `$${` is an escaped `${`, which would start an expression; likewise for `%`.
    fn template(&mut self, key: &str) -> Result<&'static str, String> {
        for (escaped, plain) in [("$${", "${"), ("%%{", "%{")] {
            if self.take(escaped) {
                return Ok(plain);
            }
            if self.rest().starts_with(plain) {
                return self.wrong(computed(key));
            }
        }
        Ok(["$", "%"].into_iter().find(|sign| self.take(sign)).unwrap_or_default())
    }

    fn escape(&mut self) -> Result<char, String> {
        let Some(c) = self.peek() else { return self.wrong("unterminated string") };
        self.at += c.len_utf8();
        let digits = match c {
            'a' => return Ok('\u{7}'),
            'b' => return Ok('\u{8}'),
            'f' => return Ok('\u{c}'),
            'n' => return Ok('\n'),
            'r' => return Ok('\r'),
            't' => return Ok('\t'),
            'v' => return Ok('\u{b}'),
            '"' | '\\' | '/' => return Ok(c),
            'x' => 2,
            'u' => 4,
            'U' => 8,
            _ => return self.wrong(format!("invalid escape sequence '\\{c}' (use '\\\\' for a backslash)")),
        };
        let code = self.rest().get(..digits).and_then(|hex| u32::from_str_radix(hex, 16).ok());
        match code.and_then(char::from_u32) {
            Some(c) => {
                self.at += digits;
                Ok(c)
            }
            None => self
                .wrong(format!("expected a valid {digits}-digit hexadecimal character code after '\\{c}'")),
        }
    }

    /// Parses lines up to the delimiter after `<<`. `<<-` strips their common indentation.
    fn heredoc(&mut self, key: &str) -> Result<String, String> {
        self.take("<<");
        let is_indented = self.take("-");
        let word = self.take_while(is_in_key);
        self.take_while(|c| c != '\n' && c.is_whitespace());
        if word.is_empty() || !self.take("\n") {
            return self.wrong(format!("'{key}': expected a heredoc delimiter and a newline after '<<'"));
        }
        if let Some(text) = self.is_verbatim().then(|| self.verbatim_heredoc(word, is_indented)).flatten() {
            return Ok(text);
        }
        let mut lines = Vec::new();
        loop {
            if self.peek().is_none() {
                return self.wrong(format!("'{key}': missing the closing heredoc delimiter '{word}'"));
            }
            let line = self.take_while(|c| c != '\n');
            self.take("\n");
            if line.trim() == word {
                break;
            }
            lines.push(line);
        }
        let indent = |line: &&str| line.len() - line.trim_start().len();
        let filled = lines.iter().filter(|line| !line.trim().is_empty());
        let common = if is_indented { filled.map(indent).min().unwrap_or(0) } else { 0 };
        let text: String =
            lines.iter().map(|line| format!("{}\n", line.get(common..).unwrap_or_default())).collect();
        if self.is_verbatim() {
            return Ok(text);
        }
        if text.replace("$${", "").contains("${") {
            return self.wrong(computed(key));
        }
        Ok(text.replace("$${", "${"))
    }
}

/// A key for an error message. A secret that was pasted on a line by itself is parsed as a key, so one that looks
/// random is omitted.
fn shown_key(key: &str) -> &str {
    let unusual = key.chars().filter(|c| c.is_ascii_uppercase() || c.is_ascii_digit()).count();
    let is_mixed = key.contains(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit());
    if unusual > 3 && is_mixed { "..." } else { key }
}

fn is_key_start(c: char) -> bool {
    c.is_alphabetic() || matches!(c, '_' | '"')
}

fn is_in_key(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.')
}

/// Adds a block beside others of its name.
fn add(map: &mut Map<String, Value>, name: String, block: Value) {
    let all = match map.remove(&name) {
        None => block,
        Some(Value::Array(mut list)) => {
            list.push(block);
            list.into()
        }
        Some(first) => Value::Array(vec![first, block]),
    };
    map.insert(name, all);
}

fn computed(key: &str) -> String {
    format!(
        "expressions are not supported (use a literal value, and escape ${{ as $${{ in strings): found an expression \
         in '{key}'"
    )
}
