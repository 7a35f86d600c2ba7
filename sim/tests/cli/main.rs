//! The command line, as people and machines use it.

mod statistics;
mod strict;
mod traces;
mod transcripts;

use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

fn sim(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_tidings-sim")).args(args).output().expect("the binary runs")
}

fn file(name: &str, text: &str) -> PathBuf {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, text).expect("a file can be written");
    path
}

fn script(name: &str) -> String {
    format!("{}/scripts/{name}.toml", env!("CARGO_MANIFEST_DIR"))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn a_run_prints_its_digest_and_that_nothing_is_wrong() {
    let done = sim(&["run", &script("partition"), "--seed", "3", "--twice"]);
    let out = text(&done.stdout);
    assert!(done.status.success(), "{out}{}", text(&done.stderr));
    assert!(out.contains("digest") && out.contains("events/s") && out.contains("no violation"), "{out}");
}

#[test]
fn a_document_that_is_printed_stands_alone() {
    let (good, summary) = (script("calm"), "no violation;");
    let run = ["run", good.as_str(), "--seed", "3"];
    let check = ["check", good.as_str(), "--seeds", "0..2"];
    for (args, option, start, end, summary) in [
        (&run[..], "--json", "{", "}\n", summary),
        (&run, "--report", "<!DOCTYPE html>", "</html>\n", summary),
        (&check, "--json", "[", "]\n", "2 seeds in"),
        (&check, "--junit", "<?xml", "</testsuite>\n", "2 seeds in"),
        (&check, "--stats", "  ", "per member-second\n", "2 seeds in"),
        (&["compare", &good, &good, "--seeds", "0..2"], "--csv", "seed,script", "\n", "identical for every"),
    ] {
        let done = sim(&[args, &[option, "-"]].concat());
        let (out, error) = (text(&done.stdout), text(&done.stderr));
        assert!(done.status.success(), "{error}");
        assert!(out.starts_with(start) && out.trim_end().ends_with(end.trim_end()), "{option}: {out}");
        assert!(error.contains(summary) && !out.contains(summary), "{option}: {error}");
        if option == "--json" {
            let json: serde_json::Value = serde_json::from_str(&out).expect("JSON and nothing else");
            let outcome = json.get(0).unwrap_or(&json);
            assert_eq!(outcome["ok"].as_bool(), Some(true));
            assert_eq!(format!("tidings-sim {}\n", outcome["build"].as_str().unwrap()), version());
        }
    }
    let both = sim(&[&check[..], &["--json", "-", "--junit", "-"]].concat());
    assert_eq!(both.status.code(), Some(2));
    assert!(text(&both.stderr).contains("2 outputs are set to `-`, but only one"), "{}", text(&both.stderr));
    let file = file("both", "");
    let same = file.to_str().unwrap();
    let both = sim(&[&check[..], &["--json", same, "--junit", same]].concat());
    assert_eq!(both.status.code(), Some(2));
    assert!(text(&both.stderr).contains("two outputs"), "{}", text(&both.stderr));
}

/// The build ID that it prints.
fn version() -> String {
    text(&sim(&["--version"]).stdout)
}

#[test]
fn who_has_read_enough_may_go() {
    let good = script("calm");
    for args in [&["run", &good, "--stop-at", "2s"][..], &["check", &good, "--seeds", "0..1", "--stats", "-"]]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings-sim"));
        let mut child = command.args(args).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        drop(child.stdout.take());
        let done = child.wait_with_output().unwrap();
        assert!(done.status.success(), "{args:?}: {}", text(&done.stderr));
    }
}

#[test]
fn a_check_runs_all_seeds_in_any_number_of_threads_with_the_same_result() {
    let digests = |jobs: &str| {
        let json = file(&format!("check-{jobs}.json"), "");
        let path = json.to_str().unwrap();
        let done = sim(&["check", &script("mixed"), "--seeds", "0..6", "--jobs", jobs, "--json", path]);
        assert!(done.status.success(), "{}", text(&done.stdout));
        let records: Vec<serde_json::Value> =
            serde_json::from_str(&std::fs::read_to_string(&json).unwrap()).unwrap();
        records.iter().map(|record| record["digest"].to_string()).collect::<Vec<_>>()
    };
    let one = digests("1");
    assert_eq!(one.len(), 6);
    assert_eq!(one, digests("3"));
}

#[test]
fn a_violation_is_reported_with_everything_needed_to_see_it_again() {
    // Suspects get more time to defend themselves than there is.
    let path = file(
        "hopeless.toml",
        "members = 4\ntime = '5s'\nquiet = '1s'\nconfig.suspicion_mult = 100.0\n[[fault]]\nat = '4s'\ndo.power-loss = { members = [2], return = 'never' }\n",
    );
    let path = path.to_str().unwrap();
    let junit = file("hopeless.xml", "");
    let done = sim(&["check", path, "--seeds", "4..9", "--junit", junit.to_str().unwrap()]);
    let out = text(&done.stdout);
    assert_eq!(done.status.code(), Some(1), "{out}");
    let build = version().replace("tidings-sim ", "build    ");
    for part in ["violation: L1 completeness", "seed     4", "members  n0, n2", "--seed 4", &build] {
        assert!(out.contains(part), "{part}: {out}");
    }
    let xml = std::fs::read_to_string(junit).unwrap();
    assert!(xml.contains("failures=\"1\"") && xml.contains("type=\"L1 completeness\""), "{xml}");
    // The packets are those that the mistaken node sent to the dead member, in all three forms.
    let packet = "n0 > n2 (did not arrive): ping ";
    assert!(out.contains(packet) && xml.contains("n0 &gt; n2 (did not arrive): ping "), "{out}{xml}");
    let again = sim(&["run", path, "--seed", "4", "--json", "-"]);
    assert_eq!(again.status.code(), Some(1));
    assert!(text(&again.stderr).contains("violation: L1 completeness"), "{}", text(&again.stderr));
    let json: serde_json::Value = serde_json::from_slice(&again.stdout).unwrap();
    let packets: Vec<&str> =
        json["packets"].as_array().unwrap().iter().map(|line| line.as_str().unwrap()).collect();
    assert!(packets.iter().any(|line| line.contains(packet)), "{packets:?}");
    for line in packets {
        assert!(line.contains("n0") && line.contains("n2"), "{line}");
    }
    let shrunk = sim(&["shrink", path, "--seed", "4"]);
    assert!(text(&shrunk.stdout).starts_with("# seed 4: L1 completeness\n"), "{}", text(&shrunk.stdout));
}

#[test]
fn errors_are_reported_with_line_key_and_what_is_allowed() {
    let bad = |text: &str| file("bad.toml", text).to_str().unwrap().to_owned();
    for (script, parts) in [
        ("members = 3\ntime = '5s'\nquite = '1s'", &["line 3", "quite", "`quiet`"][..]),
        ("members = 3\ntime = 'soon'", &["line 2", "soon", "1.5s"]),
        (
            "members = 3\ntime = '5s'\n[[fault]]\nat = '1s'\ndo.lose = { rate = 7 }",
            &["line 5", "lose", "`loss`"],
        ),
        (
            "members = 3\ntime = '5s'\n[[fault]]\nat = '1s'\ndo.freeze = { members = 'some' }",
            &["line 5", "random N"],
        ),
        ("members = 3\ntime = '5s'\nconfig.probe_intervall = '1s'", &["line 3", "`probe_interval`"]),
        (
            "members = 3\ntime = '5s'\n[[fault]]\nat = '1s'\ndo.loss = { rate = 7 }",
            &["bad.toml: line 5: fault.do.loss.rate = 7: must be in the range 0.0 to 1.0\n"],
        ),
    ] {
        let done = sim(&["run", &bad(script)]);
        let error = text(&done.stderr);
        assert_eq!(done.status.code(), Some(2), "{script}");
        for part in parts {
            assert!(error.contains(part), "{part} is missing in: {error}");
        }
    }
}

#[test]
fn impossible_requests_are_refused() {
    let good = script("partition");
    for (args, part) in [
        (vec!["check", good.as_str(), "--seeds", "9..3"], "less than the end"),
        (vec!["check", good.as_str(), "--jobs", "0"], "1..=1024"),
        (vec!["check", good.as_str(), "--budget", "long"], "not a duration"),
        (vec!["check", good.as_str(), "--json", "/nonexistent/dir/x.json"], "cannot write /nonexistent"),
        (vec!["check", good.as_str(), "--stats", "/nonexistent/x.json"], "cannot write /nonexistent/x.json"),
        (vec!["check", good.as_str(), "--budget", "0s"], "must be greater than zero"),
        (vec!["trace", good.as_str(), "--member", "n10"], "n0 to n9"),
        (vec!["shrink", good.as_str(), "--runs", "0"], "not in 1.."),
        (vec!["run", "/nonexistent.toml"], "cannot read /nonexistent.toml"),
        (vec!["run", good.as_str(), "--report", "/nonexistent/x.html"], "cannot write /nonexistent/x.html"),
        (vec!["run", good.as_str(), "--report", env!("CARGO_TARGET_TMPDIR")], "cannot write"),
        (vec!["run", good.as_str(), "--csv", "/dev/null/numbers"], "cannot write /dev/null/numbers"),
        (vec!["run", good.as_str(), "--json", "/nonexistent/x.json"], "cannot write /nonexistent/x.json"),
    ] {
        let done = sim(&args);
        assert_eq!(done.status.code(), Some(2), "{args:?}");
        assert!(text(&done.stderr).contains(part), "{args:?}: {}", text(&done.stderr));
        assert!(done.stdout.is_empty(), "refused before anything is run: {}", text(&done.stdout));
    }
}

#[test]
fn an_expanded_script_does_the_same_as_its_seed() {
    let expanded = text(&sim(&["expand", &script("mixed"), "--seed", "5"]).stdout);
    assert!(!expanded.contains("[random]") && expanded.contains("[[fault]]"), "{expanded}");
    let path = file("expanded.toml", &expanded);
    let digest = |path: &str| {
        let out = text(&sim(&["run", path, "--seed", "5"]).stdout);
        out.split_whitespace().skip_while(|word| *word != "digest").nth(1).unwrap().to_owned()
    };
    assert_eq!(digest(path.to_str().unwrap()), digest(&script("mixed")));
}

#[test]
fn a_run_leaves_a_page_and_its_numbers() {
    let (page, numbers) = (file("run.html", ""), PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("numbers"));
    let (to, csv) = (page.to_str().unwrap(), numbers.to_str().unwrap());
    let done = sim(&["run", &script("partition"), "--seed", "3", "--report", to, "--csv", csv]);
    assert!(done.status.success(), "{}", text(&done.stderr));
    let html = std::fs::read_to_string(page).unwrap();
    assert!(html.starts_with("<!DOCTYPE html>") && html.contains("partition heals"));
    for name in [
        "convergence",
        "news",
        "detection",
        "failures",
        "traffic",
        "queues",
        "awareness",
        "members",
        "faults",
    ] {
        let table = std::fs::read_to_string(numbers.join(format!("{name}.csv"))).expect(name);
        assert!(table.lines().count() > usize::from(name != "detection"), "{name}: {table}");
    }
    let plain = text(&sim(&["run", &script("partition"), "--seed", "3"]).stdout);
    let digest = |out: &str| out.split_whitespace().nth(3).map(str::to_owned);
    assert_eq!(digest(&text(&done.stdout)), digest(&plain));
}

#[test]
fn two_configurations_are_compared_seed_by_seed() {
    let text = |mult: u32| {
        format!(
            "members = 5\ntime = '40s'\nconfig.suspicion_mult = {mult}.0\n[[fault]]\nat = '5s'\ndo.power-loss = {{ members = [3] }}\n"
        )
    };
    let (a, b) = (file("quick.toml", &text(3)), file("patient.toml", &text(6)));
    let (a, b) = (a.to_str().unwrap(), b.to_str().unwrap());
    let csv = file("compared.csv", "");
    let done = sim(&["compare", a, b, "--seeds", "0..6", "--jobs", "2", "--csv", csv.to_str().unwrap()]);
    let out = String::from_utf8_lossy(&done.stdout).into_owned();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let detection: Vec<&str> =
        out.lines().skip_while(|line| !line.starts_with("first detection")).take(4).collect();
    assert!(detection[3].contains("B is higher"), "{out}");
    // The slower variant waits for three probe intervals more before it gives up.
    let apart: f64 = detection[3].split_whitespace().nth(3).unwrap().parse().unwrap();
    assert!((2.0..4.0).contains(&apart), "{out}");
    let table = std::fs::read_to_string(csv).unwrap();
    assert_eq!(table.lines().count(), 1 + 12);
    assert!(
        table.lines().skip(1).step_by(2).zip(0..).all(|(line, seed)| line.starts_with(&format!("{seed},A,")))
    );
    let same = sim(&["compare", a, a, "--seeds", "0..2"]);
    let out = String::from_utf8_lossy(&same.stdout).into_owned();
    assert!(out.matches("identical for every seed").count() >= 8, "{out}");
}

#[test]
fn published_experiments_are_printed_with_figures_bands_and_verdicts() {
    let done = sim(&["paper", "epidemic", "--reduced", "--csv", "-"]);
    let (csv, out) = (text(&done.stdout), text(&done.stderr));
    assert!(done.status.success(), "{out}");
    let header = "table,figure,published,ours,low,high,band_low,band_high,verdict";
    assert!(csv.starts_with(header) && out.contains("0 missed"), "{csv}{out}");
    let reason = out.lines().find(|line| line.contains("known deviation from the paper")).unwrap_or_default();
    assert!(reason.contains("k = 5: mean delay (accepted range:") && reason.contains("because"), "{out}");
}

#[test]
fn experiments_that_cannot_be_run_are_refused() {
    let letter = file("letter.txt", "Dear Sir\n");
    let letter = letter.to_str().unwrap();
    let table: [(&[&str], &str); 4] = [
        (&["paper", "swim", "--runs", letter], "--runs applies only to `lifeguard`"),
        (&["paper", "lifeguard", "--runs", letter], "line 1 is not a saved run"),
        (&["paper", "swim", "--times", "0"], "0 is not in 1..=10000"),
        (&["paper", "swim", "--json", "/nowhere/x.json"], "/nowhere/x.json"),
    ];
    for (args, message) in table {
        let done = sim(args);
        assert!(!done.status.success(), "{args:?}");
        assert!(text(&done.stderr).contains(message), "{args:?}: {}", text(&done.stderr));
    }
}

#[test]
fn a_bench_reports_each_part_and_a_budget_what_it_left_out() {
    let done = sim(&["bench", "crash-1000", "--members", "20", "--quiet", "1s"]);
    let out = text(&done.stdout);
    assert!(done.status.success() && out.lines().count() == 3, "{out}");
    for (line, start) in out.lines().zip(["crash-1000: 20 members, created in", "  quiet ", "  1 crash "]) {
        assert!(line.starts_with(start), "{out}");
    }
    let done = sim(&["check", &script("calm"), "--seeds", "7..100000", "--budget", "50ms"]);
    let out = text(&done.stdout);
    assert!(done.status.success() && out.contains("--budget time limit, so seeds "), "{out}");
    assert!(out.contains("..100000 were not run"), "{out}");
}

#[test]
fn scripts_are_read_as_editors_save_them() {
    let run = |bytes: &[u8]| {
        let path = file("saved.toml", "");
        std::fs::write(&path, bytes).unwrap();
        sim(&["run", path.to_str().unwrap()])
    };
    let script = "\u{feff}# Köln\r\nmembers = 3\r\ntime = '1s'\r\n";
    for bytes in [
        script.as_bytes().to_vec(),
        script.replace('\n', "").into_bytes(),
        script.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        script.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        script.encode_utf16().skip(1).flat_map(u16::to_le_bytes).collect(),
    ] {
        let done = run(&bytes);
        assert!(done.status.success(), "{bytes:?}: {}", text(&done.stderr));
    }
    for (bytes, cause) in [
        (&b"members = 3\n# K\xf6ln"[..], "line 2 is neither UTF-8 nor UTF-16"),
        ("members =\u{a0}3".as_bytes(), "no-break space"),
        ("members = 3\ntime = “1s”".as_bytes(), "typographic quote"),
        (b"```toml\nmembers = 3\n```", "code fence"),
    ] {
        let error = text(&run(bytes).stderr);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn scripts_of_several_datacenters_are_run_and_checked() {
    let text_of =
        |control| format!("time = '0s'\n{control}\ndatacenter = [{{ name = 'a' }}, {{ name = 'b' }}]");
    let [good, bad] = [("dc-good.toml", ""), ("dc-bad.toml", "control = 'all-dial'")]
        .map(|(name, control)| file(name, &text_of(control)).display().to_string());
    for (args, status, printed) in [
        (&["run", &good, "--twice"][..], 0, "D3 first query"),
        (&["check", &good, "--seeds", "0..2"], 0, "D4 known after the start"),
        (&["check", &bad, "--seeds", "4..6"], 1, "dc-bad.toml --seed 4"),
        (&["run", &bad], 1, "violation: D5 closed border"),
        (&["shrink", &bad], 2, "work only with `run` and `check`"),
        (&["check", &good, "--stats", "-"], 2, "work only with `run` and `check`"),
    ] {
        let done = sim(args);
        let out = text(&done.stdout) + &text(&done.stderr);
        assert!(done.status.code() == Some(status) && out.contains(printed), "{args:?}: {out}");
    }
}
