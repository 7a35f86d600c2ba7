//! Identifies the simulator executable. A random seed is guaranteed to reproduce a simulation only with the same build.

use std::fs::File;
use std::io::{self, Read as _};
use std::sync::OnceLock;

use crate::digest::Digest;

/// Bytes read at a time.
const PART: u64 = 1 << 20;

/// Returns the build ID: the crate version and a hash of the running executable. Only byte-identical builds have the
/// same ID.
#[must_use]
pub fn id() -> &'static str {
    static ID: OnceLock<String> = OnceLock::new();
    ID.get_or_init(|| {
        let digest =
            program().and_then(digest).map_or_else(|_| "unknown".into(), |digest| digest.to_string());
        format!("{}-{digest}", env!("CARGO_PKG_VERSION"))
    })
}

/// Opens this process's executable. On Linux this works even after a newer build has replaced the file.
fn program() -> io::Result<File> {
    File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))
}

fn digest(mut file: File) -> io::Result<Digest> {
    let (mut digest, mut part) = (Digest::default(), Vec::new());
    while file.by_ref().take(PART).read_to_end(&mut part)? > 0 {
        digest.bytes(&part);
        part.clear();
    }
    Ok(digest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_more_is_another_build() {
        let of = |bytes: &[u8]| {
            let path = std::env::temp_dir().join(format!("tidings-build-{}", std::process::id()));
            std::fs::write(&path, bytes).unwrap();
            let digest = digest(File::open(&path).unwrap()).unwrap();
            std::fs::remove_file(&path).unwrap();
            digest
        };
        let large = vec![7; 3 * PART as usize];
        assert_eq!(of(&large), of(&large));
        assert_ne!(of(&large), of(&[&large[..], &[7]].concat()));
        assert!(!id().ends_with("unknown") && id().starts_with(env!("CARGO_PKG_VERSION")), "{}", id());
    }
}
