//! Tests the verdicts themselves. A fault that is too small to matter must not change one.

use super::unmet;

#[test]
fn a_slow_host_works_off_its_queue_after_its_io_was_blocked() {
    let script = "members = 3
        time = '30s'
        work = [
          { at = '10s', do.event = { members = [0], name = 'first' } },
          { at = '10.01s', do.event = { members = [0], name = 'second' } },
        ]
        fault = [
          { at = '5s', for = '20s', do.slow-cpu = { members = [0], service = '50ms' } },
          { at = '10.02s', for = '10ms', do.block-io = { members = [0] } },
        ]
        expect = [{ at = '10s', within = '10s', eventually.event = { name = 'second' } }]";
    (0..20).for_each(|seed| assert_eq!(unmet(script, seed), None, "seed {seed}"));
}
