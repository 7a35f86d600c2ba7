//! Encryption, keys, labels, and admission of members.

use std::collections::HashSet;

use bytes::Bytes;
use tidings_core::{
    Command, CommandError, Config, Encryption, Event, KeyCommand, KeyReport, MemberEventKind, Output,
    Persist, Refusal, Reply,
};
use tidings_sim::{Cluster, FaultKind, HostId, Pick, address};

use crate::protocol::{assert_never_reported, assert_reported_once, held, ms, node, outsider, secs, wire};

fn key(fill: u8, size: usize) -> Bytes {
    vec![fill; size].into()
}

/// Base64 as listings show keys; good for whole groups of three and the sizes of keys.
fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for group in bytes.chunks(3) {
        let n = group.iter().fold(0u32, |n, b| n << 8 | u32::from(*b)) << (8 * (3 - group.len()));
        for i in 0..4 {
            let digit = DIGITS[(n >> (18 - 6 * i)) as usize & 63] as char;
            text.push(if i <= group.len() { digit } else { '=' });
        }
    }
    text
}

fn encrypted(n: usize) -> Cluster {
    Cluster::lan(n).configure(|_, config| config.security.keys = vec![key(1, 16)]).start()
}

/// A host runs a key operation; returns the report, whether it succeeded or not.
fn keys(cluster: &mut Cluster, host: HostId, command: KeyCommand) -> Result<KeyReport, KeyReport> {
    match cluster.ask(host, Command::Keys(command)) {
        Ok(Reply::Keys(report)) => Ok(*report),
        Err(CommandError::Keys(report)) => Err(*report),
        other => panic!("no answer to a key command: {other:?}"),
    }
}

#[test]
fn an_encrypted_cluster_works_like_a_plain_one() {
    for size in [16, 24, 32] {
        let mut cluster =
            Cluster::lan(4).configure(|_, config| config.security.keys = vec![key(9, size)]).start();
        let packets = cluster.capture();
        cluster.event(1, "secret", b"attack at dawn");
        cluster.run(secs(5));
        for host in 0..4 {
            assert_eq!(cluster.user_events(host, "secret").len(), 1);
            assert!(node(&cluster, host).stats().encrypted);
        }
        let packets = packets.take();
        for packet in &packets {
            assert_eq!(packet.payload[0], 1, "version 1 is what is sent");
            assert!(!packet.payload.windows(6).any(|w| w == b"attack"));
        }
        let nonces: HashSet<&[u8]> = packets.iter().map(|p| &p.payload[1..13]).collect();
        assert_eq!(nonces.len(), packets.len(), "no nonce is used twice");
        cluster.crash(3);
        cluster.run(secs(45));
        assert_reported_once(&cluster, &[0, 1, 2], MemberEventKind::Failed, 3);
    }
}

#[test]
fn keys_are_rotated_without_losing_a_member() {
    let mut cluster = encrypted(4);
    let (old, new) = (key(1, 16), key(2, 32));
    let report = keys(&mut cluster, 0, KeyCommand::Install(new.clone())).unwrap();
    assert_eq!((report.nodes, report.responses, report.errors), (4, 4, 0));
    let report = keys(&mut cluster, 1, KeyCommand::List).unwrap();
    let mut listed = report.keys.clone();
    listed.sort();
    let mut expected = vec![(base64(&old), 4), (base64(&new), 4)];
    expected.sort();
    assert_eq!(listed, expected);
    assert_eq!(report.primary_keys, [(base64(&old), 4)]);

    keys(&mut cluster, 2, KeyCommand::Use(new.clone())).unwrap();
    let report = keys(&mut cluster, 3, KeyCommand::List).unwrap();
    assert_eq!(report.primary_keys, [(base64(&new), 4)]);
    keys(&mut cluster, 0, KeyCommand::Remove(old.clone())).unwrap();
    let report = keys(&mut cluster, 1, KeyCommand::List).unwrap();
    assert_eq!(report.keys, [(base64(&new), 4)]);

    cluster.event(3, "after", b"");
    cluster.run(secs(60));
    assert!((0..4).all(|h| cluster.user_events(h, "after").len() == 1));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    cluster.assert(|c| c.converged());
}

#[test]
fn key_operations_that_cannot_work_return_the_reason() {
    let mut cluster = encrypted(3);
    for (what, command) in [
        ("a wrong size", KeyCommand::Install(key(2, 15))),
        ("an unknown key", KeyCommand::Use(key(3, 16))),
        ("the primary", KeyCommand::Remove(key(1, 16))),
    ] {
        match cluster.ask(0, Command::Keys(command)) {
            Err(CommandError::Keys(report)) => {
                assert_eq!((report.nodes, report.errors), (3, 3), "{what}: {report:?}");
                assert_eq!(report.messages.len(), 3, "{what}: {report:?}");
            }
            Err(_) => {}
            Ok(reply) => panic!("{what} was accepted: {reply:?}"),
        }
    }
    // Removing what is not there is no mistake.
    keys(&mut cluster, 0, KeyCommand::Remove(key(7, 16))).unwrap();
    let report = keys(&mut cluster, 0, KeyCommand::List).unwrap();
    assert_eq!(report.keys, [(base64(&key(1, 16)), 3)]);
}

#[test]
fn a_plain_cluster_has_no_keys() {
    let mut cluster = Cluster::lan(3).start();
    for command in [KeyCommand::List, KeyCommand::Install(key(1, 16)), KeyCommand::Use(key(1, 16))] {
        let report = keys(&mut cluster, 0, command).unwrap_err();
        assert_eq!((report.nodes, report.errors), (3, 3));
        assert!(!node(&cluster, 0).stats().encrypted);
    }
}

#[test]
fn a_silent_member_makes_a_key_operation_incomplete() {
    let mut cluster = encrypted(4);
    cluster.freeze(3);
    let report = keys(&mut cluster, 0, KeyCommand::List).unwrap_err();
    assert_eq!((report.nodes, report.responses, report.errors), (4, 3, 0));
    assert_eq!(report.failure().unwrap(), "3/4 nodes reported success");
}

#[test]
fn keyrings_are_written_before_the_answer() {
    let mut cluster = Cluster::lan(3)
        .configure(|_, config| {
            config.security.keys = vec![key(1, 16)];
            config.security.persist_keyring = true;
        })
        .start();
    let written = cluster.collect(|_, host, output| match output {
        Output::Persist(Persist::Keyring { keys, .. }) => Some((host, keys.to_vec())),
        _ => None,
    });
    let new = key(2, 16);
    cluster.trouble(secs(1), FaultKind::FullDisk { members: Pick::These(vec![2]) });
    let report = keys(&mut cluster, 0, KeyCommand::Install(new.clone())).unwrap_err();
    assert_eq!((report.responses, report.errors), (3, 1));
    assert!(
        report.messages.iter().any(|(who, text)| who == "n2" && text.contains("no space left")),
        "{report:?}"
    );
    let mut rings = written.take();
    rings.sort_by_key(|(host, _)| *host);
    assert_eq!(rings, [0, 1, 2].map(|host| (host, vec![key(1, 16), new.clone()])));
    cluster.run(secs(1));
    keys(&mut cluster, 0, KeyCommand::Use(new.clone())).unwrap();
    assert!(written.take().contains(&(1, vec![new, key(1, 16)])));
}

/// Whether the second of two nodes that differ gets in; if not, neither knows the other.
fn meets(first: impl Fn(&mut Config), second: impl Fn(&mut Config)) -> bool {
    let mut cluster = Cluster::lan(2)
        .configure(|i, config| if i == 0 { first(config) } else { second(config) })
        .alone()
        .start();
    let token = cluster.join(1, &[0]);
    let joined = cluster.answer(1, token).is_ok();
    cluster.run(secs(5));
    for host in 0..2 {
        let known = node(&cluster, host).view().len();
        assert_eq!(known, if joined { 2 } else { 1 }, "n{host}");
    }
    joined
}

#[test]
fn only_equals_meet() {
    let plain = |_: &mut Config| {};
    let with_key = |fill| move |config: &mut Config| config.security.keys = vec![key(fill, 16)];
    let label = |label: &'static str| move |config: &mut Config| config.security.label = label.into();
    assert!(meets(plain, plain));
    assert!(meets(with_key(1), with_key(1)));
    assert!(!meets(with_key(1), with_key(2)), "different keys");
    assert!(!meets(with_key(1), plain), "plain to encrypted");
    assert!(!meets(plain, with_key(1)), "encrypted to plain");
    assert!(meets(label("blue"), label("blue")));
    assert!(!meets(label("blue"), label("green")), "different labels");
    assert!(!meets(label("blue"), plain), "no label to a labelled one");
    assert!(!meets(plain, label("blue")), "a label to an unlabelled one");
    let both = |config: &mut Config| {
        config.security.label = "blue".into();
        config.security.keys = vec![key(1, 32)];
    };
    assert!(meets(both, both));
    let other = |config: &mut Config| {
        config.security.label = "green".into();
        config.security.keys = vec![key(1, 32)];
    };
    assert!(!meets(both, other), "one key, different labels");
}

#[test]
fn unauthenticated_datagrams_are_refused_with_a_reason() {
    let mut cluster = Cluster::lan(3)
        .configure(|i, config| match i {
            0 => config.security.keys = vec![key(1, 16)],
            1 => config.security.label = "blue".into(),
            _ => {}
        })
        .alone()
        .start();
    let labelled = [&[244, 5][..], b"green", &wire::ping(1, "")].concat();
    for (host, packet, reason) in [
        (0, wire::ping(1, ""), Some(Refusal::Decrypt)),
        (1, wire::ping(1, ""), Some(Refusal::Label)),
        (1, labelled.clone(), Some(Refusal::Label)),
        (2, labelled, Some(Refusal::Label)),
        (2, vec![200, 1, 2], Some(Refusal::UnknownType(200))),
        (2, wire::ping(1, ""), None),
    ] {
        cluster.forget_events();
        let before = node(&cluster, host).metrics().refused;
        cluster.inject(outsider(), host, &packet);
        let refused = cluster.host(host).events().iter().filter_map(|(_, event)| match event {
            Event::Refused(refused) => Some((refused.source, refused.reason.clone())),
            _ => None,
        });
        let refused: Vec<_> = refused.collect();
        let counted = node(&cluster, host).metrics().refused - before;
        match reason {
            // Without its version byte a plain packet may be called either.
            Some(Refusal::Decrypt) => {
                assert!(matches!(refused[..], [(_, Refusal::Decrypt | Refusal::Plaintext)]), "{refused:?}");
            }
            Some(reason) => assert_eq!(refused, [(outsider(), reason)]),
            None => assert!(refused.is_empty()),
        }
        assert_eq!(counted, refused.len() as u64);
    }
}

#[test]
fn a_plain_cluster_moves_to_encryption_node_by_node() {
    let mut cluster = Cluster::lan(4).start();
    let restart = |cluster: &mut Cluster, host: usize, edit: &dyn Fn(&mut Config)| {
        cluster.crash(host).reconfigure(host, edit).restart(host);
        cluster.eventually(secs(90), |c| c.converged());
        cluster.run(secs(10));
    };
    let steps: [&dyn Fn(&mut Config); 3] = [
        &|c| {
            c.security.keys = vec![key(1, 16)];
            c.security.verify_incoming = false;
            c.security.verify_outgoing = false;
        },
        &|c| c.security.verify_outgoing = true,
        &|c| c.security.verify_incoming = true,
    ];
    for step in steps {
        for host in 0..4 {
            restart(&mut cluster, host, step);
        }
    }
    assert_never_reported(&cluster, MemberEventKind::Failed);
    let packets = cluster.capture();
    cluster.run(secs(10));
    assert!(packets.borrow().iter().all(|p| p.payload[0] == 1), "all is encrypted now");
}

/// A step of encryption for a running node.
fn encrypt(cluster: &mut Cluster, host: HostId, key: Option<Bytes>, incoming: bool, outgoing: bool) {
    let encryption = Encryption { key, verify_incoming: incoming, verify_outgoing: outgoing };
    assert_eq!(cluster.ask(host, Command::Encrypt(encryption)), Ok(Reply::Done));
}

#[test]
fn a_plain_cluster_moves_to_encryption_while_it_runs() {
    let mut cluster = Cluster::lan(5).start();
    for (key, incoming, outgoing) in
        [(Some(key(1, 32)), false, false), (None, false, true), (None, true, true)]
    {
        for host in 0..5 {
            encrypt(&mut cluster, host, key.clone(), incoming, outgoing);
            cluster.run(secs(10));
        }
        cluster.event(1, "step", b"");
        cluster.run(secs(10));
    }
    assert_never_reported(&cluster, MemberEventKind::Failed);
    let packets = cluster.capture();
    cluster.run(secs(10));
    assert!(packets.borrow().iter().all(|p| p.payload[0] == 1), "all is encrypted now");
    for host in 0..5 {
        assert_eq!(cluster.user_events(host, "step").len(), 3, "n{host}");
    }
    let wrong = Encryption { key: Some(key(1, 5)), verify_incoming: true, verify_outgoing: true };
    let mut plain = Cluster::lan(1).start();
    assert!(matches!(plain.ask(0, Command::Encrypt(wrong)), Err(CommandError::Invalid(_))));
    assert!(!node(&plain, 0).stats().encrypted);
}

/// Serf's agents know two states: without a key, or with one and refusing all that is plain. Those that do not encrypt
/// yet and have the key hold both together.
#[test]
fn members_with_and_without_encryption_are_held_together_by_those_between() {
    let mut cluster = Cluster::lan(7).start();
    for host in 0..4 {
        encrypt(&mut cluster, host, Some(key(1, 16)), false, false);
    }
    cluster.run(secs(5));
    for host in 4..7 {
        cluster.crash(host).reconfigure(host, |config| config.security.keys = vec![key(1, 16)]).restart(host);
        cluster.eventually(secs(90), |c| c.converged());
        cluster.forget_events();
        cluster.run(secs(120));
        assert_never_reported(&cluster, MemberEventKind::Failed);
        cluster.event(host, "told", b"");
        cluster.run(secs(10));
        for other in 0..7 {
            assert_eq!(cluster.user_events(other, "told").len(), 1, "n{other}, when n{host} encrypts");
        }
    }
    for outgoing in [false, true] {
        for host in 0..4 {
            encrypt(&mut cluster, host, None, outgoing, true);
        }
    }
    cluster.run(secs(5));
    let packets = cluster.capture();
    cluster.run(secs(60));
    assert!(packets.borrow().iter().all(|p| p.payload[0] == 1), "all is encrypted now");
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

#[test]
fn addresses_outside_the_allowed_networks_stay_out() {
    let mut cluster = Cluster::lan(3)
        .configure(|i, config| {
            if i < 2 {
                config.security.allowed = vec![("10.0.0.0".parse().unwrap(), 24)];
            } else {
                config.advertise = "192.168.1.1:7946".parse().unwrap();
            }
        })
        .alone()
        .start();
    cluster.join(1, &[0]);
    cluster.run(secs(1));
    cluster.join(2, &[0]);
    cluster.run(secs(10));
    for host in 0..2 {
        assert_eq!(node(&cluster, host).view().len(), 2, "n{host} lets only its networks in");
    }
    cluster.inject(outsider(), 0, &wire::alive("ghost", address(9), 1));
    cluster.inject(address(1), 0, &wire::alive("ghost", outsider(), 1));
    cluster.run(ms(10));
    assert_eq!(held(&cluster, 0, "ghost").map(|it| it.status()), None);
}
