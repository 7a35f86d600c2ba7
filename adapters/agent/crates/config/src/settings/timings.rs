//! The keys below `timings`, whose definition the agent shares with the simulator.

pub use tidings_agent_timings::TimingSettings;
pub(crate) use tidings_agent_timings::{Conflict, Timing, TimingError, find, keys, profile, upper_bound_key};

#[cfg(test)]
mod tests {
    use tidings_core::Config;

    use crate::input::file::decode;

    fn core_of(json: &str) -> Result<Config, String> {
        let settings = decode(json)?;
        let mut core = Config::lan("a", "127.0.0.1:1".parse().unwrap());
        settings.timings.fill_core(&mut core).map_err(|error| error.reason)?;
        Ok(core)
    }

    #[test]
    fn values_go_over_those_of_the_profile() {
        let core = core_of(
            r#"{"timings": {"probe": {"interval": "2s", "indirect_checks": 0}, "suspicion": {"mult": 5},
                "gossip": {"eager": false}, "push_pull": {"interval": "0s"}, "coordinate_peers_max": 7.0}}"#,
        )
        .unwrap();
        assert_eq!((core.probe.interval.as_secs(), core.probe.indirect_checks), (2, 0));
        assert_eq!((core.suspicion.mult, core.gossip.eager), (5.0, false));
        assert_eq!((core.push_pull.interval, core.coordinate_peers_max), (None, 7));
    }

    #[test]
    fn wrong_values_are_refused_by_their_keys() {
        for (json, expected) in [
            (
                r#"{"probe": {"interval": "1ms"}}"#,
                "'timings.probe.interval' is 1ms, but must be from 10ms to 24h0m0s",
            ),
            (r#"{"probe": {"interval": "-1s"}}"#, "'timings.probe.interval' is \"-1s\", but must be from"),
            (
                r#"{"probe": {"interval": "5"}}"#,
                "'timings.probe.interval': time: missing unit in duration \"5\"; a duration is a number with a unit, such as 10s or 1m30s",
            ),
            (r#"{"probe": {"interval": true}}"#, "'timings.probe.interval' expected type 'string', got"),
            (r#"{"gossip": {"nodes": 2.5}}"#, "'timings.gossip.nodes' expected type 'int', got"),
            (r#"{"gossip": {"nodes": 0}}"#, "'timings.gossip.nodes' is 0, but must be from 1 to 64"),
            (r#"{"gossip": {"eager": "yes"}}"#, "'timings.gossip.eager' expected type 'bool', got"),
            (r#"{"probe": {"period": 1}}"#, "'' has invalid keys: timings.probe.period"),
            (
                r#"{"probe": {"interval": "500ms"}}"#,
                "'timings.probe.timeout' is 500ms, but must be less than 'timings.probe.interval', which is 500ms",
            ),
            (
                r#"{"queues": {"depth_max": 100}}"#,
                "'timings.queues.depth_warning' is 128, but must be at most",
            ),
        ] {
            let error = core_of(&format!(r#"{{"timings": {json}}}"#)).unwrap_err();
            assert!(error.contains(expected), "{json}: {error}");
        }
    }
}
