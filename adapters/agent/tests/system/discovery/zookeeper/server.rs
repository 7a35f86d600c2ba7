//! Debian's ZooKeeper as processes, each at an address of its own, never as the system's service.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::needs::Need;
use crate::support::wait::until;
use crate::support::{self, Command, Host, own_ip};

/// Where Debian has the classes.
const JARS: &str = "/usr/share/java";

/// A server of a ZooKeeper, with its data.
pub(crate) struct Server {
    /// `host:port` for clients.
    pub(crate) addr: String,
    jvm: support::Server,
    dir: TempDir,
}

pub(crate) const ZOOKEEPER: Need =
    Need::Capability("zookeeper", "/usr/share/java/zookeeper.jar is not installed", || has_jar("zookeeper"));

pub(crate) fn has_jar(jar: &str) -> bool {
    Path::new(JARS).join(jar).with_extension("jar").exists()
}

/// `java`, or another of its programs, with these classes.
pub(crate) fn java(program: &str, jars: &[&str], dir: &Path) -> Command {
    let mut paths: Vec<String> = jars.iter().map(|jar| format!("{JARS}/{jar}.jar")).collect();
    paths.extend([format!("{JARS}/slf4j-nop.jar"), dir.display().to_string()]);
    // It starts sooner, and leaves the other processor to others.
    let options = if program == "java" { "-Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1" } else { "" };
    // Before version 18, Java takes its default encoding from the locale.
    Command::new(program).env("LANG", "C.UTF-8").line(options).args(["-cp", &paths.join(":")])
}

impl Server {
    /// One that is alone.
    pub(crate) fn alone() -> Server {
        Server::ensemble(1).remove(0)
    }

    /// One that takes so many connections from a host.
    pub(crate) fn with_connections(count: usize) -> Server {
        Server::configured(1, count).remove(0)
    }

    /// An ensemble of this size. Its servers are slow to detect each other's failures.
    pub(crate) fn ensemble(count: usize) -> Vec<Server> {
        Server::configured(count, 0)
    }

    fn configured(count: usize, connections: usize) -> Vec<Server> {
        let ips: Vec<Ipv4Addr> = (0..count).map(|_| own_ip()).collect();
        let peer = |n: usize| format!("server.{n}={}:2888:3888\n", ips[n]);
        let peers: String = if count > 1 { (0..count).map(peer).collect() } else { String::new() };
        let start = |n: usize| {
            let (dir, ip) = (tempfile::tempdir().unwrap(), ips[n]);
            let config = format!(
                "tickTime=2000\ninitLimit=30\nsyncLimit=60\ndataDir=data\nclientPort=2181\n\
                 clientPortAddress={ip}\nmaxSessionTimeout=600000\nmaxClientCnxns={connections}\n\
                 admin.enableServer=false\n4lw.commands.whitelist=*\n{peers}"
            );
            std::fs::write(dir.path().join("zoo.cfg"), config).unwrap();
            let command = java("java", &["zookeeper"], dir.path())
                .line("org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg");
            let jvm = support::Server::new(Host::new(ip, &[]), command.dir(dir.path()).merged());
            let mut server = Server { addr: format!("{ip}:2181"), jvm, dir };
            server.start(n);
            server
        };
        let servers: Vec<Server> = (0..count).map(start).collect();
        servers.iter().for_each(Server::wait_until_ready);
        servers
    }

    /// Starts it with the data it has.
    fn start(&mut self, number: usize) {
        let data = self.dir.path().join("data");
        std::fs::create_dir_all(&data).unwrap();
        std::fs::write(data.join("myid"), number.to_string()).unwrap();
        self.jvm.spawn();
    }

    /// Starts one that is alone again.
    pub(crate) fn restart(&mut self, is_empty: bool) {
        if is_empty {
            std::fs::remove_dir_all(self.dir.path().join("data")).unwrap();
        }
        self.start(0);
        self.wait_until_ready();
    }

    fn wait_until_ready(&self) {
        until("ZooKeeper starts", || self.admin_command("srvr").contains("Mode: "));
    }

    /// What it answers to one of its words for administrators; nothing if it does not answer.
    fn admin_command(&self, word: &str) -> String {
        let mut printed = String::new();
        let outcome = TcpStream::connect(&self.addr).and_then(|mut stream| {
            stream.set_read_timeout(Some(Duration::from_secs(10)))?;
            stream.write_all(word.as_bytes())?;
            stream.read_to_string(&mut printed)
        });
        outcome.map(|_| printed).unwrap_or_default()
    }

    /// The paths of all nodes that belong to sessions, below this one.
    pub(crate) fn nodes(&self, path: &str) -> Vec<String> {
        let printed = self.admin_command("dump");
        printed.lines().map(str::trim).filter(|line| line.starts_with(path)).map(str::to_owned).collect()
    }

    /// Has the server reject changes to a node's data. Deleting the node needs only a permission on its parent.
    pub(crate) fn make_read_only(&self, path: &str) {
        java("java", &["zookeeper"], self.dir.path())
            .args([
                "org.apache.zookeeper.ZooKeeperMain",
                "-server",
                &self.addr,
                "setAcl",
                path,
                "world:anyone:r",
            ])
            .succeeds();
    }

    pub(crate) fn kill(&mut self) {
        self.jvm.kill();
    }

    /// `STOP` and `CONT` make it slow.
    pub(crate) fn signal(&self, name: &str) {
        self.jvm.signal(name);
    }
}
