//! `acl policy`.

use tidings_agent_acl::model::Policy;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};

use super::objects::{Selector, required};
use super::print::Output;
use crate::api::data;

#[derive(Debug, clap::Args)]
struct Fields {
    /// What it is for
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The rules in HCL or JSON; use @FILE for a file, or - for standard input
    #[arg(long, value_name = "RULES")]
    rules: Option<String>,
    /// Apply the policy only in this datacenter; repeatable
    #[arg(long, value_name = "NAME")]
    valid_datacenter: Vec<String>,
}

impl Fields {
    fn apply(self, old: Policy) -> Result<Policy, Failure> {
        Ok(Policy {
            description: self.description.unwrap_or(old.description),
            rules: self.rules.as_deref().map(data).transpose()?.or(old.rules),
            datacenters: if self.valid_datacenter.is_empty() {
                old.datacenters
            } else {
                self.valid_datacenter
            },
            ..old
        })
    }
}

flags!(CreateFlags, "acl policy create [options]", "Creates a policy, which is a named set of rules." {
    /// Its name (required)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    fields: Fields,
    #[command(flatten)]
    output: Output,
});

pub async fn create(flags: CreateFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    let policy = flags
        .fields
        .apply(Policy { name: required(&flags.name, "-name")?.to_owned(), ..Policy::default() })?;
    flags.output.one(&api.create(&policy).await?, terminal)
}

flags!(UpdateFlags, "acl policy update [options]", "Changes a policy, and thereby all tokens that use it." {
    #[command(flatten)]
    selector: Selector,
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
    let old: Policy = api.select(&flags.selector).await?;
    let kept = if flags.no_merge { Policy { id: old.id, ..Policy::default() } } else { old };
    let policy = flags.fields.apply(Policy { name: flags.selector.name.unwrap_or(kept.name), ..kept })?;
    flags.output.one(&api.update(&policy).await?, terminal)
}

flags!(ReadFlags, "acl policy read [options]", "Shows a policy and its rules." {
    #[command(flatten)]
    selector: Selector,
    #[command(flatten)]
    output: Output,
});

pub async fn read(flags: ReadFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    flags.output.one::<Policy>(&api.select(&flags.selector).await?, terminal)
}

flags!(DeleteFlags, "acl policy delete [options]",
    "Deletes a policy, and removes it from all tokens and roles." {
    #[command(flatten)]
    selector: Selector,
});

pub async fn delete(flags: DeleteFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    api.delete::<Policy>(&api.select(&flags.selector).await?, terminal).await
}

flags!(ListFlags, "acl policy list [options]", "Lists the policies." {
    #[command(flatten)]
    output: Output,
});

pub async fn list(flags: ListFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    flags.output.all::<Policy>(&api.list("").await?, terminal)
}
