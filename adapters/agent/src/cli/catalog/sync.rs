//! `sync`: copies the service addresses (Blued's routers) that another agent knows.

use std::net::{IpAddr, SocketAddr};

use clap::Parser;
use tidings_agent_api::blued::RPC_ADDR;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, require_words};
use tidings_client::Error;
use tidings_client::protocol::{Query, QueryRecord, QueryRecordKind};

#[derive(Debug, Parser)]
#[command(
    about = "Copies the router table (the addresses of all services) from another agent to this agent. The\n  \
             source is the first of the given nodes that is reachable over RPC. The copy replaces only the\n  \
             addresses that were registered with agents that do not replicate the catalog, such as Blued\n  \
             agents. All other agents synchronize their addresses automatically.",
    override_usage = "tidings sync [options] node ..."
)]
pub(crate) struct Flags {
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    require_words(&flags.words, "At least one member to sync must be specified.")?;
    let client = flags.rpc.connect(terminal).await?;
    let key = flags.rpc.key(terminal)?;
    let members = client.members().await.context("Error retrieving members")?;
    for name in flags.words.iter().filter(|name| members.iter().all(|member| member.name != **name)) {
        terminal.warn(format_args!("ignoring {name:?}: `tidings members` lists no such node"));
    }
    let query = Query {
        filter_nodes: flags.words,
        name: RPC_ADDR.to_owned(),
        request_ack: false,
        ..Query::default()
    };
    let mut answers = client.query(query).await.context("Error sending query")?;
    let mut has_failed = false;
    loop {
        let QueryRecord { from, payload, .. } = match answers.next().await {
            Ok(Some(record)) if record.kind == QueryRecordKind::Response => record,
            Ok(Some(_)) | Err(Error::Answer(_)) => continue,
            Ok(None) | Err(_) => break,
        };
        let member_ip = members.iter().find(|member| member.name == from).map(|member| member.addr);
        let synced = match reachable(&String::from_utf8_lossy(&payload), member_ip) {
            Ok(addr) => client
                .sync_routers(&addr, key.as_deref())
                .await
                .context("Error updating routers")?
                .map(|()| addr),
            Err(problem) => Err(problem),
        };
        match synced {
            Ok(addr) => {
                terminal.line(format_args!("Successfully sync router table from {addr}"))?;
                return Ok(0);
            }
            // The warning is best effort, and another response may succeed.
            Err(problem) => _ = writeln!(terminal.stderr, "{from}: {problem}"),
        }
        has_failed = true;
    }
    if has_failed && key.is_none() {
        terminal.warn("if a member requires a token or an RPC key, set $TIDINGS_RPC_AUTH; the token for HTTP is not sent to it");
    }
    terminal.line("No router table is sync")?;
    Ok(0)
}

/// The address that a node at `member_ip` answered, as it is reached from here.
fn reachable(text: &str, member_ip: Option<IpAddr>) -> Result<String, String> {
    let (Ok(addr), Some(member_ip)) = (text.parse::<SocketAddr>(), member_ip) else {
        return Ok(text.to_owned());
    };
    if addr.ip().is_unspecified() {
        return Ok(SocketAddr::new(member_ip, addr.port()).to_string());
    }
    if addr.ip().is_loopback() && !member_ip.is_loopback() {
        // Here it would be another agent, most likely the very one to be updated.
        return Err(format!(
            "its RPC address, {addr}, is a loopback address; restart that agent with an -rpc-addr that this host can \
             reach"
        ));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_taken_as_the_node_means_it() {
        let member_ip: IpAddr = "10.0.0.7".parse().unwrap();
        let local: IpAddr = "127.0.0.1".parse().unwrap();
        assert_eq!(reachable("10.0.0.8:7373", Some(member_ip)), Ok("10.0.0.8:7373".into()));
        assert_eq!(reachable("0.0.0.0:7373", Some(member_ip)), Ok("10.0.0.7:7373".into()));
        assert_eq!(reachable("127.0.0.1:7373", Some(local)), Ok("127.0.0.1:7373".into()));
        assert_eq!(reachable("host:7373", Some(member_ip)), Ok("host:7373".into()));
        assert!(reachable("127.0.0.1:7373", Some(member_ip)).unwrap_err().contains("-rpc-addr"));
    }
}
