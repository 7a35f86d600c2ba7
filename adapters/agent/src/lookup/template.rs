//! Prepared query templates: one query for all names with a prefix, with strings interpolated from the requested name
//! (`adapters/agent/docs/http.md#prepared-queries`).

use regex::Regex;
use serde_json::Value;

/// The only template type.
const KIND: &str = "name_prefix_match";

/// Whether a query matches names by prefix.
pub(crate) fn is_template(query: &Value) -> bool {
    query["Template"]["Type"].as_str().is_some_and(|kind| !kind.is_empty())
}

/// Validates a query's template.
///
/// # Errors
/// The template is invalid.
pub(crate) fn check(query: &Value) -> Result<(), String> {
    let kind = query["Template"]["Type"].as_str().unwrap_or_default();
    if kind != KIND {
        return Err(format!("Bad Template.Type '{kind}': only '{KIND}' is supported"));
    }
    let name = query["Name"].as_str().unwrap_or_default();
    rendered(query, name).map(|_| ())
}

/// Renders a template for one name.
///
/// # Errors
/// The template is invalid.
pub(crate) fn rendered(query: &Value, name: &str) -> Result<Value, String> {
    let regexp = query["Template"]["Regexp"].as_str().filter(|text| !text.is_empty());
    let regexp = regexp.map(Regex::new).transpose().map_err(|error| format!("Bad Regexp: {error}"))?;
    let found = regexp.and_then(|regexp| regexp.captures(name));
    let groups = found.iter().flat_map(|found| found.iter());
    let prefix = query["Name"].as_str().unwrap_or_default();
    let variables = Variables {
        name,
        prefix,
        // Names are case-insensitive.
        suffix: name.get(prefix.len()..).unwrap_or_default(),
        matches: groups.map(|group| group.map_or("", |it| it.as_str())).collect(),
    };
    let mut query = query.clone();
    fill(&mut query["Service"], &variables)?;
    if query["Template"]["RemoveEmptyTags"] == true
        && let Some(tags) = query["Service"]["Tags"].as_array_mut()
    {
        tags.retain(|tag| tag != "");
    }
    Ok(query)
}

/// The variables of a template.
struct Variables<'a> {
    name: &'a str,
    prefix: &'a str,
    suffix: &'a str,
    /// The complete match of the regular expression, and its groups.
    matches: Vec<&'a str>,
}

fn fill(value: &mut Value, variables: &Variables<'_>) -> Result<(), String> {
    match value {
        Value::String(text) => {
            *text = interpolated(text, variables)
                .map_err(|why| format!("Bad format '{text}' in Service: {why}"))?;
            Ok(())
        }
        Value::Array(list) => list.iter_mut().try_for_each(|value| fill(value, variables)),
        Value::Object(map) => map.values_mut().try_for_each(|value| fill(value, variables)),
        _ => Ok(()),
    }
}

/// Expands each `${...}`; `$${` is a literal `${`.
fn interpolated(text: &str, variables: &Variables<'_>) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${") {
        if let Some(before) = before.strip_suffix('$') {
            out += before;
            out += "${";
            rest = after;
            continue;
        }
        let (expression, after) = after.split_once('}').ok_or("'${' without a '}'")?;
        out += before;
        out += variables.value(expression.trim())?;
        rest = after;
    }
    Ok(out + rest)
}

impl Variables<'_> {
    fn value(&self, expression: &str) -> Result<&str, String> {
        let group = || {
            let number = expression.strip_prefix("match")?.trim().strip_prefix('(')?.strip_suffix(')')?;
            number.trim().parse::<usize>().ok()
        };
        match expression {
            "name.full" => Ok(self.name),
            "name.prefix" => Ok(self.prefix),
            "name.suffix" => Ok(self.suffix),
            "agent.segment" => Ok(""),
            _ => match group() {
                Some(number) => Ok(self.matches.get(number).copied().unwrap_or_default()),
                None => Err(format!(
                    "'{expression}' is none of name.full, name.prefix, name.suffix, agent.segment and match(N)"
                )),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn template(regexp: &str, service: &str, tags: &[&str]) -> Value {
        json!({
            "Name": "geo-",
            "Template": {"Type": KIND, "Regexp": regexp, "RemoveEmptyTags": true},
            "Service": {"Service": service, "Tags": tags, "NodeMeta": {"rack": "${match(2)}"}},
        })
    }

    #[test]
    fn strings_are_interpolated_from_the_requested_name() {
        for (regexp, service, expected) in [
            ("^geo-(.*)$", "${match(1)}", "db-master"),
            ("", "${name.full}", "geo-db-master"),
            ("", "${name.suffix}.x", "db-master.x"),
            ("", "a${ name.prefix }b$${c}", "ageo-b${c}"),
            ("^geo-(.*?)-([^-]+)$", "${match(1)}", "db"),
            ("nothing", "x${match(0)}${match(7)}", "x"),
        ] {
            let query = template(regexp, service, &["${match(2)}", "fixed"]);
            assert_eq!(check(&query), Ok(()), "{service}");
            let made = rendered(&query, "geo-db-master").unwrap();
            assert_eq!(made["Service"]["Service"], expected);
            let second = if regexp.contains("[^-]") { "master" } else { "" };
            assert_eq!(made["Service"]["NodeMeta"]["rack"], second);
            let tags = if second.is_empty() { json!(["fixed"]) } else { json!([second, "fixed"]) };
            assert_eq!(made["Service"]["Tags"], tags);
        }
    }

    #[test]
    fn what_is_no_template_is_refused_with_the_reason() {
        for (regexp, service, expected) in [
            ("(", "a", "Bad Regexp: "),
            ("", "${name", "Bad format '${name' in Service: '${' without a '}'"),
            ("", "${name.first}", "Bad format '${name.first}' in Service: 'name.first' is none of"),
        ] {
            let error = check(&template(regexp, service, &[])).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
        let mut other = template("", "a", &[]);
        other["Template"]["Type"] = json!("x");
        assert!(check(&other).unwrap_err().starts_with("Bad Template.Type 'x'"));
    }
}
