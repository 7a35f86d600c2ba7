//! Prepared query templates: one query for all names with a prefix, with strings interpolated from the requested name
//! (`adapters/agent/docs/http.md#prepared-queries`).

use super::query::PreparedQuery;
use super::regexps::Regexps;

/// The only template type.
const KIND: &str = "name_prefix_match";
/// Maximum bytes that variables add to one rendered query.
const EXPANSION_MAX: usize = 64 << 10;
/// Maximum bytes of a name that a regular expression is matched against. DNS names have at most 253.
const NAME_MAX: usize = 1024;

/// Validates a query's template.
///
/// # Errors
/// The template is invalid.
pub fn check(query: &PreparedQuery) -> Result<(), String> {
    let kind = &query.template.kind;
    if kind != KIND {
        return Err(format!("Bad Template.Type '{kind}': only '{KIND}' is supported"));
    }
    rendered(query.clone(), &query.name, &Regexps::default()).map(drop)
}

/// Renders a template for one name.
///
/// # Errors
/// The template is invalid, or the name or the result is too long.
pub(super) fn rendered(
    mut query: PreparedQuery,
    name: &str,
    regexps: &Regexps,
) -> Result<PreparedQuery, String> {
    let regexp = Some(&*query.template.regexp).filter(|text| !text.is_empty());
    if regexp.is_some() && name.len() > NAME_MAX {
        return Err(format!(
            "the name is too long: a template with a Regexp accepts at most {NAME_MAX} bytes"
        ));
    }
    let regexp =
        regexp.map(|text| regexps.get(text)).transpose().map_err(|why| format!("Bad Regexp: {why}"))?;
    let found = regexp.and_then(|regexp| regexp.captures(name));
    let groups = found.iter().flat_map(|found| found.iter());
    let prefix = &query.name;
    let variables = Variables {
        name,
        prefix,
        // Names are case-insensitive.
        suffix: name.get(prefix.len()..).unwrap_or_default(),
        matches: groups.map(|group| group.map_or("", |it| it.as_str())).collect(),
    };
    let mut room = EXPANSION_MAX;
    let it = &mut query.service;
    let lists =
        [&mut it.failover.datacenters, &mut it.ignored_checks, &mut it.tags].into_iter().flatten().flatten();
    let maps =
        [&mut it.node_meta, &mut it.service_meta].into_iter().flatten().flat_map(|map| map.values_mut());
    let targets = it.failover.targets.iter_mut().map(|target| &mut target.datacenter);
    for text in [&mut it.service, &mut it.near].into_iter().chain(lists).chain(maps).chain(targets) {
        *text = interpolated(text, &variables, &mut room)
            .map_err(|why| format!("Bad format '{text}' in Service: {why}"))?;
    }
    if let Some(tags) = it.tags.as_mut().filter(|_| query.template.remove_empty_tags) {
        tags.retain(|tag| !tag.is_empty());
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

/// Expands each `${...}`; `$${` is a literal `${`. The bytes of the values are deducted from `room`.
fn interpolated(text: &str, variables: &Variables<'_>, room: &mut usize) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${") {
        if let Some(before) = before.strip_suffix('$') {
            out += before;
            out += "${";
            rest = after;
            continue;
        }
        let (expression, after) = after.split_once('}').ok_or("'${' has no closing '}'")?;
        let value = variables.value(expression.trim())?;
        *room = room.checked_sub(value.len()).ok_or_else(|| {
            format!("the template's variables expand to more than {} KiB", EXPANSION_MAX >> 10)
        })?;
        out += before;
        out += value;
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
                    "unknown variable '{expression}'; expected name.full, name.prefix, name.suffix, \
                     agent.segment or match(N)"
                )),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn template(regexp: &str, service: &str, tags: &[&str]) -> PreparedQuery {
        let query = json!({
            "Name": "geo-",
            "Template": {"Type": KIND, "Regexp": regexp, "RemoveEmptyTags": true},
            "Service": {"Service": service, "Tags": tags, "NodeMeta": {"rack": "${match(2)}"}},
        });
        serde_json::from_value(query).unwrap()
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
            let made = json!(rendered(query, "geo-db-master", &Regexps::default()).unwrap());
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
            ("", "${name", "Bad format '${name' in Service: '${' has no closing '}'"),
            (
                "",
                "${name.first}",
                "Bad format '${name.first}' in Service: unknown variable 'name.first'; expected",
            ),
        ] {
            let error = check(&template(regexp, service, &[])).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
        let mut other = template("", "a", &[]);
        other.template.kind = "x".to_owned();
        assert!(check(&other).unwrap_err().starts_with("Bad Template.Type 'x'"));
    }
}
