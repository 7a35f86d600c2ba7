//! The code in the documentation that was new in 0.6.0.

/// From `adapters/conformance/README.md`.
mod own_driver {
    use super::super::mio::Agent;
    use tidings_conformance::{Check, Failure, run};
    use tidings_core::Input;

    fn the_driver_conforms() -> Result<(), Failure> {
        run(Check::all(), |app| {
            let mut agent = Agent::new(app.config(), Some(app.data_dir()))?;
            while app.is_running() {
                agent.turn()?;
                while let Some((token, command)) = app.poll_command() {
                    agent.input(Input::Command { token, command });
                }
                agent.told.drain(..).for_each(|output| app.handle_output(output));
            }
            Ok(())
        })
    }
}

/// From `adapters/conformance/README.md`.
mod async_driver {
    use std::{error::Error, time::Duration};
    use tidings_conformance::{Application, Check, Failure, run};
    use tidings_core::Output;
    use tidings_tokio::{Notice, Options, spawn_with_events};

    async fn drive(app: &Application) -> Result<(), Box<dyn Error>> {
        let mut options = Options::default();
        options.data_dir = Some(app.data_dir().into());
        let (node, mut events) = spawn_with_events(app.config(), options)?;
        while app.is_running() {
            while let Some((token, command)) = app.poll_command() {
                let result = match node.command(command).await {
                    Err(tidings_tokio::Error::Command(error)) => Err(error),
                    other => Ok(other?),
                };
                app.handle_output(Output::Reply { token, result });
            }
            if let Ok(Some(Notice::Event(event))) =
                tokio::time::timeout(Duration::from_millis(10), events.next()).await
            {
                app.handle_output(Output::Event((*event).clone()));
            }
        }
        Ok(node.shutdown().await?)
    }

    fn main() -> Result<(), Failure> {
        run(Check::all(), |app| {
            tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(drive(app))
        })
    }
}

/// From `adapters/tokio/docs/actor-tutorial.md`.
mod tutorial {
    use crate::v94df75ba::hits::Hits;
    use tidings_core::{Config, Seeds};
    use tidings_tokio::{Options, spawn_actor};

    const MEMBERS: [&str; 3] = ["127.0.0.1:7301", "127.0.0.1:7302", "127.0.0.1:7303"];

    /// `hits N` runs member N until it is killed. `hits N PAGE` runs member N, counts one hit and exits.
    #[tokio::main]
    async fn main() {
        if let Err(error) = run().await {
            eprintln!("{error}");
            std::process::exit(1);
        }
    }

    async fn run() -> Result<(), Box<dyn std::error::Error>> {
        let mut args = std::env::args().skip(1);
        let n: usize = args.next().ok_or("usage: hits N [PAGE]")?.parse()?;
        let mut config = Config::lan(format!("n{n}"), MEMBERS.get(n).ok_or("N is 0, 1 or 2")?.parse()?);
        config.tags.insert("app", "hits");
        let mut options = Options::default();
        options.actor_storage = Some(format!("n{n}.log").into());
        let member = spawn_actor(config, options, Hits { size: MEMBERS.len(), ..Hits::default() })?;
        // Unlike `join`, `seek` keeps retrying, so the members can start in any order.
        member.seek(Seeds::new(MEMBERS, std::time::Duration::from_secs(1))).await?;

        // A member rejects hits until it knows all of the others, so each one announces that with a tag.
        let mut changes = member.changes();
        while member.view().len() < MEMBERS.len() {
            changes.changed().await?;
        }
        member.update_tags(Vec::new(), vec![("ready".into(), "true".into())], false).await?;

        // The node stops on its own only after a failed write or a panic.
        let Some(page) = args.next() else { return Err(member.ended().await.into()) };
        while member.view().iter().any(|it| it.tags().get("ready").is_none()) {
            changes.changed().await?;
        }
        println!("{page}: {:?}", member.call(page.clone()).await?);
        Ok(member.shutdown().await?)
    }
}

/// From `sim/README.md`.
mod restart {
    use std::time::Duration;
    use tidings_core::Status;
    use tidings_sim::{Cluster, each_seed};

    #[test]
    fn a_restarted_member_is_back_within_a_minute() {
        each_seed(0..50, |seed| {
            let mut cluster = Cluster::lan(6).seed(seed).start();
            cluster.crash(3).run(Duration::from_secs(20));
            cluster.assert(|c| c.all_hold(3, Some(Status::Failed)));
            cluster.restart(3);
            cluster.eventually(Duration::from_secs(60), |c| c.all_hold(3, Some(Status::Alive)));
        });
    }
}

/// From `sim/README.md`.
mod registry {
    use std::time::Duration;
    use tidings_sim::{Cluster, Registration};

    #[test]
    fn every_member_finds_a_new_instance() {
        let mut cluster = Cluster::lan(5).registry().start();
        cluster.register(2, Registration::of("web"));
        cluster.eventually(Duration::from_secs(3), |c| c.all_see("web", &[2]));
    }
}
