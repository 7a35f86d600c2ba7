//! The `tls` commands, and which certificates and settings an agent accepts.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use rustls::pki_types::PrivateSec1KeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use yasna::models::ObjectIdentifier;

use super::{CA, CLIENT, SERVER, configure, create_certificates, settings};
use crate::support::{Output, tidings};

/// Checks the configuration of a store host.
fn check(dir: &Path, settings: &Value) -> Output {
    let command = tidings("agent -check-config -bind=127.0.0.1 -store -data-dir=data");
    command.arg(configure(dir, "agent", settings)).dir(dir).merged().run()
}

#[test]
fn the_commands_number_their_files_and_never_replace_one() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    create_certificates(dir);
    tidings("tls ca create -domain=example -name-constraint").dir(dir).succeeds();
    for (flags, stem) in
        [("-server", "dc1-server-consul-1"), ("-cli -dc=fra -domain=example", "fra-cli-example-0")]
    {
        let output = tidings("tls cert create").line(flags).dir(dir).merged().succeeds();
        output.stdout_has(&format!("==> Saved {stem}.pem\n==> Saved {stem}-key.pem\n"));
        assert_eq!(
            dir.join(format!("{stem}-key.pem")).metadata().unwrap().permissions().mode() & 0o777,
            0o600
        );
    }
    let files = dir.read_dir().unwrap().count();
    for (words, expected) in [
        ("ca create", "consul-agent-ca.pem already exists."),
        ("ca create -domain=../x", "not a valid DNS name"),
        ("ca create -domain=x -additional-name-constraint=y", "requires -name-constraint"),
        ("cert create", "exactly one of"),
        ("cert create -server -client", "exactly one of"),
        ("cert create -client -node=a", "-node requires -server"),
        ("cert create -server -days=0", "-days"),
        ("cert create -server -dc=a/b", "not a valid DNS name"),
        ("cert create -server -additional-ipaddress=host", "-additional-ipaddress"),
        ("cert create -server -domain=missing", "missing-agent-ca.pem: no such file"),
        ("cert create -server -key=example-agent-ca-key.pem", "does not belong"),
        (
            "cert create -server -ca=dc1-client-consul-0.pem -key=dc1-client-consul-0-key.pem",
            "no CA certificate",
        ),
        ("cert create -server -domain=example -additional-dnsname=other.org", "NameConstraint"),
    ] {
        tidings("tls").line(words).dir(dir).merged().fails_with(1).stdout_has(expected);
    }
    assert_eq!(dir.read_dir().unwrap().count(), files);
}

#[test]
fn incomplete_settings_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    create_certificates(dir.path());
    check(dir.path(), &settings("require", CA, SERVER)).succeeds();
    for (settings, expected) in [
        (settings("", CA, SERVER), "need 'store_tls'"),
        (settings("required", CA, SERVER), "must be off, accept, prefer or require"),
        (settings("require", "", SERVER), "needs 'store_tls_ca_file'"),
        (settings("accept", CA, ""), "tls cert create -server"),
        (settings("accept", CA, CLIENT), "not for the name server.dc1.consul"),
        (json!({"store_tls": "off", "store_tls_require_client_cert": true}), "needs store_tls = \"require\""),
    ] {
        check(dir.path(), &settings).fails_with(1).stdout_has(expected);
    }
}

fn add_extension(params: &mut CertificateParams, id: u64, content: &[u8]) {
    params.custom_extensions.push(CustomExtension::from_oid_content(&[2, 5, 29, id], content.to_vec()));
}

#[test]
fn every_certificate_of_a_chain_must_be_valid() {
    type Edit = fn(&mut CertificateParams);
    let expired: Edit = |it| it.not_after = date_time_ymd(2001, 1, 1);
    let only_clients: Edit = |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    // The root, the intermediate CA, or the server's certificate.
    let cases: [(usize, Edit, Option<&str>); 16] = [
        (2, |_| {}, None),
        (2, expired, Some("expired on 2001-01-01")),
        (2, |it| it.not_before = date_time_ymd(3000, 1, 1), Some("or the clock is wrong")),
        (2, only_clients, Some("unusable")),
        (1, expired, Some("intermediate CA")),
        (1, |it| it.is_ca = IsCa::ExplicitNoCa, Some("unusable")),
        (0, expired, Some("has a CA that expired")),
        (0, only_clients, Some("extended key usage")),
        (0, |it| it.is_ca = IsCa::ExplicitNoCa, Some("no CA certificate")),
        (0, |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), Some("not signed by a CA")),
        (0, |it| it.key_usages = vec![KeyUsagePurpose::DigitalSignature], Some("no CA certificate")),
        (0, |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any], None),
        // A malformed key usage, a malformed extended key usage, and repeated basic constraints.
        (0, |it| add_extension(it, 15, &[5, 0]), Some("cannot parse")),
        (0, |it| add_extension(it, 37, &[5, 0]), Some("cannot parse")),
        (0, |it| add_extension(it, 19, &[0x30, 0]), Some("cannot parse")),
        // A purpose that is not an identifier allows nothing.
        (0, |it| add_extension(it, 37, &[0x30, 2, 5, 0]), Some("extended key usage")),
    ];
    let dir = tempfile::tempdir().unwrap();
    for (position, edit, expected) in cases {
        let keys = [(); 3].map(|()| KeyPair::generate().unwrap());
        let mut params = ["root", "intermediate", "server.dc1.consul"].map(|name| {
            let mut params = CertificateParams::new([name.to_owned()]).unwrap();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params
        });
        params[..2].iter_mut().for_each(|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
        edit(&mut params[position]);
        let pem = |own: usize, by: usize| {
            params[own].signed_by(&keys[own], &Issuer::from_params(&params[by], &keys[by])).unwrap().pem()
        };
        for (file, text) in
            [(CA, pem(0, 0)), ("own.pem", pem(2, 1) + &pem(1, 0)), ("own-key.pem", keys[2].serialize_pem())]
        {
            fs::write(dir.path().join(file), text).unwrap();
        }
        let output = check(dir.path(), &settings("require", CA, "own"));
        assert_eq!(output.is_success(), expected.is_none(), "certificate {position}: {output}");
        output.stdout_has(expected.unwrap_or_default());
    }
}

#[test]
fn only_the_certificates_on_the_path_count_toward_its_length() {
    let dir = tempfile::tempdir().unwrap();
    let keys = [(); 5].map(|()| KeyPair::generate().unwrap());
    let mut params = ["root", "upper", "lower", "unrelated", "server.dc1.consul"].map(|name| {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params
    });
    params[..4].iter_mut().for_each(|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    // Each certificate of a chain is a subject and its issuer.
    for (length, chain, is_valid) in [
        (1, &[(4, 1), (0, 0), (1, 0)][..], true),
        (1, &[(4, 1), (3, 0), (1, 0)], true),
        (0, &[(4, 1), (0, 0), (1, 0)], false),
        (1, &[(4, 2), (0, 0), (1, 0), (2, 1)], false),
        (2, &[(4, 2), (0, 0), (1, 0), (2, 1)], true),
    ] {
        params[0].is_ca = IsCa::Ca(BasicConstraints::Constrained(length));
        let pem = |&(own, by): &(usize, usize)| {
            params[own].signed_by(&keys[own], &Issuer::from_params(&params[by], &keys[by])).unwrap().pem()
        };
        let own: String = chain.iter().map(pem).collect();
        for (file, text) in [(CA, pem(&(0, 0))), ("own.pem", own), ("own-key.pem", keys[4].serialize_pem())] {
            fs::write(dir.path().join(file), text).unwrap();
        }
        let output = check(dir.path(), &settings("require", CA, "own"));
        assert_eq!(output.is_success(), is_valid, "{length}, {chain:?}: {output}");
    }
}

#[test]
fn an_unsupported_algorithm_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/algorithms");
    for (case, expected) in [
        ("p521-root", "its CA has a P-521 key"),
        ("p521-intermediate", "a key of type P-521"),
        ("sha1", "signed using sha1WithRSAEncryption"),
        ("sha512", "signed using ECDSA with SHA-512"),
    ] {
        for (from, to) in [("roots", CA), (case, "own.pem"), ("key", "own-key.pem")] {
            fs::copy(fixtures.join(format!("{from}.pem")), dir.path().join(to)).unwrap();
        }
        let error = check(dir.path(), &settings("require", CA, "own")).fails_with(1).stdout;
        assert!(error.lines().any(|line| line.contains(expected) && line.len() < 250), "{case}: {error}");
    }
}

/// Reads the CA's key with the same requirements as Consul 1.8: an `EC PRIVATE KEY` that names its curve.
pub(super) fn read_ca_key(dir: &Path) -> KeyPair {
    let key =
        PrivateSec1KeyDer::from_pem_slice(&fs::read(dir.join("consul-agent-ca-key.pem")).unwrap()).unwrap();
    let fields =
        yasna::parse_der(key.secret_sec1_der(), |it| it.collect_sequence_of(|it| it.read_tagged_der()));
    let curve = fields.unwrap().into_iter().find(|it| it.tag() == yasna::Tag::context(0)).unwrap();
    let pkcs8 = yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_u8(0);
            fields.next().write_sequence(|algorithm| {
                algorithm.next().write_oid(&ObjectIdentifier::from_slice(&[1, 2, 840, 10045, 2, 1]));
                algorithm.next().write_der(curve.value());
            });
            fields.next().write_bytes(key.secret_sec1_der());
        });
    });
    KeyPair::try_from(pkcs8).unwrap()
}

#[test]
fn the_key_of_a_new_ca_has_the_format_that_consul_signs_with() {
    let dir = tempfile::tempdir().unwrap();
    create_certificates(dir.path());
    assert!(read_ca_key(dir.path()).is_compatible(&rcgen::PKCS_ECDSA_P256_SHA256));
}

#[test]
fn consul_mode_translates_what_keeps_the_protection() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    create_certificates(dir);
    fs::create_dir(dir.join("upgraded")).unwrap();
    fs::write(dir.join("upgraded/consul-mode"), "").unwrap();
    let files = format!(r#"ca_file = "{CA}" cert_file = "{SERVER}.pem" key_file = "{SERVER}-key.pem""#);
    let all = format!("{files} verify_incoming = true verify_outgoing = true verify_server_hostname = true");
    let (server, key) = ("server = true bootstrap_expect = 3", r#"store_key = "QUJDREVGR0hJSktMTU5PUA==""#);
    // The mode, and whether clients need a certificate.
    for (data, consul, overlay, expected) in [
        ("new", format!("{server} {all}"), "", json!(["require", true])),
        ("new", format!("{server} tls {{ internal_rpc {{ {all} }} }}"), "", json!(["require", true])),
        ("new", format!("{server} {all} auto_encrypt {{ allow_tls = true }}"), "", json!(["require", null])),
        ("new", format!(r#"ca_file = "{CA}" auto_encrypt {{ tls = true }}"#), "", json!(["require", null])),
        ("new", format!("{server} {files} verify_outgoing = true"), key, json!(["prefer", null])),
        ("new", format!("{server} {files}"), "", json!([null, null])),
        ("upgraded", format!("{server} {all}"), key, json!([null, null])),
        (
            "upgraded",
            format!("{server} {all}"),
            &format!(r#"{key} store_tls = "accept""#),
            json!(["accept", null]),
        ),
        ("upgraded", format!("{server} {all}"), r#"store_tls = "require""#, json!(["require", true])),
    ] {
        fs::write(dir.join("consul.hcl"), &consul).unwrap();
        fs::write(dir.join("overlay.hcl"), format!("accept_gossip_encryption = true\n{overlay}")).unwrap();
        let flags = format!("-bind=127.0.0.1 -encrypt={} -data-dir={data}", super::GOSSIP_KEY);
        let migrate = tidings("migrate config -config-file=consul.hcl -consul-overlay=overlay.hcl");
        let printed = migrate.line(&flags).dir(dir).succeeds().stdout;
        let ours: Value = serde_json::Deserializer::from_str(&printed).into_iter().next().unwrap().unwrap();
        assert_eq!(
            json!([ours["store_tls"], ours["store_tls_require_client_cert"]]),
            expected,
            "{data}: {consul}"
        );
    }
}
