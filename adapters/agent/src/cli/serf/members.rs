//! `members`: lists the members.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Parser;
use regex::Regex;
use serde::Serialize;
use tidings_agent_api::control_api::MemberList;
use tidings_agent_api::control_api::versions::{self, Versions};
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::{self, RpcFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::interrupt::Interrupt;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::protocol::{Member, MembersFiltered};
use tidings_core::federation::{PEERS_TAG, datacenter_of};

use crate::cli::catalog::changes::changes;
use crate::cli::tag;

#[derive(Debug, Parser)]
#[command(
    about = "Lists the cluster members known to a running agent. Filters are regular expressions that must\n  \
             match the whole value, and a member is listed only if it matches every filter. With -watch,\n  \
             changes are printed as they happen, marked + (added), - (removed) or ~ (changed).",
    override_usage = "tidings members [options]"
)]
pub(crate) struct Flags {
    /// Also show each agent's software version and protocol versions. JSON output includes the protocol versions even
    /// without this flag
    #[arg(long, switch = false)]
    detailed: bool,
    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    /// List only members whose name matches REGEX
    #[arg(long, value_name = "REGEX", default_value = "", hide_default_value = true)]
    name: String,
    /// Deprecated: use -tag role=REGEX instead
    #[arg(long, value_name = "REGEX", default_value = "", hide_default_value = true)]
    role: String,
    /// List only members whose status matches REGEX; the statuses are alive, leaving, left, failed and none
    #[arg(long, value_name = "REGEX", default_value = "", hide_default_value = true)]
    status: String,
    /// List only members whose tag KEY has a value that matches REGEX; repeatable
    #[arg(long, value_name = "KEY=REGEX")]
    tag: Vec<String>,
    /// List the WAN pool (the gateways of all datacenters); the agent must be a gateway (started with -wan-bind)
    #[arg(long, switch = false)]
    wan: bool,
    /// Keep printing changes until interrupted; with -format=json, each line is the full member list
    #[arg(long, switch = false)]
    watch: bool,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

/// Polling interval of `-watch`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    terminal.warn_of_words(&flags.words);
    let mut tags = tag::patterns(&flags.tag)?;
    if !flags.role.is_empty() {
        terminal.line("Deprecation warning: 'Role' has been replaced with 'Tags'")?;
        if tags.insert("role".to_owned(), flags.role).is_some() {
            return Err(Failure::Line("Error: -role and -tag=role=... cannot be used together".to_owned()));
        }
    }
    let filter = MembersFiltered { tags, status: flags.status, name: flags.name };
    tag::warn_of_pattern(terminal, "-name=", &filter.name);
    tag::warn_of_pattern(terminal, "-status=", &filter.status);
    let statuses = ["alive", "leaving", "left", "failed", "none"];
    if !filter.status.is_empty()
        && Regex::new(&format!("^{}$", filter.status))
            .is_ok_and(|it| !statuses.iter().any(|status| it.is_match(status)))
    {
        terminal.warn(format_args!(
            "-status={} matches none of the statuses: {}",
            filter.status,
            statuses.join(", ")
        ));
    }
    tag::warn_of_patterns(terminal, &filter.tags);
    let client = flags.rpc.connect(terminal).await?;
    if flags.watch {
        let format = Format::parse(&flags.format)?;
        return watch(&flags.rpc, client, (&filter, flags.wan), format, terminal).await;
    }
    let members = list(&client, &filter, flags.wan).await?;
    let format = Format::parse(&flags.format)?;
    let versions = if flags.detailed && !flags.wan { versions(&client, terminal).await } else { None };
    let versions = versions.as_ref();
    format.print(terminal, &Listing::of(&members, versions), || text(&members, flags.detailed, versions))
}

/// The versions of the members' programs. `None`: the agent knows none, and the output is Serf's.
async fn versions(client: &Client, terminal: &mut Terminal<'_>) -> Option<Versions> {
    // A Serf agent would log the request as an error.
    let stats = client.stats().await.ok()?;
    stats.get("runtime")?.get("version").filter(|version| version.starts_with("tidings"))?;
    let versions = rpc::operate(client, "versions", &versions::Request {}).await;
    versions
        .inspect_err(|why| terminal.warn(format_args!("cannot show member versions: {}", EscapedText(why))))
        .ok()
}

fn version_of<'a>(versions: &'a Versions, member: &Member) -> Option<&'a str> {
    versions.versions.get(&member.name)?.as_deref()
}

/// The members of the cluster, or of the WAN pool.
async fn list(client: &Client, filter: &MembersFiltered, wan: bool) -> Result<Vec<Member>, Failure> {
    const FAILED: &str = "Error retrieving members";
    if !wan {
        return client.members_filtered(filter.clone()).await.context(FAILED);
    }
    let request =
        serde_json::json!({ "name": filter.name, "status": filter.status, "tags": filter.tags, "wan": true });
    let list: MemberList = rpc::operate(client, "members", &request).await.context(FAILED)?;
    let mut members: Vec<Member> = list.members.into_iter().map(Member::from).collect();
    // Only gateways can read it.
    members.iter_mut().for_each(|member| drop(member.tags.remove(PEERS_TAG)));
    members
        .sort_by_cached_key(|member| (datacenter_of(&member.name).map(str::to_owned), member.name.clone()));
    Ok(members)
}

/// Prints each change until interrupted. Reconnects if the agent becomes unavailable.
async fn watch(
    rpc: &RpcFlags,
    client: Client,
    (filter, wan): (&MembersFiltered, bool),
    format: Format,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut interrupt = Interrupt::catch()?;
    let mut client = Some(client);
    let mut known: Option<BTreeMap<String, String>> = None;
    loop {
        let poll = async {
            let client = match &client {
                Some(client) => client.clone(),
                None => rpc.connect(terminal).await?,
            };
            let members = list(&client, filter, wan).await?;
            Ok((client, members))
        };
        let found = tokio::select! {
            () = interrupt.wait() => return Ok(0),
            found = poll => found,
        };
        match found {
            Ok((connected, members)) => {
                if client.is_none() {
                    writeln!(terminal.stderr, "Reconnected to the agent")?;
                }
                client = Some(connected);
                let now = states(&members);
                if known.as_ref() != Some(&now) {
                    print_changes(&members, known.as_ref(), &now, format, terminal)?;
                    known = Some(now);
                }
            }
            // The filter is invalid, or the agent never answered.
            Err(failure) if known.is_none() => return Err(failure),
            Err(Failure::Line(why)) => {
                if client.take().is_some() {
                    writeln!(terminal.stderr, "{why}; retrying until the agent responds")?;
                }
            }
            Err(failure) => return Err(failure),
        }
        tokio::select! {
            () = interrupt.wait() => return Ok(0),
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}

fn print_changes(
    members: &[Member],
    before: Option<&BTreeMap<String, String>>,
    now: &BTreeMap<String, String>,
    format: Format,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    if format == Format::Json {
        let line = serde_json::to_string(&Listing::of(members, None)).context("Encoding error")?;
        return terminal.line(line);
    }
    for line in changes(before.unwrap_or(&BTreeMap::new()), now) {
        terminal.line(EscapedText(&line))?;
    }
    Ok(())
}

/// Each member's state, by name.
fn states(members: &[Member]) -> BTreeMap<String, String> {
    let state = |member: &Member| {
        let state = format!("{} {} {}", member.gossip_addr(), member.status, table::pairs(&member.tags, ","));
        (member.name.clone(), state.trim_end().to_owned())
    };
    members.iter().map(state).collect()
}

fn text(members: &[Member], detailed: bool, versions: Option<&Versions>) -> String {
    let row = |member: &Member| {
        let addr = member.gossip_addr().to_string();
        let mut row = vec![member.name.clone(), addr, member.status.clone(), table::pairs(&member.tags, ",")];
        if detailed {
            row.push(format!("Protocol Version: {}", member.delegate_cur));
            row.push(format!("Available Protocol Range: [{}, {}]", member.delegate_min, member.delegate_max));
        }
        row.extend(versions.map(|all| format!("Version: {}", version_of(all, member).unwrap_or("unknown"))));
        row
    };
    table::sorted("NAME ADDRESS STATUS TAGS", &members.iter().map(row).collect::<Vec<_>>())
}

/// The JSON form, fields in the order they are written. Without members it holds null.
#[derive(Serialize)]
struct Listing<'a> {
    members: Option<Vec<MemberRow<'a>>>,
}

#[derive(Serialize)]
struct MemberRow<'a> {
    name: &'a str,
    addr: String,
    port: u16,
    tags: &'a BTreeMap<String, String>,
    status: &'a str,
    protocol: Protocol,
    /// With `-detailed`; null if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Option<&'a str>>,
}

#[derive(Serialize)]
struct Protocol {
    max: u8,
    min: u8,
    version: u8,
}

impl<'a> Listing<'a> {
    fn of(members: &'a [Member], versions: Option<&'a Versions>) -> Self {
        let rows = members.iter().map(|member| MemberRow::of(member, versions));
        Listing { members: (!members.is_empty()).then(|| rows.collect()) }
    }
}

impl<'a> MemberRow<'a> {
    fn of(member: &'a Member, versions: Option<&'a Versions>) -> Self {
        MemberRow {
            name: &member.name,
            addr: member.gossip_addr().to_string(),
            port: member.port,
            tags: &member.tags,
            status: &member.status,
            protocol: Protocol {
                max: member.delegate_max,
                min: member.delegate_min,
                version: member.delegate_cur,
            },
            version: versions.map(|all| version_of(all, member)),
        }
    }
}
