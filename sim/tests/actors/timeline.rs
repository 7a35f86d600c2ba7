//! The timeline of actors: in text, in failure reports and in the HTML report.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidings_core::actor::{Actor, Bytes, CallId, Command, Context, RequestId, Timer};
use tidings_sim::{ActorRider, Cluster, FaultKind, Pick, Recorder, RestartMode, Script, each_seed_parallel};

use super::{secs, with_hits};

#[derive(Debug)]
enum Call {
    Ask(&'static str, &'static str),
    Log(String),
    Tick,
}

/// Stores each request and responds, unless the request says otherwise. It never replies to a call.
struct Store;

impl Actor for Store {
    type Call = Call;
    type CallReply = ();

    fn on_call(&mut self, cx: &mut Context<'_, Self>, _: CallId, call: Call) {
        match call {
            Call::Ask(member, body) => drop(cx.request(member, body, secs(2))),
            Call::Log(line) => cx.log(line),
            Call::Tick => (1..=3).for_each(|timer| cx.set_timer(Timer(timer), secs(timer))),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        if timer == Timer(2) {
            cx.command(Command::SetProperty { key: "load".into(), value: None });
        }
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, from: &str, body: &Bytes) {
        match &body[..] {
            b"ignore" => {}
            b"panic" => {
                cx.log("about to panic");
                panic!("as requested");
            }
            b"reject" => cx.reject(id, "no"),
            _ => {
                cx.persist(b"last", body.clone()).unwrap();
                cx.log(format_args!("stored for {from}"));
                cx.respond(id, "ok");
            }
        }
    }
}

type Stores = Cluster<ActorRider<Store>>;

fn stores() -> Stores {
    Cluster::lan(3).traced().actors(|_| Store).start()
}

/// The timeline without its first column, and with `T` for any other time.
fn lines(cluster: &Stores) -> Vec<String> {
    let time = regex::Regex::new(r"\d+\.\d{6}s").unwrap();
    let text = cluster.timeline().to_string();
    time.replace_all(&text, "T").lines().map(|line| line.trim_start_matches([' ', 'T']).to_owned()).collect()
}

fn run_until_logged(cluster: &mut Stores, text: &str) {
    while !cluster.timeline().to_string().contains(text) {
        assert!(cluster.now() < tidings_core::Time::ZERO + secs(10), "never happened: {text}");
        cluster.run(Duration::from_micros(50));
    }
}

#[test]
fn a_request_is_followed_to_its_receiver_and_back() {
    for to in ["n1", "n0"] {
        let mut cluster = stores();
        cluster.call(0, Call::Ask(to, "v"));
        cluster.run(secs(1));
        let expected = [
            format!("n0  call 1: Ask({to:?}, \"v\")"),
            format!("n0  sends request 1 to {to}: \"v\""),
            format!("{to}  receives request 1 from n0: \"v\""),
            format!("{to}  writes \"last\" = \"v\""),
            format!("{to}  log: stored for n0"),
            format!("{to}  earlier writes are on disk"),
            format!("{to}  responds to request 1: \"ok\""),
            "n0  receives the response to request 1: \"ok\"".into(),
        ];
        assert_eq!(lines(&cluster), expected);
    }
}

#[test]
fn requests_on_reused_streams_keep_their_numbers() {
    let mut cluster = stores();
    let bodies = ["a", "b", "reject", "c", "d", "e"];
    for pair in bodies.chunks(2) {
        for body in pair {
            cluster.call(0, Call::Ask("n1", body));
        }
        cluster.run(secs(1));
    }
    let lines = lines(&cluster);
    for (number, body) in (1..).zip(bodies) {
        assert!(lines.contains(&format!("n1  receives request {number} from n0: {body:?}")), "{lines:#?}");
    }
    assert!(!lines.iter().any(|line| line.contains(" a request")), "{lines:#?}");
}

#[test]
fn a_failed_request_shows_how_far_it_got() {
    let table = [
        ("v", "sends request 1", "n1 has not received it"),
        ("ignore", "receives request 1", "n1 received it at T and has not responded"),
        ("v", "writes \"last\"", "n1 responded at T"),
    ];
    for (body, partition_after, fate) in table {
        let mut cluster = stores();
        cluster.call(0, Call::Ask("n1", body));
        run_until_logged(&mut cluster, partition_after);
        cluster.partition(&[1]).run(secs(3));
        let lines = lines(&cluster);
        assert!(lines.iter().any(|line| line == "fault begins: partition shape apart n1"), "{lines:#?}");
        assert!(
            lines.iter().any(|line| line.starts_with(&format!("n0  request 1 fails ({fate}): "))),
            "{lines:#?}"
        );
    }
}

#[test]
fn the_end_of_a_process_names_what_it_abandons() {
    let mut cluster = stores();
    cluster.call(0, Call::Ask("n1", "ignore"));
    cluster.call(1, Call::Ask("n2", "reject"));
    cluster.run(secs(1)).crash_for(1, secs(10), RestartMode::Afresh).run(secs(1));
    cluster.call(1, Call::Tick);
    cluster.run(secs(15));
    let lines = lines(&cluster);
    for expected in [
        "n2  rejects request 2: no",
        "n1  process ends; it never replies to call 2; it never responds to request 1",
        "n1  call 3 finds no process: Tick",
        "n0  member-failed: n1",
        "n1  process restarts with empty storage",
        "n0  member-join: n1",
    ] {
        assert!(lines.iter().any(|line| line == expected), "no {expected} in {lines:#?}");
    }
}

#[test]
fn only_timers_with_an_effect_are_shown() {
    let mut cluster = stores();
    cluster.call(0, Call::Tick);
    cluster.run(secs(5));
    let command = "n0  command: SetProperty { key: \"load\", value: None }";
    let (synced, result) = (["n1  event: Synced", "n0  event: Synced"], "n0  result of a command: Ok(Done)");
    assert_eq!(
        lines(&cluster),
        ["n0  call 1: Tick", synced[0], synced[1], "n0  timer 2 expires", command, result]
    );
}

#[test]
fn the_timeline_is_bounded_and_can_be_filtered() {
    let mut cluster = stores();
    for number in 0..6000 {
        cluster.call(number % 2, Call::Log(format!("{number}\n{}", "x".repeat(1000))));
    }
    let all = lines(&cluster);
    assert_eq!((all.len(), all[0].as_str()), (1 + 10_000, "(earlier events omitted: 2000)"));
    assert!(all.iter().all(|line| line.len() < 350));
    let last = cluster.timeline().of_hosts(&[0]).last(1).to_string();
    assert!(
        last.lines().count() == 2 && last.contains("n0  log: 5998\\nxxx") && last.ends_with("x...\n"),
        "{last}"
    );
}

/// Equal requests travel at the same time, some on reused connections, and some are lost.
#[test]
fn requests_keep_their_numbers_under_random_faults() {
    let script =
        Script::parse("members = 4\ntime = '30s'\nrandom = { faults = 6, groups = ['links', 'process'] }")
            .unwrap();
    let step =
        regex::Regex::new(r"(\S+) +(?:sends request (\d+) to (\S+):|receives request (\d+) from (\S+):)")
            .unwrap();
    each_seed_parallel(0..10, |seed| {
        let mut cluster = script.start_with(seed, |plan| with_hits(plan, 4));
        for host in (0..4).cycle().take(150) {
            cluster.call(host, "/index".into());
            cluster.call(host, "/index".into());
            cluster.run(Duration::from_millis(50 * host as u64));
        }
        let (text, mut sent, mut received) =
            (cluster.timeline().to_string(), std::collections::BTreeMap::new(), 0);
        assert!(!text.contains("receives a request"), "{text}");
        for found in step.captures_iter(&text) {
            let group = |number| found.get(number).map(|found| found.as_str());
            match group(2) {
                Some(number) => drop(sent.insert(number, (group(1), group(3)))),
                None => {
                    assert_eq!(sent.remove(group(4).unwrap()), Some((group(5), group(1))), "{}", &found[0]);
                    received += 1;
                }
            }
        }
        assert!(received > 0);
    });
}

#[test]
fn a_failure_report_has_the_timeline() {
    let panic = catch_unwind(AssertUnwindSafe(|| {
        let mut cluster = stores();
        let call = cluster.call(0, Call::Log("waiting".into()));
        cluster.eventually(secs(1), |cluster| cluster.reply(call).is_some());
    }));
    let report = panic.unwrap_err().downcast::<String>().unwrap();
    assert!(
        report.contains("timeline of the actors for seed 1:\n") && report.contains("n0  log: waiting\n"),
        "{report}"
    );
}

#[test]
fn the_steps_before_an_actor_panics_are_kept() {
    let mut cluster = stores();
    cluster.call(0, Call::Ask("n1", "panic"));
    catch_unwind(AssertUnwindSafe(|| _ = cluster.run(secs(1)))).unwrap_err();
    assert_eq!(
        lines(&cluster)[2..],
        ["n1  receives request 1 from n0: \"panic\"", "n1  log: about to panic"]
    );
}

#[test]
fn a_plain_assertion_prints_the_timeline_too() {
    const IN_CHILD: &str = "TIDINGS_TEST_IN_CHILD";
    if std::env::var_os(IN_CHILD).is_some() {
        let mut cluster = stores();
        let call = cluster.call(0, Call::Log("waiting".into()));
        assert!(cluster.reply(call).is_some());
    }
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    let output = child.arg("a_plain_assertion_prints_the_timeline_too").env(IN_CHILD, "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains("n0  log: waiting\n"), "{text}");
}

#[test]
fn the_html_report_has_the_timeline_as_text() {
    let (mut cluster, recorder) = (stores(), Recorder::new());
    recorder.attach(&mut cluster);
    cluster.trouble(secs(1), FaultKind::FullDisk { members: Pick::These(vec![1]) }).run(Duration::ZERO);
    cluster.call(0, Call::Log("<script>".into()));
    cluster.call(0, Call::Ask("n1", "v"));
    cluster.run(secs(3));
    let html = recorder.report("", &cluster).html();
    assert!(html.contains("<td>n0</td><td>log: &lt;script&gt;</td>") && !html.contains("<script>"));
    assert!(html.contains("<td>n1</td><td>cannot write to the disk: "), "{}", cluster.timeline());
}
