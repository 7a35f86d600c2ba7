//! `event`: sends a user event, and collects its receipts.

use std::ffi::OsString;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Parser};
use http::Method;
use serde::Deserialize;
use tidings_agent_api::control_api::announce::{DeliveryReport, Request};
use tidings_agent_command::connection::rpc::{RpcFlags, operate};
use tidings_agent_command::connection::web::{DatacenterFlag, REQUEST_TIMEOUT, part};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::duration;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::protocol::Event;

#[derive(Debug, Parser)]
#[command(
    about = "Sends a custom event to every member of the cluster.",
    override_usage = "tidings event [options] name payload"
)]
pub(crate) struct Flags {
    /// Allow coalescing: if several events with this name arrive close together, a member may deliver only the newest
    /// one
    #[arg(long, switch = true)]
    coalesce: bool,
    /// Output format for -wait: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    /// Wait up to TIME (10s if omitted) for every live member to receive the event, and print how many members received
    /// it. Exit with status 1 if any member did not
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, value_parser = parse_wait)]
    wait: Option<Duration>,
    #[command(flatten)]
    consul: ConsulFlags,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<OsString>,
}

#[derive(Debug, Args)]
struct ConsulFlags {
    /// Fire an event with this name as Consul does, for watches and /v1/event/list. The only argument is then the payload
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// With -name, deliver the event only to nodes whose name matches this regular expression
    #[arg(long, value_name = "REGEXP")]
    node: Option<String>,
    /// With -name, deliver the event only to nodes with a service that matches this regular expression
    #[arg(long, value_name = "REGEXP")]
    service: Option<String>,
    /// With -service, require the service to have a tag that matches this regular expression
    #[arg(long, value_name = "REGEXP")]
    tag: Option<String>,
    #[command(flatten)]
    datacenter: DatacenterFlag,
}

impl ConsulFlags {
    /// The filters as a query string.
    fn filters(&self) -> String {
        let all = [("node", &self.node), ("service", &self.service), ("tag", &self.tag)];
        let given = all.into_iter().filter_map(|(name, filter)| Some((name, filter.as_ref()?)));
        form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
    }
}

/// Fires an event through Consul's API.
async fn fire(name: &str, flags: &Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    #[derive(Deserialize)]
    struct Fired {
        #[serde(rename = "ID")]
        id: String,
    }
    if flags.wait.is_some() || flags.format != "text" {
        return Err(Failure::Usage(Some("-name cannot be combined with -wait or -format.")));
    }
    let payload = match flags.words.as_slice() {
        _ if name.is_empty() => return Err(Failure::Usage(Some("An event name must be specified."))),
        [] => Vec::new(),
        [payload] => payload.as_encoded_bytes().to_vec(),
        _ => return Err(Failure::Usage(Some("With -name, the only argument is the payload."))),
    };
    let client = flags.rpc.http_client("-name", terminal)?.in_datacenter(&flags.consul.datacenter);
    let path = format!("/v1/event/fire/{}?{}", part(name), flags.consul.filters());
    let fired: Fired =
        client.request(Method::PUT, &path, payload, REQUEST_TIMEOUT).await?.success()?.json()?;
    terminal.line(format_args!("Event ID: {}", EscapedText(&fired.id)))?;
    Ok(0)
}

/// Parses `-wait`, which arrives as `true` if it has no value.
fn parse_wait(text: &str) -> Result<Duration, &'static str> {
    match text {
        "true" => Ok(Duration::from_secs(10)),
        _ => duration::parse(text)
            .ok()
            .filter(|time| !time.is_zero())
            .ok_or("parse error: expected a duration such as 5s"),
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if let Some(name) = &flags.consul.name {
        return fire(name, &flags, terminal).await;
    }
    let Flags { coalesce, format, wait, consul, rpc, words } = flags;
    if !consul.filters().is_empty() || consul.datacenter.name().is_some() {
        return Err(Failure::Usage(Some("-node, -service, -tag and -datacenter require -name.")));
    }
    let (name, payload) = name_and_payload(&words, "An event name must be specified.")?;
    if wait.is_some() && words.len() > 1 && duration::parse(&name).is_ok() {
        // Fail before sending: an event cannot be recalled.
        let why = format!("Error: -wait needs an equals sign before its value: -wait={name}");
        return Err(Failure::Line(why));
    }
    let Some(format) = Format::from_name(&format) else {
        return Err(Failure::Line(format!("Invalid format: {format}")));
    };
    let client = rpc.connect(terminal).await?;
    if let Some(wait) = wait {
        let mut request =
            Request { name: name.clone(), coalesce, wait: duration::format(wait), ..Request::default() };
        match String::from_utf8(payload.into()) {
            Ok(text) => request.payload = text,
            Err(bytes) => request.payload_base64 = STANDARD.encode(bytes.as_bytes()),
        }
        let answer: DeliveryReport =
            operate(&client, "announce", &request).await.context("Error sending event")?;
        if format == Format::Text {
            terminal.line(format_args!(
                "Event '{}' dispatched! Coalescing enabled: {coalesce}",
                EscapedText(&name)
            ))?;
            // stdout is reserved for the result.
            let _ = writeln!(terminal.stderr, "{}", summary(&answer));
        } else {
            format.print(terminal, &answer, String::new)?;
        }
        return Ok(u8::from(answer.have < answer.members));
    }
    if format != Format::Text {
        terminal.warn("-format has no effect without -wait");
    }
    let event = Event { name: name.clone(), payload, coalesce };
    client.user_event(event).await.context("Error sending event")?;
    terminal
        .line(format_args!("Event '{}' dispatched! Coalescing enabled: {coalesce}", EscapedText(&name)))?;
    Ok(0)
}

/// The receipts of an event, in one line.
fn summary(answer: &DeliveryReport) -> String {
    let DeliveryReport { members, have, lack, silent, cannot_say, .. } = answer;
    let mut text = format!("{have} of {members} members received the event");
    for (what, names) in [("not received yet", lack), ("no response", silent)] {
        if !names.is_empty() {
            text += &format!("; {what}: {}", EscapedText(&names.join(", ")));
        }
    }
    match cannot_say.len() {
        0 => text,
        1 => text + "; 1 other member runs Serf and cannot confirm delivery",
        more => format!("{text}; {more} other members run Serf and cannot confirm delivery"),
    }
}

/// The arguments of an event or a query. The payload may be any bytes.
pub(crate) fn name_and_payload(
    words: &[OsString],
    missing: &'static str,
) -> Result<(String, bytes::Bytes), Failure> {
    match words {
        [] => Err(Failure::Usage(Some(missing))),
        [name, payload @ ..] if payload.len() < 2 => {
            let payload = payload.first().map(|payload| payload.as_encoded_bytes().to_vec());
            let name = name.to_str().ok_or(Failure::Usage(Some("The name is not valid UTF-8.")))?;
            Ok((name.to_owned(), payload.unwrap_or_default().into()))
        }
        _ => Err(Failure::Usage(Some(
            "Too many command line arguments. Only a name and payload must be specified.",
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipts_are_summarised_in_one_line() {
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        for (have, lack, silent, cannot_say, expected) in [
            (5, &[][..], &[][..], &[][..], "5 of 5 members received the event"),
            (
                1,
                &[],
                &[],
                &["s"],
                "1 of 1 members received the event; 1 other member runs Serf and cannot confirm delivery",
            ),
            (
                2,
                &["c", "d"],
                &["e"],
                &["s", "t"],
                "2 of 5 members received the event; not received yet: c, d; no response: e; 2 other members run \
                 Serf and cannot confirm delivery",
            ),
        ] {
            let members = have + lack.len() + silent.len();
            let (lack, silent, cannot_say) = (names(lack), names(silent), names(cannot_say));
            let answer = DeliveryReport { ltime: 1, members, have, lack, silent, cannot_say };
            assert_eq!(summary(&answer), expected);
        }
    }

    #[test]
    fn the_time_to_wait_has_a_unit_and_is_not_zero() {
        for (text, expected) in
            [("true", Some(10_000)), ("1.5s", Some(1500)), ("0", None), ("5", None), ("x", None)]
        {
            assert_eq!(parse_wait(text).ok(), expected.map(Duration::from_millis), "{text}");
        }
    }
}
