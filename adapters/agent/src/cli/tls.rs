//! `tls ca create` and `tls cert create`, with Consul's flags, file names and output.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use clap::{Parser, value_parser};
use tidings_agent_command::certificates::{Issued, NewCa, NewCertificate, check_name};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};

#[derive(Debug, Parser)]
#[command(
    about = "Creates a certificate authority in DOMAIN-agent-ca.pem and DOMAIN-agent-ca-key.pem. Every agent needs\n  \
             the first file. Keep the second off the cluster's hosts, because it can make any of them a server.",
    override_usage = "tidings tls ca create [options]"
)]
pub(crate) struct CaFlags {
    /// Number of days for which the CA is valid
    #[arg(long, value_name = "N", default_value_t = 1825, value_parser = value_parser!(u32).range(1..=36_500))]
    days: u32,
    /// The agents' DNS domain
    #[arg(long, value_name = "NAME", default_value = "consul")]
    domain: String,
    /// Let the CA sign only for that domain and localhost
    #[arg(long, switch = false)]
    name_constraint: bool,
    /// With -name-constraint, another domain for which the CA may sign; repeatable
    #[arg(long, value_name = "NAME")]
    additional_name_constraint: Vec<String>,
    /// Common name of the CA
    #[arg(long, value_name = "NAME")]
    common_name: Option<String>,
    /// Add the URI spiffe://ID.DOMAIN to the CA
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,
    #[arg(hide = true)]
    words: Vec<String>,
}

#[derive(Debug, Parser)]
#[command(
    about = "Creates a certificate and its key, such as dc1-server-consul-0.pem and dc1-server-consul-0-key.pem.\n  \
             The number is the first one that is not in use.",
    override_usage = "tidings tls cert create -server|-client|-cli [options]"
)]
pub(crate) struct CertFlags {
    /// For a store host, a replica or a spare
    #[arg(long, switch = false)]
    server: bool,
    /// For any other agent
    #[arg(long, switch = false)]
    client: bool,
    /// For a client of the HTTPS API
    #[arg(long, switch = false)]
    cli: bool,
    /// The CA's certificate
    #[arg(long, value_name = "FILE", default_value = "#DOMAIN#-agent-ca.pem")]
    ca: String,
    /// The CA's private key
    #[arg(long, value_name = "FILE", default_value = "#DOMAIN#-agent-ca-key.pem")]
    key: String,
    /// Number of days for which the certificate is valid
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = value_parser!(u32).range(1..=36_500))]
    days: u32,
    /// The agent's datacenter
    #[arg(long, value_name = "NAME", default_value = "dc1")]
    dc: String,
    /// The agent's DNS domain
    #[arg(long, value_name = "NAME", default_value = "consul")]
    domain: String,
    /// With -server, add the name NODE.server.DC.DOMAIN
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Another name, besides localhost; repeatable
    #[arg(long, value_name = "NAME")]
    additional_dnsname: Vec<String>,
    /// Another IP address, besides an agent's 127.0.0.1; repeatable
    #[arg(long, value_name = "IP")]
    additional_ipaddress: Vec<IpAddr>,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn create_ca(flags: CaFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let CaFlags {
        days, domain, name_constraint, additional_name_constraint: mut permitted, common_name, ..
    } = flags;
    no_words(&flags.words)?;
    check_name(&domain).context("Invalid -domain")?;
    if name_constraint {
        permitted.extend([domain.clone(), "localhost".to_owned()]);
    } else if !permitted.is_empty() {
        return Err(Failure::Usage(Some("-additional-name-constraint requires -name-constraint.")));
    }
    let files = file_names(&format!("{domain}-agent-ca"));
    if let Some(file) = files.iter().find(|file| exists(file)) {
        return Err(Failure::Line(format!("{file} already exists.")));
    }
    let uri = flags.cluster_id.map(|id| format!("spiffe://{id}.{domain}"));
    save(
        &NewCa { common_name, days, permitted, uri }.create().context("Error creating the CA")?,
        &files,
        terminal,
    )
}

pub(crate) async fn create_cert(flags: CertFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let CertFlags {
        dc,
        domain,
        days,
        additional_dnsname: mut more_names,
        additional_ipaddress: mut addresses,
        ..
    } = flags;
    no_words(&flags.words)?;
    let role = match (flags.server, flags.client, flags.cli) {
        (true, false, false) => "server",
        _ if flags.node.is_some() => return Err(Failure::Usage(Some("-node requires -server."))),
        (false, true, false) => "client",
        (false, false, true) => "cli",
        _ => return Err(Failure::Usage(Some("Pass exactly one of -server, -client and -cli."))),
    };
    let makes_server = |name: &String| {
        ["server", "*"].iter().any(|it| name.eq_ignore_ascii_case(&format!("{it}.{dc}.{domain}")))
    };
    if flags.server || more_names.iter().any(makes_server) {
        terminal.warn("anyone who has this key can act as a server, and read or change the whole store");
    }
    let name = format!("{role}.{dc}.{domain}");
    more_names
        .extend(flags.node.map(|node| format!("{node}.{name}")).into_iter().chain(["localhost".to_owned()]));
    addresses.extend((!flags.cli).then_some(IpAddr::V4(Ipv4Addr::LOCALHOST)));
    let [ca, key] = [flags.ca, flags.key].map(|file| file.replace("#DOMAIN#", &domain));
    let new = NewCertificate { name, more_names, addresses, days, is_for_agent: !flags.cli };
    let issued = new.sign(Path::new(&ca), Path::new(&key)).context("Error creating the certificate")?;
    terminal.line(format_args!("==> Using {ca} and {key}"))?;
    let mut candidates = (0_u64..).map(|number| file_names(&format!("{dc}-{role}-{domain}-{number}")));
    let files =
        candidates.find(|files| !files.iter().any(|file| exists(file))).expect("a directory has fewer files");
    save(&issued, &files, terminal)
}

fn file_names(stem: &str) -> [String; 2] {
    [format!("{stem}.pem"), format!("{stem}-key.pem")]
}

fn exists(file: &str) -> bool {
    Path::new(file).symlink_metadata().is_ok()
}

fn save(issued: &Issued, files: &[String; 2], terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    issued.save(files).context("Error saving the files")?;
    files.iter().try_for_each(|file| terminal.line(format_args!("==> Saved {file}"))).map(|()| 0)
}
