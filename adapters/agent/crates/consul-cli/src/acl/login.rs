//! The commands that get a first token, or hand one over: `acl bootstrap`, `acl set-agent-token`, `login` and `logout`.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use http::Method;
use serde_json::json;
use tidings_agent_acl::model::Token;
use tidings_agent_command::connection::web::part;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::files;
use tidings_agent_runtime::util::text;

use super::objects::required;
use super::print::Output;
use crate::api::{data, failed, pair, read_file};

fn read_secret(path: &str) -> Result<String, Failure> {
    match text::trimmed(&read_file(path)?) {
        "" => Err(Failure::Line(format!("Error: {path:?} is empty"))),
        secret => Ok(secret.to_owned()),
    }
}

flags!(BootstrapFlags, "acl bootstrap [options] [FILE]",
    "Creates the store's first token, which has all permissions. FILE may contain a UUID for its secret." {
    #[command(flatten)]
    output: Output,
});

pub async fn bootstrap(flags: BootstrapFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api_with_words(terminal)?;
    let secret = match &flags.common.words[..] {
        [] => String::new(),
        [path] => read_secret(path)?,
        _ => return Err(Failure::Usage(Some("Specify at most one file."))),
    };
    let reply = api.send(Method::PUT, "acl/bootstrap", &json!({"BootstrapSecret": secret})).await?;
    flags.output.one::<Token>(&reply.json().map_err(failed)?, terminal)
}

flags!(SetAgentTokenFlags, "acl set-agent-token [options] TYPE SECRET",
    "Sets one agent's default, dns or recovery token. SECRET may be @FILE, or - for standard input." {});

pub async fn set_agent_token(flags: SetAgentTokenFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api_with_words(terminal)?;
    let [kind, secret] = &flags.common.words[..] else {
        return Err(Failure::Usage(Some("Specify a type and a secret.")));
    };
    let name = if ["master", "recovery"].contains(&&**kind) { format!("agent_{kind}") } else { part(kind) };
    api.send(Method::PUT, &format!("agent/token/{name}"), &json!({"Token": text::trimmed(&data(secret)?)}))
        .await?;
    terminal.line(format_args!("ACL token {kind:?} set successfully")).map(|()| 0)
}

flags!(LoginFlags, "login [options]", "Exchanges a JWT for a token, and saves its secret in a file." {
    /// The auth method (required)
    #[arg(long, value_name = "NAME")]
    method: Option<String>,
    /// File containing the JWT (required)
    #[arg(long, value_name = "FILE")]
    bearer_token_file: Option<String>,
    /// File for the new secret (required)
    #[arg(long, value_name = "FILE")]
    token_sink_file: Option<String>,
    /// Add this to the token's description; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// Must be jwt, if it is set
    #[arg(long, value_name = "TYPE")]
    r#type: Option<String>,
});

pub async fn login(flags: LoginFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    if flags.r#type.is_some_and(|it| it != "jwt") {
        return Err(Failure::Line("Error: the only type of auth method is jwt".to_owned()));
    }
    let (method, jwt) = (
        required(&flags.method, "-method")?,
        read_secret(required(&flags.bearer_token_file, "-bearer-token-file")?)?,
    );
    let sink = std::path::absolute(required(&flags.token_sink_file, "-token-sink-file")?).context("Error")?;
    // Nobody could log out with a secret that was not saved.
    if sink.exists() && !sink.is_file() {
        return Err(Failure::Line("Error: -token-sink-file must be a regular file".to_owned()));
    }
    files::writable(&sink).context("Error")?;
    let body = json!({"AuthMethod": method, "BearerToken": jwt, "Meta": BTreeMap::from_iter(flags.meta)});
    let token: Token = api.send(Method::POST, "acl/login", &body).await?.json().map_err(failed)?;
    if sink.exists() {
        fs::set_permissions(&sink, Permissions::from_mode(0o600)).context("Error saving the token")?;
    }
    files::replace_now(&sink, token.secret.as_bytes()).context("Error saving the token").map(|()| 0)
}

flags!(LogoutFlags, "logout [options]",
    "Revokes the token that this command uses, which must come from a login." {});

pub async fn logout(flags: LogoutFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    api.call(Method::POST, "acl/logout").await.map(|_| 0)
}
