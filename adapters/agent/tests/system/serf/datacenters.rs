//! Three datacenters of four agents, three of them gateways. Each datacenter is a network namespace: its agents gossip
//! on the loopback, and its gateways reach the others over a link that VDE delays.
//!
//! On a busy machine times mean nothing, so they are only printed. With `TIDINGS_WAN_FLAPS=N`, for a quiet one, they
//! must hold, and the link is cut and healed N times more.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::serf::harness::LONG_TIMEOUT;
use crate::serf::network::works_in_named_network;
use crate::support::needs::Need;
use crate::support::wait::poll_within;
use crate::support::{Agent, Command, Host, Process, needs, shell};

const VDE: Need = Need::Program("vde_switch", "-v", "vde-switch");
const TAP_DEVICES: Need =
    Need::Capability("tap-devices", "network namespaces with tap devices are not allowed", || {
        works_in_named_network("ip link add name bridge type bridge && ip tuntap add dev eth0 mode tap")
    });

/// One way, on the link of each datacenter.
const DELAY_MS: u64 = 25;
const ROUND_TRIP: Duration = Duration::from_millis(4 * DELAY_MS);
const WEB: &str = "/v1/health/service/web?dc=dc2";

struct Sites {
    prefix: String,
    /// By datacenter, then by host; the last host is no gateway.
    agents: Vec<Vec<Agent>>,
    links: Vec<Process>,
    dir: TempDir,
}

impl Sites {
    fn build() -> Sites {
        let (prefix, dir) = (format!("wan{}", std::process::id()), tempfile::tempdir().unwrap());
        let mut sites = Sites { prefix, agents: Vec::new(), links: Vec::new(), dir };
        let bridge = sites.space(0);
        ip(&format!("netns add {bridge}")).succeeds();
        ip(&format!("-n {bridge} link add name bridge up type bridge")).succeeds();
        Command::new("mkfifo").arg(sites.dir.path().join("idle")).succeeds();
        (1..=3).for_each(|site| sites.link(site));
        sites
    }

    fn space(&self, site: usize) -> String {
        format!("{}-{site}", self.prefix)
    }

    fn host(&self, site: usize, host: u8) -> Host {
        Host::new(Ipv4Addr::new(127, 0, 0, host), &["ip", "netns", "exec", &self.space(site)])
    }

    fn link(&mut self, site: usize) {
        let (bridge, space) = (self.space(0), self.space(site));
        let mut steps = vec![
            format!("netns add {space}"),
            format!("-n {space} link set dev lo up"),
            format!("-n {space} tuntap add dev eth0 mode tap"),
            format!("-n {space} link set dev eth0 up"),
            format!("-n {bridge} tuntap add dev port{site} mode tap"),
            format!("-n {bridge} link set dev port{site} master bridge up"),
        ];
        steps.extend((1..=3).map(|host| format!("-n {space} addr add 10.78.{site}.{host}/16 dev eth0")));
        for step in steps {
            ip(&step).succeeds();
        }
        // Both programs end when their standard input does.
        let (hub, idle) = (self.dir.path().join(site.to_string()), self.dir.path().join("idle"));

        let start = |site, line: String| {
            shell(&format!("exec {line} <>{}", idle.display())).on(&self.host(site, 1)).spawn()
        };
        let switch = start(site, format!("vde_switch --hub --tap eth0 --sock {}", hub.display()));
        poll_within(LONG_TIMEOUT, || if hub.join("ctl").exists() { Ok(()) } else { Err(switch.printed()) });
        let filter = start(0, format!("wirefilter -v {}:tap://port{site} -d {DELAY_MS}", hub.display()));
        self.links.extend([switch, filter]);
    }

    fn start_agent(&self, site: usize, host: u8) -> Agent {
        let mut flags = format!("-datacenter=dc{site} -retry-join=127.0.0.1 -retry-join=127.0.0.4");
        if host <= 3 {
            flags += &format!(
                " -wan-bind=10.78.{site}.{host} -wan-encrypt=MDEyMzQ1Njc4OWFiY2RlZg== -wan-join=10.78.1.1"
            );
        }
        Agent::named(&format!("n{host}")).on(self.host(site, host)).without("-profile").flags(&flags).start()
    }

    fn set_link(&self, site: usize, is_up: bool) {
        let master = if is_up { "master bridge" } else { "nomaster" };
        ip(&format!("-n {} link set dev port{site} {master}", self.space(0))).succeeds();
    }

    /// A request to the agent that is no gateway: the response with its head, and the time that it took.
    fn curl(&self, site: usize, path: &str, options: &[&str]) -> (String, Duration) {
        let url = format!("http://127.0.0.4:8500{path}");
        let curl = Command::new("curl").args(["-si", "-w", "\n%{time_total}", &url]).args(options);
        let printed = curl.on(&self.host(site, 4)).timeout(LONG_TIMEOUT).run().stdout;
        let (response, seconds) = printed.rsplit_once('\n').unwrap();
        (response.to_lowercase(), Duration::from_secs_f64(seconds.parse().unwrap()))
    }

    fn wait_for(&self, path: &str, text: &str) -> Duration {
        let start = Instant::now();
        poll_within(LONG_TIMEOUT, || {
            let (response, _) = self.curl(1, path, &[]);
            if response.contains(text) {
                Ok(start.elapsed())
            } else {
                Err(format!("no {text:?} at {path}: {response}"))
            }
        })
    }

    fn register(&self, site: usize, id: &str) {
        let body = format!(r#"{{"Name": "web", "ID": "{id}"}}"#);
        assert!(self.curl(site, "/v1/agent/service/register", &["-XPUT", "-d", &body]).0.contains(" 200 "));
    }

    /// Waits until the agent that is no gateway reaches both other datacenters through all three of its gateways.
    fn wait_for_all_gateways(&self) {
        poll_within(LONG_TIMEOUT, || {
            let lists = self.agents[0]
                .iter()
                .map(|agent| agent.command("datacenters").timeout(LONG_TIMEOUT).run().stdout);
            let seen: String = lists.collect();
            let is_complete = seen.matches("n1,n2,n3").count() == 6 && seen.matches(",n2.dc").count() == 6;
            if is_complete && seen.matches(",n3.dc").count() == 6 { Ok(()) } else { Err(seen) }
        });
    }

    /// The longest of several first questions, which go to different gateways.
    fn first_questions(&self, batch: &str) -> Duration {
        let ask = |nth| {
            let (response, time) = self.curl(1, &format!("/v1/health/service/{batch}{nth}?dc=dc2"), &[]);
            assert!(response.ends_with("[]"), "{response}");
            time
        };
        (0..6).map(ask).max().unwrap()
    }
}

fn ip(line: &str) -> Command {
    Command::new("ip").line(line)
}

impl Drop for Sites {
    fn drop(&mut self) {
        self.agents.clear();
        self.links.clear();
        for site in 0..=3 {
            ip(&format!("netns delete {}", self.space(site))).run();
        }
    }
}

#[test]
fn answers_cross_slow_links_and_outlast_cuts_and_lost_gateways() {
    needs!(IP, CURL, VDE, TAP_DEVICES);
    let mut sites = Sites::build();
    let flaps: Option<u64> = std::env::var("TIDINGS_WAN_FLAPS").ok().map(|count| count.parse().unwrap());
    let report = |what: &str, time: Duration, limit: Duration| {
        println!("{what}: {} ms, at most {}", time.as_millis(), limit.as_millis());
        assert!(flaps.is_none() || time <= limit, "{what}");
    };
    let slack = Duration::from_millis(100);
    sites.agents = (1..=3).map(|site| (1..=4).map(|host| sites.start_agent(site, host)).collect()).collect();
    sites.wait_for_all_gateways();
    sites.register(2, "web-1");
    sites.register(3, "web-3");
    sites.wait_for(WEB, "web-1");
    sites.wait_for("/v1/health/service/web?dc=dc3", "web-3");
    let first = sites.first_questions("calm");
    assert!(first >= 3 * ROUND_TRIP, "the link is not delayed: {first:?}");
    report("a first question", first, 3 * ROUND_TRIP + slack);
    report("a later one", sites.first_questions("calm"), ROUND_TRIP / 4);
    sites.register(2, "web-2");
    report("a change", sites.wait_for(WEB, "web-2"), 2 * ROUND_TRIP + slack);
    sites.register(2, "web-soon");
    report("a change right after it", sites.wait_for(WEB, "web-soon"), 2 * ROUND_TRIP + slack);

    for flap in 0..=flaps.unwrap_or(0) {
        sites.set_link(2, false);
        let id = format!("during-cut-{flap}");
        sites.register(2, &id);
        sites.wait_for(WEB, "\nage: ");
        assert!(sites.curl(1, WEB, &[]).0.contains("web-2"), "the last answer is there");
        sites.wait_for(&format!("{WEB}&consistent"), "no path to datacenter");
        sites.wait_for("/v1/health/service/web?dc=dc3&consistent", "web-3");
        // Some cuts end before the gateways are declared failed, and some after it.
        sleep(Duration::from_secs(flap * 37 % 150));
        sites.set_link(2, true);
        report("after a cut", sites.wait_for(WEB, &id), Duration::from_secs(30));
    }
    if flaps.is_some() {
        for agent in sites.agents.iter().flatten() {
            assert!(!agent.printed().contains("EventMemberFailed"), "{}", agent.printed());
        }
    }

    sites.wait_for_all_gateways();
    for (site, signal) in [(1, "STOP"), (0, "KILL")] {
        sites.agents[site][..2].iter().for_each(|gateway| gateway.signal(signal));
        report(
            &format!("first questions after {signal}"),
            sites.first_questions(signal),
            Duration::from_secs(2),
        );
    }
    sites.register(2, "web-last");
    sites.wait_for(WEB, "web-last");
}
