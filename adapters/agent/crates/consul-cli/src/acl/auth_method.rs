//! `acl auth-method`.

use tidings_agent_acl::model::AuthMethod;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};

use super::objects::required;
use super::print::Output;
use crate::api::data;

#[derive(Debug, clap::Args)]
struct Fields {
    /// Its name (required)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// What it is for
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A name for people
    #[arg(long, value_name = "TEXT")]
    display_name: Option<String>,
    /// Lifetime of its tokens [default: until logout]
    #[arg(long, value_name = "TIME")]
    max_token_ttl: Option<String>,
    /// local or global; either way, its tokens work only in this datacenter
    #[arg(long, value_name = "WORD")]
    token_locality: Option<String>,
    /// Its keys, audiences and claim mappings; use @FILE for a file, or - for standard input
    #[arg(long, value_name = "JSON")]
    config: Option<String>,
}

impl Fields {
    fn apply(self, old: AuthMethod) -> Result<AuthMethod, Failure> {
        let config =
            self.config.map(|it| serde_json::from_str(&data(&it)?).context("Error: invalid JSON in -config"));
        Ok(AuthMethod {
            name: required(&self.name, "-name")?.to_owned(),
            description: self.description.unwrap_or(old.description),
            display_name: self.display_name.unwrap_or(old.display_name),
            max_token_ttl: self.max_token_ttl.unwrap_or(old.max_token_ttl),
            token_locality: self.token_locality.unwrap_or(old.token_locality),
            config: config.transpose()?.or(old.config),
            ..old
        })
    }
}

flags!(CreateFlags, "acl auth-method create [options]",
    "Creates an auth method, which exchanges JWTs for tokens." {
    /// Must be jwt
    #[arg(long, value_name = "TYPE")]
    r#type: Option<String>,
    #[command(flatten)]
    fields: Fields,
    #[command(flatten)]
    output: Output,
});

pub async fn create(flags: CreateFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    let method = AuthMethod { kind: required(&flags.r#type, "-type")?.to_owned(), ..AuthMethod::default() };
    flags.output.one(&api.create(&flags.fields.apply(method)?).await?, terminal)
}

flags!(UpdateFlags, "acl auth-method update [options]",
    "Changes an auth method. Its existing tokens keep working." {
    #[command(flatten)]
    fields: Fields,
    /// Clear the fields that have no flag, instead of keeping them
    #[arg(long, switch = false)]
    no_merge: bool,
    #[command(flatten)]
    output: Output,
});

pub async fn update(flags: UpdateFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    let old: AuthMethod = api.find(required(&flags.fields.name, "-name")?).await?;
    let kept = if flags.no_merge { AuthMethod { kind: old.kind, ..AuthMethod::default() } } else { old };
    flags.output.one(&api.update(&flags.fields.apply(kept)?).await?, terminal)
}

flags!(ReadFlags, "acl auth-method read [options]", "Shows an auth method." {
    /// Its name (required)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    output: Output,
});

pub async fn read(flags: ReadFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    flags.output.one::<AuthMethod>(&api.find(required(&flags.name, "-name")?).await?, terminal)
}

flags!(DeleteFlags, "acl auth-method delete [options]",
    "Deletes an auth method and its binding rules, and revokes its tokens." {
    /// Its name (required)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
});

pub async fn delete(flags: DeleteFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    api.delete::<AuthMethod>(&api.find(required(&flags.name, "-name")?).await?, terminal).await
}

flags!(ListFlags, "acl auth-method list [options]", "Lists the auth methods." {
    #[command(flatten)]
    output: Output,
});

pub async fn list(flags: ListFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    flags.output.all::<AuthMethod>(&api.list("").await?, terminal)
}
