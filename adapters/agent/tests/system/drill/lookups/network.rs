//! The network side of each fault. Packets are dropped on the bridge, so that their sender gets no error.

use super::fault::{Fault, Firewall};
use super::{LARGE_UDP, UDP};
use crate::support::Command;
use crate::support::sandbox::{self, Cut, TEST};

pub(super) const CONTAINER_BRIDGE: &str = "172.17.0.1";
/// Connections to the gossip port, and to Consul's RPC port.
const TO_AGENTS: &str = "tcp dport { 7946, 8300 }";
/// Connections to an agent or an instance.
const TO_ANY_SERVER: &str = "tcp dport 1000-9999";
/// Loss spares the clients' connections to instances, which would otherwise look dead now and then.
const LOSS: &str = "th sport != 1000-1999 th dport != 1000-1999 numgen random mod 10 == 0";

/// Gives a host a default route, and the interfaces that it has from the start.
pub(super) fn prepare(host: usize, faults: &[Fault]) {
    ip(host, &format!("route add default via {TEST} metric 100"));
    if faults.contains(&Fault::BridgeAddress) {
        add_interface(host, "docker0", &format!("{CONTAINER_BRIDGE}/16"));
    }
    if faults.contains(&Fault::SecondNic) {
        add_nat_interface(host);
    }
}

pub(super) fn begin(host: usize, fault: Fault) {
    match fault {
        Fault::LostAddress => ip(host, "addr flush dev eth0"),
        Fault::NewAddress(_) => ip(host, &format!("addr flush dev eth0\n{}", assign(101 + host))),
        Fault::SecondNicLater => add_nat_interface(host),
        _ => {}
    }
    let (table, rules) = (table(host, fault), drop_rules(host, fault));
    if !rules.is_empty() {
        let chain = format!("type filter hook forward priority 0\n{}", rules.join("\n"));
        feed(Command::new("nft"), "-f", &format!("table bridge {table} {{\nchain drops {{\n{chain}\n}}\n}}"));
    }
    if let Some(packets) = rejected(fault) {
        let chain =
            format!("type filter hook input priority 0\niifname eth0 {packets} reject with tcp reset");
        feed(
            on_host(host, "nft"),
            "-f",
            &format!("table inet {table} {{\nchain rejects {{\n{chain}\n}}\n}}"),
        );
    }
}

pub(super) fn end(host: usize, fault: Fault) {
    if fault == Fault::LostAddress {
        ip(host, &assign(1 + host));
    }
    if !drop_rules(host, fault).is_empty() {
        sandbox::run(&format!("nft delete table bridge {}", table(host, fault)));
    }
    if rejected(fault).is_some() {
        feed(on_host(host, "nft"), "-f", &format!("delete table inet {}", table(host, fault)));
    }
}

/// Each fault has its own table, so that it can end while others last.
fn table(host: usize, fault: Fault) -> String {
    format!("h{host}{fault:?}").replace(|it: char| !it.is_ascii_alphanumeric(), "_")
}

fn drop_rules(host: usize, fault: Fault) -> Vec<String> {
    let dropped: &[(Cut, &str)] = match fault {
        Fault::NoUdpOnAnyHost => return vec![format!("{UDP} drop")],
        Fault::NoUdp(cut) => &[(cut, UDP)],
        Fault::NoTcp(cut) => &[(cut, TO_AGENTS)],
        Fault::SmallDatagrams => &[(Cut::All, LARGE_UDP)],
        Fault::Tunnel => &[(Cut::All, "meta length > 1280")],
        Fault::PacketLoss => &[(Cut::All, LOSS)],
        Fault::GossipBlocked => &[(Cut::All, UDP), (Cut::Received, TO_AGENTS)],
        Fault::OutgoingOnly(Firewall::Drop) => &[(Cut::All, UDP), (Cut::Received, TO_ANY_SERVER)],
        Fault::OutgoingOnly(Firewall::Reject) => &[(Cut::All, UDP)],
        Fault::CutOff | Fault::Suspension | Fault::LongSuspension | Fault::PowerLoss | Fault::Reboot => {
            &[(Cut::All, "")]
        }
        _ => &[],
    };
    let mut rules = Vec::new();
    for (cut, packets) in dropped {
        rules.extend((*cut != Cut::Received).then(|| format!("iifname \"port-h{host}\" {packets} drop")));
        rules.extend((*cut != Cut::Sent).then(|| format!("oifname \"port-h{host}\" {packets} drop")));
    }
    rules
}

const fn rejected(fault: Fault) -> Option<&'static str> {
    match fault {
        Fault::TcpRejected => Some(TO_AGENTS),
        Fault::OutgoingOnly(Firewall::Reject) => Some(TO_ANY_SERVER),
        _ => None,
    }
}

/// The commands that give a host an address, as DHCP would.
fn assign(number: usize) -> String {
    format!("addr add 10.77.0.{number}/24 dev eth0\nroute replace default via {TEST} metric 100")
}

/// Adds an interface that leads nowhere.
fn add_interface(host: usize, name: &str, address: &str) {
    let link = format!("link add {name} type veth peer name unused\nlink set unused up\nlink set {name} up");
    ip(host, &format!("{link}\naddr add {address} dev {name}"));
}

/// Adds an interface with the preferred default route, like the NAT interface of a Vagrant box.
fn add_nat_interface(host: usize) {
    add_interface(host, "nat0", "10.0.2.15/24");
    ip(host, "route del default\nroute add default via 10.0.2.2");
}

fn on_host(host: usize, program: &str) -> Command {
    Command::new(program).under(["nsenter", &format!("--net=/run/netns/h{host}")])
}

fn ip(host: usize, commands: &str) {
    feed(on_host(host, "ip"), "-batch", commands);
}

/// Runs a program that reads a script from its input. The script must succeed.
fn feed(command: Command, flag: &str, script: &str) {
    command.args([flag, "-"]).stdin(format!("{script}\n")).succeeds();
}
