//! Rules in Consul's language (`adapters/agent/docs/access.md#rules`). Their text is HCL or JSON, which the parser of
//! configuration files turns into the value that is read here.

use std::fmt;
use std::sync::Arc;

use serde_json::{Map, Value};

const KINDS: &str = "key, node, service, session, event, agent and query (each with an optional _prefix suffix), acl, operator \
     and keyring";

/// What a rule is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Key,
    Node,
    Service,
    Session,
    Event,
    Agent,
    Query,
    Acl,
    Operator,
    Keyring,
}

impl Resource {
    pub const ALL: [Resource; 10] = {
        use Resource::{Acl, Agent, Event, Key, Keyring, Node, Operator, Query, Service, Session};
        [Key, Node, Service, Session, Event, Agent, Query, Acl, Operator, Keyring]
    };

    pub const fn as_str(self) -> &'static str {
        ["key", "node", "service", "session", "event", "agent", "query", "acl", "operator", "keyring"]
            [self as usize]
    }

    pub fn parse(word: &str) -> Option<Resource> {
        Resource::ALL.into_iter().find(|resource| resource.as_str() == word)
    }

    /// Whether its rules name things. The others have one level for everything.
    pub const fn has_names(self) -> bool {
        !matches!(self, Resource::Acl | Resource::Operator | Resource::Keyring)
    }

    /// Whether look-ups ignore the letter case of its names. Then rules must, or `Web` would pass a denial of `web`.
    pub const fn ignores_case(self) -> bool {
        !matches!(self, Resource::Key | Resource::Event)
    }
}

/// What a rule grants, or a request needs. Of two rules for one name the greater counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Read,
    Write,
    Deny,
}

impl Level {
    pub const fn as_str(self) -> &'static str {
        ["read", "write", "deny"][self as usize]
    }

    pub fn grants(self, needed: Level) -> bool {
        self != Level::Deny && self >= needed
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    pub resource: Resource,
    /// Always true, with an empty name, for a resource without names.
    pub is_prefix: bool,
    pub name: Arc<str>,
    pub level: Level,
}

impl Rule {
    pub fn exact(resource: Resource, name: &str, level: Level) -> Rule {
        Rule { resource, is_prefix: false, name: name.into(), level }
    }

    pub fn prefix(resource: Resource, name: &str, level: Level) -> Rule {
        Rule { resource, is_prefix: true, name: name.into(), level }
    }
}

/// As it is written in HCL.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, level) = (self.resource.as_str(), self.level.as_str());
        if !self.resource.has_names() {
            return write!(f, "{kind} = \"{level}\"");
        }
        let suffix = if self.is_prefix { "_prefix" } else { "" };
        write!(f, "{kind}{suffix} {} {{ policy = \"{level}\" }}", quote(&self.name))
    }
}

/// A string of HCL.
pub fn quote(text: &str) -> String {
    Value::from(text).to_string().replace("${", "$${").replace("%{", "%%{")
}

/// Rules as a text, one in each line.
pub fn render(rules: &[Rule]) -> String {
    rules.iter().map(|rule| format!("{rule}\n")).collect()
}

/// A fault in rules or tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The words that lead to it in the text, by which its line is found.
    pub words: Vec<String>,
    pub reason: String,
}

impl Fault {
    pub fn new(words: &[&str], reason: impl Into<String>) -> Fault {
        Fault { words: words.iter().map(|word| (*word).to_owned()).collect(), reason: reason.into() }
    }
}

/// The entries of an object, or of a list of objects, which is what repeated blocks become. `None`: it is neither.
pub fn entries(value: &Value) -> Option<Vec<(&str, &Value)>> {
    let objects: Vec<&Map<String, Value>> = match value {
        Value::Array(list) => list.iter().map(Value::as_object).collect::<Option<_>>()?,
        other => vec![other.as_object()?],
    };
    Some(objects.into_iter().flatten().map(|(key, value)| (key.as_str(), value)).collect())
}

/// Reads the rules under one key of a policy, such as `key_prefix`.
///
/// # Errors
/// A word is unknown, or a part is missing. Consul takes some such rules, and they then allow or deny nothing.
pub fn read(word: &str, value: &Value, rules: &mut Vec<Rule>) -> Result<(), Fault> {
    // Files made for Consul have them.
    if matches!(word, "mesh" | "peering") {
        return level(&[word], value, false).map(drop);
    }
    let (kind, is_prefix) = word.strip_suffix("_prefix").map_or((word, false), |kind| (kind, true));
    let Some(resource) = Resource::parse(kind).filter(|resource| resource.has_names() || !is_prefix) else {
        return Err(Fault::new(&[word], format!("unknown rule type {word:?}; valid types are {KINDS}")));
    };
    if !resource.has_names() {
        rules.push(Rule::prefix(resource, "", level(&[word], value, false)?));
        return Ok(());
    }
    let no_name =
        || Fault::new(&[word], format!("'{word}' needs a name: {word} \"NAME\" {{ policy = \"read\" }}"));
    for (name, body) in entries(value).filter(|named| !named.is_empty()).ok_or_else(no_name)? {
        let before = rules.len();
        for (key, value) in entries(body).ok_or_else(no_name)? {
            match key {
                "policy" => {
                    let level = level(&[word, name], value, resource == Resource::Key)?;
                    rules.push(Rule { resource, is_prefix, name: name.into(), level });
                }
                "intentions" if resource == Resource::Service => _ = level(&[word, name], value, false)?,
                _ => {
                    let reason =
                        format!("{word} {name:?}: unknown key {key:?}; the only valid key is policy");
                    return Err(Fault::new(&[word, name, key], reason));
                }
            }
        }
        if rules.len() == before {
            let reason =
                format!("{word} {name:?} needs an access level: policy = \"read\", \"write\" or \"deny\"");
            return Err(Fault::new(&[word, name], reason));
        }
    }
    Ok(())
}

fn level(rule: &[&str], value: &Value, may_list: bool) -> Result<Level, Fault> {
    match value.as_str() {
        Some("read") => Ok(Level::Read),
        Some("list") if may_list => Ok(Level::Read),
        Some("write") => Ok(Level::Write),
        Some("deny") => Ok(Level::Deny),
        given => {
            let name = rule.get(1).map(|name| format!(" {name:?}")).unwrap_or_default();
            let shown = given.map_or_else(|| "(not a string)".to_owned(), |text| format!("{text:?}"));
            let reason = format!(
                "{}{name}: unknown access level {shown}; valid levels are read, write and deny",
                rule[0]
            );
            Err(Fault::new(&[rule, given.as_slice()].concat(), reason))
        }
    }
}
