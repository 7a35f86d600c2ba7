//! Parses HCL, which is common for Consul, into JSON with the same keys.
//!
//! Consul reads HCL 1, which allows `service { name = "web" port = 80 }` on one line, and quoted keys. Plain values
//! mean the same in HCL 2, so one parser serves both. Expressions are not evaluated.

use serde_json::{Map, Number, Value};

use crate::config::settings::row::is_secret;
use crate::util::text;

/// Maximum nesting of objects and lists. Each label of a block counts as a level, because it becomes an object.
const DEPTH_MAX: usize = 64;

/// The JSON value of a text in HCL, or in JSON. Blocks are objects, and several of one name a list of them.
///
/// # Errors
/// A syntax error with its position, or an expression.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    parse_with(text, false)
}

/// Like [`parse`], but `${` is ordinary text, as it is for Consul. Scripts use it for shell variables.
pub(crate) fn parse_verbatim(text: &str) -> Result<Value, String> {
    parse_with(text, true)
}

fn parse_with(text: &str, is_verbatim: bool) -> Result<Value, String> {
    // Line ends close comments, and become part of heredocs, which may be scripts.
    let text = &*text.replace("\r\n", "\n").replace('\r', "\n");
    if text.trim_start().starts_with('{') {
        return text::json(text).map_err(|error| text::explained(text, &error));
    }
    let mut parser = Parser { text, at: 0, depth: 0, is_verbatim };
    let map = parser.entries(None)?;
    Ok(map.into())
}

struct Parser<'a> {
    text: &'a str,
    /// Byte offset into the text.
    at: usize,
    depth: usize,
    is_verbatim: bool,
}

impl<'a> Parser<'a> {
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
                self.take_while(|c| c != '\n');
            } else if self.rest().starts_with("/*") {
                match self.rest().find("*/") {
                    Some(end) => self.at += end + 2,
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
        loop {
            self.skip()?;
            while self.take(",") {
                self.skip()?;
            }
            match end {
                Some(end) if self.take(end) => return Ok(map),
                Some(_) if self.peek().is_none() => return self.wrong("missing '}'"),
                None if self.peek().is_none() => return Ok(map),
                _ => self.entry(&mut map)?,
            }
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
                return match map.insert(name.clone(), value) {
                    None => Ok(()),
                    Some(_) => self.wrong(format!("duplicate key '{key}' in the entry that ends")),
                };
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

    fn deeper(&mut self, read: impl FnOnce(&mut Self) -> Result<Value, String>) -> Result<Value, String> {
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
            Some('[') => self.deeper(|parser| parser.list(key)),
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

    fn list(&mut self, key: &str) -> Result<Value, String> {
        self.take("[");
        let mut items = Vec::new();
        loop {
            self.skip()?;
            if self.take("]") {
                return Ok(items.into());
            }
            if self.peek().is_none() {
                return self.wrong(format!("missing ']' in the list '{key}'"));
            }
            items.push(self.value(key)?);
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
        let start = self.at;
        self.take("\"");
        let mut out = String::new();
        loop {
            let Some(c) = self.peek().filter(|c| *c != '\n') else {
                self.at = start;
                return self.wrong("missing closing quote for the string that starts");
            };
            if matches!(c, '$' | '%') && !self.is_verbatim {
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
        if self.is_verbatim {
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

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;
    use serde_json::json;

    use super::*;

    #[test]
    fn hcl_is_read_as_the_equivalent_json() {
        let text = r#"
            # As in the documentation of Consul.
            node_name  = "web-1"
            start_join = ["10.0.0.1", "10.0.0.2"]
            tags       = { role = "web", "a b" = "" }
            protocol   = 5
            ui         = true
            service {
              name = "web"
              port = 80
              check {
                http     = "http://localhost/$${x}"
                interval = "10s"
              }
            }
            service { name = "db" }
        "#;
        let expected = json!({
            "node_name": "web-1",
            "start_join": ["10.0.0.1", "10.0.0.2"],
            "tags": { "role": "web", "a b": "" },
            "protocol": 5,
            "ui": true,
            "service": [
                { "name": "web", "port": 80, "check": { "http": "http://localhost/${x}", "interval": "10s" } },
                { "name": "db" },
            ],
        });
        assert_eq!(parse(text), Ok(expected));
    }

    #[test]
    fn all_that_people_write_for_consul_is_read() {
        for (text, expected) in [
            // Version 1 needs no line ends.
            (r#"service { name = "web" port = 80 }"#, json!({"service": {"name": "web", "port": 80}})),
            (r#""service" = { "name" = "web" }"#, json!({"service": {"name": "web"}})),
            (r#"service_ttl { "*" = "5s" }"#, json!({"service_ttl": {"*": "5s"}})),
            (r#"{"bind": "127.0.0.1"}"#, json!({"bind": "127.0.0.1"})),
            (r#"service "web" { port = 80 }"#, json!({"service": {"web": {"port": 80}}})),
            (
                "a = [\n  1,\n  2, # two\n]\nb = [{x = 1}, {x = 2}]",
                json!({"a": [1, 2], "b": [{"x": 1}, {"x": 2}]}),
            ),
            ("a = -1.5e1 /* and */ b = 0x1f, c = null // end", json!({"a": -15.0, "b": 31, "c": null})),
            (
                "a = <<EOF\n  one\ntwo\nEOF\nb = <<-END\n    one\n      two\n    END\n",
                json!({"a": "  one\ntwo\n", "b": "one\n  two\n"}),
            ),
            ("a = \"\\\"\\t\\u00fc 100% $5 %%{\"\r\n", json!({"a": "\"\t\u{fc} 100% $5 %{"})),
            ("", json!({})),
        ] {
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_no_hcl_or_would_have_to_be_computed_is_refused() {
        for (text, expected) in [
            ("node_name = ", "'node_name' needs a value at line 1 column 13"),
            ("a = \"x\"\na = \"y\"", "duplicate key 'a'"),
            ("port = var.port", "found an expression in 'port'"),
            ("bind = \"${ip}\"", "found an expression in 'bind'"),
            ("service {\n  name = \"web\"\n", "missing '}' at line 3"),
            ("a = [1 2]", "missing ',' in the list 'a' at line 1 column 8"),
            ("a = \"x\nb = 1", "missing closing quote for the string that starts at line 1 column 5"),
            ("a = \u{201c}x\u{201d}", "typographic"),
            ("a = 12ab", "'12ab' is not a number"),
            ("hash = 6f1c1a52-8d0e-4c7b-9a55-0b1f6e2d3c4a", "the value is not a number"),
            ("a b", "expected '=' or '{' after 'a'"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
        assert!(parse(&"a = [".repeat(100_000)).is_err());
    }

    #[test]
    fn labels_count_toward_the_nesting_limit() {
        let block = |labels: usize, body: &str| format!("a {}{{ {body} }}", "b ".repeat(labels));
        assert!(parse(&block(63, "").repeat(3)).is_ok());
        assert!(parse(&block(64, "")).unwrap_err().contains("nested more than 64 levels"));
        assert!(parse(&block(40, &block(40, ""))).unwrap_err().contains("nested more than 64 levels"));
        // The column shows that the parser stopped at the first label over the limit.
        let error = parse(&block(6000, "")).unwrap_err();
        assert_eq!(error, "the block 'a' has more than 64 labels at line 1 column 131");
    }

    quickcheck! {
        fn any_text_is_read_or_refused(text: String) -> bool {
            let _ = parse(&text);
            let _ = parse(&format!("a = \"{text}"));
            true
        }
    }

    #[test]
    fn the_line_ends_of_all_systems_mean_the_same() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["# ours", "a = 1 // one", "b = <<EOT", "cd /", "ls", "EOT", ""].join(end);
            assert_eq!(parse(&text), Ok(json!({ "a": 1, "b": "cd /\nls\n" })), "{end:?}");
        }
    }
}
