//! Runs seeded and fixed plans side by side, each in its own sandbox, and prints the counts of Tidings and Consul.

use std::sync::Mutex;
use std::time::Duration;
use std::{env, thread};

use super::counts::{Counts, table};
use super::plan::{Plan, Planned};
use super::systems::System;
use super::{cases, run};
use crate::consistency::seeds;
use crate::support::{needs, sandbox};

/// Tells a sandbox its plan and system, as in `seed-7-Consul`.
const TITLE: &str = "TIDINGS_LOOKUPS_RUN";
/// Starts the line on which a sandbox reports its counts.
const COUNTS: &str = "Counts as JSON: ";
const JOBS: usize = 7;
/// Time between the first starts, because starting a cluster takes more CPU time than running it.
const STAGGER: Duration = Duration::from_secs(5);

#[test]
#[ignore = "needs root and an idle machine"]
fn clients_reach_what_is_offered_under_generated_faults() {
    let plans = seeds().map(|seed| (format!("seed-{seed}"), Plan::draw(seed))).collect();
    compare("clients_reach_what_is_offered_under_generated_faults", plans);
}

#[test]
#[ignore = "needs root and an idle machine"]
fn clients_reach_what_is_offered_under_known_faults() {
    let mut plans: Vec<_> = cases::all().into_iter().map(|(name, plan)| (name.to_owned(), plan)).collect();
    if let Ok(only) = env::var("TIDINGS_DRILL") {
        plans.retain(|(name, _)| only.split(',').any(|it| it == name));
        assert_eq!(plans.len(), only.split(',').count(), "cases.rs has the names of the plans");
    }
    compare("clients_reach_what_is_offered_under_known_faults", plans);
}

/// Fails if Tidings has an error, or if a run of either system does not finish.
fn compare(test: &str, plans: Vec<(String, Plan)>) {
    let mut systems = vec![System::Tidings];
    systems.extend(env::var_os("TIDINGS_CONSUL").map(|_| System::Consul));
    let mut runs = Vec::new();
    for (name, plan) in plans {
        runs.extend(systems.iter().map(|system| (format!("{name}-{system:?}"), *system, plan.clone())));
    }
    if sandbox::is_inside() {
        let (title, system, plan) =
            runs.iter().find(|(title, ..)| *title == env::var(TITLE).unwrap()).unwrap();
        return println!("{COUNTS}{}", serde_json::to_string(&run::run(title, *system, plan)).unwrap());
    }
    needs!(SANDBOX, NAMESPACES);

    let jobs = env::var("TIDINGS_DRILL_JOBS").map_or(JOBS, |it| it.parse().expect("a number of sandboxes"));
    let (queue, results) = (Mutex::new(runs.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..jobs.min(runs.len()) {
            scope.spawn(|| {
                while let Some((title, system, plan)) = next() {
                    let counts = run_in_sandbox(test, title, plan);
                    results.lock().unwrap().push((title, *system, counts));
                }
            });
            thread::sleep(STAGGER);
        }
    });

    let results = results.into_inner().unwrap();
    let column = |system: &System| {
        let counts =
            results.iter().filter(|(_, it, _)| it == system).filter_map(|(.., counts)| counts.clone());
        (format!("{system:?}"), counts.collect())
    };
    println!("{}", table(&systems.iter().map(column).collect::<Vec<_>>()));
    let has_failed = |system, counts: &Option<Counts>| {
        counts.as_ref().is_none_or(|counts| system == System::Tidings && counts.has_errors())
    };
    let failed: Vec<_> =
        results.iter().filter(|(_, system, it)| has_failed(*system, it)).map(|it| it.0).collect();
    assert!(failed.is_empty(), "these runs failed; see above: {failed:?}");
}

/// Prints the plan's faults and the run's findings. Returns `None` if the run did not finish.
fn run_in_sandbox(test: &str, title: &str, plan: &Plan) -> Option<Counts> {
    let (has_finished, output) =
        sandbox::run_inside_as_root(&format!("drill::lookups::compare::{test}"), &[(TITLE, title)]);
    let describe = |&Planned { host, fault, begin, end }: &Planned| {
        format!(
            "{fault:?} on h{host} from {begin}s{}",
            end.map(|it| format!(" to {it}s")).unwrap_or_default()
        )
    };
    let faults = plan.faults.iter().map(describe).collect::<Vec<_>>().join("; ");
    let report = output.find(&format!("{title}: ")).and_then(|start| output[start..].split_once(COUNTS));
    let Some((findings, rest)) = report.filter(|_| has_finished) else {
        println!("{title} did not finish. Faults: {faults}\n{output}");
        return None;
    };
    println!("{findings}  Faults: {faults}\n");
    serde_json::from_str(rest.lines().next()?).ok()
}
