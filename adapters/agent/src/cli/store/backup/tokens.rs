//! Finds the tokens that a restore would bring back or remove.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use tidings_agent_acl::model::{ANONYMOUS_ID, Source, Token};
use tidings_agent_command::connection::web::HttpFlags;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_store::backup::{Backup, FILE_BYTES_MAX};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TokenChanges {
    returning: Vec<Listed>,
    vanishing: Vec<Listed>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    #[serde(rename = "AccessorID")]
    id: String,
    description: String,
}

impl TokenChanges {
    /// Compares a backup with the store of a running agent.
    pub(super) async fn find(
        backup: &Backup,
        web: &HttpFlags,
        terminal: &Terminal<'_>,
    ) -> Result<Self, Failure> {
        let saved = tidings_agent_acl::tokens_in(&backup.entries)
            .ok_or_else(|| Failure::Line("this version cannot read the backup's tokens".to_owned()))?;
        let current: Vec<Token> =
            web.client_with_limit(terminal, FILE_BYTES_MAX)?.get_as("/v1/acl/tokens").await?;
        Ok(TokenChanges { returning: only_in(&saved, &current), vanishing: only_in(&current, &saved) })
    }
}

/// An accessor ID can be used again with another secret. A restore keeps the tokens from files.
fn only_in(tokens: &[Token], others: &[Token]) -> Vec<Listed> {
    let created = BTreeMap::from_iter(others.iter().map(|it| (&it.id, &it.create_time)));
    let stored = tokens.iter().filter(|it| it.id != ANONYMOUS_ID && it.metadata.source != Some(Source::File));
    let missing = stored.filter(|it| created.get(&it.id) != Some(&&it.create_time));
    missing.map(|it| Listed { id: it.id.clone(), description: it.description.clone() }).collect()
}

impl fmt::Display for TokenChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (what, tokens) in [("work again", &self.returning), ("stop working", &self.vanishing)] {
            write!(f, "\nTokens that would {what}: {}", tokens.len())?;
            for Listed { id, description } in tokens {
                write!(f, "\n  {}  {}", EscapedText(id), EscapedText(description))?;
            }
        }
        Ok(())
    }
}
