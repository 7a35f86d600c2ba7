//! Diagnosis of a cluster: every member that runs it names the faulty one.

use tidings_core::diagnosis::{Diagnosis, Evidence, diagnose};
use tidings_core::{Command, Reply};
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick};

use crate::protocol::{ms, secs};

fn evidence(cluster: &mut Cluster, by: HostId) -> Evidence {
    match cluster.ask(by, Command::Examine) {
        Ok(Reply::Examined(evidence)) => *evidence,
        other => panic!("no evidence: {other:?}"),
    }
}

fn examine(cluster: &mut Cluster, by: HostId) -> Diagnosis {
    diagnose(&evidence(cluster, by))
}

/// The current problems, by member.
fn present(diagnosis: &Diagnosis) -> Vec<String> {
    let present = diagnosis.findings.iter().filter(|finding| !finding.past);
    present.map(|finding| format!("{} {}", finding.trouble, finding.members.join(" "))).collect()
}

/// All that a host sends, or all that is sent to it; or both.
fn links(from: Option<HostId>, to: Option<HostId>, both: bool) -> LinkPick {
    let pick = |host: Option<HostId>| host.map_or(Pick::All, |host| Pick::These(vec![host]));
    LinkPick { from: pick(from), to: pick(to), both }
}

#[test]
fn who_is_at_fault_is_named() {
    let whole = || links(Some(2), None, true);
    let block = |datagrams, streams, links| FaultKind::Block { datagrams, streams, links };
    for (trouble, found) in [
        (block(true, false, whole()), "udp n2"),
        (block(true, false, links(None, Some(2), false)), "udp n2"),
        (block(true, false, links(Some(2), None, false)), "udp n2"),
        (block(false, true, whole()), "tcp n2"),
        (block(true, true, whole()), "unreachable n2"),
        (block(true, true, links(Some(1), Some(3), false)), "one-way n1 n3"),
        (block(true, false, links(Some(1), Some(3), true)), "udp n1 n3"),
        (FaultKind::Mtu { bytes: 1300, links: links(None, Some(2), false) }, "mtu n2"),
        (FaultKind::Loss { rate: 0.4, links: whole() }, "loss n2"),
    ] {
        let mut cluster = Cluster::lan(6).start();
        cluster.run(secs(5)).trouble(secs(1000), trouble.clone()).run(ms(0));
        for (by, after) in [(0, ms(0)), (4, secs(3))] {
            cluster.run(after);
            let diagnosis = examine(&mut cluster, by);
            assert_eq!(present(&diagnosis)[..1], [found], "{trouble:?}, n{by} asks: {diagnosis:#?}");
        }
    }
}

/// Packets from before a member fell silent do not count as current.
#[test]
fn trouble_after_other_trouble_is_named_for_what_it_is() {
    let block = |links| FaultKind::Block { datagrams: true, streams: true, links };
    for peace in 0..12 {
        let mut cluster = Cluster::lan(4).start();
        cluster.trouble(secs(8), block(links(Some(1), None, true))).run(secs(10) + ms(250) * peace);
        cluster.trouble(secs(1000), block(links(Some(0), Some(1), false))).run(secs(20));
        let diagnosis = examine(&mut cluster, 2);
        assert_eq!(
            present(&diagnosis),
            ["one-way n0 n1"],
            "after {peace} quarters of a second: {diagnosis:#?}"
        );
    }
}

#[test]
fn a_healthy_cluster_is_done_soon_and_reported_healthy() {
    // Among many, a query may miss a member; then its whole time is waited for.
    for (n, most, witnesses) in [(1, secs(1), 1), (2, secs(1), 2), (5, secs(1), 5), (40, secs(4), 36)] {
        let mut cluster = Cluster::lan(n).start();
        cluster.run(secs(2));
        let requested = cluster.now();
        let evidence = evidence(&mut cluster, n - 1);
        let took = cluster.now().since(requested);
        let diagnosis = diagnose(&evidence);
        assert!(took < most && diagnosis.findings.is_empty(), "{n} members, {took:?}: {diagnosis:#?}");
        assert!(diagnosis.witnesses >= witnesses && diagnosis.members == n, "{diagnosis:#?}");
        assert!(diagnosis.untried.is_empty(), "twelve try each: {:?}", diagnosis.untried);
        assert!(evidence.witnesses.iter().all(|witness| !witness.said.clock.is_zero()));
    }
}

#[test]
fn a_member_that_died_is_distinguished_from_one_that_hangs() {
    let mut cluster = Cluster::lan(5).start();
    cluster.run(secs(2)).crash(4).freeze(3);
    let diagnosis = examine(&mut cluster, 0);
    let found = present(&diagnosis);
    assert!(found.contains(&"down n4".to_owned()), "{diagnosis:#?}");
    assert!(found.iter().any(|it| it == "hangs n3" || it == "unreachable n3"), "{diagnosis:#?}");
}

#[test]
fn both_sides_of_a_cluster_that_fell_in_two_name_the_other() {
    let mut cluster = Cluster::lan(5).start();
    cluster.run(secs(2)).partition(&[0, 1]);
    for after in [secs(0), secs(60)] {
        cluster.run(after);
        assert_eq!(present(&examine(&mut cluster, 0)), ["unreachable n2 n3 n4"]);
        assert_eq!(present(&examine(&mut cluster, 4)), ["unreachable n0 n1"]);
    }
    cluster.heal().run(secs(120));
    assert_eq!(present(&examine(&mut cluster, 0)), [""; 0]);
}

/// What was wrong is remembered for three minutes, as something that is over.
#[test]
fn trouble_that_is_over_is_reported_as_such_and_forgotten() {
    let mut cluster = Cluster::lan(6).start();
    let links = links(Some(2), None, true);
    cluster.trouble(secs(20), FaultKind::Block { datagrams: true, streams: false, links }).run(secs(22));
    let diagnosis = examine(&mut cluster, 0);
    let reported: Vec<_> = diagnosis.findings.iter().map(|it| (it.trouble.as_str(), it.past)).collect();
    assert_eq!(reported[..1], [("unsteady", true)], "{diagnosis:#?}");
    cluster.run(secs(240));
    assert!(examine(&mut cluster, 0).findings.is_empty());
}

#[test]
fn a_host_that_was_unplugged_is_not_called_slow() {
    let mut found = std::collections::BTreeSet::new();
    for seed in 0..10 {
        let mut cluster = Cluster::lan(4).seed(seed).start();
        let unplugged =
            FaultKind::Block { datagrams: true, streams: true, links: links(Some(2), None, true) };
        cluster.run(secs(5)).trouble(secs(20), unplugged).run(secs(20));
        cluster.eventually(secs(120), |c| c.converged());
        for _ in 0..4 {
            let findings = examine(cluster.run(secs(3)), 0).findings;
            found.extend(findings.iter().map(|it| format!("{} {}", it.trouble, it.members.concat())));
        }
    }
    let is_true = |it: &String| it.starts_with("unsteady") || it == "isolated n2";
    assert!(found.contains("unsteady n2") && found.iter().all(is_true), "{found:?}");
}
