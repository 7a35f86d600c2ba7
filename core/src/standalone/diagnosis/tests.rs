use core::net::SocketAddr;
use core::time::Duration;
use std::string::ToString;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::*;
use crate::{Status, Time};

mod families;
mod groups;

/// Evidence of a cluster in which all is well but for what a test changes.
struct Scenario {
    evidence: Evidence,
}

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn name(index: usize) -> String {
    String::from(["a", "b", "c", "d", "e", "f", "g", "h"][index])
}

fn addr(index: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, index as u8 + 1], 7946))
}

impl Scenario {
    fn of(n: usize) -> Scenario {
        let well = |about: usize| Peer {
            member: short_hash(name(about).as_bytes()),
            tries: 3,
            small: 3,
            full: 3,
            stream: StreamTrial::Answered,
            slowest: ms(1),
            ..Peer::default()
        };
        let known = |index| KnownMember {
            name: name(index),
            addr: addr(index),
            status: Status::Alive,
            testifies: true,
        };
        let reporter = |index| {
            let peers = (0..n).filter(|about| *about != index).map(well).collect();
            let clock = ms(1_000_000_000_000 + 20 * index as u64);
            let said = MemberReport { health_max: 7, clock, peers, ..MemberReport::default() };
            Reporter { name: name(index), at: Time::ZERO + ms(5000 + 20 * index as u64), said }
        };
        Scenario {
            evidence: Evidence {
                asker: name(0),
                patience: ms(500),
                members: (0..n).map(known).collect(),
                witnesses: (0..n).map(reporter).collect(),
            },
        }
    }

    /// Changes the report of each member about each other one.
    fn reports(mut self, change: impl Fn(usize, usize, &mut Peer)) -> Scenario {
        let index = |found: u32| (0..8).find(|index| short_hash(name(*index).as_bytes()) == found).unwrap();
        for reporter in &mut self.evidence.witnesses {
            let from = index(short_hash(reporter.name.as_bytes()));
            reporter.said.peers.iter_mut().for_each(|peer| change(from, index(peer.member), peer));
        }
        self
    }

    /// These members send no report.
    fn silent(mut self, members: &[usize]) -> Scenario {
        self.evidence.witnesses.retain(|reporter| !members.iter().any(|index| name(*index) == reporter.name));
        self
    }

    fn edit_report(mut self, index: usize, change: impl Fn(&mut MemberReport)) -> Scenario {
        let who = self.evidence.witnesses.iter_mut().find(|reporter| reporter.name == name(index));
        change(&mut who.unwrap().said);
        self
    }

    fn member(mut self, index: usize, change: impl Fn(&mut KnownMember)) -> Scenario {
        change(&mut self.evidence.members[index]);
        self
    }

    /// What is found: the trouble, the affected member, and `!` if it is over.
    #[track_caller]
    fn assert_findings(&self, expected: &[(&str, &str)]) {
        let diagnosis = diagnose(&self.evidence);
        let summary =
            |it: &Finding| (it.trouble.to_string() + if it.past { "!" } else { "" }, it.members.concat());
        let found: Vec<_> = diagnosis.findings.iter().map(summary).collect();
        let found: Vec<_> = found.iter().map(|(what, who)| (what.as_str(), who.as_str())).collect();
        assert_eq!(found, expected, "{diagnosis:#?}");
    }
}

/// No datagram is answered; a connection is, or not.
fn drop_acks(peer: &mut Peer, stream: StreamTrial) {
    (peer.small, peer.full, peer.stream) = (0, 0, stream);
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    for n in 1..8 {
        Scenario::of(n).assert_findings(&[]);
        let diagnosis = diagnose(&Scenario::of(n).evidence);
        assert_eq!((diagnosis.members, diagnosis.witnesses), (n, n));
        assert!(diagnosis.silent.is_empty() && diagnosis.mute.is_empty());
    }
}

/// A member involved in all failures is at fault; a failure that only two report is in their link.
#[test]
fn datagrams_that_do_not_pass() {
    use StreamTrial::{Answered, Silent};
    let touches = |who: usize| move |a: usize, b: usize| a == who || b == who;
    let scenario = |n: usize, who: usize, stream| {
        Scenario::of(n).reports(move |a, b, peer| {
            if touches(who)(a, b) {
                drop_acks(peer, stream)
            }
        })
    };
    for n in 3..8 {
        scenario(n, 1, Answered).assert_findings(&[("udp", "b")]);
        scenario(n, 1, Answered).silent(&[1]).assert_findings(&[("udp", "b")]);
        scenario(n, 0, Answered).assert_findings(&[("udp", "a")]);
        scenario(n, 1, Silent).silent(&[1]).assert_findings(&[("unreachable", "b")]);
    }
    // With two members, either may be at fault.
    scenario(2, 1, Answered).assert_findings(&[("udp", "ab")]);
    scenario(2, 1, Silent).silent(&[1]).assert_findings(&[("unreachable", "b")]);
    // The only reporter is isolated.
    scenario(5, 0, Silent).silent(&[1, 2, 3, 4]).assert_findings(&[("isolated", "a")]);
    // One side of a partition.
    Scenario::of(5)
        .reports(|a, b, peer| {
            if (a < 2) != (b < 2) {
                drop_acks(peer, Silent)
            }
        })
        .silent(&[2, 3, 4])
        .assert_findings(&[("unreachable", "cde")]);
    let link = |a: usize, b: usize| (a.min(b), a.max(b)) == (1, 3);
    Scenario::of(5)
        .reports(|a, b, peer| {
            if link(a, b) {
                drop_acks(peer, Answered)
            }
        })
        .assert_findings(&[("udp", "bd")]);
    // b receives nothing from d, but d receives b's pings.
    Scenario::of(5)
        .reports(|a, b, peer| {
            if link(a, b) {
                drop_acks(peer, Silent);
                peer.heard = a == 3;
            }
        })
        .assert_findings(&[("one-way", "db")]);
}

#[test]
fn the_direction_is_reported_if_it_is_known() {
    let scenario = |gets: bool| {
        Scenario::of(4).reports(move |a, b, peer| {
            if a == 1 || b == 1 {
                drop_acks(peer, StreamTrial::Answered);
                peer.heard = (a == 1) == gets;
            }
        })
    };
    for (gets, seen) in [
        (false, "This member can send UDP packets, but does not receive any."),
        (true, "This member receives UDP packets"),
    ] {
        let diagnosis = diagnose(&scenario(gets).evidence);
        let [finding] = &diagnosis.findings[..] else { panic!("{diagnosis:#?}") };
        assert!(finding.seen.starts_with(seen), "{finding:#?}");
        assert_eq!(finding.by, ["a", "c", "d"]);
    }
}

#[test]
fn a_silent_member_is_down_or_hangs() {
    for (stream, found) in [(StreamTrial::Refused, "down"), (StreamTrial::Unanswered, "hangs")] {
        let scenario = Scenario::of(4)
            .reports(|_, b, peer| {
                if b == 2 {
                    drop_acks(peer, stream)
                }
            })
            .silent(&[2]);
        scenario.assert_findings(&[(found, "c")]);
        scenario.member(2, |member| member.status = Status::Failed).assert_findings(&[(found, "c")]);
    }
}

#[test]
fn connections_and_full_datagrams_fail_each_way() {
    let to = |who| move |_: usize, b: usize| b == who;
    let from = |who| move |a: usize, _: usize| a == who;
    let no_tcp = |fails: &dyn Fn(usize, usize) -> bool| {
        Scenario::of(5).reports(|a, b, peer| {
            if fails(a, b) {
                peer.stream = StreamTrial::Silent
            }
        })
    };
    let no_full = |fails: &dyn Fn(usize, usize) -> bool| {
        Scenario::of(5).reports(|a, b, peer| {
            if fails(a, b) {
                peer.full = 0
            }
        })
    };
    no_tcp(&to(1)).assert_findings(&[("tcp", "b")]);
    no_tcp(&from(1)).assert_findings(&[("tcp", "b")]);
    no_tcp(&|a, b| (a, b) == (3, 1)).assert_findings(&[("tcp", "db")]);
    no_full(&to(1)).assert_findings(&[("mtu", "b")]);
    no_full(&from(4)).assert_findings(&[("mtu", "e")]);
    no_full(&|a, b| (a, b) == (3, 1)).assert_findings(&[("mtu", "db")]);
}

#[test]
fn a_share_is_lost_at_one_member_or_between_two() {
    let lossy = |fails: &dyn Fn(usize, usize) -> bool| {
        Scenario::of(5).reports(|a, b, peer| {
            if fails(a, b) {
                (peer.small, peer.full) = (2, 1)
            }
        })
    };
    lossy(&|a, b| a == 1 || b == 1).assert_findings(&[("loss", "b")]);
    lossy(&|a, b| (a, b) == (1, 2)).assert_findings(&[("loss", "bc")]);
    // A packet now and then is lost everywhere.
    Scenario::of(5)
        .reports(|a, b, peer| {
            if a + 1 == b {
                peer.small = 2
            }
        })
        .assert_findings(&[]);
}

#[test]
fn slow_members() {
    Scenario::of(5)
        .reports(|_, b, peer| {
            if b == 2 {
                peer.slowest = ms(400)
            }
        })
        .assert_findings(&[("slow", "c")]);
    Scenario::of(5)
        .edit_report(2, |said| (said.health, said.stalls) = (5, 1))
        .assert_findings(&[("slow", "c")]);
    Scenario::of(5).edit_report(2, |said| said.health = 5).assert_findings(&[("isolated", "c")]);
    Scenario::of(5)
        .edit_report(2, |said| (said.stalled, said.stalls) = (ms(3000), 1))
        .assert_findings(&[("slow", "c")]);
    Scenario::of(5).edit_report(2, |said| (said.stalled, said.stalls) = (ms(600), 1)).assert_findings(&[]);
    // It accused live members that are reachable now.
    let accuses = || Scenario::of(5).reports(|_, b, peer| peer.accusations = u8::from(b == 2));
    accuses().edit_report(2, |said| said.stalls = 1).assert_findings(&[("slow!", "c")]);
    accuses().assert_findings(&[("unsteady!", "c")]);
}

#[test]
fn past_problems_are_marked_as_past() {
    Scenario::of(5)
        .reports(|_, b, peer| peer.by_helper = 3 * u8::from(b == 2))
        .assert_findings(&[("unsteady!", "c")]);
    let once = |a, b| (a, b) == (0, 2);
    Scenario::of(5)
        .reports(|a, b, peer| peer.never = 4 * u8::from(once(a, b)))
        .assert_findings(&[("unsteady!", "ac")]);
    Scenario::of(5).reports(|a, b, peer| peer.never = u8::from(once(a, b))).assert_findings(&[]);
}

#[test]
fn names_and_addresses_that_two_have() {
    Scenario::of(4).member(2, |member| member.addr = addr(1)).assert_findings(&[("shared-address", "bc")]);
    let failed = |member: &mut KnownMember| (member.addr, member.status) = (addr(1), Status::Failed);
    let lost = |_, b: usize, peer: &mut Peer| {
        if b == 2 {
            drop_acks(peer, StreamTrial::Unanswered)
        }
    };
    Scenario::of(4).member(2, failed).reports(lost).silent(&[2]).assert_findings(&[("former-name", "c")]);
    // Its pings still arrive, so the host exists.
    let heard = |a, b, peer: &mut Peer| {
        lost(a, b, peer);
        peer.heard = b == 2;
    };
    Scenario::of(4)
        .member(2, failed)
        .reports(heard)
        .silent(&[2])
        .assert_findings(&[("shared-address", "bc")]);
    let claimed = |said: &mut MemberReport| {
        said.refused.push(Refused { source: addr(7), why: Mismatch::Name, about: "b".into(), count: 1 });
    };
    Scenario::of(4).edit_report(3, claimed).assert_findings(&[("shared-name", "b")]);
}

#[test]
fn keys_that_do_not_match() {
    let all = |keys: [&[u32]; 4]| {
        (0..4).fold(Scenario::of(4), |scenario, index| {
            scenario.edit_report(index, |said| said.keys = keys[index].into())
        })
    };
    all([&[7], &[7], &[7], &[7]]).assert_findings(&[]);
    all([&[7], &[7], &[], &[7]]).assert_findings(&[("keys", "c")]);
    all([&[7, 8], &[8, 7], &[7], &[7, 8]]).assert_findings(&[("keys", "c")]);
    all([&[7, 8], &[7, 8], &[7], &[7, 8]]).assert_findings(&[("keys", "c")]);
    // One that was started with another key: it is no member, or was one.
    let refused = |source| {
        move |said: &mut MemberReport| {
            said.refused.push(Refused { source, why: Mismatch::Key, about: String::new(), count: 9 });
        }
    };
    Scenario::of(4).edit_report(1, refused(addr(6))).assert_findings(&[("keys", "10.0.0.7:7946")]);
    Scenario::of(4)
        .reports(|_, b, peer| {
            if b == 2 {
                drop_acks(peer, StreamTrial::Unanswered)
            }
        })
        .silent(&[2])
        .edit_report(1, refused(addr(2)))
        .assert_findings(&[("keys", "c")]);
}

/// Of four members, `who` exchanges no datagram with the others. Only the side of the originator `a` responds.
fn cut_off(who: usize, stream: StreamTrial) -> Scenario {
    let scenario = Scenario::of(4).reports(|a, b, peer| {
        if a == who || b == who {
            drop_acks(peer, stream)
        }
    });
    if who == 0 { scenario.silent(&[1, 2, 3]) } else { scenario.silent(&[who]) }
}

fn at(addr: &str) -> impl Fn(&mut KnownMember) {
    move |member| member.addr = addr.parse().unwrap()
}

#[test]
fn a_host_that_lacks_its_advertised_address_is_at_fault() {
    let lost = cut_off(0, StreamTrial::Silent).edit_report(0, |said| said.network.lost = Some(addr(0).ip()));
    lost.member(1, |member| member.status = Status::Failed).assert_findings(&[("address", "a")]);
    let foreign = |said: &mut MemberReport| said.network.advertises_foreign = true;
    cut_off(0, StreamTrial::Answered).edit_report(0, foreign).assert_findings(&[("address", "a")]);
    // NAT that works.
    Scenario::of(4).edit_report(0, foreign).assert_findings(&[]);
    cut_off(2, StreamTrial::Answered).edit_report(0, foreign).assert_findings(&[("udp", "c")]);
}

#[test]
fn a_loopback_address_is_a_fault_unless_all_run_on_one_host() {
    let debian = at("127.0.1.1:7946");
    cut_off(0, StreamTrial::Answered).member(0, &debian).assert_findings(&[("address", "a")]);
    cut_off(2, StreamTrial::Refused).member(2, &debian).assert_findings(&[("address", "c")]);
    Scenario::of(1).member(0, &debian).assert_findings(&[("address", "a")]);
    Scenario::of(1).member(0, at("127.0.0.1:7946")).assert_findings(&[]);
    Scenario::of(3).member(0, &debian).assert_findings(&[]);
    let local = |scenario: Scenario, index: usize| {
        scenario.member(index, |it| it.addr.set_ip([127, 0, 1, index as u8].into()))
    };
    (0..4).fold(cut_off(1, StreamTrial::Refused), local).assert_findings(&[("down", "b")]);
}

fn refuses(why: Mismatch, sources: &[SocketAddr]) -> impl Fn(&mut MemberReport) {
    move |said| {
        said.refused.extend(sources.iter().map(|&source| Refused {
            source,
            why,
            about: String::new(),
            count: 9,
        }))
    }
}

#[test]
fn one_against_several_is_at_fault_even_if_it_is_the_originator() {
    let others = [addr(1), addr(2)];
    for (why, found) in [
        (Mismatch::Key, "keys"),
        (Mismatch::Plain, "keys"),
        (Mismatch::Encrypted, "keys"),
        (Mismatch::Damaged, "keys"),
        (Mismatch::Label, "refused"),
        (Mismatch::Datacenter, "refused"),
    ] {
        Scenario::of(1).edit_report(0, refuses(why, &others)).assert_findings(&[(found, "a")]);
        cut_off(0, StreamTrial::Unanswered)
            .edit_report(0, refuses(why, &others))
            .assert_findings(&[(found, "a")]);
    }
    cut_off(0, StreamTrial::Unanswered).assert_findings(&[("isolated", "a")]);
    // Outsiders do not outvote a cluster.
    let outsiders = [("keys", "10.0.0.6:7946"), ("keys", "10.0.0.7:7946")];
    Scenario::of(2).edit_report(0, refuses(Mismatch::Key, &[addr(5), addr(6)])).assert_findings(&outsiders);
    // The datagrams and the streams of one member are one vote.
    let pair = Scenario::of(2).reports(|_, _, peer| drop_acks(peer, StreamTrial::Unanswered)).silent(&[1]);
    pair.edit_report(0, refuses(Mismatch::Key, &[addr(1), SocketAddr::new(addr(1).ip(), 0)]))
        .assert_findings(&[("keys", "b")]);
}

#[test]
fn no_advice_weakens_security_or_removes_a_member() {
    let displaced = |member: &mut KnownMember| (member.addr, member.status) = (addr(1), Status::Failed);
    let mut scenarios = Vec::from([cut_off(2, StreamTrial::Unanswered).member(2, displaced)]);
    for why in [Mismatch::Key, Mismatch::Plain, Mismatch::Encrypted, Mismatch::Network] {
        scenarios.extend([1, 3].map(|n| Scenario::of(n).edit_report(0, refuses(why, &[addr(5), addr(6)]))));
    }
    for scenario in scenarios {
        let advice = &diagnose(&scenario.evidence).findings[0].advice;
        assert!(
            !["without", " off", "Allow", "force-leave"].iter().any(|it| advice.contains(it)),
            "{advice}"
        );
    }
}

#[test]
fn clocks_are_compared_with_the_middle_one() {
    let fast = |said: &mut MemberReport| said.clock += ms(90_000);
    Scenario::of(5).edit_report(3, fast).assert_findings(&[("clock", "d")]);
    Scenario::of(5).edit_report(3, |said| said.clock = Duration::ZERO).assert_findings(&[]);
    Scenario::of(2).edit_report(1, fast).assert_findings(&[("clock", "ab")]);
    let diagnosis = diagnose(&Scenario::of(5).edit_report(3, fast).evidence);
    assert_eq!(diagnosis.findings[0].seen, "This member's clock is 90.0 s ahead of the rest of the cluster.");
}

#[test]
fn queues_that_are_nearly_full() {
    let full = FullResource { what: "event queue".into(), held: 4000, most: 4096 };
    let scenario = Scenario::of(3).edit_report(1, |said| said.full.push(full.clone()));
    scenario.assert_findings(&[("queue", "b")]);
    assert_eq!(
        diagnose(&scenario.evidence).findings[0].seen,
        "Queues or tables are filling up: event queue (4000 of 4096)."
    );
}

#[test]
fn members_without_a_report_are_listed() {
    let diagnosis = diagnose(&Scenario::of(5).silent(&[2, 3]).member(3, |it| it.testifies = false).evidence);
    assert!(diagnosis.findings.is_empty(), "others reach them: {diagnosis:#?}");
    assert_eq!((&diagnosis.silent[..], &diagnosis.mute[..]), (&["c".into()][..], &["d".into()][..]));
}

/// Arbitrary reports are judged without a panic.
#[quickcheck]
fn no_report_makes_it_panic(peers: Vec<(u8, u8, u8, u8, bool)>, clock: u64, keys: Vec<u32>) -> bool {
    let scenario = Scenario::of(4).edit_report(2, |said| {
        said.peers = peers
            .iter()
            .map(|&(about, small, full, missed, heard)| Peer {
                member: short_hash(name(usize::from(about % 5)).as_bytes()),
                tries: 8,
                small: small % 9,
                full: full % 9,
                never: missed % 9,
                slowest: ms(u64::MAX),
                accusations: missed,
                heard,
                ..Peer::default()
            })
            .collect();
        (said.clock, said.keys, said.stalled) = (ms(clock), keys.clone(), ms(u64::MAX));
    });
    diagnose(&scenario.evidence).findings.len() < 100
}
