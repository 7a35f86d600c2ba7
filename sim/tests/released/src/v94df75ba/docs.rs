//! The code in the documentation that was new in 0.4.0.

/// From `adapters/tokio/README.md`.
mod actor {
    include!("hits.rs");

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let mut config = tidings_core::Config::lan("web-1", "0.0.0.0:7946".parse()?);
        config.tags.insert("app", "hits");
        let mut options = tidings_tokio::Options::default();
        options.actor_storage = Some("hits.log".into());
        let member = tidings_tokio::spawn_actor(config, options, Hits { size: 3, ..Hits::default() })?;
        member.join(vec!["10.0.0.1".into()], false).await?; // the address of any existing member
        println!("{:?}", member.call("/index".into()).await?);
        Ok(())
    }
}

/// From `adapters/tokio/src/handle/registry.rs`.
mod watch_properties {
    async fn follow(node: tidings_tokio::Handle) {
        let mut shards = std::collections::BTreeMap::new();
        let mut watch = node.watch_properties("shard/");
        while let Some(changes) = watch.next().await {
            for change in changes {
                match change.value {
                    Some(value) => shards.insert((change.member, change.key), value),
                    None => shards.remove(&(change.member, change.key)),
                };
            }
        }
    }
}

/// From `adapters/tokio/src/handle/requests.rs`.
mod request {
    use std::time::Duration;
    use tidings_core::Config;
    use tidings_tokio::{MemberRequest, Options, mpsc, spawn};

    #[tokio::main(flavor = "current_thread")]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let (sender, mut requests) = mpsc::channel::<MemberRequest>(256);
        tokio::spawn(async move {
            while let Some(request) = requests.recv().await {
                request.reply.answer(request.body.to_ascii_uppercase());
            }
        });
        let mut options = Options::default();
        options.requests = Some(sender);
        let node = spawn(Config::local("a", "127.0.0.1:0".parse()?), options)?;

        assert_eq!(node.request("a", "hello", Duration::from_secs(1)).await?, "HELLO");
        Ok(())
    }

    #[test]
    fn runs() {
        main().unwrap();
    }
}

/// From `adapters/tokio/src/turmoil/mod.rs`.
mod in_turmoil {
    #[test]
    fn runs() -> turmoil::Result {
        use std::time::Duration;
        use tidings_core::Config;
        use tidings_tokio::Options;

        let seed = 7;
        let config = |name| Config::lan(name, ([0, 0, 0, 0], 7946).into());
        let mut sim = turmoil::Builder::new().rng_seed(seed).tcp_capacity(4096).build();
        sim.host("a", move || async move {
            let member = tidings_tokio::turmoil::spawn(config("a"), Options::default(), seed)?;
            Err(member.ended().await.into())
        });
        sim.client("b", async move {
            let member = tidings_tokio::turmoil::spawn(config("b"), Options::default(), seed)?;
            tokio::time::sleep(Duration::from_secs(1)).await;
            member.join(vec!["a".into()], false).await?;
            assert_eq!(member.view().len(), 2);
            Ok(())
        });
        sim.run()?;
        turmoil::Result::Ok(())
    }
}

/// From `core/src/interface/view.rs`.
mod owner {
    #[test]
    fn runs() -> Result<(), Box<dyn std::error::Error>> {
        use tidings_core::{Config, Node, Time};
        let mut config = Config::lan("a", "10.0.0.1:7946".parse()?);
        config.tags.insert("role", "cache");
        let view = Node::new(config, [1; 32], Time::ZERO)?.view();

        let owner = view.owner(b"orders/17", |member| member.tags().get("role") == Some("cache"));
        assert_eq!(owner.map(|member| member.name()), Some("a"));
        Ok::<(), Box<dyn std::error::Error>>(())
    }
}

/// From `sim/README.md`.
mod power_loss {
    include!("hits.rs");

    use tidings_sim::{Cluster, FaultKind, Pick, RestartMode, each_seed_parallel};

    #[test]
    fn no_confirmed_hit_is_lost() {
        let secs = Duration::from_secs;
        each_seed_parallel(0..10, |seed| {
            let plan = Cluster::lan(5).seed(seed).configure(|_, config| config.tags.insert("app", "hits"));
            let mut cluster = plan.actors(|_| Hits { size: 5, ..Hits::default() }).start();
            let mut confirmed = 0;
            for n in 1..=30 {
                // At any time one of the five members has no power.
                let (members, comes_back) = (Pick::Random(1), RestartMode::WithState);
                cluster.trouble(secs(10), FaultKind::PowerLoss { members, comes_back });
                let call = cluster.call(n as usize % 5, "/index".into());
                cluster.run(secs(10));
                if let Some(Some(hits)) = cluster.reply(call) {
                    confirmed += 1;
                    assert!((confirmed..=n).contains(hits));
                }
            }
        });
    }
}

/// From `adapters/tokio/docs/actor-tutorial.md`.
mod tutorial {
    use std::{collections::BTreeMap, time::Duration};

    use super::super::hits::Hits;
    use tidings_sim::{ActorRider, Cluster, Plan, Recorder, Script, Violation, each_seed_parallel};
    use tidings_sim::{explain::explain_with, shrink::shrink_with};

    const SCRIPT: &str = r#"
members = 5
time = "90s"
random = { faults = 4, groups = ["packets", "partitions", "slowness"], replacements = 0.5 }
"#;

    fn with_hits(plan: Plan, size: usize) -> Plan<ActorRider<Hits>> {
        let plan = plan.configure(|_, config| config.tags.insert("app", "hits"));
        plan.actors(move |_| Hits { size, ..Hits::default() })
    }

    fn start(script: &Script, seed: u64) -> Cluster<ActorRider<Hits>> {
        script.start_with(seed, |plan| with_hits(plan, script.members))
    }

    /// Returns the page's owner in a host's view. Only a join, leave or removal changes it.
    fn owner(cluster: &Cluster<ActorRider<Hits>>, host: usize) -> Option<String> {
        Some(cluster.host(host).node()?.members().owner(b"/index", |_| true)?.name().to_owned())
    }

    /// Hits a page once per second, through each member in turn. Returns the first invariant violation.
    fn run(script: &Script, cluster: &mut Cluster<ActorRider<Hits>>) -> Option<Violation> {
        let mut counts = BTreeMap::new(); // by owner, because the count restarts when the page moves
        for host in (0..script.members).cycle().take(script.time.as_secs() as usize) {
            let (at, before, call) =
                (cluster.now(), owner(cluster, host), cluster.call(host, "/index".into()));
            if let Err(violation) = cluster.try_run(Duration::from_secs(1)) {
                return Some(violation); // one of the simulator's built-in invariants failed
            }
            let Some(&Some(hits)) = cluster.reply(call) else { continue };
            let Some(owner) = owner(cluster, host).filter(|now| Some(now) == before.as_ref()) else {
                continue;
            };
            let last = counts.insert(owner.clone(), hits).unwrap_or(0);
            if hits <= last {
                let (members, what) =
                    (vec![cluster.host(host).name().into(), owner], format!("{hits} hits after {last}"));
                return Some(Violation { invariant: "counts grow".into(), at, members, what });
            }
        }
        assert!(!counts.is_empty(), "no hit was ever acknowledged, so the test checked nothing");
        None
    }

    #[test]
    fn counts_grow() {
        let script = Script::parse(SCRIPT).unwrap();
        each_seed_parallel(0..10, |seed| {
            let mut cluster = start(&script, seed);
            if let Some(violation) = run(&script, &mut cluster) {
                panic!("{violation}");
            }
        });
    }

    fn investigate() {
        let seed = std::env::var("TIDINGS_SIM_SEED").unwrap().parse().unwrap();
        let script = Script::parse(SCRIPT).unwrap();
        let shrunk = shrink_with(&script, seed, 100, |script| run(script, &mut start(script, seed)));
        let small = shrunk.expect("the seed should fail").script;

        let (mut cluster, recorder) = (start(&small, seed), Recorder::new());
        recorder.attach(&mut cluster);
        let violation = run(&small, &mut cluster).unwrap();
        println!("{}\n{violation}\n{}", small.to_text(), cluster.timeline().last(20));
        let mut report = recorder.report("counts grow", &cluster);
        report.violation = Some(violation.clone());
        report.command = format!("TIDINGS_SIM_SEED={seed} cargo test investigate -- --ignored");
        report.write_html("report.html".as_ref()).unwrap();

        let (caller, owner) = (&violation.members[0], &violation.members[1]);
        let why =
            explain_with(&small, seed, violation.at, caller, owner, |plan| with_hits(plan, small.members));
        println!("{}", why.unwrap());
    }
}
