//! The code blocks that the documentation gained by commit 915e74c. Those that need an agent are only compiled.

fn discovery() {
    use std::time::Duration;

    use tidings_client::discovery::{Discovery, Registration};

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let discovery = Discovery::open("tidings://127.0.0.1:8500")?;

        // The one that serves:
        let web = discovery.register(Registration::new("web", 8080).attribute("version", "2"))?;

        // The one that calls:
        let mut others = discovery.watch("web");
        others.present(1, Duration::from_secs(10)).await?;
        let picker = others.picker();
        if let Some((instance, report)) = picker.pick() {
            println!("calling {}", instance.addr());
            report.worked(); // or `failed`: others are picked for a while
        }
        web.leave().await?;
        Ok(())
    }
}

fn election() {
    use tidings_client::discovery::Discovery;

    async fn clean_up() {}
    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let election = Discovery::from_env()?.election("cleaner");
        loop {
            let leadership = election.lead().await?;
            // It is dropped as soon as somebody else might lead.
            if leadership.run(clean_up()).await.is_ok() {
                break;
            }
        }
        Ok(())
    }
}

#[test]
fn memory_store() {
    use std::time::Duration;
    use tidings_client::discovery::{Discovery, Registration, store::memory::Memory};

    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let store = Memory::new();
        let web =
            Discovery::with_store(store.clone()).register(Registration::new("web", 80).host("web-1"))?;
        let mut seen = Discovery::with_store(store.clone()).watch("web");
        seen.present(1, Duration::from_secs(10)).await?;
        store.forget();
        // It is registered again within five seconds, and others know soon after.
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert_eq!(seen.view().online().len(), 1);
        drop(web);
        Ok(())
    }
    main().unwrap();
}

#[test]
fn member_store() {
    use tidings_client::discovery::{Discovery, Registration, store::member::Member};
    use tidings_core::Config;
    use tidings_tokio::{Options, spawn};

    #[tokio::main(flavor = "current_thread")]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let mut config = Config::local("a", "127.0.0.1:0".parse()?);
        config.registry.enabled = true;
        let discovery = Discovery::with_store(Member::new(spawn(config, Options::default())?));

        let web = discovery.register(Registration::new("web", 80))?;
        web.accepted().await?;
        assert_eq!(discovery.list("web").await?.online()[0].addr(), "127.0.0.1:80");
        Ok(())
    }
    main().unwrap();
}

#[test]
fn query() {
    use tidings_client::discovery::Query;

    let blue = Query::from("web").tag("blue").attribute("version", "2");
}

#[test]
fn registration() {
    use tidings_client::discovery::Registration;

    let service = Registration::new("web", 8080).attribute("version", "2").tag("blue");
}

fn watch() {
    use tidings_client::discovery::{Discovery, Event};

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let mut web = Discovery::from_env()?.watch("web");
        while let Some(event) = web.next().await {
            match event? {
                Event::Up(instance) => println!("{} is at {}", instance.id, instance.addr()),
                Event::Down(instance) => println!("{} is gone", instance.id),
                _ => {}
            }
        }
        Ok(())
    }
}

#[test]
fn socket_file() {
    use std::path::Path;
    use tidings_client::socket_path;

    let path = Path::new("/run/tidings.sock");
    assert_eq!(socket_path("unix:///run/tidings.sock"), Some(path));
    assert_eq!(socket_path("/run/tidings.sock"), Some(path));
    assert_eq!(socket_path("127.0.0.1:7373"), None);
}

#[test]
fn store() {
    use core::time::Duration;
    use tidings_core::Time;
    use tidings_core::store::{Condition, Failure, Operation, Store};

    let mut store = Store::new();
    let put = |condition| Operation::Put { key: "leader".into(), value: "a".into(), flags: 0, condition };

    let (results, commit) = store.transact(Time::ZERO, &[put(Condition::Index(0))]);
    assert_eq!(results.expect("there was no such key")[0].create_index, 1);
    assert_eq!(commit.expect("something has changed").index, 1);

    let (results, commit) = store.transact(Time::ZERO, &[put(Condition::Index(0))]);
    assert_eq!(results.unwrap_err()[0].failure, Failure::SetStale("leader".into()));
    assert!(commit.is_none());
}

#[test]
fn store_log() {
    use tidings_core::Time;
    use tidings_core::store::{Condition, Operation, Store, log};

    let mut store = Store::new();
    let mut bytes = Vec::new();
    log::start(&mut bytes, &store.whole(Time::ZERO));
    let put = |key: &'static str| Operation::Put {
        key: key.into(),
        value: "v".into(),
        flags: 0,
        condition: Condition::Always,
    };
    let (_, commit) = store.transact(Time::ZERO, &[put("a"), put("b")]);
    log::append(&mut bytes, &commit.expect("something has changed"));

    // A write that was cut short is lost as a whole.
    let read = log::read(&bytes[..bytes.len() - 1], Time::ZERO);
    assert_eq!(read.store.len(), 0);
    assert_eq!(log::read(&bytes, Time::ZERO).store.len(), 2);
}

#[test]
fn keeper() {
    use core::time::Duration;
    use tidings_core::Time;
    use tidings_core::discovery::{Keeper, Link, Outcome, Upkeep};

    let (start, ttl) = (Time::ZERO, Duration::from_secs(15));
    let mut keeper = Keeper::new(ttl, [1; 32], start);
    assert_eq!(keeper.poll_request(start), Some(Upkeep::Put));
    keeper.handle_outcome(start, Outcome::Done);
    assert_eq!(keeper.link(start), Link::Up);
    // A sign of life each five seconds.
    assert_eq!(keeper.poll_timeout(), Some(start + Duration::from_secs(5)));
}

fn readme_picker() {
    use std::time::Duration;
    use tidings_client::discovery::{Discovery, Registration};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let discovery = Discovery::open("tidings://127.0.0.1:8500")?;
        let registered = discovery.register(Registration::new("web", 8080).attribute("version", "2"))?;

        let mut web = discovery.watch("web");
        web.present(1, Duration::from_secs(10)).await?;
        let picker = web.picker();
        for _ in 0..10 {
            let Some((instance, report)) = picker.pick() else { continue };
            match tokio::net::TcpStream::connect(instance.addr()).await {
                Ok(_stream) => report.worked(),
                Err(_) => report.failed(), // others are picked for a while
            }
        }
        Ok(registered.leave().await?)
    }
}

fn readme_watch() {
    use tidings_client::discovery::{Discovery, Event, Query};

    async fn follow(discovery: &Discovery) -> Result<(), tidings_client::discovery::Error> {
        let mut blue = discovery.watch(Query::from("web").tag("blue").attribute("version", "2"));
        while let Some(event) = blue.next().await {
            match event? {
                Event::Up(instance) => println!("{} is at {}", instance.id, instance.addr()),
                Event::Down(instance) => println!("{} is gone", instance.id),
                Event::Current => println!("these are all: {}", blue.view().online().len()),
                Event::Stale(error) => println!("nothing new is heard: {error}"),
                _ => {}
            }
        }
        Ok(())
    }
}

fn readme_election() {
    use tidings_client::discovery::Discovery;

    async fn clean_up(token: u64) { /* ... */
    }

    async fn stand_by(discovery: &Discovery) -> Result<(), tidings_client::discovery::Error> {
        let election = discovery.election("cleaner").proposal("web-1");
        loop {
            let leadership = election.lead().await?; // waits for its turn
            let work = clean_up(leadership.token());
            if leadership.run(work).await.is_ok() {
                return leadership.resign().await;
            }
            // Somebody else may lead now: the work was dropped where it stood.
        }
    }
}

fn readme_tonic() {
    use tidings_client::discovery::{Event, Watch};
    use tonic::transport::{Channel, Endpoint, channel::Change};

    fn channel(mut watch: Watch) -> Channel {
        let (channel, changes) = Channel::balance_channel(64);
        tokio::spawn(async move {
            while let Some(Ok(event)) = watch.next().await {
                let change = match event {
                    Event::Up(it) => match Endpoint::from_shared(format!("http://{}", it.addr())) {
                        Ok(endpoint) => Change::Insert(it.id.clone(), endpoint),
                        Err(_) => continue,
                    },
                    Event::Down(it) => Change::Remove(it.id.clone()),
                    _ => continue,
                };
                if changes.send(change).await.is_err() {
                    break;
                }
            }
        });
        channel
    }
}

#[test]
fn readme_own_store() {
    use std::time::Duration;
    use tidings_client::discovery::store::{Boxed, Lease, Store, Version};
    use tidings_client::discovery::{Discovery, Error, Instance};

    struct Fixed(Vec<Instance>);

    fn no<'a, T: Send>() -> Boxed<'a, T> {
        Box::pin(async { Err(Error::Unsupported("this list is fixed".into())) })
    }

    impl Store for Fixed {
        fn read<'a>(
            &'a self,
            service: &'a str,
            after: Option<Version>,
        ) -> Boxed<'a, (Vec<Instance>, Version)> {
            Box::pin(async move {
                if after.is_some() {
                    tokio::time::sleep(Duration::from_secs(55)).await; // for a change, a minute at most
                }
                let found = self.0.iter().filter(|instance| instance.service == service);
                Ok((found.cloned().collect(), Version(1)))
            })
        }
        fn services(&self) -> Boxed<'_, Vec<String>> {
            Box::pin(async { Ok(self.0.iter().map(|instance| instance.service.clone()).collect()) })
        }
        fn put<'a>(&'a self, _: &'a Instance, _: Duration) -> Boxed<'a, Lease> {
            no()
        }
        fn keep<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
            no()
        }
        fn remove<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
            no()
        }
    }

    let discovery = Discovery::with_store(Fixed(vec![Instance::new("web", "web-1", "10.0.0.1", 80)]));
}

fn readme_rpc() {
    use tidings_client::{Client, protocol::Event};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let client = Client::connect("127.0.0.1:7373", None).await?;
        for member in client.members().await? {
            println!("{} at {} is {}", member.name, member.gossip_addr(), member.status);
        }
        client.user_event(Event { name: "deploy".into(), payload: "v2".into(), coalesce: true }).await?;

        let mut events = client.stream("user:deploy").await?;
        while let Some(event) = events.next().await? {
            println!("{event:?}");
        }
        Ok(())
    }
}
