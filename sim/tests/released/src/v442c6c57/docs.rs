//! The code in the documentation that was new in 0.3.0.

/// From `adapters/client/README.md`.
mod registration {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_client::discovery::Registration;

        let service = Registration::new("web", 8080)
            .check_interval(Duration::from_secs(2))
            .ttl(Duration::from_secs(10))
            .deregister_after(Duration::from_secs(30));
    }
}

/// From `adapters/client/README.md`.
mod leader {
    use tidings_client::discovery::Discovery;

    async fn clean_up(token: u64) { /* ... */
    }

    async fn stand_by(discovery: &Discovery) -> Result<(), tidings_client::discovery::Error> {
        let election = discovery.election("cleaner").address("10.0.0.7", 8080).attribute("zone", "a");
        loop {
            let leadership = election.lead().await?; // waits until this candidate is the leader
            let work = clean_up(leadership.token());
            if leadership.run(work).await.is_ok() {
                return leadership.resign().await;
            }
            // Leadership was lost and the work was canceled. Wait to be elected again.
        }
    }
}

/// From `adapters/client/README.md`.
mod call_leader {
    async fn call_leader(discovery: &tidings_client::discovery::Discovery) {
        let mut leaders = discovery.election("cleaner").observe();
        leaders.next().await; // waits for the store's first response
        let leader = leaders.current(); // returns the cached leader without contacting the store
        if let Some(instance) = leader.and_then(|leader| leader.instance()) {
            println!("calling {} in zone {:?}", instance.addr(), instance.attributes.get("zone"));
        }
    }
}

/// From `adapters/client/README.md`.
mod leave {
    use tidings_client::discovery::{Discovery, Error, Registration};

    async fn start(discovery: &Discovery) -> Result<(), Error> {
        let warn = |error: &Error| eprintln!("disconnected from the store: {error}");
        let registered = discovery.register(Registration::new("web", 8080).on_disconnect(warn))?;
        let leadership = discovery.election("cleaner").on_disconnect(warn).lead().await?;
        leadership.lost().await;
        registered.leave().await
    }
}

/// From `adapters/client/src/discovery/election.rs`.
mod election {
    use tidings_client::discovery::{Discovery, store::memory::Memory};

    #[tokio::main(flavor = "current_thread")]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let discovery = Discovery::with_store(Memory::new());
        let leadership =
            discovery.election("db").address("10.0.0.7", 5432).attribute("zone", "a").lead().await?;

        let mut leaders = discovery.election("db").observe();
        leaders.next().await;
        let primary =
            leaders.current().and_then(|leader| leader.instance()).expect("a leader with an address");
        assert_eq!(primary.addr(), "10.0.0.7:5432");
        assert_eq!(primary.attributes["zone"], "a");
        Ok(leadership.resign().await?)
    }
    #[test]
    fn runs() {
        main().unwrap();
    }
}

/// From `adapters/client/src/discovery/election.rs`.
mod disconnected_candidate {
    #[test]
    fn runs() {
        use tidings_client::discovery::{Discovery, store::memory::Memory};

        let discovery = Discovery::with_store(Memory::new());
        let election =
            discovery.election("cleaner").on_disconnect(|error| eprintln!("disconnected: {error}"));
    }
}

/// From `adapters/client/src/discovery/instance.rs`.
mod ttl {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_client::discovery::Registration;

        let service = Registration::new("web", 8080)
            .check_interval(Duration::from_secs(5))
            .ttl(Duration::from_secs(30));
    }
}

/// From `adapters/client/src/discovery/instance.rs`.
mod deregister_after {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_client::discovery::Registration;

        let service = Registration::new("web", 8080).deregister_after(Duration::from_secs(30));
    }
}

/// From `adapters/client/src/discovery/instance.rs`.
mod disconnected_registration {
    #[test]
    fn runs() {
        use tidings_client::discovery::Registration;

        let service =
            Registration::new("web", 8080).on_disconnect(|error| eprintln!("web is disconnected: {error}"));
    }
}

/// From `adapters/tokio/src/turmoil/mod.rs`.
mod turmoil_member {
    #[test]
    fn runs() -> turmoil::Result {
        use std::time::Duration;
        use tidings_core::Config;
        use tidings_tokio::Options;

        let seed = 7;
        let config = |name| Config::lan(name, ([0, 0, 0, 0], 7946).into());
        let mut sim = turmoil::Builder::new().rng_seed(seed).build();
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

/// From `sim/src/harness/sometimes.rs`.
mod sometimes {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_core::Status;
        use tidings_sim::{Cluster, Sometimes, each_seed_parallel};

        let is_detected = Sometimes::new("a crash is detected within two seconds");
        each_seed_parallel(0..10, |seed| {
            let mut cluster = Cluster::lan(5).seed(seed).start();
            cluster.run(Duration::from_secs(5)).crash(3).run(Duration::from_secs(2));
            is_detected.record(cluster.status(0, 3) == Some(Status::Failed));
        });
    }
}

/// From `sim/src/history/mod.rs`.
mod history {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_sim::history::{History, Model};

        #[derive(Debug, PartialEq)]
        enum Call {
            Write(u32),
            Read,
        }

        /// A register whose calls reply with its new or current value.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        struct Register(u32);

        impl Model for Register {
            type Call = Call;
            type Reply = u32;

            fn step(&self, call: &Call, reply: Option<&u32>) -> Option<Register> {
                let value = if let Call::Write(value) = call { *value } else { self.0 };
                reply.is_none_or(|reply| *reply == value).then_some(Register(value))
            }
        }

        let secs = Duration::from_secs;
        let mut history = History::new();
        // The write never gets a reply, so it may take effect at any later time, or never.
        history.start("a", secs(1), Call::Write(7));
        let read = history.start("b", secs(2), Call::Read);
        history.finish(read, secs(3), 7);
        assert_eq!(history.check(Register(0)), Ok(()));

        // Once a client has seen the write, a later read must not return the old value.
        let read = history.start("c", secs(4), Call::Read);
        history.finish(read, secs(5), 0);
        let violation = history.check(Register(0)).unwrap_err();
        assert!(violation.what.starts_with("no order of the calls explains call 3: Read -> 0"));
    }
}

/// From `sim/src/lib.rs`.
mod own_invariant {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_core::Status;
        use tidings_sim::{Checks, Cluster};

        let mut cluster = Cluster::lan(8).seed(3).traced().start();
        cluster.watch_from_now(Checks::new());
        cluster.invariant("most members are alive", |c| {
            let failed = (1..8).filter(|of| c.status(0, *of) == Some(Status::Failed)).count();
            (failed > 4).then(|| format!("n0 considers {failed} members failed"))
        });
        cluster.partition(&[1, 2]).run(Duration::from_secs(60)).heal();

        // Isolating n0 from all other members violates the custom invariant.
        cluster.partition(&[0]);
        let wrong = cluster.try_run(Duration::from_secs(60)).unwrap_err();
        assert_eq!(wrong.invariant, "most members are alive");
    }
}

/// From `sim/src/lib.rs`.
mod shrink {
    #[test]
    fn runs() -> Result<(), String> {
        use tidings_core::Time;
        use tidings_sim::{Script, run, shrink::shrink};

        let script = Script::parse(
            r#"
    members = 6
    time = "30s"
    random = { faults = 3, work = 2 }
    "#,
        )?;
        let outcome = run::run(&script, 11);
        assert_eq!(outcome.violation, None);

        // Expand the random faults for seed 11 into an explicit script, which produces the same run.
        let recorded = Script::parse(&script.expand(11).to_text())?;
        assert_eq!(recorded.fault.len(), 3);
        assert_eq!(run::run(&recorded, 11).digest, outcome.digest);

        // Stop the run at a given time to inspect the cluster.
        let (cluster, violation) = run::stop_at(&script, 11, Time::from_nanos(12_500_000_000));
        assert_eq!((cluster.hosts().len(), violation), (6, None));
        assert!(shrink(&script, 11, 10).is_none(), "a passing run has nothing to shrink");
        Ok::<(), String>(())
    }
}
