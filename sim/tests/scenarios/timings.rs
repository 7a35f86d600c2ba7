//! Scripts use the agent's profiles and timings.

use tidings_sim::Scenario;

use super::unmet;

#[test]
fn profiles_and_timings_change_the_detection_time() {
    for (settings, is_detected) in [
        ("", true),
        ("profile = 'local'", true),
        ("profile = 'wan'", false),
        ("timings.suspicion.mult = 15", false),
        ("profile = 'wan'\ntimings.probe = { interval = '500ms', timeout = '200ms' }", true),
    ] {
        let script = format!(
            "members = 6\ntime = '20s'\n{settings}\n[[fault]]\nat = '2s'\ndo.power-loss = {{ members = [0] }}\n\
             [[expect]]\nwithin = '14s'\neventually.membership = {{ members = [0], status = 'failed' }}"
        );
        assert_eq!(unmet(&script, 1).is_none(), is_detected, "{settings}");
    }
}

#[test]
fn aggressive_timings_exceed_a_limit_on_false_failures() {
    let script = "members = 6\ntime = '10m'\n[[fault]]\nat = '0s'\ndo.loss = { rate = 0.3 }\n[[expect]]\nfalse_failures_max = 0";
    assert_eq!(unmet(script, 1), None);
    let timings = "[timings]\nsuspicion = { mult = 0.1, max_mult = 1 }\nprobe = { indirect_checks = 0, stream_fallback = false }";
    let message = unmet(&format!("{script}\n{timings}"), 1).unwrap();
    assert!(message.contains("false failure"), "{message}");
}

#[test]
fn the_example_in_the_manual_passes_only_with_its_timings() {
    let page = include_str!("../../../adapters/agent/docs/timings.md");
    let script = page.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    Scenario::parse(script).unwrap().check(0..3);
    assert!(unmet(&script.replace("mult = 15", "mult = 4"), 1).is_some());
}

#[test]
fn invalid_timings_are_rejected() {
    for (settings, problem) in [
        ("profile = 'moon'", "must be \"lan\""),
        ("timings.probe.intervall = '1s'", "expected one of interval"),
        ("timings.probe = 3", "must be a table"),
        ("timings.gossip.nodes = true", "wrong type"),
        ("timings.gossip.nodes = 65", "64"),
        ("timings.probe.timeout = '2s'", "interval"),
        ("timings.gossip.nodes = 4\nconfig.gossip_nodes = 5", "remove one of the two"),
    ] {
        let error = Scenario::parse(&format!("members = 3\ntime = '5s'\n{settings}")).expect_err(settings);
        assert!(error.contains(problem), "{settings}: {error}");
    }
}
