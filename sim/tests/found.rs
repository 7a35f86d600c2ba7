//! What the simulator has found stays fixed: the smallest script of each find, with its seed.

use std::fs;

use tidings_core::testing::bugs::Bug;
use tidings_sim::Script;

/// Each script's first line is `# seed N: invariant`, as `shrink` prints it.
#[test]
fn nothing_that_was_found_comes_back() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/found");
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no script in {folder}");
    for path in paths {
        let text = fs::read_to_string(&path).unwrap();
        let head = text.lines().next().and_then(|line| line.strip_prefix("# seed "));
        let (seed, _) = head.and_then(|line| line.split_once(':')).expect("the seed stands first");
        let script = Script::parse(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let outcome = tidings_sim::run::run(&script, seed.parse().unwrap());
        if let Some(violation) = outcome.violation {
            panic!("{}: {violation}", path.display());
        }
    }
}

/// With its fix switched off, each script breaks the invariant that its first line names.
#[test]
fn the_scripts_of_accidents_fail_without_their_fixes() {
    for (text, bug) in [
        (include_str!("../scripts/found/old-events-at-a-new-host.toml"), Bug::ReplaysToNewcomers),
        (include_str!("../scripts/found/address-reused.toml"), Bug::MergesStrangers),
        (include_str!("../scripts/found/paused-behind-a-firewall.toml"), Bug::OverlooksFirewalls),
        (include_str!("../scripts/found/seed-restarted.toml"), Bug::IgnoresUnknownPings),
        (include_str!("../scripts/found/quick-retries-counted.toml"), Bug::HurriesRetries),
    ] {
        let mut script = Script::parse(text).unwrap();
        script.config.bugs = vec![bug];
        let violation =
            tidings_sim::run::run(&script, 1).violation.unwrap_or_else(|| panic!("{bug:?} passes"));
        assert_eq!(text.lines().next(), Some(&*format!("# seed 1: {}", violation.invariant)));
    }
}
