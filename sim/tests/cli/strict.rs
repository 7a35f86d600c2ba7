//! Scripts that test nothing, and the output for an unmet expectation.

use crate::{file, script, sim, text};

#[test]
fn a_script_that_tests_nothing_warns_and_fails_only_if_strict() {
    for (lines, warning) in [
        ("", "nothing happened"),
        ("random = { groups = ['process', 'partitions'] }", "set `random.faults`"),
        (
            "[[fault]]; at = '20s'; do.partition = { shape = 'halves' }",
            "line 3: fault `partition` never fired",
        ),
        ("[[fault]]; at = '1s'; do.loss = { rate = 0.0 }", "`loss` never fired"),
        ("[[fault]]; at = '1s'; do.block = { links = { from = [1], to = [1] } }", "`block` never fired"),
        ("[[fault]]; at = '1s'; do.crash-at = { members = [1], moment = 'leave' }", "`crash-at` never fired"),
        ("[[fault]]; at = '1s'; do.slow-disk = { members = [1], write = '1s' }", "`slow-disk` never fired"),
        (
            "[[fault]]; at = '1s'; do.crash-at-write = { members = [1], down = '1s' }",
            "`crash-at-write` never fired",
        ),
        ("[[fault]]; at = '0s'; do.crash = { members = 'all', return = 'never' }", "fewer than two members"),
        (
            "[registry]; [[work]]; at = '1s'; do.registry.register = { members = [0], service = 'web', ttl = '9s' }; \
             [[work]]; at = '2s'; do.registry.refresh = { members = [0], service = 'wbe' }",
            "line 7: task `refresh` never succeeded",
        ),
        (
            "[[expect]]; within = '1s'; eventually.membership = { members = [0], status = 'alive' }",
            "already met",
        ),
        (
            "[[work]]; at = '1s'; do.event = { members = [0], name = 'x' }; \
             [[fault]]; at = '9s'; do.loss.rate = 0.1; [[expect]]; within = '20s'; eventually.event.name = 'x'",
            "met before the first fault",
        ),
        (
            "[[work]]; at = '2s'; do.event = { members = [0], name = 'x' }; \
             [[fault]]; at = '1s'; for = '1ms'; do.freeze.members = [3]; \
             [[fault]]; at = '9s'; do.loss.rate = 0.1; [[expect]]; within = '20s'; eventually.event.name = 'x'",
            "met before the first fault",
        ),
        (
            "[registry]; [[work]]; at = '1s'; do.registry.register = { members = [0], service = 'web' }; \
             [[expect]]; never.service = { name = 'web', instances = 2, healthy = 3 }",
            "cannot fail",
        ),
        (
            "[[expect]]; at = '5m'; for = '1s'; never.membership = { members = 'all', status = 'failed' }",
            "a minute or more after `time`",
        ),
        (
            "[[work]]; at = '3s'; do.event = { members = [0], name = 'x' }; [[fault]]; at = '1s'; do.crash.members = [1, 2, 3]; \
             [[expect]]; at = '2s'; within = '5s'; seen_by = 'all'; eventually.event.name = 'x'",
            "did not check most members",
        ),
    ] {
        let path = file("empty.toml", &format!("members = 4; time = '20s'; {lines}").replace("; ", "\n"));
        let path = path.to_str().unwrap();
        for (args, code) in [
            (&["check", path, "--seeds", "0..2"][..], 0),
            (&["check", path, "--seeds", "0..2", "--strict"], 1),
            (&["run", path, "--strict"], 1),
        ] {
            let done = sim(args);
            let error = text(&done.stderr);
            assert!(done.status.code() == Some(code) && error.contains(warning), "{lines}: {error}");
        }
    }
}

#[test]
fn a_cluster_gets_no_hidden_help_to_recover() {
    for lines in [
        "quiet = '1ms'; [[fault]]; at = '1s'; do.partition = { shape = 'halves' }",
        "[[fault]]; at = '1s'; for = '1s'; do.restart-alone = { members = 'all' }",
    ] {
        let path = file("unaided.toml", &format!("members = 6; time = '40s'; {lines}").replace("; ", "\n"));
        let done = sim(&["run", path.to_str().unwrap()]);
        assert!(!done.status.success() && text(&done.stdout).contains("L2 convergence"), "{lines}: {done:?}");
    }
}

#[test]
fn disk_faults_fire_when_members_write() {
    for fault in [
        "slow-disk = { members = [0], write = '1s' }",
        "crash-at-write = { members = [0], down = '1s', power_loss = true }",
        "crash-at-reply = { members = [0], down = '1s' }",
    ] {
        let lines = format!(
            "members = 3; time = '10s'; registry.durable = true; [[fault]]; at = '1s'; do.{fault}; \
             [[work]]; at = '2s'; do.registry.register = {{ members = 'all', service = 'web' }}"
        );
        let path = file("disk.toml", &lines.replace("; ", "\n"));
        let done = sim(&["check", path.to_str().unwrap(), "--seeds", "0..5", "--strict"]);
        assert!(done.status.success() && text(&done.stderr).contains("fired in 5 of 5 seeds"), "{done:?}");
    }
}

#[test]
fn a_missed_deadline_is_explained_and_survives_shrinking() {
    let zones = std::fs::read_to_string(script("zones")).unwrap();
    let path = file("deadline.toml", &zones.replace("within = \"20s\"", "within = \"3s\""));
    let (path, report) = (path.to_str().unwrap(), file("deadline.html", ""));
    let reason = "as passing (actually running, but cut off)";
    let out = text(&sim(&["run", path, "--report", report.to_str().unwrap()]).stdout);
    for part in
        ["deadline.toml, line 20", "n0, n1, n3, n4, n6 and n7 saw", reason, "reaching that state took"]
    {
        assert!(out.contains(part), "{out}");
    }
    let html = std::fs::read_to_string(report).unwrap();
    assert!(html.contains("Sequence diagram") && html.contains("Services"));

    let shrunk = text(&sim(&["shrink", path, "--seed", "1"]).stdout);
    assert!(shrunk.contains("do.partition") && shrunk.matches("[[expect]]").count() == 1, "{shrunk}");
    let done = sim(&["run", file("shrunk-deadline.toml", &shrunk).to_str().unwrap()]);
    assert!(text(&done.stdout).contains(reason), "{shrunk}\n{done:?}");
    let fixed = file("fixed-deadline.toml", &shrunk.replace("within = \"3s\"", "within = \"20s\""));
    assert!(sim(&["run", fixed.to_str().unwrap()]).status.success(), "{shrunk}");

    let later = text(&sim(&["explain", path, "--at", "25s", "--member", "n0", "--about", "n2"]).stdout);
    assert!(later.starts_with("At 25.000000s"), "{later}");
}

#[test]
fn the_summary_says_that_a_fault_was_cut_short() {
    for (lasts, is_cut) in [("9s", false), ("1m30s", true)] {
        let lines =
            format!("members = 3\ntime = '10s'\n[[fault]]\nat = '1s'\nfor = '{lasts}'\ndo.loss.rate = 0.5");
        let summary = text(&sim(&["run", file("cut.toml", &lines).to_str().unwrap()]).stderr);
        assert!(summary.contains("`loss` fired") && summary.contains("ended early") == is_cut, "{summary}");
    }
}

#[test]
fn the_summary_counts_what_faults_have_excused() {
    let lines = "members = 4; time = '30s'; [[fault]]; at = '1s'; do.freeze.members = [3]; \
                 [[expect]]; at = '2s'; seen_by = 'all'; false_failures_max = 0";
    let path = file("excused.toml", &lines.replace("; ", "\n"));
    let summary = text(&sim(&["check", path.to_str().unwrap(), "--seeds", "0..2"]).stderr);
    for part in ["excused failures of stalled or cut-off members: 2", "not checked: n3 (2 of 2 seeds)"] {
        assert!(summary.contains(part), "{summary}");
    }
    for (fault, is_excused) in
        [("loss.rate = 0.5", true), ("slow-cpu = { members = 'all', service = '1us' }", false)]
    {
        let lines = format!("members = 4; time = '1m'; converged = false; [[fault]]; at = '0s'; do.{fault}");
        let path = file("excused.toml", &lines.replace("; ", "\n"));
        let summary = text(&sim(&["run", path.to_str().unwrap()]).stderr);
        let line = summary.lines().find(|line| line.starts_with("excused checks:"));
        assert_eq!(line.is_some_and(|line| line.contains(" L9 ")), is_excused, "{summary}");
    }
}

#[test]
fn an_eventually_that_excuses_most_running_members_is_not_strict() {
    for (mode, is_ok) in [("with-state", false), ("never", true)] {
        let lines = format!(
            "members = 5; time = '30s'; work = [{{ at = '11s', do.event = {{ members = [0], name = 'x' }} }}]; \
             fault = [{{ at = '10s', for = '6s', do.crash = {{ members = [2, 3, 4], return = '{mode}' }} }}]; \
             expect = [{{ at = '10s', within = '10s', eventually.event.name = 'x' }}]"
        );
        let done =
            sim(&["run", file("mostly-down.toml", &lines.replace("; ", "\n")).to_str().unwrap(), "--strict"]);
        assert!(done.status.success() == is_ok && text(&done.stderr).contains("not checked: n2"), "{done:?}");
    }
}

#[test]
fn the_summary_names_a_running_observer_that_was_frozen_throughout() {
    let lines = "members = 4; time = '30s'; [[fault]]; at = '1s'; do.freeze.members = [3]; \
                 [[expect]]; at = '2s'; for = '5s'; never.membership = { members = [0], status = 'failed' }";
    let path = file("frozen-observer.toml", &lines.replace("; ", "\n"));
    let summary = text(&sim(&["run", path.to_str().unwrap()]).stderr);
    assert!(summary.contains("not checked: n3 (1 of 1 seeds)"), "{summary}");
    // One reading at the start is no better.
    let lines = lines.replace("at = '1s'", "at = '2.001s'") + "; seen_by = [3]";
    let done =
        sim(&["run", file("frozen-observer.toml", &lines.replace("; ", "\n")).to_str().unwrap(), "--strict"]);
    assert!(!done.status.success() && text(&done.stderr).contains("did not check most members"), "{done:?}");
}

#[test]
fn the_output_of_a_check_does_not_depend_on_the_number_of_jobs() {
    // About half of the seeds fail, and those end much sooner than the others.
    let lines = "members = 5; time = '5m'; [[fault]]; at = '1s'; do.power-loss.members = 'random 2'; \
                 [[expect]]; never.membership = { members = [4], status = 'failed' }";
    let path = file("ordered.toml", &lines.replace("; ", "\n"));
    for flags in [&[][..], &["--collect"]] {
        let output = |jobs: &[&str]| {
            let done = sim(&[&["check", path.to_str().unwrap(), "--seeds", "0..12"], flags, jobs].concat());
            // The rest of the last line is the speed.
            (text(&done.stdout).split_once(" seeds in ").unwrap().0.to_owned(), text(&done.stderr))
        };
        let alone = output(&["--jobs", "1"]);
        assert!(alone.0.contains("violation: expectation"), "{alone:?}");
        assert_eq!([output(&[]), output(&["--jobs", "8"])], [alone.clone(), alone]);
    }
}

#[test]
fn a_huge_script_or_line_gets_a_short_error() {
    let line = |bytes| format!("members = 3\ntime = '{}'", "x".repeat(bytes));
    let (large, long) = (file("huge.toml", &line(5 << 20)), file("long.toml", &line(1 << 20)));
    for (path, problem) in
        [(large, "larger than 4 MiB"), ("/dev/zero".into(), "larger than 4 MiB"), (long, "line 2")]
    {
        let error = text(&sim(&["run", path.to_str().unwrap()]).stderr);
        assert!(error.len() < 5000 && error.contains(problem), "{error:.5000}");
    }
}

#[test]
fn the_replay_command_in_a_report_is_quoted() {
    let path = file("my script.toml", "members = 2\ntime = '1s'");
    let html = text(&sim(&["run", path.to_str().unwrap(), "--report", "-"]).stdout);
    assert!(
        ["'", "&#39;", "&apos;"].iter().any(|quote| html.contains(&format!("my script.toml{quote} --seed")))
    );
}
