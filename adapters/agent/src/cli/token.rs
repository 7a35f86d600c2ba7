//! `token`: creates tokens for the configuration, and lists the current ones (`adapters/agent/docs/access.md#create-a-token`).

use std::fs::OpenOptions;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{SecondsFormat, Utc};
use clap::Parser;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use tidings_agent_access::rules::quote;
use tidings_agent_access::{
    HTTP_TOKEN, LIFETIME_MAX, Proof, Resource, SECRET_MAX, WITHOUT_SECRET, check_name,
};
use tidings_agent_api::consul::{Permission, TokenInfo};
use tidings_agent_command::connection::token_file;
use tidings_agent_command::connection::web::{HttpClient, HttpFlags, REQUEST_TIMEOUT, Reply, typed};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};
use tidings_agent_runtime::util::{duration, uuid};

/// Characters of a secret that was not made here. Its hash is fast, so it must not be guessable.
const SECRET_MIN: usize = 20;
const LIFETIME_MIN: Duration = Duration::from_secs(60);
/// The exit status of `may` when the token lacks the permission.
const NO: u8 = 2;

#[derive(Debug, Parser)]
#[command(
    about = "Generates an ACL token and prints a block to add to your agents' configuration. The block\n  \
             contains a hash of the token's secret, but not the secret. The secret is printed only once, on\n  \
             stderr. This command does not contact an agent, so the token does not work until you add the\n  \
             block and reload the agents.",
    override_usage = "tidings token create [options] NAME"
)]
pub(crate) struct CreateFlags {
    /// Policy to attach to the token (the built-in global-management policy allows everything); repeatable
    #[arg(long, value_name = "NAME")]
    policy: Vec<String>,
    /// Allow the token to register this service and discover all services; repeatable
    #[arg(long, value_name = "NAME")]
    service: Vec<String>,
    /// Give the token write access to this node; repeatable
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
    /// Lifetime of the token, from 1 minute to 10 years, such as 12h or 90d [default: never expires]
    #[arg(long, value_name = "TIME")]
    ttl: Option<String>,
    /// Write the secret to a new file, readable only by its owner, instead of printing it
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Read an existing secret (at least 20 characters) from stdin instead of generating one
    #[arg(long, switch = false)]
    stdin: bool,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn create(flags: CreateFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let [name] = &flags.words[..] else {
        return Err(Failure::Usage(Some("Specify exactly one token name.")));
    };
    flags.policy.iter().chain([name]).try_for_each(|name| check_name(name)).context("Invalid name")?;
    if WITHOUT_SECRET.contains(&&**name) || [HTTP_TOKEN, "rpc_auth"].contains(&&**name) {
        return Err(Failure::because(
            "Invalid name",
            format!("{} is reserved; choose another name", Quoted(name)),
        ));
    }
    if flags.service.iter().chain(&flags.node).any(String::is_empty) {
        return Err(Failure::because("Invalid name", "the values of -service and -node must not be empty"));
    }
    let lifetime = flags.ttl.as_deref().map(lifetime).transpose().context("Invalid -ttl")?;
    let secret = if flags.stdin {
        read_secret().context("Invalid secret")?
    } else {
        uuid::random().context("Error generating the secret")?
    };
    let mut fields = vec![("hash", quote(&Proof::of(&secret).hash().render()))];
    for (key, names) in [("policies", &flags.policy), ("services", &flags.service), ("nodes", &flags.node)] {
        let names: Vec<String> = names.iter().map(|name| quote(name)).collect();
        fields.extend((!names.is_empty()).then(|| (key, format!("[{}]", names.join(", ")))));
    }
    let expires = lifetime.map(|lifetime| (Utc::now() + lifetime).to_rfc3339_opts(SecondsFormat::Secs, true));
    fields.extend(expires.map(|expires| ("expires", quote(&expires))));
    match &flags.secret_file {
        Some(path) => write_secret(path, &secret).context("Error writing the secret")?,
        None if flags.stdin => {}
        // Not on stdout, which is appended to files that are shared.
        None => writeln!(terminal.stderr, "Secret: {secret}")?,
    }
    let fields: String = fields.iter().map(|(key, value)| format!("    {key:<8} = {value}\n")).collect();
    terminal.line(format_args!("access {{\n  token \"{name}\" {{\n{fields}  }}\n}}"))?;
    Ok(0)
}

/// A duration, which may also be a number of days.
fn lifetime(text: &str) -> Result<Duration, String> {
    let days = text.strip_suffix('d').and_then(|days| days.parse::<u32>().ok());
    let days = days.map(|days| Duration::from_secs(u64::from(days) * 24 * 3600));
    let time =
        days.or_else(|| duration::parse(text).ok()).filter(|it| (LIFETIME_MIN..=LIFETIME_MAX).contains(it));
    time.ok_or_else(|| {
        format!("expected a duration from 1 minute to 10 years, such as 12h or 90d, but got {}", Quoted(text))
    })
}

fn read_secret() -> Result<String, String> {
    let mut input = String::new();
    io::stdin().take(4096).read_to_string(&mut input).map_err(|error| error.to_string())?;
    let secret = tidings_agent_runtime::util::text::trimmed(&input);
    if let Some(mistake) = token_file::wrapping(secret) {
        return Err(mistake.to_owned());
    }
    if secret.chars().count() < SECRET_MIN || secret.len() > SECRET_MAX || secret.contains(char::is_control) {
        return Err(format!(
            "it must be a single line of at least {SECRET_MIN} characters and at most {SECRET_MAX} bytes"
        ));
    }
    Ok(secret.to_owned())
}

/// An existing file is not replaced: it may have the only copy of another secret.
fn write_secret(path: &Path, secret: &str) -> Result<(), FileError> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.write(true).create_new(true).open(path);
    let written = file.and_then(|mut file| writeln!(file, "{secret}").and_then(|()| file.sync_all()));
    written.map_err(|error| FileError::new("create", path, error))
}

#[derive(Debug, Parser)]
#[command(
    about = "Shows the current token's name, expiration time and rules.",
    override_usage = "tidings token self [options]"
)]
pub(crate) struct SelfFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn itself(flags: SelfFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.web.format()?;
    if flags.web.token(terminal)?.is_none() {
        return Err(Failure::Nothing(
            "No token provided, so requests are anonymous. Pass a token with -token-file.".to_owned(),
        ));
    }
    let json: Value =
        Question::Token.ask(&flags.web.client(terminal)?, true, terminal).await?.success()?.json()?;
    let token: TokenInfo = typed(&json)?;
    format.print(terminal, &json, || {
        let rules: String =
            token.rules.as_deref().unwrap_or_default().lines().map(|rule| format!("\n  {rule}")).collect();
        format!("Name:    {}\nExpires: {}\nRules:{rules}", token.name, expiry(&token))
    })
}

/// A question about the token in use.
enum Question {
    /// Its name, expiry and rules.
    Token,
    /// Whether it has a permission. The text is the body of the request.
    Permission(String),
}

/// What an agent's ACLs say about a token.
#[derive(PartialEq, Eq)]
enum Decision {
    NoAcls,
    Rejected,
    Accepted { name: String, expiry: String, rules: String },
    Allowed,
    Denied,
}

impl Question {
    /// Asks the agent. With `compares`, also asks the store host, and warns if it decides differently.
    async fn ask(
        &self,
        client: &HttpClient,
        compares: bool,
        terminal: &mut Terminal<'_>,
    ) -> Result<Reply, Failure> {
        let (method, path, body) = match self {
            Question::Token => (Method::GET, "/v1/acl/token/self", ""),
            Question::Permission(body) => (Method::POST, "/v1/internal/acl/authorize", body.as_str()),
        };
        let reply = client
            .request(method.clone(), &format!("{path}?rules"), body.to_owned(), REQUEST_TIMEOUT)
            .await?;
        let Some(local) = self.decision(&reply).filter(|_| compares) else { return Ok(reply) };
        let other = client
            .request(method, &format!("{path}?rules&store-host"), body.to_owned(), REQUEST_TIMEOUT)
            .await?;
        // Without the header, no other agent decides, or this one is too old to ask it.
        let Some(host) = &other.store_host else { return Ok(reply) };
        match self.decision(&other) {
            Some(remote) if remote == local => {}
            Some(remote) => terminal.warn(format_args!(
                "the store host {host:?} gives a different answer than this agent: {}. The store host's ACLs are the \
                 ones that apply to KV keys and sessions; run `tidings doctor` to list the agents whose ACLs differ",
                EscapedText(&remote.describe())
            )),
            None => terminal.warn(format_args!(
                "cannot verify this result with the store host {host:?}, whose ACLs apply to KV keys and sessions: {}",
                EscapedText(String::from_utf8_lossy(&other.body).trim_end())
            )),
        }
        Ok(reply)
    }

    /// `None`: the response is an error that says nothing about the token.
    fn decision(&self, reply: &Reply) -> Option<Decision> {
        Some(match (reply.status, self) {
            (StatusCode::OK, Question::Token) => {
                let token: TokenInfo = reply.json().ok()?;
                Decision::Accepted {
                    expiry: expiry(&token),
                    name: token.name,
                    rules: token.rules.unwrap_or_default(),
                }
            }
            (StatusCode::OK, Question::Permission(_)) => {
                let [permission]: [Permission; 1] = reply.json().ok()?;
                if permission.allow { Decision::Allowed } else { Decision::Denied }
            }
            (StatusCode::FORBIDDEN, _) => Decision::Rejected,
            (StatusCode::UNAUTHORIZED | StatusCode::NOT_FOUND, _) => Decision::NoAcls,
            _ => return None,
        })
    }
}

impl Decision {
    fn describe(&self) -> String {
        match self {
            Decision::NoAcls => "it does not have ACLs enabled".to_owned(),
            Decision::Rejected => "it does not accept this token".to_owned(),
            Decision::Accepted { name, expiry, rules } => {
                let rules =
                    if rules.is_empty() { "none".to_owned() } else { rules.trim_end().replace('\n', ", ") };
                format!("it accepts this token as {name:?} (expires: {expiry}; rules: {rules})")
            }
            Decision::Allowed => "it allows this access".to_owned(),
            Decision::Denied => "it denies this access".to_owned(),
        }
    }
}

fn expiry(token: &TokenInfo) -> String {
    token.expiration_time.as_deref().unwrap_or("never").to_owned()
}

#[derive(Debug, Parser)]
#[command(
    about = "Checks whether the current token has a permission, such as key:write, and shows the rule that\n  \
             applies. Exits with status 0 if the token has the permission, or 2 if it does not.",
    override_usage = "tidings token may [options] KIND:LEVEL [NAME]"
)]
pub(crate) struct MayFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn may(flags: MayFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let right = flags.words.first().and_then(|right| right.split_once(':'));
    let right = right.filter(|(_, level)| matches!(*level, "read" | "write"));
    let Some((resource, level)) = right.and_then(|(kind, level)| Some((Resource::parse(kind)?, level)))
    else {
        return Err(Failure::Usage(Some(
            "Specify a permission as KIND:read or KIND:write, where KIND is key, node, service, session, event, \
             agent, query, acl, operator or keyring.",
        )));
    };
    let name = match (&flags.words[1..], resource.has_names()) {
        ([name], true) if resource == Resource::Key => super::kv::key(name),
        ([name], true) => name,
        ([], false) => "",
        (_, true) => return Err(Failure::Usage(Some("This permission requires exactly one resource name."))),
        (_, false) => return Err(Failure::Usage(Some("This permission does not take a resource name."))),
    };
    let question = json!([{ "Resource": resource.as_str(), "Segment": name, "Access": level }]).to_string();
    let client = flags.web.client(terminal)?;
    // The store host also authorizes backups and restores, which need acl:write.
    let is_for_store =
        matches!((resource, level), (Resource::Key | Resource::Session, _) | (Resource::Acl, "write"));
    let reply = Question::Permission(question).ask(&client, is_for_store, terminal).await?;
    if reply.status == StatusCode::NOT_FOUND {
        return Err(Failure::because(
            "Error querying agent",
            "ACLs are not enabled (the agent's configuration has no 'access' block)",
        ));
    }
    let [json]: [Value; 1] = reply.success()?.json()?;
    let Permission { allow: is_allowed, rule, .. } = typed(&json)?;
    let rule = rule.as_deref().unwrap_or("no rule applies");
    format.print(terminal, &json, || format!("{}: {rule}", if is_allowed { "yes" } else { "no" }))?;
    Ok(if is_allowed { 0 } else { NO })
}

#[derive(Debug, Parser)]
#[command(
    about = "Lists the agent's ACL tokens with their policies and expiration times. Requires the acl:read\n  \
             permission.",
    override_usage = "tidings token list [options]"
)]
pub(crate) struct ListFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn list(flags: ListFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.web.format()?;
    let tokens = flags.web.client(terminal)?.get("/v1/acl/tokens").await?;
    let row = |token: &TokenInfo| {
        let grants = Some(token.grants().join(",")).filter(|grants| !grants.is_empty());
        vec![token.name.clone(), grants.unwrap_or_else(|| "-".to_owned()), expiry(token)]
    };
    let rows: Vec<_> = typed::<Vec<TokenInfo>>(&tokens)?.iter().map(row).collect();
    format.list(terminal, &tokens, "NAME GRANTS EXPIRY", &rows)
}
