use std::mem::discriminant;

use super::*;

#[test]
fn any_40_seeds_in_a_row_have_every_fault_and_change() {
    for first in [0, 17, 123_456] {
        let plans: Vec<Plan> = (first..first + 40).map(Plan::draw).collect();
        for fault in Fault::ALL {
            assert!(plans.iter().any(|plan| plan.has(fault)), "{fault:?} from seed {first}");
        }
        for count in 1..=3 {
            assert!(plans.iter().any(|plan| plan.faults.len() == count), "{count} faults from seed {first}");
        }
        let (register, fail) = (Change::Register { tags: 0 }, Change::Fail { output_len: 0 });
        for change in [register, Change::Deregister, fail, Change::Recover, Change::Drain, Change::Undrain] {
            let mut drawn = plans.iter().flat_map(|plan| &plan.changes);
            assert!(
                drawn.any(|it| discriminant(&it.3) == discriminant(&change)),
                "{change:?} from seed {first}"
            );
        }
    }
}

#[test]
fn a_seed_always_gives_the_same_short_plan_that_can_be_carried_out() {
    for seed in 0..1000 {
        let plan = Plan::draw(seed);
        assert_eq!(plan, Plan::draw(seed));
        assert!(plan.faults.len() <= 3 && plan.faults_of(0).count() == 0, "{plan:?}");
        let mut outages = [0; HOSTS];
        for (at, host, step) in plan.steps() {
            assert!(at < Duration::from_secs(85), "seed {seed}: {step:?} at {at:?}");
            match step {
                Step::Begin(fault) if fault.is_outage() => outages[host] += 1,
                Step::End(fault) if fault.is_outage() => outages[host] -= 1,
                Step::Change(..) => assert_eq!(outages[host], 0, "seed {seed}: {step:?} at {at:?}"),
                _ => {}
            }
            assert!((0..=1).contains(&outages[host]), "seed {seed}: {step:?} at {at:?}");
        }
    }
}
