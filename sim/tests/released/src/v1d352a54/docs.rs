//! The code in the documentation that was new in 0.5.0.

/// From `adapters/tokio/README.md`.
mod quick_start {
    use std::{error::Error, time::Duration};
    use tidings_tokio::{Handle, MemberRequest, Options, core::Config, core::Seeds, mpsc};

    async fn run(node: &Handle, seed: &str) -> Result<String, Box<dyn Error>> {
        node.set_property("version", "1.2").await?;
        node.seek(Seeds::new([seed], Duration::from_secs(1))).await?; // keeps joining in the background
        node.synced().await?;
        let owner = node.view().owner(b"cart/42", |_| true).ok_or("no owner")?.name().to_owned();
        let response = node.request(&owner, "hello", Duration::from_secs(5)).await?;
        Ok(format!("{owner} {} says {response:?}", node.property(&owner, "version").unwrap_or_default()))
    }

    fn with_handler(mut options: Options) -> Options {
        let (sender, mut requests) = mpsc::channel(256);
        options.requests = Some(sender); // also enables properties
        tokio::spawn(async move {
            while let Some(MemberRequest { body, reply, .. }) = requests.recv().await {
                reply.answer(body.to_ascii_uppercase());
            }
        });
        options
    }

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn Error>> {
        let arg = |n| std::env::args().nth(n).ok_or("usage: NAME ADDRESS SEED_ADDRESS");
        let node =
            tidings_tokio::spawn(Config::lan(arg(1)?, arg(2)?.parse()?), with_handler(Options::default()))?;
        println!("{}", run(&node, &arg(3)?).await?);
        Err(node.ended().await.into())
    }

    #[test]
    fn both_members_reach_the_same_owner() -> turmoil::Result {
        for seed in 0..10 {
            let mut sim = turmoil::Builder::new().rng_seed(seed).build();
            for (name, peer) in [("a", "b"), ("b", "a")] {
                sim.client(name, async move {
                    let config = Config::lan(name, "0.0.0.0:7946".parse()?);
                    let node = tidings_tokio::turmoil::spawn(config, with_handler(Options::default()), seed)?;
                    assert_eq!(run(&node, peer).await?, r#"a 1.2 says b"HELLO""#);
                    tokio::time::sleep(Duration::from_secs(3)).await; // keeps serving the peer
                    Ok(())
                });
            }
            sim.run()?;
        }
        Ok(())
    }
}

/// From `adapters/tokio/README.md`.
mod actor {
    use tidings_core::actor::{Actor, CallId, Context};

    struct Census;

    impl Actor for Census {
        type Call = ();
        type CallReply = usize;

        fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, (): ()) {
            cx.reply(call, cx.members().len());
        }
    }

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let config = tidings_core::Config::lan("web-1", "0.0.0.0:7946".parse()?);
        let member = tidings_tokio::spawn_actor(config, Default::default(), Census)?;
        println!("{} members", member.call(()).await?);
        Ok(())
    }
}

/// From `adapters/tokio/README.md`.
mod tls {
    use std::{error::Error, fs::read};
    use tidings_tokio::{Events, Handle, Options, Tls, core::Config};

    fn start(config: Config) -> Result<(Handle, Events), Box<dyn Error>> {
        let tls = Tls::from_pem(read("ca.pem")?, read("a.pem")?, read("a.key")?)?;
        Ok(tls.spawn(config, Options::default())?)
    }
}

/// From `adapters/async-std/README.md`.
mod seek {
    use tidings_async_std::{Options, spawn};
    use tidings_core::{Config, Seeds, Status};

    #[async_std::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let node = spawn(Config::lan("a", "0.0.0.0:7946".parse()?), Options::default())?;
        // `seek` keeps trying these members, so it also merges a cluster that has split.
        node.seek(Seeds::new(["192.0.2.2", "192.0.2.3"], std::time::Duration::from_secs(1))).await?;
        node.changes().wait_for(|()| node.view().len() > 1).await?;
        let alive = node.view().iter().filter(|member| member.status() == Status::Alive).count();
        println!("{alive} members are alive");
        node.leave_and_shutdown().await?;
        Ok(())
    }
}

/// From `sim/README.md`.
mod simulated_actor {
    use tidings_core::actor::{Actor, CallId, Context};

    struct Census;

    impl Actor for Census {
        type Call = ();
        type CallReply = usize;

        fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, (): ()) {
            cx.reply(call, cx.members().len());
        }
    }

    #[test]
    fn all_members_are_counted() {
        let mut cluster = tidings_sim::Cluster::lan(5).actors(|_| Census).start();
        let call = cluster.call(0, ());
        cluster.run(std::time::Duration::from_secs(1));
        assert_eq!(cluster.reply(call), Some(&5));
    }
}
