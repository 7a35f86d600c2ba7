//! Three datacenters of four agents, three of them gateways. Each datacenter is a network namespace: its agents gossip
//! on the loopback, and its gateways reach the others over a link that VDE delays.
//!
//! On a busy machine times mean nothing, so they are only printed. With `TIDINGS_WAN_FLAPS=N`, for a quiet one, they
//! must hold, and the link is cut and healed N times more.

use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidings_test_support::process::Process;
use tidings_test_support::skip::{is_here, skipped};

use crate::serf::harness::wait_until;
use crate::serf::network::succeeds;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidings");
/// One way, on the link of each datacenter.
const DELAY_MS: u64 = 25;
const ROUND_TRIP: Duration = Duration::from_millis(4 * DELAY_MS);
const WEB: &str = "/v1/health/service/web?dc=dc2";

struct Sites {
    prefix: String,
    /// By datacenter, then by host; the last host is no gateway.
    agents: Vec<Vec<Process>>,
    links: Vec<Process>,
    dir: TempDir,
}

impl Sites {
    /// `None`: this machine does not allow it.
    fn build() -> Option<Sites> {
        let tools =
            [("ip", "-Version", "iproute2"), ("curl", "-V", "curl"), ("vde_switch", "-v", "vde-switch")];
        if !tools.iter().all(|(program, words, package)| is_here(program, words, package)) {
            return None;
        }
        let (prefix, dir) = (format!("wan{}", std::process::id()), tempfile::tempdir().unwrap());
        let mut sites = Sites { prefix, agents: Vec::new(), links: Vec::new(), dir };
        let bridge = sites.space(0);
        let works = ip(&format!("netns add {bridge}"))
            && ip(&format!("-n {bridge} link add name bridge up type bridge"))
            && (1..=3).all(|site| sites.link(site));
        if !works {
            skipped("tap-devices", "network namespaces with tap devices are not allowed");
        }
        works.then_some(sites)
    }

    fn space(&self, site: usize) -> String {
        format!("{}-{site}", self.prefix)
    }

    fn on(&self, site: usize, program: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.space(site), program]);
        command
    }

    fn link(&mut self, site: usize) -> bool {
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
        if !steps.iter().all(|step| ip(step)) {
            return false;
        }
        // Both programs end when their standard input does.
        let (hub, idle) = (self.dir.path().join(site.to_string()), self.dir.path().join("idle"));
        succeeds(Command::new("mkfifo").arg(&idle));
        let start = |site, line: String| {
            Process::spawn(self.on(site, "sh").args(["-c", &format!("exec {line} <>{}", idle.display())]))
        };
        let switch = start(site, format!("vde_switch --hub --tap eth0 --sock {}", hub.display()));
        wait_until("the hub", || if hub.join("ctl").exists() { Ok(()) } else { Err(switch.printed()) });
        let filter = start(0, format!("wirefilter -v {}:tap://port{site} -d {DELAY_MS}", hub.display()));
        self.links.extend([switch, filter]);
        true
    }

    fn start_agent(&self, site: usize, host: usize) -> Process {
        let mut flags = format!(
            "agent -node=n{host} -datacenter=dc{site} -bind=127.0.0.{host} -rpc-addr=127.0.0.{host}:7373 \
             -http-addr=127.0.0.{host} -retry-join=127.0.0.1 -retry-join=127.0.0.4"
        );
        if host <= 3 {
            flags += &format!(
                " -wan-bind=10.78.{site}.{host} -wan-encrypt=MDEyMzQ1Njc4OWFiY2RlZg== -wan-join=10.78.1.1"
            );
        }
        let agent = Process::spawn(self.on(site, PROGRAM).args(flags.split(' ')).stderr(Stdio::null()));
        agent.wait_for("Log data will now stream", 1);
        agent
    }

    fn set_link(&self, site: usize, is_up: bool) {
        let master = if is_up { "master bridge" } else { "nomaster" };
        assert!(ip(&format!("-n {} link set dev port{site} {master}", self.space(0))));
    }

    /// A request to the agent that is no gateway: the response with its head, and the time that it took.
    fn curl(&self, site: usize, path: &str, options: &[&str]) -> (String, Duration) {
        let url = format!("http://127.0.0.4:8500{path}");
        let fixed = ["--noproxy", "*", "-si", "-w", "\n%{time_total}", &url];
        let printed =
            String::from_utf8(self.on(site, "curl").args(fixed).args(options).output().unwrap().stdout);
        let printed = printed.unwrap();
        let (response, seconds) = printed.rsplit_once('\n').unwrap();
        (response.to_lowercase(), Duration::from_secs_f64(seconds.replace(',', ".").parse().unwrap()))
    }

    fn wait_for(&self, path: &str, text: &str) -> Duration {
        let start = Instant::now();
        wait_until(&format!("{text} at {path}"), || {
            let (response, _) = self.curl(1, path, &[]);
            if response.contains(text) { Ok(start.elapsed()) } else { Err(response) }
        })
    }

    fn register(&self, site: usize, id: &str) {
        let body = format!(r#"{{"Name": "web", "ID": "{id}"}}"#);
        assert!(self.curl(site, "/v1/agent/service/register", &["-XPUT", "-d", &body]).0.contains(" 200 "));
    }

    /// Waits until the agent that is no gateway reaches both other datacenters through all three of its gateways.
    fn wait_for_all_gateways(&self) {
        wait_until("all gateways", || {
            let run = |host, words: &str| {
                let rpc = format!("-rpc-addr=127.0.0.{host}:7373");
                String::from_utf8(
                    self.on(1, PROGRAM).args(words.split(' ')).arg(rpc).output().unwrap().stdout,
                )
                .unwrap()
            };
            let seen = [1, 2, 3, 4].map(|host| run(host, "datacenters")).concat();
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

fn ip(words: &str) -> bool {
    succeeds(Command::new("ip").args(words.split(' ')))
}

impl Drop for Sites {
    fn drop(&mut self) {
        self.agents.clear();
        self.links.clear();
        for site in 0..=3 {
            ip(&format!("netns delete {}", self.space(site)));
        }
    }
}

#[test]
fn answers_cross_slow_links_and_outlast_cuts_and_lost_gateways() {
    let Some(mut sites) = Sites::build() else { return };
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
