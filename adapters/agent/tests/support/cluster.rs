//! Several agents that have joined each other.

use std::ops::{Index, IndexMut};
use std::path::Path;

use tidings_core::Status;

use super::builder::Dir;
use super::wait::until_async;
use super::{Agent, AgentBuilder, Http as _, InProcessAgent};

/// Agents in the order in which they were started. Index it by position or by name.
#[must_use = "dropping a cluster stops its agents"]
pub(crate) struct Cluster<A = Agent> {
    pub(crate) agents: Vec<A>,
    /// The flags that every agent gets.
    flags: Vec<String>,
    dir: Dir,
}

/// Describes a cluster before it starts. All agents join the first one.
#[must_use = "a builder does nothing until the cluster is started"]
pub(crate) struct ClusterBuilder {
    agents: Vec<AgentBuilder>,
    flags: Vec<String>,
    dir: Dir,
}

impl Cluster {
    /// A cluster of agents with these names and the default settings.
    pub(crate) fn named(names: impl IntoIterator<Item: AsRef<str>>) -> ClusterBuilder {
        Cluster::of(names.into_iter().map(|name| Agent::named(name.as_ref())))
    }

    pub(crate) fn of(agents: impl IntoIterator<Item = AgentBuilder>) -> ClusterBuilder {
        ClusterBuilder { agents: Vec::from_iter(agents), flags: Vec::new(), dir: Dir::temporary() }
    }

    /// Starts another agent, which joins the first one in the background. It replaces an agent with the same name.
    #[track_caller]
    pub(crate) fn add(&mut self, agent: AgentBuilder) -> &mut Agent {
        self.agents.retain(|known| known.name != agent.name);
        let mut agent = self.configure(agent);
        if agent.host.is_none() {
            agent = agent.fixed_addresses();
        }
        if let Some(first) = self.agents.first() {
            agent = agent.join(first.gossip());
        }
        self.agents.push(agent.start());
        self.agents.last_mut().expect("one was just added")
    }

    /// Waits until every agent lists all of them as alive.
    #[track_caller]
    pub(crate) fn wait_until_joined(&self) {
        for agent in &self.agents {
            agent.get("/v1/agent/members").until(|response| {
                let members = response.clone().ok().json();
                let is_alive = |name: &str| {
                    members.as_array().unwrap().iter().any(|it| it["Name"] == name && it["Status"] == 1)
                };
                self.agents.iter().all(|agent| is_alive(&agent.name))
            });
        }
    }
}

impl<A> Cluster<A> {
    /// The working directory of the agents that do not have their own.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    fn configure(&self, mut agent: AgentBuilder) -> AgentBuilder {
        // Agents with files get separate directories, because their files may have the same names.
        if agent.dir.is_none() && !agent.has_files() {
            agent.dir = Some(self.dir.clone());
        }
        agent.after(&self.flags)
    }
}

impl ClusterBuilder {
    /// Adds flags, separated by spaces, to every agent. An agent's own flags come after them.
    pub(crate) fn flags(self, line: &str) -> ClusterBuilder {
        self.args(line.split_whitespace())
    }

    pub(crate) fn args(mut self, flags: impl IntoIterator<Item: AsRef<str>>) -> ClusterBuilder {
        self.flags.extend(flags.into_iter().map(|flag| flag.as_ref().to_owned()));
        self
    }

    /// Uses a working directory that the test owns.
    pub(crate) fn dir(mut self, dir: impl AsRef<Path>) -> ClusterBuilder {
        self.dir = Dir::Given(dir.as_ref().to_owned());
        self
    }

    /// Starts the agents at fixed addresses, and waits until they all know each other.
    #[track_caller]
    pub(crate) fn start(self) -> Cluster {
        let cluster = self.start_joining();
        cluster.wait_until_joined();
        cluster
    }

    /// Starts the agents at fixed addresses, but does not wait until they have joined.
    #[track_caller]
    pub(crate) fn start_joining(self) -> Cluster {
        let mut cluster = Cluster { agents: Vec::new(), flags: self.flags, dir: self.dir };
        for agent in self.agents {
            let _ = cluster.add(agent);
        }
        cluster
    }

    /// Starts the agents on the test's runtime, and waits until they all know each other.
    pub(crate) async fn start_in_process(self) -> Cluster<InProcessAgent> {
        let mut cluster = Cluster { agents: Vec::<InProcessAgent>::new(), flags: self.flags, dir: self.dir };
        for agent in self.agents {
            let agent = cluster.configure(agent).start_in_process().await;
            if let Some(first) = cluster.agents.first() {
                agent.join(first.gossip()).await;
            }
            cluster.agents.push(agent);
        }
        let knows_all = |agent: &InProcessAgent| {
            let view = agent.control().node().view();
            view.iter().filter(|member| member.status() == Status::Alive).count() == cluster.agents.len()
        };
        until_async("the agents know each other", async || cluster.agents.iter().all(knows_all)).await;
        cluster
    }
}

impl<A> Index<usize> for Cluster<A> {
    type Output = A;

    fn index(&self, position: usize) -> &A {
        &self.agents[position]
    }
}

impl<A> IndexMut<usize> for Cluster<A> {
    fn index_mut(&mut self, position: usize) -> &mut A {
        &mut self.agents[position]
    }
}

impl Index<&str> for Cluster {
    type Output = Agent;

    fn index(&self, name: &str) -> &Agent {
        self.agents.iter().find(|agent| agent.name == name).unwrap_or_else(|| panic!("no agent named {name}"))
    }
}

impl IndexMut<&str> for Cluster {
    fn index_mut(&mut self, name: &str) -> &mut Agent {
        self.agents
            .iter_mut()
            .find(|agent| agent.name == name)
            .unwrap_or_else(|| panic!("no agent named {name}"))
    }
}
