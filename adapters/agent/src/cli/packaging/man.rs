//! Manual pages.

use std::fmt::Write as _;

use super::super::flag_help::FlagHelp;
use super::super::help::grouped;
use super::super::runner::Command;
use super::super::version::VERSION;

/// How flags are written, on every page that has some.
const GRAMMAR: &str = "Flags can be written with one or two dashes. Pass a value after an equals sign or as the next \
                       argument. Boolean flags accept a value only after an equals sign (\\fB\\-x=false\\fR). Flag \
                       parsing stops at \\fB\\-\\-\\fR. Some commands also stop parsing flags at the first \
                       positional argument, so put flags first.";

pub(super) const ENVIRONMENT: [(&str, &str); 14] = [
    ("TIDINGS_RPC_ADDR, SERF_RPC_ADDR", "RPC address of the agent. Overridden by -rpc-addr."),
    ("TIDINGS_RPC_AUTH, SERF_RPC_AUTH", "RPC auth key of the agent. Overridden by -rpc-auth."),
    (
        "TIDINGS_HTTP_ADDR, CONSUL_HTTP_ADDR",
        "Address of the agent's HTTP API. Overridden by -http-addr. Commands that default to RPC also use this \
         address, unless an RPC flag or variable is set.",
    ),
    (
        "TIDINGS_HTTP_TOKEN, CONSUL_HTTP_TOKEN",
        "ACL token for the agent's HTTP API, and for RPC to an agent on this host. Overridden by -token.",
    ),
    (
        "TIDINGS_HTTP_TOKEN_FILE, CONSUL_HTTP_TOKEN_FILE",
        "File containing an ACL token for HTTP and RPC. Used only if no flag or other variable provides a token.",
    ),
    (
        "TIDINGS_HTTP_CA_FILE, CONSUL_CACERT",
        "PEM file of CA certificates to trust for the agent's HTTP API. Overridden by -http-ca-file.",
    ),
    ("CONSUL_CAPATH", "Directory of CA certificates to trust, if no CA file is set."),
    (
        "CONSUL_HTTP_SSL_VERIFY",
        "If false, the agent's certificate is not verified, unless -http-ca-file or TIDINGS_HTTP_CA_FILE is set.",
    ),
    ("TIDINGS_CLIENT_CERT, CONSUL_CLIENT_CERT", "Client certificate for TLS. Overridden by -client-cert."),
    ("TIDINGS_CLIENT_KEY, CONSUL_CLIENT_KEY", "Private key of that certificate. Overridden by -client-key."),
    (
        "TIDINGS_TLS_SERVER_NAME, CONSUL_TLS_SERVER_NAME",
        "Name to expect in the agent's certificate. Overridden by -tls-server-name.",
    ),
    ("CONSUL_HTTP_SSL", "If true, connect to the HTTP API over TLS, unless its address begins with http://."),
    (
        "TIDINGS_DISCOVERY",
        "URL of the discovery backend used by elect, register -keep and watch. Overridden by -store.",
    ),
    ("SSL_CERT_FILE", "PEM file of CA certificates to trust instead of the system CAs."),
];

const SIGNALS: [(&str, &str); 4] = [
    ("SIGINT", "Gracefully leave the cluster and exit. A second SIGINT exits immediately."),
    ("SIGTERM", "Exit without leaving the cluster. If leave_on_terminate is set, leave gracefully first."),
    ("SIGHUP", "Reload the configuration files."),
    ("SIGUSR1", "Write all metrics to standard error."),
];

/// The page of the whole program.
pub(super) fn program() -> String {
    let mut page = head("tidings", "cluster membership, failure detection, events and queries");
    page.push_str(
        ".SH SYNOPSIS\n\\fBtidings\\fR [\\-\\-version] [\\-\\-help] \\fIcommand\\fR [\\fIargs\\fR]\n",
    );
    page.push_str(
        ".SH DESCRIPTION\nTidings provides cluster membership, failure detection and service discovery without \
         dedicated servers. This program is both the agent and its command\\-line client.\n",
    );
    let _ = writeln!(page, ".PP\n{GRAMMAR}");
    page.push_str(".SH COMMANDS\n");
    page.push_str("Run \\fBtidings help\\fR \\fIcommand\\fR for details on a command and its flags.\n");
    for (heading, commands) in grouped() {
        let _ = writeln!(page, ".SS {}", line(heading));
        for command in commands {
            let reference = format!("\\fB{}\\fR(1)", escaped(&page_name(command)));
            let _ = writeln!(page, ".TP\n{reference}\n{}", line(command.synopsis));
        }
    }
    section(&mut page, "ENVIRONMENT", &ENVIRONMENT);
    page.push_str(
        ".SH EXIT STATUS\n0: success. 1: an error occurred. 2: the requested item was not found, \
         or a condition was not met. 127: unknown command.\n",
    );
    page
}

pub(super) fn page_name(command: &Command) -> String {
    format!("tidings-{}", command.name.replace(' ', "-"))
}

/// A command's page, built from its help.
pub(super) fn command(command: &Command) -> String {
    let name = page_name(command);
    let (synopsis, description) = synopsis_and_description(command);

    let mut page = head(&name, command.synopsis);
    let _ = writeln!(page, ".SH SYNOPSIS\n{}", line(&synopsis));
    let _ = writeln!(page, ".SH DESCRIPTION\n{}", line(&description));
    let flags = (command.flags)();
    if !flags.is_empty() {
        let _ = writeln!(page, ".SH OPTIONS\n{GRAMMAR}");
        flags.iter().for_each(|flag| option(&mut page, flag));
    }
    if command.name == "agent" {
        section(&mut page, "SIGNALS", &SIGNALS);
    }
    page.push_str(".SH SEE ALSO\n\\fBtidings\\fR(1)\n");
    page
}

/// The usage line of a command's help, and the indented paragraphs below it as one.
pub(super) fn synopsis_and_description(command: &Command) -> (String, String) {
    let usage = (command.usage)();
    let (synopsis, rest) = usage.split_once('\n').expect("a line of usage");
    let description = rest.lines().take_while(|line| line.is_empty() || line.starts_with(' '));
    let lines: Vec<&str> = description.map(str::trim).filter(|line| !line.is_empty()).collect();
    (synopsis.trim_start_matches("Usage: ").to_owned(), lines.join(" "))
}

fn head(name: &str, synopsis: &str) -> String {
    let title = escaped(&name.to_uppercase());
    format!(
        ".TH \"{title}\" 1 \"\" \"tidings {VERSION}\" \"Tidings\"\n.SH NAME\n{} \\- {}\n",
        escaped(name),
        line(synopsis)
    )
}

fn option(page: &mut String, flag: &FlagHelp) {
    let value = flag.value.as_ref().map(|value| format!("=\\fI{}\\fR", escaped(value)));
    let (name, value) = (escaped(&flag.name), value.unwrap_or_default());
    let _ = writeln!(page, ".TP\n\\fB\\-{name}\\fR{value}\n{}", line(&flag.help));
}

fn section(page: &mut String, title: &str, entries: &[(&str, &str)]) {
    let _ = writeln!(page, ".SH {title}");
    for (name, text) in entries {
        let _ = writeln!(page, ".TP\n\\fB{}\\fR\n{}", escaped(name), line(text));
    }
}

/// Escapes a line, so that it is not read as a roff request.
fn line(text: &str) -> String {
    let text = escaped(text);
    if text.starts_with(['.', '\'']) { format!("\\&{text}") } else { text }
}

pub(super) fn escaped(text: &str) -> String {
    text.replace('\\', "\\e").replace('-', "\\-").replace('\'', "\\(aq")
}
