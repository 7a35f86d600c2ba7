#[test]
fn bench() {
    use std::time::Duration;
    use tidings_sim::bench::Scenario;

    let known = Scenario::named("crash-1000").expect("it is one of SCENARIOS");
    let small = Scenario { members: 30, crash: 1, quiet: Duration::from_secs(2), ..known };
    let measured = small.measure(7, true);
    assert!(measured.agreed);
    println!("quiet {}", measured.quiet);
}

#[test]
fn cluster() {
    use std::time::Duration;
    use tidings_core::Status;
    use tidings_sim::Cluster;

    let secs = Duration::from_secs;
    let mut cluster = Cluster::lan(5).seed(7).start();
    cluster.run(secs(2));
    cluster.crash(3);
    cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
    cluster.restart(3);
    cluster.eventually(secs(30), |c| c.converged());
}

#[test]
fn draw() {
    use tidings_sim::{Draw, Purpose};

    let mut stream = Draw::of(7, Purpose::Work, 0);
    let same = stream.clone();
    assert_eq!((stream.u64(), stream.u64()), (same.nth(0), same.nth(1)));
}

#[test]
fn explain() -> Result<(), String> {
    use std::time::Duration;
    use tidings_core::Time;
    use tidings_sim::{Script, explain};

    let script =
        Script::parse("members = 5\ntime = '60s'\n[[fault]]\nat = '5s'\ndo.crash = { members = [3] }")?;
    let why = explain::explain(&script, 7, Time::ZERO + Duration::from_secs(30), "n0", "n3")?;
    assert!(why.headline.contains("n0 holds n3 failed"), "{why}");
    assert!(why.to_string().contains("lost to a process that does not run"), "{why}");
    Ok(())
}

#[test]
fn failure() {
    use std::time::Duration;
    use tidings_sim::{Cluster, each_seed};

    each_seed(0..5, |seed| {
        let mut cluster = Cluster::lan(5).seed(seed).start();
        cluster.loss(0.05).run(Duration::from_secs(30)).assert(|c| c.converged());
    });
}

#[test]
fn fork() {
    use std::time::Duration;
    use tidings_core::Status;
    use tidings_sim::Cluster;

    let secs = Duration::from_secs;
    let mut calm = Cluster::lan(5).seed(7).start();
    calm.run(secs(10));
    let mut troubled = calm.fork();
    troubled.crash(3).run(secs(30));
    calm.run(secs(30));
    assert_eq!(troubled.status(0, 3), Some(Status::Failed));
    assert_eq!(calm.status(0, 3), Some(Status::Alive));
}

#[test]
fn the_crate() {
    use std::time::Duration;
    use tidings_core::Status;
    use tidings_sim::Cluster;

    let secs = Duration::from_secs;
    let mut cluster = Cluster::lan(5)
        .seed(7)
        .configure(|host, config| config.tags.insert("rack", if host < 3 { "a" } else { "b" }))
        .start();
    cluster.run(secs(10));
    cluster.event(2, "deploy", b"v1.2");
    cluster.run(secs(2));

    assert_eq!(cluster.status(0, 4), Some(Status::Alive));
    assert_eq!(cluster.member(0, 4).unwrap().tags().get("rack"), Some("b"));
    assert!((0..5).all(|host| cluster.user_events(host, "deploy").len() == 1));
    // Below the shorthands is the node itself, as the agent would see it.
    let node = cluster.host(3).node().unwrap();
    assert_eq!(node.view().len(), 5);
}

#[test]
fn the_crate_2() {
    use std::time::Duration;
    use tidings_core::{MemberEventKind, Status};
    use tidings_sim::{Cluster, Pick, Trouble};

    let secs = Duration::from_secs;
    let mut cluster = Cluster::lan(5).seed(7).start();

    // One host hears nothing for a while, and is missed.
    cluster.run(secs(5)).partition(&[4]);
    cluster.eventually(secs(60), |c| c.status(0, 4) == Some(Status::Failed));

    // Nobody has to do anything for the two sides to find each other again.
    cluster.heal();
    cluster.eventually(secs(90), |c| c.converged());
    cluster.assert(|c| !c.heard(0, MemberEventKind::Join, 4).is_empty());

    // Every fault of a script can be had in a story too.
    cluster.trouble(
        secs(20),
        Trouble::SlowCpu { members: Pick::Random(1), service: secs(1) / 50, queue_bytes: None },
    );
    cluster.loss(0.1).run(secs(20)).heal();
    cluster.eventually(secs(60), |c| c.converged());
}

#[test]
fn the_crate_3() {
    use std::time::Duration;
    use tidings_sim::{Cluster, each_seed};

    /*
    #[test]
    */
    fn a_restarted_member_is_back_within_a_minute() {
        each_seed(0..10, |seed| {
            let mut cluster = Cluster::lan(6).seed(seed).start();
            cluster.crash(3).run(Duration::from_secs(20)).restart(3);
            cluster.eventually(Duration::from_secs(60), |c| c.converged());
        });
    }
    a_restarted_member_is_back_within_a_minute();
}

#[test]
fn the_crate_4() {
    use std::time::Duration;
    use tidings_core::Status;
    use tidings_sim::{Checks, Cluster};

    let mut cluster = Cluster::lan(8).seed(3).traced().start();
    cluster.watch_from_now(Checks::new());
    cluster.invariant("most members are alive", |c| {
        let failed = (1..8).filter(|of| c.status(0, *of) == Some(Status::Failed)).count();
        (failed > 4).then(|| format!("n0 holds {failed} failed"))
    });
    cluster.partition(&[1, 2]).run(Duration::from_secs(60)).heal();

    // Cut off from all others, n0 breaks the second.
    cluster.partition(&[0]);
    let wrong = cluster.try_run(Duration::from_secs(60)).unwrap_err();
    assert_eq!(wrong.invariant, "most members are alive");
}

#[test]
fn the_crate_5() {
    use std::time::Duration;
    use tidings_sim::{Cluster, Pick, Task, Work};

    let secs = Duration::from_secs;
    let mut cluster = Cluster::lan(5).start();
    let what = Task::Event { members: Pick::Random(1), name: "tick".into(), bytes: 64 };
    cluster.work(Work { at: secs(1), every: Some(secs(1)), times: 10, stream: None, what });
    cluster.run(secs(20));
    assert_eq!(cluster.user_events(4, "tick").len(), 10);
}

#[test]
fn the_crate_6() -> Result<(), String> {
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

    // The cluster as it was at a moment, to be asked anything.
    let (cluster, violation) = run::stop_at(&script, 11, Time::from_nanos(12_500_000_000));
    assert_eq!((cluster.hosts().len(), violation), (6, None));
    assert!(shrink(&script, 11, 10).is_none(), "nothing fails that could be made smaller");
    Ok(())
}

#[test]
fn the_crate_7() {
    use std::time::Duration;
    use tidings_sim::Cluster;

    let mut calm = Cluster::lan(5).start();
    calm.run(Duration::from_secs(10));
    let mut other = calm.fork();
    other.crash(2).run(Duration::from_secs(30));
    calm.run(Duration::from_secs(30));
    assert_ne!(calm.digest(), other.digest());
}

#[test]
fn paper_stats() {
    use tidings_sim::paper::stats::quantile;

    let samples: Vec<f64> = (0..=100).map(f64::from).collect();
    let median = quantile(&samples, 0.5);
    assert_eq!(median.value, 50.0);
    assert!(median.low == 40.0 && median.high == 60.0);
}

#[test]
fn queue() {
    let mut queue = tidings_sim::Queue::new();
    queue.push(20, "late");
    queue.push(10, "first");
    queue.push(10, "second");
    assert_eq!(queue.pop(15), Some((10, "first")));
    assert_eq!(queue.pop(15), Some((10, "second")));
    assert_eq!(queue.pop(15), None, "nothing else is due by 15");
}

#[test]
fn registry() {
    use std::time::Duration;
    use tidings_core::registry::check::Health;
    use tidings_sim::{Cluster, Registration};

    let secs = Duration::from_secs;
    let mut cluster = Cluster::lan(5).seed(7).registry().start();
    cluster.register(2, Registration::of("web").port(80).ttl(secs(10)));
    cluster.refresh(2, "web", Health::Passing);
    cluster.eventually(secs(3), |c| c.all_see("web", &[2]));
    cluster.assert(|c| c.health(4, 2, "web") == Some(Health::Passing));

    // Nobody refreshes it any more.
    cluster.eventually(secs(15), |c| c.all_hold_health(2, "web", Some(Health::Critical)));

    // What was confirmed is on the agent's disk.
    cluster.crash(2).run(secs(5)).restart(2);
    cluster.eventually(secs(20), |c| c.all_see("web", &[2]));
}

#[test]
fn report() -> Result<(), String> {
    use tidings_sim::{Report, Script};

    let script = Script::parse(
        "name = 'a crash'\nmembers = 8\ntime = '30s'\n[[fault]]\nat = '5s'\ndo.crash = { members = [3] }",
    )?;
    let (report, outcome) = Report::run(&script, 7, "crash.toml");
    assert_eq!(report.recording.crashes[0].member, "n3");
    assert!(report.html().contains("<svg") && outcome.violation.is_none());
    Ok(())
}

#[test]
fn report_2() {
    use std::time::Duration;
    use tidings_sim::{Cluster, Recorder};

    let mut cluster = Cluster::lan(5).traced().start();
    let recorder = Recorder::new();
    recorder.attach(&mut cluster);
    cluster.run(Duration::from_secs(5)).crash(2).run(Duration::from_secs(30));
    let report = recorder.report("one host crashes", &cluster);
    let first = report.recording.crashes[0].first;
    // The one figure that differs from the release, which had 4 s: crashes are detected faster.
    assert!(first.is_some_and(|time| time > Duration::from_secs(1)));
}

#[test]
fn rider() {
    use std::time::Duration;
    use tidings_core::{Event, Node, Time};
    use tidings_sim::{Cluster, Rider, RiderInput, RiderOutput};

    /// Counts the members it was told of.
    #[derive(Default)]
    struct Counter(usize);

    impl Rider for Counter {
        fn handle_input(&mut self, _: Time, _: &Node, input: RiderInput<'_>) {
            if let RiderInput::Event(Event::Members(news)) = input {
                self.0 += news.members.len();
            }
        }

        fn poll_output(&mut self) -> Option<RiderOutput> {
            None
        }

        fn poll_timeout(&self) -> Option<Time> {
            None
        }
    }

    let mut cluster = Cluster::lan(4).alone().riding(|_| Counter::default()).start();
    cluster.join_all(0).run(Duration::from_secs(5));
    assert!((0..4).all(|host| cluster.host(host).rider().0 == 4));
}

#[test]
fn script() -> Result<(), String> {
    use tidings_sim::Script;

    let script = Script::parse(
        r#"
    name = "one host is cut off"
    members = 5
    time = "60s"

    [[fault]]
    at = "5s"
    for = "40s"
    do.partition = { shape = { apart = [3] } }

    [[work]]
    at = "10s"
    do.event = { name = "deploy" }
    "#,
    )?;
    assert_eq!(script.fault.len(), 1);

    let error = Script::parse("members = 5\ntime = '1m'\nmembrane = 3").unwrap_err();
    assert!(error.contains("line 3") && error.contains("membrane") && error.contains("`quiet`"));
    Ok(())
}

#[test]
fn shrink() -> Result<(), String> {
    use tidings_core::Status;
    use tidings_sim::Script;
    use tidings_sim::shrink::shrink_watched;

    let script = Script::parse(
        "members = 10
     time = '60s'
     [[fault]]
     at = '2s'
     for = '1s'
     do.loss = { rate = 0.1 }
     [[fault]]
     at = '5s'
     do.crash = { members = [1], return = 'never' }",
    )?;
    let shrunk = shrink_watched(&script, 3, 500, |cluster| {
        cluster.invariant("n0 holds n1 alive", |c| {
            (c.status(0, 1) == Some(Status::Failed)).then(|| "n1 is missing".into())
        });
    });
    let shrunk = shrunk.expect("it breaks");
    assert_eq!(shrunk.invariant, "n0 holds n1 alive");
    assert!(shrunk.script.members < 10 && shrunk.script.fault.len() == 1);
    println!("{}", shrunk.script.to_text());
    Ok(())
}

#[test]
fn statistics() {
    use tidings_sim::script::mixed;
    use tidings_sim::statistics::{Statistics, run_recorded};

    let mut statistics = Statistics::default();
    for seed in 0..3 {
        let (outcome, recording) = run_recorded(&mixed(5), seed);
        statistics.add(&outcome, &recording);
    }
    let figures = statistics.figures();
    let agreement = figures.iter().find(|figure| figure.name.starts_with("agreement")).unwrap();
    assert_eq!(agreement.samples, 3);
    println!("{statistics}");
}

#[test]
fn story() {
    use std::time::Duration;
    use tidings_sim::Cluster;

    let mut cluster = Cluster::lan(5).seed(7).start();
    cluster.run(Duration::from_secs(5)).partition(&[4]).run(Duration::from_secs(30)).heal();
    let (script, left_out) = cluster.script();
    assert_eq!((script.members, script.fault.len()), (5, 1));
    assert!(left_out.is_empty());
    print!("{}", script.to_text());
}
