//! The code in the documentation that was new in 0.2.0.

/// From `adapters/tokio/README.md`.
mod tokio_readme {
    use std::{collections::BTreeMap, time::Duration};
    use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Token};

    /// Counts hits of pages. Of the `size` members that run it, one owns each page and stores its count.
    #[derive(Debug, Default)]
    pub struct Hits {
        pub size: usize,
        pub calls: BTreeMap<Token, CallId>,
    }

    impl Actor for Hits {
        type Call = String; // a page was hit
        type CallReply = Option<u64>; // its hits so far; `None`: unknown, this one may have been counted

        fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, page: String) {
            let members = cx.members().ranked(page.as_bytes());
            let counters: Vec<_> =
                members.filter(|member| member.tags().get("app") == Some("hits")).collect();
            if counters.len() != self.size {
                return cx.reply(call, None); // a member that has just started knows only itself
            }
            self.calls.insert(cx.request(counters[0].name(), page, Duration::from_secs(2)), call);
        }

        fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _from: &str, page: &Bytes) {
            let hits = 1 + cx.storage().get(&page[..]).and_then(number).unwrap_or(0);
            match cx.persist(page, hits.to_string()) {
                Ok(()) => cx.respond(id, hits.to_string()), // leaves when the count is on disk
                Err(error) => cx.reject(id, &error.to_string()),
            }
        }

        fn on_response(
            &mut self,
            cx: &mut Context<'_, Self>,
            request: Token,
            hits: Result<Bytes, RequestError>,
        ) {
            if let Some(call) = self.calls.remove(&request) {
                cx.reply(call, hits.ok().as_ref().and_then(number));
            }
        }
    }

    fn number(text: &Bytes) -> Option<u64> {
        std::str::from_utf8(text).ok()?.parse().ok()
    }

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let mut config = tidings_core::Config::lan("web-1", "0.0.0.0:7946".parse()?);
        config.tags.insert("app", "hits");
        let mut options = tidings_tokio::Options::default();
        options.actor_storage = Some("hits.log".into());
        let member = tidings_tokio::spawn_actor(config, options, Hits { size: 3, ..Hits::default() })?;
        member.join(vec!["10.0.0.1".into()], false).await?; // any member
        println!("{:?}", member.call("/index".into()).await?);
        Ok(())
    }
}

/// From `adapters/tokio/src/memory/mod.rs`.
mod in_memory_network {
    use std::time::Duration;
    use tidings_core::{Config, Status};
    use tidings_tokio::memory::Network;
    use tidings_tokio::{Options, node};

    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        // In a `#[tokio::test(start_paused = true)]`:
        let network = Network::new();
        let config = |name| Config::lan(name, ([0, 0, 0, 0], 7946).into());
        let (a, _, task) = node(config("a"), Options::default(), network.host([10, 0, 0, 1]))?;
        tokio::spawn(task);
        let (b, _, task) = node(config("b"), Options::default(), network.host([10, 0, 0, 2]))?;
        tokio::spawn(task);

        b.join(vec!["10.0.0.1".into()], false).await?;
        b.shutdown().await?;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(a.view().get("b").map(|member| member.status()), Some(Status::Failed));
        Ok(())
    }
    #[test]
    fn runs() {
        main().unwrap();
    }
}

/// From `core/README.md`.
mod core_readme_loop {
    use std::{
        net::UdpSocket,
        time::{Duration, Instant},
    };
    use tidings_core::{Config, Input, Node, Output, Time};

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let socket = UdpSocket::bind("127.0.0.1:7946")?;
        let begin = Instant::now();
        let now = || Time::ZERO + begin.elapsed();
        let seed = [7; 32]; // in production, from the system's random number generator
        let mut node = Node::new(Config::lan("a", socket.local_addr()?), seed, now())?;
        let mut buffer = [0; 65_535];
        loop {
            while let Some(output) = node.poll_output() {
                match output {
                    Output::Datagram { to, payload } => _ = socket.send_to(&payload, to)?,
                    Output::Event(event) => println!("{event:?}"),
                    _ => {} // streams, replies to commands, what is to be kept on disk
                }
            }
            let wait = node.poll_timeout().map_or(Duration::from_secs(1), |due| due.since(now()));
            socket.set_read_timeout(Some(wait.max(Duration::from_millis(1))))?;
            match socket.recv_from(&mut buffer) {
                Ok((len, from)) => {
                    node.handle_input(now(), Input::Datagram { from, payload: &buffer[..len] })?
                }
                Err(_) => node.handle_input(now(), Input::Timeout)?,
            }
        }
    }
}

/// From `core/README.md`.
mod core_readme_actor {
    #[test]
    fn runs() {
        use std::{collections::BTreeMap, time::Duration};
        use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Token};

        /// Counts hits of pages. Of the `size` members that run it, one owns each page and stores its count.
        #[derive(Debug, Default)]
        pub struct Hits {
            pub size: usize,
            pub calls: BTreeMap<Token, CallId>,
        }

        impl Actor for Hits {
            type Call = String; // a page was hit
            type CallReply = Option<u64>; // its hits so far; `None`: unknown, this one may have been counted

            fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, page: String) {
                let members = cx.members().ranked(page.as_bytes());
                let counters: Vec<_> =
                    members.filter(|member| member.tags().get("app") == Some("hits")).collect();
                if counters.len() != self.size {
                    return cx.reply(call, None); // a member that has just started knows only itself
                }
                self.calls.insert(cx.request(counters[0].name(), page, Duration::from_secs(2)), call);
            }

            fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _from: &str, page: &Bytes) {
                let hits = 1 + cx.storage().get(&page[..]).and_then(number).unwrap_or(0);
                match cx.persist(page, hits.to_string()) {
                    Ok(()) => cx.respond(id, hits.to_string()), // leaves when the count is on disk
                    Err(error) => cx.reject(id, &error.to_string()),
                }
            }

            fn on_response(
                &mut self,
                cx: &mut Context<'_, Self>,
                request: Token,
                hits: Result<Bytes, RequestError>,
            ) {
                if let Some(call) = self.calls.remove(&request) {
                    cx.reply(call, hits.ok().as_ref().and_then(number));
                }
            }
        }

        fn number(text: &Bytes) -> Option<u64> {
            std::str::from_utf8(text).ok()?.parse().ok()
        }
    }
}

/// From `core/src/interface/view.rs`.
mod ranked_members {
    #[test]
    fn runs() -> Result<(), Box<dyn std::error::Error>> {
        use tidings_core::{Config, Node, Time};
        let config = Config::lan("a", "10.0.0.1:7946".parse()?);
        let node = Node::new(config, [1; 32], Time::ZERO)?;
        let owner = node.view().ranked(b"orders/17").next().map(|member| member.name().to_string());
        assert_eq!(owner.as_deref(), Some("a"));
        Ok::<(), Box<dyn std::error::Error>>(())
    }
}

/// From `sim/src/federation/mod.rs`.
mod datacenters {
    #[test]
    fn runs() -> Result<(), String> {
        use tidings_sim::federation::{FederationScript, Figure, run};

        let script = FederationScript::parse(
            r#"
    time = "40s"
    datacenter = [{ name = "east" }, { name = "west" }]
    "#,
        )?;
        let (outcome, figures) = run(&script, 7);
        assert_eq!(outcome.violation, None);
        assert!(figures.max(Figure::FirstQuestion).is_some_and(|round_trips| round_trips < 3.2));
        Ok::<(), String>(())
    }
}

/// From `sim/src/lib.rs`.
mod simulated_actor {
    #[test]
    fn runs() {
        use std::{collections::BTreeMap, time::Duration};
        use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Token};

        /// Counts hits of pages. Of the `size` members that run it, one owns each page and stores its count.
        #[derive(Debug, Default)]
        pub struct Hits {
            pub size: usize,
            pub calls: BTreeMap<Token, CallId>,
        }

        impl Actor for Hits {
            type Call = String; // a page was hit
            type CallReply = Option<u64>; // its hits so far; `None`: unknown, this one may have been counted

            fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, page: String) {
                let members = cx.members().ranked(page.as_bytes());
                let counters: Vec<_> =
                    members.filter(|member| member.tags().get("app") == Some("hits")).collect();
                if counters.len() != self.size {
                    return cx.reply(call, None); // a member that has just started knows only itself
                }
                self.calls.insert(cx.request(counters[0].name(), page, Duration::from_secs(2)), call);
            }

            fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _from: &str, page: &Bytes) {
                let hits = 1 + cx.storage().get(&page[..]).and_then(number).unwrap_or(0);
                match cx.persist(page, hits.to_string()) {
                    Ok(()) => cx.respond(id, hits.to_string()), // leaves when the count is on disk
                    Err(error) => cx.reject(id, &error.to_string()),
                }
            }

            fn on_response(
                &mut self,
                cx: &mut Context<'_, Self>,
                request: Token,
                hits: Result<Bytes, RequestError>,
            ) {
                if let Some(call) = self.calls.remove(&request) {
                    cx.reply(call, hits.ok().as_ref().and_then(number));
                }
            }
        }

        fn number(text: &Bytes) -> Option<u64> {
            std::str::from_utf8(text).ok()?.parse().ok()
        }

        use tidings_sim::{Cluster, FaultKind, Pick, RestartMode, each_seed_parallel};

        /*
        #[test]
        */
        fn no_confirmed_hit_is_lost() {
            let secs = Duration::from_secs;
            each_seed_parallel(0..10, |seed| {
                let plan =
                    Cluster::lan(5).seed(seed).configure(|_, config| config.tags.insert("app", "hits"));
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
        no_confirmed_hit_is_lost();
    }
}

/// From `sim/src/lib.rs`.
mod scripts {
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

        // What the seed drew, as a script of its own.
        let recorded = Script::parse(&script.expand(11).to_text())?;
        assert_eq!(recorded.fault.len(), 3);
        assert_eq!(run::run(&recorded, 11).digest, outcome.digest);

        // The cluster at a given time, for inspection.
        let (cluster, violation) = run::stop_at(&script, 11, Time::from_nanos(12_500_000_000));
        assert_eq!((cluster.hosts().len(), violation), (6, None));
        assert!(shrink(&script, 11, 10).is_none(), "nothing fails that could be made smaller");
        Ok::<(), String>(())
    }
}

/// From `sim/src/harness/seeds.rs`.
mod seeds {
    #[test]
    fn runs() {
        use std::time::Duration;
        use tidings_sim::{Cluster, each_seed_parallel};

        each_seed_parallel(0..8, |seed| {
            let mut cluster = Cluster::lan(5).seed(seed).start();
            cluster.loss(0.05).run(Duration::from_secs(30)).assert(|c| c.converged());
        });
    }
}
