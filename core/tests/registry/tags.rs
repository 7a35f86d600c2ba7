//! Changes to the tags of an instance.

use super::*;

fn tagged(tag: &str) -> Service {
    Service { name: "web".into(), tags: [tag.into()].into(), ..Service::default() }
}

fn registration(service: Service) -> RegistryCommand {
    RegistryCommand::Register { id: "1".into(), service, checks: vec![], replace_checks: false }
}

impl Agent {
    fn published_check(&self, node: &str) -> &Check {
        self.catalog.check(self.catalog.node(node).unwrap(), "c").unwrap()
    }
}

#[test]
fn a_check_follows_the_name_and_tags_of_its_instance() {
    let mut agent = Agent::start();
    agent.register("1", vec![check("c", Probe::Ttl(SECOND))]);
    agent.report("c", Health::Warning).unwrap();
    let before = agent.published_check("a").clone();
    agent.execute(registration(Service { name: "shop".into(), ..tagged("new") })).unwrap();
    let expected = Check { service_name: "shop".into(), service_tags: ["new".into()].into(), ..before };
    assert_eq!(*agent.published_check("a"), expected);
}

#[test]
fn tags_that_do_not_fit_into_a_check_are_rejected() {
    let (mut agent, long) = (Agent::start(), "x".repeat(100_000));
    agent.register("1", vec![CheckSpec { notes: long.as_str().into(), ..check("c", Probe::Fixed) }]);
    let writes = agent.writes();
    let result = agent.execute(registration(tagged(&long)));
    assert!(matches!(result, Err(CommandError::Registry(RegistryError::TooLarge { .. }))));
    assert_eq!(agent.writes(), writes);
}

fn catalog_write(node: &str, service: Service, checks: Vec<(Arc<str>, Check)>) -> RegistryCommand {
    let info = Some(NodeInfo { address: "192.0.2.1".into(), ..NodeInfo::default() });
    RegistryCommand::Write(Write { node: node.into(), info, service: Some(("1".into(), service)), checks })
}

#[test]
fn with_tag_override_a_catalog_write_changes_only_the_tags() {
    for (node, enable_tag_override, port) in [("a", true, 80), ("a", false, 0), ("external", true, 0)] {
        let mut agent = Agent::start();
        for service in [Service { port: 80, enable_tag_override, ..tagged("standby") }, tagged("primary")] {
            agent.execute(catalog_write(node, service, vec![])).unwrap();
        }
        let found = agent.catalog.service("web").next().unwrap().service;
        assert_eq!((&*found.tags[0], found.port), ("primary", port));
    }
}

#[test]
fn a_check_on_an_external_node_follows_the_tags_of_its_instance() {
    let mut agent = Agent::start();
    let checks = vec![("c".into(), check_with("c", "1", Health::Warning, ""))];
    agent.execute(catalog_write("external", tagged("old"), checks)).unwrap();
    agent.execute(catalog_write("external", tagged("new"), vec![])).unwrap();
    let found = agent.published_check("external");
    assert_eq!((&*found.service_tags[0], found.status), ("new", Health::Warning));
}
