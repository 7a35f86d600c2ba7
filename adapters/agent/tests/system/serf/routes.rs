//! The address that `setup` makes a host advertise, if the host has several.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::serf::network::{NETWORKS, Network};
use crate::support::{Agent, needs};

struct Installation {
    network: Network,
    dir: TempDir,
}

impl Installation {
    fn init(test: &str, servers: &str) -> Installation {
        let cluster = Installation { network: Network::build(test), dir: tempfile::tempdir().unwrap() };
        let init = format!("tidings init -servers={servers} {}/cluster", cluster.root());
        cluster.network.shell("a", &init).succeeds();
        for host in ["a", "b", "c"] {
            fs::create_dir_all(cluster.config(host)).unwrap();
            fs::write(cluster.config(host).join("name.hcl"), format!("node_name = \"{host}\"")).unwrap();
        }
        cluster
    }

    fn root(&self) -> String {
        self.dir.path().display().to_string()
    }

    fn config(&self, host: &str) -> PathBuf {
        self.dir.path().join(host).join("config")
    }

    fn installed(&self, host: &str) -> String {
        fs::read_to_string(self.config(host).join("00-cluster.hcl")).unwrap()
    }

    fn setup(&self, host: &str, bundle: &str) -> String {
        let root = self.root();
        let setup = format!("tidings setup -dir={root}/{host} {root}/cluster/{bundle}.bundle");
        self.network.shell(host, &setup).succeeds().stdout
    }

    fn start(&self, host: &str) -> Agent {
        let flags = ["config", "data"].map(|name| format!("-{name}-dir={}/{host}/{name}", self.root()));
        self.network.agent(host).args(flags).start()
    }

    fn wait_until_alive_at(&self, ip: &str) {
        let script = format!("tidings members -rpc-addr={}/a/data/rpc.sock -status=alive", self.root());
        self.network.wait_for_output("a", &script, &format!("{ip}:7946"));
    }

    /// As in Vagrant, the default route leads to a network that only this host is in.
    fn add_nat(&self, host: &str) {
        self.network.add_interface(host, "nat.0", "10.0.2.15/24");
        self.network.shell(host, "ip route add default via 10.0.2.2").succeeds();
    }
}

#[test]
fn a_client_behind_nat_advertises_its_route_to_the_servers() {
    needs!(IP, NFT, NETWORKS);
    let cluster = Installation::init("nat", "10.77.0.1");
    cluster.add_nat("b");
    cluster.setup("a", "10.77.0.1");
    cluster.setup("b", "client");
    let _agents = [cluster.start("a"), cluster.start("b")];
    cluster.wait_until_alive_at("10.77.0.2");
    let installed = cluster.installed("b");

    cluster.network.ip_addr("b", "del 10.77.0.2/24");
    // The route to the servers now leads to the NAT interface, which must not replace the choice.
    let root = cluster.root();
    let again = format!("tidings setup -dir={root}/b {root}/cluster/client.bundle || true");
    cluster.network.shell("b", &again).succeeds().stdout_has("nothing was changed");
    cluster.network.ip_addr("b", "add 10.77.0.22/24");
    cluster.wait_until_alive_at("10.77.0.22");
    let printed = cluster.setup("b", "client");
    assert!(printed.contains("Already installed") && !printed.contains("advertise"), "{printed}");

    // `setup` asks for this if the file was edited.
    let snapshot = format!("cat {root}/b/data/snapshot");
    cluster.network.wait_for_output("b", &snapshot, "alive: b 10.77.0.22:7946");
    fs::remove_file(cluster.config("b").join("00-cluster.hcl")).unwrap();
    cluster.setup("b", "client");
    assert_eq!(cluster.installed("b"), installed);

    fs::write(cluster.config("b").join("own.hcl"), "interface = \"eth0\"").unwrap();
    cluster.setup("c", "client");
    assert!(!cluster.installed("c").contains("advertise"), "a host with one network needs no setting");
    cluster.network.shell("b", &again).succeeds();
    assert!(!cluster.installed("b").contains("advertise"), "the operator's choice wins");
}

#[test]
fn a_dual_stack_client_of_ipv6_servers_advertises_ipv6() {
    needs!(IP, NFT, NETWORKS);
    let cluster = Installation::init("dual", "fd77::1");
    cluster.network.ip_addr("a", "del 10.77.0.1/24");
    cluster.network.ip_addr("a", "add fd77::1/64 nodad");
    cluster.network.ip_addr("b", "add fd77::2/64 nodad");
    cluster.setup("a", "fd77__1");
    cluster.setup("b", "client");
    let _agents = [cluster.start("a"), cluster.start("b")];
    cluster.wait_until_alive_at("[fd77::2]");
    cluster.network.ip_addr("b", "del fd77::2/64");
    cluster.network.ip_addr("b", "add fd77::22/64 nodad");
    cluster.wait_until_alive_at("[fd77::22]");
}

#[test]
fn a_client_that_has_run_keeps_its_address() {
    needs!(IP, NFT, NETWORKS);
    let cluster = Installation::init("keep", "10.77.0.1");
    cluster.setup("a", "10.77.0.1");
    // These are the files that version 0.6.0 writes for every client.
    cluster.setup("b", "client");
    cluster.add_nat("b");
    cluster.network.shell("a", "ip route add 10.0.2.0/24 via 10.77.0.2").succeeds();
    let (_a, mut b) = (cluster.start("a"), cluster.start("b"));
    cluster.wait_until_alive_at("10.0.2.15");
    let printed = cluster.setup("b", "client");
    assert!(printed.contains("Already installed"), "{printed}");

    let line = printed.lines().find(|line| line.contains("advertise = ")).expect(&printed);
    fs::write(cluster.config("b").join("own.hcl"), line).unwrap();
    b.kill();
    let _b = cluster.start("b");
    cluster.wait_until_alive_at("10.77.0.2");
}

#[test]
fn the_store_keeps_working_over_tls_when_all_its_servers_move() {
    needs!(IP, NFT, NETWORKS);
    let cluster = Installation::init("servers", "10.77.0.1,10.77.0.2,10.77.0.3");
    let hosts = [("a", "10.77.0.1"), ("b", "10.77.0.2"), ("c", "10.77.0.3")];
    let _agents = hosts.map(|(host, ip)| {
        let own = "bind = \"{{ GetPrivateIP }}\"\nadvertise = \"{{ GetPrivateIP }}\"";
        fs::write(cluster.config(host).join("own.hcl"), own).unwrap();
        cluster.setup(host, ip);
        cluster.start(host)
    });
    let kv = |host: &str, command: &str, arguments: &str, expected: &str| {
        let script =
            format!("tidings kv {command} -token-file={}/cluster/operator.token {arguments}", cluster.root());
        cluster.network.wait_for_output(host, &script, expected);
    };
    kv("a", "put", "first 1", "");
    for (host, ip) in hosts {
        cluster.network.ip_addr(host, &format!("del {ip}/24"));
        cluster.network.ip_addr(host, &format!("add {ip}0/24"));
        cluster.wait_until_alive_at(&format!("{ip}0"));
        kv(host, "put", &format!("{host} {ip}"), "");
        for (reader, _) in hosts {
            kv(reader, "get", host, ip);
        }
    }
}
