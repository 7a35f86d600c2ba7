//! `pass`, `warn` and `fail`: update TTL checks.

use std::collections::BTreeMap;

use clap::{Args, Parser};
use tidings_agent_command::connection::web::{HttpFlags, part};
use tidings_agent_command::terminal::{Failure, Terminal, require_words};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::consul::Check;

#[derive(Debug, Args)]
struct Report {
    /// Text to store as the check's output
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    note: String,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

#[derive(Debug, Parser)]
#[command(
    about = "Marks TTL checks as passing and resets their TTL. Each ID is a check ID or a service ID. A\n  \
             service ID selects all TTL checks of that service.",
    override_usage = "tidings pass [options] ID..."
)]
pub(crate) struct PassFlags {
    #[command(flatten)]
    report: Report,
}

pub(crate) async fn pass(flags: PassFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    flags.report.send("pass", "passing", terminal).await
}

#[derive(Debug, Parser)]
#[command(
    about = "Sets the status of TTL checks to warning and resets their TTL. Each ID is a check ID or a service\n  \
             ID. A service ID selects all TTL checks of that service.",
    override_usage = "tidings warn [options] ID..."
)]
pub(crate) struct WarnFlags {
    #[command(flatten)]
    report: Report,
}

pub(crate) async fn warn(flags: WarnFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    flags.report.send("warn", "warning", terminal).await
}

#[derive(Debug, Parser)]
#[command(
    about = "Marks TTL checks as critical. Each ID is a check ID or a service ID. A service ID selects all TTL\n  \
             checks of that service.",
    override_usage = "tidings fail [options] ID..."
)]
pub(crate) struct FailFlags {
    #[command(flatten)]
    report: Report,
}

pub(crate) async fn fail(flags: FailFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    flags.report.send("fail", "critical", terminal).await
}

impl Report {
    async fn send(self, verb: &str, status: &str, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
        let Report { note, web, words } = self;
        require_words(&words, "Specify at least one check or service ID.")?;
        let client = web.client(terminal)?;
        let known = client.get_as("/v1/agent/checks").await?;
        let mut checks = Vec::new();
        for id in &words {
            let found = of(&known, id);
            if matches!(found, Err(Failure::Nothing(_)))
                && client.get(&format!("/v1/agent/service/{}", part(id))).await.is_ok()
            {
                return Err(Failure::Nothing(no_ttl_check(id)));
            }
            checks.extend(found?);
        }
        for id in checks {
            let path = format!("/v1/agent/check/{verb}/{}?note={}", part(id), part(&note));
            client.put(&path, String::new()).await?;
            terminal.line(format_args!("Reported {status}: {}", EscapedText(id)))?;
        }
        Ok(0)
    }
}

/// The check with this ID, or else all TTL checks of the service with this ID.
fn of<'a>(known: &'a BTreeMap<String, Check>, id: &str) -> Result<Vec<&'a str>, Failure> {
    if let Some((id, _)) = known.get_key_value(id) {
        return Ok(vec![id]);
    }
    let mut of_service = known.iter().filter(|(_, check)| check.service_id == id).peekable();
    if of_service.peek().is_none() {
        return Err(Failure::Nothing(format!(
            "Error: no check or service '{}' is registered with this agent",
            EscapedText(id)
        )));
    }
    let reported: Vec<&str> =
        of_service.filter(|(_, check)| check.kind == "ttl").map(|(id, _)| id.as_str()).collect();
    if reported.is_empty() {
        return Err(Failure::Line(no_ttl_check(id)));
    }
    Ok(reported)
}

fn no_ttl_check(service: &str) -> String {
    let why = "it has no TTL check, and only TTL checks can be updated with this command; to add one, register \
               the service with -ttl";
    format!("Error: service '{}': {why}", EscapedText(service))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_check_is_named_by_its_id_or_that_of_its_service() {
        let known = json!({
            "service:web": { "ServiceID": "web", "Status": "passing", "Type": "ttl" },
            "web-port": { "ServiceID": "web", "Status": "passing", "Type": "tcp" },
            "db-port": { "ServiceID": "db", "Status": "passing", "Type": "tcp" },
            "disk": { "ServiceID": "", "Status": "passing", "Type": "ttl" },
        });
        let known = serde_json::from_value(known).unwrap();
        assert_eq!(of(&known, "web").unwrap(), ["service:web"]);
        assert_eq!(of(&known, "disk").unwrap(), ["disk"]);
        assert_eq!(of(&known, "db-port").unwrap(), ["db-port"], "the agent reports the error");
        assert!(matches!(of(&known, "db"), Err(Failure::Line(why)) if why.contains("-ttl")));
        assert!(matches!(of(&known, "nosuch"), Err(Failure::Nothing(_))));
    }
}
