//! `acl binding-rule`.

use tidings_agent_acl::model::BindingRule;
use tidings_agent_command::connection::web::part;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};

use super::objects::required;
use super::print::Output;

#[derive(Debug, clap::Args)]
struct Fields {
    /// What it is for
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A filter on value.NAME and list.NAME [default: every login matches]
    #[arg(long, value_name = "FILTER")]
    selector: Option<String>,
    /// service, node, role or policy [default: service]
    #[arg(long, value_name = "TYPE")]
    bind_type: Option<String>,
    /// The name to bind, which may contain ${value.NAME}
    #[arg(long, value_name = "NAME")]
    bind_name: Option<String>,
}

impl Fields {
    fn apply(self, old: BindingRule) -> BindingRule {
        BindingRule {
            description: self.description.unwrap_or(old.description),
            selector: self.selector.unwrap_or(old.selector),
            bind_type: self.bind_type.unwrap_or(old.bind_type),
            bind_name: self.bind_name.unwrap_or(old.bind_name),
            ..old
        }
    }
}

fn blank(auth_method: &str) -> BindingRule {
    BindingRule {
        auth_method: auth_method.to_owned(),
        bind_type: "service".to_owned(),
        ..BindingRule::default()
    }
}

flags!(CreateFlags, "acl binding-rule create [options]",
    "Creates a binding rule, which gives permissions to matching logins." {
    /// Its auth method (required)
    #[arg(long, value_name = "NAME")]
    method: Option<String>,
    #[command(flatten)]
    fields: Fields,
    #[command(flatten)]
    output: Output,
});

pub async fn create(flags: CreateFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    required(&flags.fields.bind_name, "-bind-name")?;
    let rule = flags.fields.apply(blank(required(&flags.method, "-method")?));
    flags.output.one(&api.create(&rule).await?, terminal)
}

flags!(UpdateFlags, "acl binding-rule update [options]", "Changes a binding rule for future logins." {
    /// Its ID, or a unique prefix of the ID
    #[arg(long, value_name = "ID")]
    id: Option<String>,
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
    let old: BindingRule = api.find(required(&flags.id, "-id")?).await?;
    let kept = if flags.no_merge { BindingRule { id: old.id, ..blank(&old.auth_method) } } else { old };
    flags.output.one(&api.update(&flags.fields.apply(kept)).await?, terminal)
}

flags!(ReadFlags, "acl binding-rule read [options]", "Shows a binding rule." {
    /// Its ID, or a unique prefix of the ID
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    #[command(flatten)]
    output: Output,
});

pub async fn read(flags: ReadFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    flags.output.one::<BindingRule>(&api.find(required(&flags.id, "-id")?).await?, terminal)
}

flags!(DeleteFlags, "acl binding-rule delete [options]",
    "Deletes a binding rule. Existing tokens keep their permissions." {
    /// Its ID, or a unique prefix of the ID
    #[arg(long, value_name = "ID")]
    id: Option<String>,
});

pub async fn delete(flags: DeleteFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    api.delete::<BindingRule>(&api.find(required(&flags.id, "-id")?).await?, terminal).await
}

flags!(ListFlags, "acl binding-rule list [options]", "Lists the binding rules." {
    /// List only the rules of this auth method
    #[arg(long, value_name = "NAME")]
    method: Option<String>,
    #[command(flatten)]
    output: Output,
});

pub async fn list(flags: ListFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    flags.output.all::<BindingRule>(
        &api.list(&format!("?authmethod={}", part(&flags.method.unwrap_or_default()))).await?,
        terminal,
    )
}
