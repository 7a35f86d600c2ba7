use core::net::SocketAddr;
use core::time::Duration;
use std::string::ToString;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::*;
use crate::{Status, Time};

/// Evidence of a cluster in which all is well but for what a test changes.
struct Story {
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

impl Story {
    fn of(n: usize) -> Story {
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
        let witness = |index| {
            let peers = (0..n).filter(|about| *about != index).map(well).collect();
            let clock = ms(1_000_000_000_000 + 20 * index as u64);
            let said = MemberReport { health_max: 7, clock, peers, ..MemberReport::default() };
            Reporter { name: name(index), at: Time::ZERO + ms(5000 + 20 * index as u64), said }
        };
        Story {
            evidence: Evidence {
                asker: name(0),
                patience: ms(500),
                members: (0..n).map(known).collect(),
                witnesses: (0..n).map(witness).collect(),
            },
        }
    }

    /// Changes what one says of another, for all pairs.
    fn reports(mut self, change: impl Fn(usize, usize, &mut Peer)) -> Story {
        let index = |found: u32| (0..8).find(|index| short_hash(name(*index).as_bytes()) == found).unwrap();
        for witness in &mut self.evidence.witnesses {
            let from = index(short_hash(witness.name.as_bytes()));
            witness.said.peers.iter_mut().for_each(|peer| change(from, index(peer.member), peer));
        }
        self
    }

    /// These say nothing.
    fn silent(mut self, members: &[usize]) -> Story {
        self.evidence.witnesses.retain(|witness| !members.iter().any(|index| name(*index) == witness.name));
        self
    }

    fn says(mut self, index: usize, change: impl Fn(&mut MemberReport)) -> Story {
        let who = self.evidence.witnesses.iter_mut().find(|witness| witness.name == name(index));
        change(&mut who.unwrap().said);
        self
    }

    fn member(mut self, index: usize, change: impl Fn(&mut KnownMember)) -> Story {
        change(&mut self.evidence.members[index]);
        self
    }

    /// What is found: the trouble, who has it, and `!` if it is over.
    #[track_caller]
    fn comes_to(&self, expected: &[(&str, &str)]) {
        let diagnosis = diagnose(&self.evidence);
        let told =
            |it: &Finding| (it.trouble.to_string() + if it.past { "!" } else { "" }, it.members.concat());
        let found: Vec<_> = diagnosis.findings.iter().map(told).collect();
        let found: Vec<_> = found.iter().map(|(what, who)| (what.as_str(), who.as_str())).collect();
        assert_eq!(found, expected, "{diagnosis:#?}");
    }
}

/// No datagram is answered; a connection is, or not.
fn deaf(peer: &mut Peer, stream: StreamTrial) {
    (peer.small, peer.full, peer.stream) = (0, 0, stream);
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    for n in 1..8 {
        Story::of(n).comes_to(&[]);
        let diagnosis = diagnose(&Story::of(n).evidence);
        assert_eq!((diagnosis.members, diagnosis.witnesses), (n, n));
        assert!(diagnosis.silent.is_empty() && diagnosis.mute.is_empty());
    }
}

/// Whoever is at one end of all that fails is guilty; what only two know of is between them.
#[test]
fn datagrams_that_do_not_pass() {
    use StreamTrial::{Answered, Silent};
    let touches = |who: usize| move |a: usize, b: usize| a == who || b == who;
    let story = |n: usize, who: usize, stream| {
        Story::of(n).reports(move |a, b, peer| {
            if touches(who)(a, b) {
                deaf(peer, stream)
            }
        })
    };
    for n in 3..8 {
        story(n, 1, Answered).comes_to(&[("udp", "b")]);
        story(n, 1, Answered).silent(&[1]).comes_to(&[("udp", "b")]);
        story(n, 0, Answered).comes_to(&[("udp", "a")]);
        story(n, 1, Silent).silent(&[1]).comes_to(&[("unreachable", "b")]);
    }
    // Of two it is not known which.
    story(2, 1, Answered).comes_to(&[("udp", "ab")]);
    story(2, 1, Silent).silent(&[1]).comes_to(&[("unreachable", "b")]);
    // Who says so alone is alone.
    story(5, 0, Silent).silent(&[1, 2, 3, 4]).comes_to(&[("isolated", "a")]);
    // One side of a cluster that fell in two parts.
    Story::of(5)
        .reports(|a, b, peer| {
            if (a < 2) != (b < 2) {
                deaf(peer, Silent)
            }
        })
        .silent(&[2, 3, 4])
        .comes_to(&[("unreachable", "cde")]);
    let link = |a: usize, b: usize| (a.min(b), a.max(b)) == (1, 3);
    Story::of(5)
        .reports(|a, b, peer| {
            if link(a, b) {
                deaf(peer, Answered)
            }
        })
        .comes_to(&[("udp", "bd")]);
    // What d sends does not get to b, which is heard by d.
    Story::of(5)
        .reports(|a, b, peer| {
            if link(a, b) {
                deaf(peer, Silent);
                peer.heard = a == 3;
            }
        })
        .comes_to(&[("one-way", "db")]);
}

#[test]
fn the_direction_is_told_where_it_is_known() {
    let story = |gets: bool| {
        Story::of(4).reports(move |a, b, peer| {
            if a == 1 || b == 1 {
                deaf(peer, StreamTrial::Answered);
                peer.heard = (a == 1) == gets;
            }
        })
    };
    for (gets, seen) in [(false, "It sends datagrams, and gets none."), (true, "It gets datagrams")] {
        let diagnosis = diagnose(&story(gets).evidence);
        let [finding] = &diagnosis.findings[..] else { panic!("{diagnosis:#?}") };
        assert!(finding.seen.starts_with(seen), "{finding:#?}");
        assert_eq!(finding.by, ["a", "c", "d"]);
    }
}

#[test]
fn a_silent_member_is_down_or_hangs() {
    for (stream, found) in [(StreamTrial::Refused, "down"), (StreamTrial::Unanswered, "hangs")] {
        let story = Story::of(4)
            .reports(|_, b, peer| {
                if b == 2 {
                    deaf(peer, stream)
                }
            })
            .silent(&[2]);
        story.comes_to(&[(found, "c")]);
        story.member(2, |member| member.status = Status::Failed).comes_to(&[(found, "c")]);
    }
}

#[test]
fn connections_and_full_datagrams_fail_each_way() {
    let to = |who| move |_: usize, b: usize| b == who;
    let from = |who| move |a: usize, _: usize| a == who;
    let no_tcp = |fails: &dyn Fn(usize, usize) -> bool| {
        Story::of(5).reports(|a, b, peer| {
            if fails(a, b) {
                peer.stream = StreamTrial::Silent
            }
        })
    };
    let no_full = |fails: &dyn Fn(usize, usize) -> bool| {
        Story::of(5).reports(|a, b, peer| {
            if fails(a, b) {
                peer.full = 0
            }
        })
    };
    no_tcp(&to(1)).comes_to(&[("tcp", "b")]);
    no_tcp(&from(1)).comes_to(&[("tcp", "b")]);
    no_tcp(&|a, b| (a, b) == (3, 1)).comes_to(&[("tcp", "db")]);
    no_full(&to(1)).comes_to(&[("mtu", "b")]);
    no_full(&from(4)).comes_to(&[("mtu", "e")]);
    no_full(&|a, b| (a, b) == (3, 1)).comes_to(&[("mtu", "db")]);
}

#[test]
fn a_share_is_lost_at_one_member_or_between_two() {
    let lossy = |fails: &dyn Fn(usize, usize) -> bool| {
        Story::of(5).reports(|a, b, peer| {
            if fails(a, b) {
                (peer.small, peer.full) = (2, 1)
            }
        })
    };
    lossy(&|a, b| a == 1 || b == 1).comes_to(&[("loss", "b")]);
    lossy(&|a, b| (a, b) == (1, 2)).comes_to(&[("loss", "bc")]);
    // A packet now and then is lost everywhere.
    Story::of(5)
        .reports(|a, b, peer| {
            if a + 1 == b {
                peer.small = 2
            }
        })
        .comes_to(&[]);
}

#[test]
fn slow_members() {
    Story::of(5)
        .reports(|_, b, peer| {
            if b == 2 {
                peer.slowest = ms(400)
            }
        })
        .comes_to(&[("slow", "c")]);
    Story::of(5).says(2, |said| said.health = 5).comes_to(&[("slow", "c")]);
    Story::of(5).says(2, |said| (said.stalled, said.stalls) = (ms(3000), 1)).comes_to(&[("slow", "c")]);
    Story::of(5).says(2, |said| (said.stalled, said.stalls) = (ms(600), 1)).comes_to(&[]);
    // It holds others for failed that live, which are reached now.
    Story::of(5).reports(|_, b, peer| peer.accusations = u8::from(b == 2)).comes_to(&[("slow!", "c")]);
}

#[test]
fn what_is_over_is_told_as_such() {
    Story::of(5).reports(|_, b, peer| peer.by_helper = 3 * u8::from(b == 2)).comes_to(&[("unsteady!", "c")]);
    let once = |a, b| (a, b) == (0, 2);
    Story::of(5).reports(|a, b, peer| peer.never = 4 * u8::from(once(a, b))).comes_to(&[("unsteady!", "ac")]);
    Story::of(5).reports(|a, b, peer| peer.never = u8::from(once(a, b))).comes_to(&[]);
}

#[test]
fn names_and_addresses_that_two_have() {
    Story::of(4).member(2, |member| member.addr = addr(1)).comes_to(&[("shared-address", "bc")]);
    let failed = |member: &mut KnownMember| (member.addr, member.status) = (addr(1), Status::Failed);
    let lost = |_, b: usize, peer: &mut Peer| {
        if b == 2 {
            deaf(peer, StreamTrial::Unanswered)
        }
    };
    Story::of(4).member(2, failed).reports(lost).silent(&[2]).comes_to(&[("former-name", "c")]);
    // It is still heard: there is such a host.
    let heard = |a, b, peer: &mut Peer| {
        lost(a, b, peer);
        peer.heard = b == 2;
    };
    Story::of(4).member(2, failed).reports(heard).silent(&[2]).comes_to(&[("shared-address", "bc")]);
    let claimed = |said: &mut MemberReport| {
        said.refused.push(Refused { source: addr(7), why: Mismatch::Name, about: "b".into(), count: 1 });
    };
    Story::of(4).says(3, claimed).comes_to(&[("shared-name", "b")]);
}

#[test]
fn keys_that_do_not_match() {
    let all = |keys: [&[u32]; 4]| {
        (0..4).fold(Story::of(4), |story, index| story.says(index, |said| said.keys = keys[index].into()))
    };
    all([&[7], &[7], &[7], &[7]]).comes_to(&[]);
    all([&[7], &[7], &[], &[7]]).comes_to(&[("keys", "c")]);
    all([&[7, 8], &[8, 7], &[7], &[7, 8]]).comes_to(&[("keys", "c")]);
    all([&[7, 8], &[7, 8], &[7], &[7, 8]]).comes_to(&[("keys", "c")]);
    // One that was started with another key: it is no member, or was one.
    let refused = |source| {
        move |said: &mut MemberReport| {
            said.refused.push(Refused { source, why: Mismatch::Key, about: String::new(), count: 9 });
        }
    };
    Story::of(4).says(1, refused(addr(6))).comes_to(&[("keys", "10.0.0.7:7946")]);
    Story::of(4)
        .reports(|_, b, peer| {
            if b == 2 {
                deaf(peer, StreamTrial::Unanswered)
            }
        })
        .silent(&[2])
        .says(1, refused(addr(2)))
        .comes_to(&[("keys", "c")]);
}

/// Of four members, `who` exchanges no datagram with the others. Only the side of `a`, which asks, responds.
fn cut_off(who: usize, stream: StreamTrial) -> Story {
    let story = Story::of(4).reports(|a, b, peer| {
        if a == who || b == who {
            deaf(peer, stream)
        }
    });
    if who == 0 { story.silent(&[1, 2, 3]) } else { story.silent(&[who]) }
}

fn at(addr: &str) -> impl Fn(&mut KnownMember) {
    move |member| member.addr = addr.parse().unwrap()
}

#[test]
fn a_host_that_lacks_its_advertised_address_is_at_fault() {
    let lost = cut_off(0, StreamTrial::Silent).says(0, |said| said.network.lost = Some(addr(0).ip()));
    lost.member(1, |member| member.status = Status::Failed).comes_to(&[("address", "a")]);
    let foreign = |said: &mut MemberReport| said.network.advertises_foreign = true;
    cut_off(0, StreamTrial::Answered).says(0, foreign).comes_to(&[("address", "a")]);
    // NAT that works.
    Story::of(4).says(0, foreign).comes_to(&[]);
    cut_off(2, StreamTrial::Answered).says(0, foreign).comes_to(&[("udp", "c")]);
}

#[test]
fn a_loopback_address_is_a_fault_unless_all_run_on_one_host() {
    let debian = at("127.0.1.1:7946");
    cut_off(0, StreamTrial::Answered).member(0, &debian).comes_to(&[("address", "a")]);
    cut_off(2, StreamTrial::Refused).member(2, &debian).comes_to(&[("address", "c")]);
    Story::of(1).member(0, &debian).comes_to(&[("address", "a")]);
    Story::of(1).member(0, at("127.0.0.1:7946")).comes_to(&[]);
    Story::of(3).member(0, &debian).comes_to(&[]);
    let local = |story: Story, index: usize| {
        story.member(index, |it| it.addr.set_ip([127, 0, 1, index as u8].into()))
    };
    (0..4).fold(cut_off(1, StreamTrial::Refused), local).comes_to(&[("down", "b")]);
}

#[test]
fn the_rarer_address_family_is_at_fault() {
    let v6 = at("[fd00::1]:7946");
    let story = |who| cut_off(who, StreamTrial::Silent).member(who, &v6);
    story(0).says(0, |said| said.network.lacks_ipv4 = true).comes_to(&[("address-family", "a")]);
    story(2).says(0, |said| said.network.lacks_ipv6 = true).comes_to(&[("address-family", "c")]);
    cut_off(2, StreamTrial::Answered).member(2, &v6).comes_to(&[("address-family", "c")]);
    // All hosts have both families.
    Story::of(4).member(2, &v6).comes_to(&[]);
    story(2).comes_to(&[("unreachable", "c")]);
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
fn one_against_several_is_at_fault_even_if_it_is_the_one_that_asks() {
    let others = [addr(1), addr(2)];
    for (why, found) in [
        (Mismatch::Key, "keys"),
        (Mismatch::Plain, "keys"),
        (Mismatch::Encrypted, "keys"),
        (Mismatch::Damaged, "keys"),
        (Mismatch::Label, "refused"),
        (Mismatch::Datacenter, "refused"),
    ] {
        Story::of(1).says(0, refuses(why, &others)).comes_to(&[(found, "a")]);
        cut_off(0, StreamTrial::Unanswered).says(0, refuses(why, &others)).comes_to(&[(found, "a")]);
    }
    cut_off(0, StreamTrial::Unanswered).comes_to(&[("isolated", "a")]);
    // Outsiders do not outvote a cluster.
    let outsiders = [("keys", "10.0.0.6:7946"), ("keys", "10.0.0.7:7946")];
    Story::of(2).says(0, refuses(Mismatch::Key, &[addr(5), addr(6)])).comes_to(&outsiders);
    // The datagrams and the streams of one member are one vote.
    let pair = Story::of(2).reports(|_, _, peer| deaf(peer, StreamTrial::Unanswered)).silent(&[1]);
    pair.says(0, refuses(Mismatch::Key, &[addr(1), SocketAddr::new(addr(1).ip(), 0)]))
        .comes_to(&[("keys", "b")]);
}

#[test]
fn no_advice_weakens_security_or_removes_a_member() {
    let displaced = |member: &mut KnownMember| (member.addr, member.status) = (addr(1), Status::Failed);
    let mut stories = Vec::from([cut_off(2, StreamTrial::Unanswered).member(2, displaced)]);
    for why in [Mismatch::Key, Mismatch::Plain, Mismatch::Encrypted, Mismatch::Network] {
        stories.extend([1, 3].map(|n| Story::of(n).says(0, refuses(why, &[addr(5), addr(6)]))));
    }
    for story in stories {
        let advice = &diagnose(&story.evidence).findings[0].advice;
        assert!(
            !["without", " off", "Allow", "force-leave"].iter().any(|it| advice.contains(it)),
            "{advice}"
        );
    }
}

#[test]
fn clocks_are_compared_with_the_middle_one() {
    let fast = |said: &mut MemberReport| said.clock += ms(90_000);
    Story::of(5).says(3, fast).comes_to(&[("clock", "d")]);
    Story::of(5).says(3, |said| said.clock = Duration::ZERO).comes_to(&[]);
    Story::of(2).says(1, fast).comes_to(&[("clock", "ab")]);
    let diagnosis = diagnose(&Story::of(5).says(3, fast).evidence);
    assert_eq!(diagnosis.findings[0].seen, "Its clock is 90.0 s ahead of the others.");
}

#[test]
fn queues_that_are_nearly_full() {
    let full = FullResource { what: "event queue".into(), held: 4000, most: 4096 };
    let story = Story::of(3).says(1, |said| said.full.push(full.clone()));
    story.comes_to(&[("queue", "b")]);
    assert_eq!(diagnose(&story.evidence).findings[0].seen, "Nearly full: event queue: 4000 of at most 4096.");
}

#[test]
fn who_says_nothing_is_named_as_such() {
    let diagnosis = diagnose(&Story::of(5).silent(&[2, 3]).member(3, |it| it.testifies = false).evidence);
    assert!(diagnosis.findings.is_empty(), "others reach them: {diagnosis:#?}");
    assert_eq!((&diagnosis.silent[..], &diagnosis.mute[..]), (&["c".into()][..], &["d".into()][..]));
}

/// What a witness makes up may be wrong, and is judged without a panic.
#[quickcheck]
fn no_testimony_makes_it_panic(peers: Vec<(u8, u8, u8, u8, bool)>, clock: u64, keys: Vec<u32>) -> bool {
    let story = Story::of(4).says(2, |said| {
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
    diagnose(&story.evidence).findings.len() < 100
}
