//! Reads certificates and keys from PEM or DER files.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use thiserror::Error;

use crate::errors::FileError;
use crate::text;

/// Far more than a system's list of CAs. A device or a pipe may never end.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Why a PEM file cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PemError {
    /// It cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// It does not hold what is expected.
    #[error("{}: {reason}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

/// What a file with certificates or keys holds.
enum Saved {
    /// PEM, in whatever encoding an editor saved it.
    Pem(String),
    /// One certificate or key in DER, as Windows and Java save them.
    Der(Vec<u8>),
}

impl Saved {
    fn parse(path: &Path, bytes: Vec<u8>) -> Result<Saved, PemError> {
        let text = text::decode_lossy(&bytes);
        if is_pkcs12(&bytes) {
            let words = "this is a PKCS #12 file (.pfx, .p12); convert it to PEM with `openssl pkcs12 -in FILE -nodes`";
            return Err(PemError::Content { path: path.to_owned(), reason: words.to_owned() });
        }
        // DER begins with a sequence.
        if bytes.first() == Some(&0x30) && !text.contains("-----BEGIN") {
            return Ok(Saved::Der(bytes));
        }
        // Text copied out of YAML is indented, and files that were concatenated have a byte-order mark each. The parser
        // would silently skip such a certificate.
        let lines = text.split(['\r', '\n']).map(text::trimmed).filter(|line| !line.is_empty());
        Ok(Saved::Pem(lines.flat_map(|line| [line, "\n"]).collect()))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, PemError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| unreadable(path, error))? as u64 > FILE_BYTES_MAX {
        let reason = format!("the file is too large (the limit is {} MiB)", FILE_BYTES_MAX >> 20);
        return Err(PemError::Content { path: path.to_owned(), reason });
    }
    Ok(bytes)
}

/// The error for a file that cannot be read. A key that was given in place of its path is not shown.
fn unreadable(path: &Path, error: std::io::Error) -> PemError {
    /// How PEM begins, also in base64 as Kubernetes stores it.
    const STARTS: [&str; 2] = ["-----BEGIN", "LS0tLS1CRUdJT"];
    let text = path.to_string_lossy();
    if STARTS.iter().any(|start| text.contains(start)) {
        let reason = "expected a file path, but got the contents of a PEM file; save them to a file and \
                      pass its path"
            .to_owned();
        return PemError::Content { path: "(not shown)".into(), reason };
    }
    FileError::new("open", path, error).into()
}

/// Whether a file is a sequence that begins with the version 3 and then has data of PKCS #7 (RFC 7292, 4).
fn is_pkcs12(bytes: &[u8]) -> bool {
    const DATA: &[u8] = &[0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x01];
    let start = &bytes[..bytes.len().min(40)];
    bytes.first() == Some(&0x30)
        && start.windows(3).any(|version| version == [0x02, 0x01, 0x03])
        && start.windows(DATA.len()).any(|id| id == DATA)
}

/// The certificates of a file, in PEM or DER.
///
/// # Errors
/// It cannot be read, or has none.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    certificates_in(path, read(path)?)
}

/// As [`certificates`], for contents that are already in memory. `path` names them in errors.
pub fn certificates_in(path: &Path, bytes: Vec<u8>) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let text = match Saved::parse(path, bytes)? {
        Saved::Pem(text) => text,
        Saved::Der(bytes) => return Ok(vec![bytes.into()]),
    };
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let wrong = |reason: String| PemError::Content { path: path.to_owned(), reason };
    let found = found.map_err(|error| wrong(pem_fault(&text, &error).to_owned()))?;
    if found.is_empty() {
        return Err(wrong("no certificate found; expected a PEM file with 'BEGIN CERTIFICATE'".to_owned()));
    }
    Ok(found)
}

/// What is wrong with a text in PEM. The errors of parsers quote it, and it may hold a private key.
fn pem_fault(text: &str, error: &pem::Error) -> &'static str {
    let has_lines = text.trim().lines().count() > 2;
    match error {
        _ if text.contains("-----BEGIN") && !has_lines => {
            "the line breaks are missing, which can happen in environment variables; the PEM BEGIN and END markers \
             must be on separate lines"
        }
        pem::Error::MissingSectionEnd { .. } => {
            "the PEM END line is missing, or does not match the BEGIN line"
        }
        pem::Error::IllegalSectionStart { .. } => "a PEM BEGIN line is malformed",
        pem::Error::Base64Decode(_) => "the text between the BEGIN and END lines is not valid base64",
        _ => "not a valid PEM file",
    }
}

/// The private key of a file, in PEM or DER.
///
/// # Errors
/// It cannot be read, or has none without a password, or one that TLS cannot use.
pub fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, PemError> {
    private_key_in(path, read(path)?)
}

/// As [`private_key`], for contents that are already in memory. `path` names them in errors.
pub fn private_key_in(path: &Path, bytes: Vec<u8>) -> Result<PrivateKeyDer<'static>, PemError> {
    let wrong = |reason: &str| PemError::Content { path: path.to_owned(), reason: reason.to_owned() };
    let expected = "no private key found; expected a PEM file with 'BEGIN PRIVATE KEY'";
    let key = match Saved::parse(path, bytes)? {
        Saved::Der(bytes) => PrivateKeyDer::try_from(bytes).map_err(|_| wrong(expected)),
        Saved::Pem(text) => PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
            wrong(match error {
                _ if text.contains("ENCRYPTED") => {
                    "the key is password-protected; remove the password with `openssl pkey`"
                }
                pem::Error::NoItemsFound => expected,
                error => pem_fault(&text, &error),
            })
        }),
    }?;
    if super::provider().key_provider.load_private_key(key.clone_key()).is_err() {
        let found = match rsa_bits(key.secret_der()) {
            Some(bits) => format!("{bits}-bit RSA keys are not supported"),
            None => "the key is damaged or of an unsupported type".to_owned(),
        };
        return Err(wrong(&format!(
            "{found}; use RSA (2048, 3072 or 4096 bits), ECDSA (P-256 or P-384), or Ed25519"
        )));
    }
    Ok(key)
}

/// The size of an RSA key in DER. Its modulus is the integer behind the version 0 (RFC 8017, A.1.2), in PKCS #8 too.
fn rsa_bits(der: &[u8]) -> Option<usize> {
    let at = der.windows(4).take(40).position(|bytes| bytes == [0x02, 0x01, 0x00, 0x02])?;
    let (len, first) = match der[at + 4..] {
        [0x82, high, low, first, ..] => (u16::from_be_bytes([high, low]), first),
        [0x81, len, first, ..] | [len @ ..=0x7f, first, ..] => (len.into(), first),
        _ => return None,
    };
    (usize::from(len) * 8).checked_sub(first.leading_zeros() as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_message_shows_what_a_file_holds() {
        let dir = std::env::temp_dir().join(format!("tidings-pem-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let path = dir.join("both.pem");
        let key = "MIGHAgEAMBMGByqGSM49AgEG";
        let complete = format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
        for (text, expected) in [
            (complete.replace('\n', ""), "line breaks are missing"),
            (complete.replace('\n', " "), "line breaks are missing"),
            (complete.replace("-----END PRIVATE KEY-----", "x\ny"), "END line is missing"),
            (complete.replace(key, "****"), "not valid base64"),
        ] {
            std::fs::write(&path, &text).unwrap();
            for error in [certificates(&path).unwrap_err(), private_key(&path).unwrap_err()] {
                let shown = format!("{error} {error:?}");
                // Neither as text nor as a list of numbers: 77, 73, 71 is how the key begins.
                assert!(
                    shown.contains(expected) && !shown.contains("MIG") && !shown.contains("77, 73"),
                    "{text}: {shown}"
                );
            }
        }
        std::fs::write(
            &path,
            b"\x30\x82\x09\x00\x02\x01\x03\x30\x82\x08\x00\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01\xa0",
        )
        .unwrap();
        assert!(private_key(&path).unwrap_err().to_string().contains("PKCS #12"));
        std::fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn a_key_in_place_of_its_path_is_not_shown() {
        for given in
            ["-----BEGIN PRIVATE KEY-----\nMIGHAgEA\n", "LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCMIGHAgEA"]
        {
            let error = private_key(Path::new(given)).unwrap_err();
            let shown = format!("{error} {error:?}");
            assert!(shown.contains("expected a file path") && !shown.contains("MIGH"), "{shown}");
        }
    }

    #[test]
    fn no_certificate_of_a_pasted_chain_is_lost() {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        let (pem, file) = (made.cert.pem(), tempfile::NamedTempFile::new().unwrap());
        let indented: String = pem.lines().flat_map(|line| ["    ", line, "\u{a0}\r\n"]).collect();
        std::fs::write(&file, format!("{pem}\u{feff}{pem}{indented}")).unwrap();
        assert_eq!(certificates(file.path()).unwrap(), vec![made.cert.der().clone(); 3]);
    }

    #[test]
    fn a_short_rsa_key_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        // How the keys of `openssl genrsa 1024` begin, with and without `-traditional`.
        for (label, start) in [
            ("RSA PRIVATE KEY", "MIICXAIBAAKBgQDA"),
            ("PRIVATE KEY", "MIICdgIBADANBgkqhkiG9w0BAQEFAASCAmAwggJcAgEAAoGBAMAA"),
        ] {
            std::fs::write(&file, format!("-----BEGIN {label}-----\n{start}\n-----END {label}-----\n"))
                .unwrap();
            let error = private_key(file.path()).unwrap_err().to_string();
            assert!(error.contains("1024-bit RSA keys") && error.contains("2048"), "{error}");
        }
    }
}
