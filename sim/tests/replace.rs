//! The `replace` fault.

use std::time::Duration;

use tidings_core::Status;
use tidings_sim::{FaultKind, Script};

#[test]
fn the_old_member_ends_up_as_left_whatever_interferes() {
    for interference in [
        "",
        "[[fault]]\nat = '4s'\nfor = '60s'\ndo.partition = { shape = { apart = [2] } }",
        "[[fault]]\nat = '4s'\nfor = '60s'\ndo.freeze = { members = 'all' }",
        "[[fault]]\nat = '5001ms'\nfor = '1s'\ndo.crash = { members = [2] }",
        "[[work]]\nat = '7s'\ndo.start = { members = [2], via = [0] }",
    ] {
        for crash in [false, true] {
            let text = format!(
                "members = 4\ntime = '5m'\n{interference}\n\
                 [[fault]]\nat = '5s'\nfor = '10s'\ndo.replace = {{ members = [2], crash = {crash} }}"
            );
            let mut cluster = Script::parse(&text).unwrap().start(1);
            cluster.set_tags(2, &[("role", "cache")]);
            cluster.run(Duration::from_secs(300));
            assert_eq!(cluster.agreement(), Ok(()), "{text}");
            for host in cluster.hosts() {
                let view = host.node().unwrap().view();
                assert_eq!(view.get("n2").map(|it| it.status()), Some(Status::Left), "{text}");
                let owner = view.owner(b"key", |it| it.tags().get("role") == Some("cache"));
                assert_eq!(owner.map(|it| it.name()), Some("n2~1"), "{text}");
            }
        }
    }
}

#[test]
fn random_replacements_leave_the_other_draws_unchanged() {
    let parse = |more: &str| {
        Script::parse(&format!(
            "members = 9\ntime = '2m'\n[random]\nfaults = 9\nwork = 4\naccidents = 0.5\n{more}"
        ))
    };
    for seed in 0..100 {
        let mut with = parse("replacements = 1.0").unwrap().expand(seed);
        let without = parse("").unwrap().expand(seed);
        assert!((1..=3).contains(&(with.fault.len() - without.fault.len())));
        with.fault.retain(|fault| !matches!(fault.what, FaultKind::Replace { .. }));
        assert_eq!(with, without);
        let graceful = parse("replacements = 1.0\nexclude = ['crash']").unwrap().expand(seed);
        assert!(
            !graceful.fault.iter().any(|fault| matches!(fault.what, FaultKind::Replace { crash: true, .. }))
        );
    }
    assert!(parse("replacements = 2.0").unwrap_err().contains("0.0 to 1.0"));
    assert!(parse("replacements = 0.5\nexclude = ['replace']").unwrap_err().contains("every replacement"));
}
