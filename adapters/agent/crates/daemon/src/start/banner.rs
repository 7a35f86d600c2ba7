//! The lines that announce an agent's start (`adapters/agent/docs/process.md#startup-banner`).

use std::io::IsTerminal as _;
use std::net::SocketAddr;
use std::path::{self, PathBuf};

use tidings_agent_config::{AgentConfig, HttpConfig, Settings};
use tidings_agent_runtime::log::{Console, Format, Level, Log};
use tidings_agent_runtime::util::flag_syntax::shell_word;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_runtime::version;
use tidings_agent_web::Endpoint;

use super::address::reachable;
use crate::agent::Agent;

/// Whether to print Serf's headlines. Scripts written for Serf or for earlier releases wait for them in captured output.
fn keeps_serf_lines(console: &Console) -> bool {
    console.format() == Format::Text && !is_read_by_a_person(console)
}

/// Whether the output is text that goes to a terminal, and not to a log file as well.
fn is_read_by_a_person(console: &Console) -> bool {
    console.format() == Format::Text && std::io::stdout().is_terminal() && !console.has_log_file()
}

/// Writes the first line of the log. Unlike the banner, it also goes to syslog, where a script could wait for it.
pub(super) fn log_start(console: &Console, log: &Log, config: &AgentConfig) {
    let name = if is_read_by_a_person(console) && config.syslog.is_none() { "Tidings" } else { "Serf" };
    log.info("agent", format_args!("{name} agent starting"));
}

/// Prints commands that work with a `-dev` agent as they are.
pub(super) fn suggest_commands(console: &Console, settings: &Settings, config: &AgentConfig, agent: &Agent) {
    let needs_token = config.registry.access.tokens.is_some() || !settings.http_token.is_empty();
    // In Consul mode, the program may have Consul's commands.
    if !settings.dev || settings.consul.is_on || needs_token || !is_read_by_a_person(console) {
        return;
    }
    let endpoints = agent.http().map(|server| server.endpoints()).unwrap_or_default();
    let Some(http) = endpoints.iter().filter(|it| !it.is_https()).find_map(Endpoint::tcp_addr) else {
        return;
    };
    // Even the default address is spelled out. Without it, a command may use RPC, a variable or an installed agent.
    // The scheme overrides `CONSUL_HTTP_SSL`.
    let flag = format!("-http-addr={}", shell_word(format_args!("http://{}", reachable(http))));
    let program = program();
    console.plain("");
    console.headline("Try these commands in another terminal:");
    console.detail(&format!("{program} members {flag}"));
    console.detail(&format!("{program} register {flag} -name=web -port=80"));
    if let Some(dns) = agent.dns().and_then(|dns| dns.addrs().first().copied()).map(reachable) {
        let name = shell_word(format_args!("web.service.{}", config.registry.domain));
        console.detail(&format!("dig @{} -p {} +short {name}", dns.ip(), dns.port()));
    }
    console.detail(&format!("{program} help"));
}

/// How to run this program from any directory. After `cargo run`, it is not on the `PATH`.
fn program() -> String {
    let mut program = std::env::args_os().next().map_or_else(|| "tidings".into(), PathBuf::from);
    if program.components().count() > 1 {
        program = path::absolute(&program).unwrap_or(program);
    }
    shell_word(EscapedText(&program.to_string_lossy()))
}

pub(super) fn starting(console: &Console) {
    console.headline(if keeps_serf_lines(console) {
        "Starting Serf agent..."
    } else {
        "Starting Tidings agent..."
    });
}

pub(super) fn running(console: &Console, config: &AgentConfig, agent: &Agent) {
    const RUNNING: &str = "Tidings agent running!";
    let details = details(config, agent);
    if console.format() == Format::Json {
        let fields: Vec<_> = details.iter().map(|it| (it.key, it.value.as_str())).collect();
        return console.headline_with(Level::Info, RUNNING, &fields);
    }
    if keeps_serf_lines(console) {
        console.headline("Starting Serf agent RPC...");
        console.headline("Serf agent running!");
    } else {
        console.headline(RUNNING);
    }
    for Detail { label, value, style, .. } in &details {
        let value = EscapedText(value);
        console.detail(&match style {
            Style::Quoted => format!("{label:>27}: '{value}'"),
            Style::Bare => format!("{label:>27}: {value}"),
            Style::Unaligned => format!("{label}: '{value}'"),
            Style::Version => format!("{label:>27}: 'Tidings {value}'"),
        });
    }
}

/// One line of the text banner, or one field of the JSON record.
struct Detail {
    label: &'static str,
    key: &'static str,
    style: Style,
    value: String,
}

#[derive(Clone, Copy)]
enum Style {
    Quoted,
    Bare,
    /// Serf does not align the advertised address with the other lines.
    Unaligned,
    Version,
}

fn details(config: &AgentConfig, agent: &Agent) -> Vec<Detail> {
    use Style::{Bare, Quoted, Unaligned, Version};
    let (core, registry) = (&config.core, &config.registry);
    let text = |addr: Option<SocketAddr>| addr.map(|addr| addr.to_string());
    let endpoints = agent.http().map(|server| server.endpoints()).unwrap_or_default();
    let (https, http): (Vec<_>, Vec<_>) = endpoints.into_iter().partition(Endpoint::is_https);
    let first_port = |all: &[Endpoint]| all.iter().find_map(Endpoint::tcp_addr);
    let ui = registry.http.as_ref().and_then(|config| ui_url(config, first_port(&http), first_port(&https)));
    let all = [
        ("Version", "version", Version, Some(version::with_commit())),
        ("Node name", "node_name", Quoted, Some(core.name.to_string())),
        (
            "Cluster name",
            "cluster_name",
            Quoted,
            Some(core.security.label.clone()).filter(|it| !it.is_empty()),
        ),
        ("Bind addr", "bind_addr", Quoted, text(Some(agent.control().node().local_addr()))),
        ("Advertise addr", "advertise_addr", Unaligned, text(config.advertise)),
        ("RPC addr", "rpc_addr", Quoted, Some(config.rpc_addr.clone())),
        ("HTTP addr", "http_addr", Quoted, joined(&http)),
        ("HTTPS addr", "https_addr", Quoted, joined(&https)),
        ("Web UI", "ui_url", Bare, ui),
        ("Rest addr", "rest_addr", Quoted, text(agent.rest().map(|rest| rest.addr()))),
        ("DNS addr", "dns_addr", Quoted, agent.dns().and_then(|dns| joined(&dns.addrs()))),
        ("WAN addr", "wan_addr", Quoted, text(agent.wan_addr())),
        (
            "Data directory",
            "data_dir",
            Quoted,
            registry.data_dir.as_ref().map(|dir| dir.display().to_string()),
        ),
        ("Encrypted", "encrypted", Bare, Some((!core.security.keys.is_empty()).to_string())),
        ("Snapshot", "snapshot", Bare, Some(core.snapshot.to_string())),
        ("Profile", "profile", Bare, Some(config.profile.clone())),
        ("Message Compression Enabled", "compression", Bare, Some(core.packet.compression.to_string())),
        ("mDNS cluster", "mdns_cluster", Bare, config.mdns.as_ref().map(|mdns| mdns.cluster.clone())),
    ];
    all.into_iter()
        .filter_map(|(label, key, style, value)| Some(Detail { label, key, style, value: value? }))
        .collect()
}

fn joined(addrs: &[impl ToString]) -> Option<String> {
    (!addrs.is_empty()).then(|| addrs.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

/// The URL of the web UI for a browser on this host. It prefers HTTPS unless plain HTTP stays on the loopback.
fn ui_url(config: &HttpConfig, http: Option<SocketAddr>, https: Option<SocketAddr>) -> Option<String> {
    let (scheme, addr) = match (http, https) {
        (Some(http), Some(_)) if http.ip().is_loopback() => ("http", http),
        (_, Some(https)) => ("https", https),
        (http, None) => (if config.tls.is_some() { "https" } else { "http" }, http?),
    };
    config.ui.then(|| format!("{scheme}://{}/ui/", reachable(addr)))
}
