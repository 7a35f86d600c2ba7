//! Certificates for an etcd that requires them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};

use crate::support::own_ip;

/// Files in PEM, all vouched for by one authority.
pub(crate) struct Certificates {
    pub(crate) ca: String,
    pub(crate) cert: String,
    pub(crate) key: String,
    /// Where the etcd has to be for which one of them is.
    pub(crate) ip: Ipv4Addr,
    /// Flags that make etcd present its certificate and require client certificates.
    pub(crate) flags: [String; 4],
}

impl Certificates {
    pub(crate) fn new(dir: &Path) -> Certificates {
        let ip = own_ip();
        let at = |name: &str| dir.join(name).display().to_string();
        let params = |host: &str| CertificateParams::new(vec![host.to_owned()]).unwrap();
        let mut authority = params("authority");
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        fs::write(at("ca.pem"), authority.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(authority, key);
        for (name, host) in [("server", &*ip.to_string()), ("client", "tidings")] {
            let key = KeyPair::generate().unwrap();
            let mut params = params(host);
            params.extended_key_usages =
                vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            fs::write(at(&format!("{name}.pem")), params.signed_by(&key, &issuer).unwrap().pem()).unwrap();
            fs::write(at(&format!("{name}.key")), key.serialize_pem()).unwrap();
        }
        let flags = [
            format!("--cert-file={}", at("server.pem")),
            format!("--key-file={}", at("server.key")),
            format!("--trusted-ca-file={}", at("ca.pem")),
            "--client-cert-auth".to_owned(),
        ];
        Certificates { ca: at("ca.pem"), cert: at("client.pem"), key: at("client.key"), ip, flags }
    }
}
