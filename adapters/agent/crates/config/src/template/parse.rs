//! Parses the pipeline between `{{` and `}}`.

use regex::{Regex, RegexBuilder};
use tidings_agent_runtime::util::quote::{Quoted, redacted};
use tidings_agent_web::network::Network;

use super::error::TemplateError;
use super::steps::{Order, Selector, SortKey, Step};

/// Maximum bytes of a compiled pattern.
const PATTERN_SIZE_MAX: usize = 1 << 18;
/// Maximum bytes of a pattern.
const PATTERN_MAX: usize = 256;
/// Maximum number of commands in a pipeline.
const COMMANDS_MAX: usize = 32;

const FUNCTIONS: &str = "the steps of a pipeline are include \"SELECTOR\" \"VALUE\", exclude \"SELECTOR\" \"VALUE\", \
    sort \"KEYS\" and limit NUMBER";
const ENDING: &str = "a pipeline must end with attr \"address\" or join \"address\" \" \"";
const SELECTORS: &str = "include and exclude select by address, flags, name, network, rfc, size or type";
const FLAGS: &str = "the flags are up, loopback, forwardable, \"global unicast\" and \"link-local unicast\"";
const RFCS: &str = "the RFCs are 1122, 1918, 3927, 4193, 5735, 6598 and 6890";
const SORT_KEYS: &str = "the sort keys are address, default, name, private, size and type";

#[derive(Debug)]
pub(super) struct Pipeline {
    /// Identifies the pipeline in error messages.
    pub(super) label: String,
    /// Applied to all of the host's addresses.
    pub(super) steps: Vec<Step>,
}

enum Token<'a> {
    Word(&'a str),
    Text(String),
}

/// Parses the text after `{{`. Also returns the text after `}}`.
pub(super) fn pipeline(text: &str) -> Result<(Pipeline, &str), TemplateError> {
    let (commands, rest) = tokenize(text).ok_or(TemplateError::Unsupported)?;
    let pipeline = match &commands[..] {
        [only] => function(only)?,
        [first, middle @ .., last] if commands.len() <= COMMANDS_MAX => {
            let [Token::Word(name)] = first[..] else { return Err(TemplateError::Unsupported) };
            let mut steps = source(name)?;
            for command in middle {
                steps.push(step(command)?);
            }
            steps.extend(ending(last)?);
            Pipeline { label: format!("the {name} pipeline"), steps }
        }
        _ => return Err(TemplateError::Step("the pipeline has too many steps")),
    };
    Ok((pipeline, rest))
}

/// Returns the text after the closing `}}`, even if the pipeline is invalid. A quoted argument may contain `}}`.
pub(super) fn skip_pipeline(text: &str) -> &str {
    match tokenize(text) {
        Some((_, rest)) => rest,
        None => text.split_once("}}").map_or("", |(_, rest)| rest),
    }
}

/// Splits a pipeline into its commands. Go's trim markers have no effect here.
fn tokenize(text: &str) -> Option<(Vec<Vec<Token<'_>>>, &str)> {
    let (mut rest, mut commands) = (text.strip_prefix("- ").unwrap_or(text), vec![Vec::new()]);
    loop {
        rest = rest.trim_start();
        if let Some(after) = rest.strip_prefix("}}").or_else(|| rest.strip_prefix("-}}")) {
            return Some((commands, after));
        }
        if let Some(after) = rest.strip_prefix('|') {
            commands.push(Vec::new());
            rest = after;
            continue;
        }
        let (token, after) = match rest.find(|c: char| !c.is_ascii_alphanumeric())? {
            0 => string_literal(rest).map(|(value, after)| (Token::Text(value), after))?,
            end => (Token::Word(&rest[..end]), &rest[end..]),
        };
        commands.last_mut()?.push(token);
        rest = after;
    }
}

/// The value of a Go string in backticks or double quotes, and the text after it. The only escapes are `\\` and `\"`.
fn string_literal(text: &str) -> Option<(String, &str)> {
    if let Some(raw) = text.strip_prefix('`') {
        return raw.split_once('`').map(|(value, rest)| (value.to_owned(), rest));
    }
    let (mut chars, mut value) = (text.strip_prefix('"')?.chars(), String::new());
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => value.push(chars.next().filter(|c| matches!(c, '\\' | '"'))?),
            c => value.push(c),
        }
    }
}

/// An empty pattern is rejected: it would match every interface, and usually comes from an unset variable.
fn compile(pattern: &str) -> Result<Regex, TemplateError> {
    if !(1..=PATTERN_MAX).contains(&pattern.len()) {
        return Err(TemplateError::Pattern);
    }
    RegexBuilder::new(pattern).size_limit(PATTERN_SIZE_MAX).build().map_err(|_| TemplateError::Pattern)
}

fn include(selector: Selector) -> Step {
    Step::Include(vec![selector])
}

/// A function that returns addresses without a pipeline.
fn function(command: &[Token<'_>]) -> Result<Pipeline, TemplateError> {
    let (name, pattern) = match command {
        [Token::Word(name)] => (*name, None),
        [Token::Word(name), Token::Text(pattern)] => (*name, Some(pattern.as_str())),
        _ => return Err(TemplateError::Unsupported),
    };
    let (forwardable, sorted) = (include(Selector::Forwardable), sort("type,size")?);
    let mut steps = match (name, pattern) {
        ("GetPrivateIP", None) => source("GetPrivateInterfaces")?,
        ("GetPublicIP", None) => source("GetPublicInterfaces")?,
        ("GetPrivateIPs", None) => vec![include(Selector::Special), forwardable, sorted],
        ("GetPublicIPs", None) => vec![Step::Exclude(Selector::Special), sorted],
        ("GetInterfaceIP", Some(pattern)) => {
            vec![include(Selector::Name(compile(pattern)?)), forwardable, sorted]
        }
        ("GetInterfaceIPs", Some(pattern)) => vec![include(Selector::Name(compile(pattern)?)), sorted],
        _ => return Err(TemplateError::Unsupported),
    };
    steps.extend(name.ends_with("IP").then_some(Step::Limit(1)));
    let label = pattern.map_or_else(|| name.to_owned(), |it| format!("{name} {}", Quoted(redacted(it))));
    Ok(Pipeline { label, steps })
}

/// A function that starts a pipeline.
fn source(name: &str) -> Result<Vec<Step>, TemplateError> {
    let class = match name {
        "GetAllInterfaces" => return Ok(Vec::new()),
        "GetDefaultInterfaces" => return Ok(vec![include(Selector::DefaultRoute)]),
        "GetPrivateInterfaces" => include(Selector::Special),
        "GetPublicInterfaces" => Step::Exclude(Selector::Special),
        _ => return Err(TemplateError::Unsupported),
    };
    Ok(vec![class, include(Selector::Forwardable), include(Selector::Up), sort("default,type,size")?])
}

fn step(command: &[Token<'_>]) -> Result<Step, TemplateError> {
    use Token::{Text, Word};
    match command {
        [Word("include"), Text(kind), Text(value)] => selectors(kind, value).map(Step::Include),
        // With alternatives, go-sockaddr excludes only what matches all of them, which is never what the author meant.
        [Word("exclude"), Text(kind), Text(value)] => {
            match <[Selector; 1]>::try_from(selectors(kind, value)?) {
                Ok([selector]) => Ok(Step::Exclude(selector)),
                Err(_) => Err(TemplateError::Step("use a separate exclude step for each network or RFC")),
            }
        }
        [Word("sort"), Text(keys)] => sort(keys),
        [Word("limit"), Word(count)] => {
            count.parse().map(Step::Limit).map_err(|_| TemplateError::Step(FUNCTIONS))
        }
        _ => Err(TemplateError::Step(FUNCTIONS)),
    }
}

/// The command that prints the addresses. `attr` prints only the first.
fn ending(command: &[Token<'_>]) -> Result<Option<Step>, TemplateError> {
    use Token::{Text, Word};
    match command {
        [Word("attr"), Text(name)] if name.eq_ignore_ascii_case("address") => Ok(Some(Step::Limit(1))),
        [Word("join"), Text(name), Text(separator)]
            if name.eq_ignore_ascii_case("address") && separator == " " =>
        {
            Ok(None)
        }
        _ => Err(TemplateError::Step(ENDING)),
    }
}

/// The alternatives of an `include` or `exclude` step.
fn selectors(kind: &str, value: &str) -> Result<Vec<Selector>, TemplateError> {
    let selector = match &*kind.to_ascii_lowercase() {
        "network" => return value.split('|').map(network).collect(),
        "rfc" | "rfcs" => return value.split('|').map(rfc).collect(),
        "name" => Selector::Name(compile(value)?),
        "address" => Selector::Address(compile(value)?),
        "flag" | "flags" => flags(&value.to_ascii_lowercase())?,
        "size" => match value.parse() {
            Ok(length @ ..=128) => Selector::PrefixLen(length),
            _ => return Err(TemplateError::Step("a size must be a prefix length, such as \"24\"")),
        },
        "type" => match &*value.to_ascii_lowercase() {
            "ipv4" => Selector::Ipv4,
            "ipv6" => Selector::Ipv6,
            "ip" | "ipv4|ipv6" | "ipv6|ipv4" => Selector::Any(vec![Selector::Ipv4, Selector::Ipv6]),
            _ => return Err(TemplateError::Step("the types are IPv4, IPv6 and IP")),
        },
        _ => return Err(TemplateError::Step(SELECTORS)),
    };
    Ok(vec![selector])
}

fn network(text: &str) -> Result<Selector, TemplateError> {
    let network =
        Network::parse(text).or_else(|| text.parse().ok().map(Network::single)).map(Selector::Network);
    network.ok_or(TemplateError::Step("a network must be in CIDR notation, such as \"10.0.0.0/8\""))
}

fn rfc(number: &str) -> Result<Selector, TemplateError> {
    let networks = match number {
        "1122" => "0.0.0.0/8 127.0.0.0/8",
        "1918" => "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16",
        "3927" => "169.254.0.0/16",
        "4193" => "fc00::/7",
        "5735" => "192.0.2.0/24 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24",
        "6598" => "100.64.0.0/10",
        "6890" => return Ok(Selector::Special),
        _ => return Err(TemplateError::Step(RFCS)),
    };
    networks.split(' ').map(network).collect::<Result<_, _>>().map(Selector::Any)
}

/// Any one of the flags is enough, except that `up` adds no other interfaces to `loopback`.
fn flags(names: &str) -> Result<Selector, TemplateError> {
    let has_loopback = names.split('|').any(|name| name == "loopback");
    let flag = |name| match name {
        "up" if !has_loopback => Ok(Selector::Up),
        "up" | "loopback" => Ok(Selector::Loopback),
        "forwardable" => Ok(Selector::Forwardable),
        "global unicast" => Ok(Selector::GlobalUnicast),
        "link-local unicast" => Ok(Selector::LinkLocal),
        _ => Err(TemplateError::Step(FLAGS)),
    };
    names.split('|').map(flag).collect::<Result<_, _>>().map(Selector::Any)
}

fn sort(keys: &str) -> Result<Step, TemplateError> {
    let order = |text: &str| {
        let key = match &*text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase() {
            "address" => SortKey::Address,
            "default" => SortKey::Default,
            "name" => SortKey::Name,
            "private" => SortKey::Private,
            "size" => SortKey::Size,
            "type" => SortKey::Type,
            _ => return Err(TemplateError::Step(SORT_KEYS)),
        };
        Ok(Order { key, is_descending: text.starts_with('-') })
    };
    keys.split(',').map(str::trim).map(order).collect::<Result<_, _>>().map(Step::Sort)
}
