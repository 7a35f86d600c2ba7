//! What an agent registers, and how its checks fare, in virtual time.

mod clock_steps;
mod disk;
mod hung_disk;
mod partial;
mod probes;
mod tags;

use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::{Action, Check, CheckSpec, Health, Probe};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, RegistryError, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::record::{Key, Kind, Stamp, Update};
use tidings_core::registry::service::Service;
use tidings_core::{
    CheckId, Command, CommandError, Config, Event, Input, Node, Output, Persist, Reply, Restored, Time, Token,
};

const SECOND: Duration = Duration::from_secs(1);

/// A node alone, and what came out of it.
struct Agent {
    node: Node,
    now: Time,
    catalog: Catalog,
    replies: Vec<Result<Reply, CommandError>>,
    probes: Vec<(CheckId, Arc<CheckSpec>)>,
    events: Vec<(Time, Event)>,
    /// Its log of registrations.
    disk: Vec<u8>,
    disk_full: bool,
}

impl Agent {
    fn start() -> Self {
        Self::start_with(None, 7)
    }

    /// An agent that keeps its registrations, after a run that left this log.
    fn start_with(log: Option<&[u8]>, generation: u64) -> Self {
        Self::start_as("a", log, generation)
    }

    fn start_as(name: &str, log: Option<&[u8]>, generation: u64) -> Self {
        let config = Config::lan(name, "10.0.0.1:7946".parse().unwrap());
        Self::start_configured(config, log, generation)
    }

    fn start_configured(mut config: Config, log: Option<&[u8]>, generation: u64) -> Self {
        config.registry.enabled = true;
        config.registry.generation = generation;
        config.registry.durable = log.is_some();
        let registrations = log.unwrap_or_default().to_vec().into();
        let restored = Restored { registrations, ..Restored::default() };
        let node = Node::restore(config, [1; 32], Time::ZERO, &restored).unwrap();
        let mut agent = Agent {
            node,
            now: Time::ZERO,
            catalog: Catalog::new(1),
            replies: vec![],
            probes: vec![],
            events: vec![],
            disk: vec![],
            disk_full: false,
        };
        agent.drain();
        agent
    }

    fn drain(&mut self) {
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Reply { result, .. } => self.replies.push(result),
                Output::RunCheck { id, spec } => self.probes.push((id, spec)),
                Output::Event(event) => self.events.push((self.now, event)),
                Output::Persist(Persist::Registry { id, bytes, replace }) => {
                    let result = if self.disk_full { Err("no space left on device".into()) } else { Ok(()) };
                    if result.is_ok() && replace {
                        self.disk.clear();
                    }
                    if result.is_ok() {
                        self.disk.extend(&bytes);
                    }
                    self.node.handle_input(self.now, Input::Persisted { id, result }).unwrap();
                }
                _ => {}
            }
        }
        self.catalog.update(&self.node.view(), self.node.registry().records());
    }

    fn execute(&mut self, command: RegistryCommand) -> Result<Reply, CommandError> {
        let command = Command::Registry(Box::new(command));
        self.node.handle_input(self.now, Input::Command { token: Token(1), command }).unwrap();
        self.drain();
        self.replies.pop().expect("an answer at once")
    }

    fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.node.poll_timeout().filter(|at| *at <= end) {
            self.now = at;
            self.node.handle_input(at, Input::Timeout).unwrap();
            self.drain();
        }
        self.now = end;
    }

    /// Until a probe is requested.
    fn run_to_probe(&mut self) -> (CheckId, Arc<CheckSpec>) {
        self.probes.clear();
        while self.probes.is_empty() {
            let at = self.node.poll_timeout().expect("a node always has a deadline");
            self.run(at.since(self.now));
        }
        self.probes.remove(0)
    }

    fn register(&mut self, id: &str, checks: Vec<CheckSpec>) {
        let service = Service { name: "web".into(), port: 80, ..Service::default() };
        let command = RegistryCommand::Register { id: id.into(), service, checks, replace_checks: false };
        assert_eq!(self.execute(command), Ok(Reply::Done));
    }

    fn report(&mut self, check: &str, status: Health) -> Result<Reply, CommandError> {
        self.execute(RegistryCommand::Report { check: check.into(), status, output: "said".into() })
    }

    /// How each instance of `web` fares.
    fn web(&self) -> Vec<(String, Health)> {
        self.catalog.service("web").map(|it| (it.shown.id().to_string(), it.health())).collect()
    }

    /// Number of writes so far, plus a constant. Each write takes four versions.
    fn writes(&self) -> u64 {
        self.node.registry().records().iter().map(|record| record.stamp().version / 4).max().unwrap_or(0)
    }
}

fn check(id: &str, probe: Probe) -> CheckSpec {
    CheckSpec {
        id: id.into(),
        name: id.into(),
        notes: "".into(),
        service_id: "".into(),
        status: None,
        probe,
        success_before_passing: 0,
        failures_before_critical: 0,
        deregister_after: Duration::ZERO,
        output_max: 4096,
    }
}

fn refused(error: RegistryError) -> Result<Reply, CommandError> {
    Err(CommandError::Registry(error))
}

#[test]
fn a_node_without_a_registry_returns_an_error() {
    let mut agent = Agent::start();
    agent.node = Node::new(Config::lan("a", "10.0.0.1:7946".parse().unwrap()), [1; 32], Time::ZERO).unwrap();
    assert_eq!(agent.execute(RegistryCommand::Deregister("x".into())), refused(RegistryError::Off));
    assert!(agent.node.registry().records().is_empty());
}

#[test]
fn what_is_registered_is_seen_at_once_and_goes_with_its_checks() {
    let mut agent = Agent::start();
    agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
    agent.register("2", vec![]);
    assert_eq!(agent.web(), [("1".into(), Health::Critical), ("2".into(), Health::Passing)]);
    assert_eq!(agent.report("c1", Health::Passing), Ok(Reply::Done));
    assert_eq!(agent.web()[0].1, Health::Passing);
    assert_eq!(agent.execute(RegistryCommand::Deregister("1".into())), Ok(Reply::Done));
    assert_eq!((agent.web().len(), agent.node.checks().count()), (1, 0));
    let unknown = agent.report("c1", Health::Passing);
    assert_eq!(unknown, refused(RegistryError::UnknownCheck("c1".into())));
    assert!(unknown.unwrap_err().to_string().ends_with("CheckID \"c1\" does not have associated TTL"));
    assert_eq!(agent.execute(RegistryCommand::Deregister("1".into())), Ok(Reply::Done), "already removed");
    assert!(agent.node.registry().records().iter().all(|record| record.stamp().generation == 7));
}

#[test]
fn records_of_others_leave_room_for_local_ones() {
    let mut config = Config::lan("a", "10.0.0.1:7946".parse().unwrap());
    config.registry.records_max = 0;
    let mut agent = Agent::start_configured(config, None, 7);
    agent.register("web-1", vec![check("c", Probe::Ttl(SECOND))]);
    assert_eq!(agent.web(), [("web-1".to_string(), Health::Critical)]);
}

#[test]
fn registering_the_same_again_writes_nothing() {
    let mut agent = Agent::start();
    agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
    agent.report("c1", Health::Passing).unwrap();
    let writes = agent.writes();
    for _ in 0..5 {
        agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
        agent.report("c1", Health::Passing).unwrap();
        agent.run(SECOND);
    }
    assert_eq!((agent.writes(), agent.web()[0].1), (writes, Health::Passing));
}

#[test]
fn time_to_live_ends_to_the_nanosecond_and_restarts_with_each_report() {
    let mut agent = Agent::start();
    agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
    agent.report("c1", Health::Passing).unwrap();
    agent.run(9 * SECOND);
    agent.report("c1", Health::Passing).unwrap();
    agent.run(10 * SECOND - Duration::from_nanos(1));
    assert_eq!(agent.web()[0].1, Health::Passing);
    agent.run(Duration::from_nanos(1));
    assert_eq!(agent.web()[0].1, Health::Critical);
    for _ in 0..2 {
        assert_eq!(shown(&agent, Health::Critical), "TTL expired (last output before timeout follows): said");
        agent.register("1", vec![check("c1", Probe::Ttl(10 * SECOND))]);
        agent.run(20 * SECOND);
    }
}

#[test]
fn an_instance_that_stays_critical_goes_when_its_time_is_over() {
    let mut agent = Agent::start();
    let spec = CheckSpec { deregister_after: 30 * SECOND, ..check("c1", Probe::Ttl(10 * SECOND)) };
    agent.register("1", vec![spec, check("c2", Probe::Ttl(10 * SECOND))]);
    agent.report("c1", Health::Passing).unwrap();
    agent.run(40 * SECOND - Duration::from_nanos(1));
    assert_eq!(agent.web().len(), 1);
    agent.run(Duration::from_nanos(1));
    assert!(agent.web().is_empty());
    let removed = Event::Deregistered { service: "1".into(), check: "c1".into() };
    assert!(agent.events.contains(&(Time::ZERO + 40 * SECOND, removed)));
    assert_eq!(agent.node.checks().count(), 0);
    agent.run(100 * SECOND);
}

#[test]
fn probes_are_requested_and_their_results_count() {
    let mut agent = Agent::start();
    let action = Arc::new(Action::Tcp { address: "h:1".into() });
    let probe = Probe::Run { interval: 10 * SECOND, timeout: SECOND, action };
    agent.register("1", vec![check("c1", probe)]);
    let (_, spec) = agent.run_to_probe();
    assert_eq!(&*spec.id, "c1");
    assert!(agent.now < Time::ZERO + 10 * SECOND);
    // No result arrives in time.
    agent.run(2 * SECOND);
    assert_eq!(agent.web()[0].1, Health::Critical);
    let (id, _) = agent.run_to_probe();
    let result = Input::CheckResult { id, status: Health::Passing, output: "connected".into() };
    agent.node.handle_input(agent.now, result).unwrap();
    agent.drain();
    assert_eq!(agent.web()[0].1, Health::Passing);
    // After it is deregistered a result changes nothing.
    agent.execute(RegistryCommand::Deregister("1".into())).unwrap();
    let result = Input::CheckResult { id, status: Health::Critical, output: "late".into() };
    agent.node.handle_input(agent.now, result).unwrap();
    agent.drain();
    assert!(agent.web().is_empty());
}

/// The output that the catalog shows of a check.
fn shown(agent: &Agent, status: Health) -> String {
    let (_, check) = agent.catalog.checks_with_status(status).next().expect("a check with this status");
    check.record().check().unwrap().output.to_string()
}

#[test]
fn an_output_is_shown_at_once_and_if_it_always_changes_now_and_then() {
    let mut agent = Agent::start();
    agent.register("1", vec![check("c1", Probe::Ttl(1000 * SECOND))]);
    let critical = |agent: &mut Agent, output: &str| {
        let (check, output) = ("c1".into(), output.into());
        agent.execute(RegistryCommand::Report { check, status: Health::Critical, output }).unwrap();
    };
    // It was registered as critical: its status stays as it is.
    critical(&mut agent, "connection refused");
    assert_eq!(shown(&agent, Health::Critical), "connection refused");
    let writes = agent.writes();
    for second in 0..3600 {
        critical(&mut agent, &format!("after {second} s"));
        agent.run(SECOND);
    }
    let more = agent.writes() - writes;
    assert!((12..=20).contains(&more), "{more} writes in an hour; every five minutes, and some at first");
    // After a pause, its output changes.
    agent.run(900 * SECOND);
    assert_eq!(shown(&agent, Health::Critical), "after 3599 s");
    critical(&mut agent, "out of memory");
    assert_eq!(shown(&agent, Health::Critical), "out of memory");
}

#[test]
fn maintenance_stops_traffic_for_an_instance_or_all() {
    let mut agent = Agent::start();
    agent.register("1", vec![]);
    agent.register("2", vec![]);
    let maintain = |service: Option<&str>, reason: Option<&str>| RegistryCommand::Maintain {
        service: service.map(Into::into),
        reason: reason.map(Into::into),
    };
    agent.execute(maintain(Some("1"), Some("why"))).unwrap();
    assert_eq!(agent.web(), [("1".into(), Health::Critical), ("2".into(), Health::Passing)]);
    assert_eq!(&*agent.node.check("_service_maintenance:1").unwrap().spec.notes, "why");
    agent.execute(maintain(Some("1"), None)).unwrap();
    agent.execute(maintain(None, Some(""))).unwrap();
    assert!(agent.web().iter().all(|(_, health)| *health == Health::Critical));
    agent.execute(maintain(None, None)).unwrap();
    assert!(agent.web().iter().all(|(_, health)| *health == Health::Passing));
    assert_eq!(
        agent.execute(maintain(Some("x"), Some(""))),
        refused(RegistryError::UnknownService("x".into()))
    );
}

#[test]
fn checks_are_kept_replaced_or_dropped_as_requested() {
    let mut agent = Agent::start();
    let names = |agent: &Agent| agent.node.checks().map(|it| it.spec.id.to_string()).collect::<Vec<_>>();
    agent.register("1", vec![check("a", Probe::Ttl(SECOND)), check("b", Probe::Ttl(SECOND))]);
    agent.register("1", vec![]);
    assert_eq!(names(&agent), ["a", "b"]);
    let command = RegistryCommand::Register {
        id: "1".into(),
        service: Service { name: "web".into(), ..Service::default() },
        checks: vec![check("c", Probe::Ttl(SECOND))],
        replace_checks: true,
    };
    agent.execute(command).unwrap();
    assert_eq!(names(&agent), ["c"]);
    let stray = CheckSpec { service_id: "nobody".into(), ..check("d", Probe::Ttl(SECOND)) };
    assert_eq!(
        agent.execute(RegistryCommand::RegisterCheck(stray)),
        refused(RegistryError::NoService("nobody".into()))
    );
}

#[test]
fn an_agent_may_speak_for_nodes_that_are_none() {
    let mut agent = Agent::start();
    let write = |info: Option<NodeInfo>| {
        RegistryCommand::Write(Write {
            node: "db".into(),
            info,
            service: Some(("web9".into(), Service { name: "web".into(), ..Service::default() })),
            checks: vec![],
        })
    };
    assert_eq!(agent.execute(write(None)), refused(RegistryError::NoAddress));
    let info = NodeInfo { address: "10.9.9.9".into(), ..NodeInfo::default() };
    agent.execute(write(Some(info))).unwrap();
    assert_eq!(agent.web(), [("web9".into(), Health::Passing)]);
    assert_eq!(agent.catalog.service("web").next().unwrap().address(), "10.9.9.9");
    agent.execute(RegistryCommand::Erase(Erase { node: "db".into(), what: Erased::Node })).unwrap();
    assert!(agent.web().is_empty() && agent.catalog.node("db").is_none());
}

fn check_with(name: &str, service: &str, status: Health, output: &str) -> Check {
    Check { name: name.into(), service_id: service.into(), status, output: output.into(), ..Check::default() }
}

#[test]
fn what_is_written_about_the_agent_itself_is_registered_there() {
    let mut agent = Agent::start();
    let action = Arc::new(Action::Tcp { address: "h:1".into() });
    let probe = Probe::Run { interval: SECOND, timeout: SECOND, action };
    agent.register("1", vec![check("ttl", Probe::Ttl(60 * SECOND)), check("probed", probe)]);
    let write = |service: Option<&str>, checks: Vec<(&str, Check)>| {
        let info = Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() });
        let service = service.map(|id| (id.into(), Service { name: "web".into(), ..Service::default() }));
        let checks = checks.into_iter().map(|(id, check)| (id.into(), check)).collect();
        RegistryCommand::Write(Write { node: "a".into(), info, service, checks })
    };
    let critical = check_with("written", "2", Health::Critical, "no");
    agent.execute(write(Some("2"), vec![("written", critical.clone())])).unwrap();
    agent.execute(write(None, vec![("ttl", check_with("ttl", "1", Health::Warning, "so so"))])).unwrap();
    let seen = |agent: &Agent, id: &str| {
        let it = agent.node.check(id).unwrap();
        (it.status, it.output.to_string())
    };
    assert_eq!(seen(&agent, "written"), (Health::Critical, "no".into()));
    assert_eq!(seen(&agent, "ttl"), (Health::Warning, "so so".into()));
    assert_ne!(
        agent.catalog.node("a").unwrap().info().unwrap().address,
        "192.0.2.1".into(),
        "as it reports itself"
    );
    // Nothing is written by half.
    for (checks, error) in [
        (
            vec![("new", check_with("new", "", Health::Passing, "")), ("probed", critical.clone())],
            RegistryError::Probed("probed".into()),
        ),
        (vec![("serfHealth", critical.clone())], RegistryError::Probed("serfHealth".into())),
        (vec![("new", check_with("new", "9", Health::Passing, ""))], RegistryError::NoService("9".into())),
    ] {
        assert_eq!(agent.execute(write(Some("3"), checks)), refused(error));
        assert!(agent.web().len() == 2 && agent.node.check("new").is_none());
    }
    let erase = |what| RegistryCommand::Erase(Erase { node: "a".into(), what });
    agent.execute(erase(Erased::Check("written".into()))).unwrap();
    agent.execute(erase(Erased::Service("1".into()))).unwrap();
    assert_eq!(agent.web(), [("2".into(), Health::Passing)]);
    assert_eq!(agent.execute(erase(Erased::Node)), refused(RegistryError::IsAlive("a".into())));
}

#[test]
fn too_much_is_refused_and_nothing_of_it_is_kept() {
    let mut agent = Agent::start();
    let service =
        Service { name: "web".into(), tags: vec!["t".repeat(200_000).into()].into(), ..Service::default() };
    let command =
        RegistryCommand::Register { id: "1".into(), service, checks: vec![], replace_checks: false };
    assert!(matches!(
        agent.execute(command),
        Err(CommandError::Registry(RegistryError::TooLarge { what: "registration", .. }))
    ));
    assert!(agent.web().is_empty());
    // No other member could read these.
    let long = "x".repeat(1025);
    let service = |name: &str| Service { name: name.into(), ..Service::default() };
    let register = |id: &str, service, checks| RegistryCommand::Register {
        id: id.into(),
        service,
        checks,
        replace_checks: false,
    };
    let info = Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() });
    let far = RegistryCommand::Write(Write { node: long.as_str().into(), info, ..Write::default() });
    for (command, field, max) in [
        (register(&long, service("web"), vec![]), "service ID", 1003),
        (register("1", service(&long), vec![]), "service name", 1024),
        (register("1", service("web"), vec![check(&long, Probe::Fixed)]), "check ID", 1024),
        (RegistryCommand::RegisterCheck(check(&long, Probe::Fixed)), "check ID", 1024),
        (far, "node name", 255),
    ] {
        let error = RegistryError::TooLarge { what: field, size: 1025, max };
        assert_eq!(agent.execute(command), refused(error));
        assert_eq!(agent.node.registry().records().iter().count(), 1, "only its record of itself");
    }
}

#[test]
fn what_is_reserved_is_announced_and_no_client_changes_it() {
    let mut config = Config::lan("a", "10.0.0.1:7946".parse().unwrap());
    config.registry.reserved = vec!["mine".into()];
    let mut agent = Agent::start_configured(config, None, 1);
    let service = |name: &str| Service { name: name.into(), ..Service::default() };
    let announced = RegistryCommand::Announce { id: "mine".into(), service: Some(service("mine")) };
    assert_eq!(agent.execute(announced), Ok(Reply::Done));
    let register = |id: &str, name: &str| RegistryCommand::Register {
        id: id.into(),
        service: service(name),
        checks: vec![],
        replace_checks: false,
    };
    let write = |node: &str, id: &str, name: &str, check_of: &str| {
        let check = Check { service_id: check_of.into(), ..Check::default() };
        RegistryCommand::Write(Write {
            node: node.into(),
            info: Some(NodeInfo { address: "10.0.0.9".into(), ..NodeInfo::default() }),
            service: (!id.is_empty()).then(|| (id.into(), service(name))),
            checks: vec![("c".into(), check)],
        })
    };
    let bound = CheckSpec { id: "c".into(), service_id: "mine".into(), ..CheckSpec::default() };
    let erase = Erase { node: "a".into(), what: Erased::Service("mine".into()) };
    for command in [
        register("mine", "other"),
        register("other", "mine"),
        register("other", "MINE"),
        RegistryCommand::RegisterCheck(bound),
        RegistryCommand::Deregister("mine".into()),
        RegistryCommand::Maintain { service: Some("mine".into()), reason: Some("".into()) },
        write("a", "mine", "other", ""),
        write("a", "other", "mine", ""),
        write("a", "", "", "mine"),
        write("printer", "other", "mine", ""),
        RegistryCommand::Erase(erase),
    ] {
        let refused = Err(CommandError::Registry(RegistryError::Reserved("mine".into())));
        assert_eq!(agent.execute(command.clone()), refused, "{command:?}");
    }
    assert_eq!(agent.catalog.service("mine").count(), 1);
    assert_eq!(agent.execute(register("other", "yours")), Ok(Reply::Done));
    let withdrawn = RegistryCommand::Announce { id: "mine".into(), service: None };
    assert_eq!(agent.execute(withdrawn), Ok(Reply::Done));
    assert_eq!(agent.catalog.service("mine").count(), 0);
}
