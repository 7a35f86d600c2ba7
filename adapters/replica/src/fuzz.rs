//! Entry points for fuzzing. Whatever is accepted must survive being encoded and decoded again.

use tidings_core::{Time, log};

use crate::evidence::notes::Notes;
use crate::message::{Request, Response};
use crate::recover::Survivor;
use crate::{files, journal, snapshot};

/// # Panics
/// If a message changes when it is sent again.
pub fn fuzz_message(bytes: &[u8]) {
    if let Ok((envelope, request)) = Request::decode(bytes) {
        let encoded = request.encode(&envelope);
        let (envelope, request) = Request::decode(&encoded).expect("it was valid");
        assert_eq!(request.encode(&envelope), encoded);
    }
    if let Ok(response) = Response::decode(bytes) {
        let encoded = response.encode();
        assert_eq!(Response::decode(&encoded).expect("it was valid").encode(), encoded);
    }
}

/// The input is `store.log` followed by `replica.log` or `peers.log`. Its checksums are corrected, or few inputs would get past them.
///
/// # Panics
/// If a file changes when it is written again.
pub fn fuzz_files(bytes: &[u8]) {
    let second = bytes.windows(log::HEADER.len()).rposition(|window| window == log::HEADER).unwrap_or(0);
    let (store, log) = bytes.split_at(second);
    for (store, log) in [(store.to_vec(), log.to_vec()), (with_checksums(store), with_checksums(log))] {
        drop(files::examine(Some(&store), Some(&log), None));
        if let Ok((replica, notes)) = Notes::read(&log) {
            assert_eq!(Notes::read(&notes.encode(replica)), Ok((replica, notes)));
        }
        if let Ok(read) = journal::read(&log) {
            let again = journal::read(&read.journal.encode(read.replica)).expect("it was just written");
            assert_eq!((again.journal, again.damage), (read.journal, None));
        }
        if let Ok(read) = snapshot::read(&store, Time::ZERO) {
            let body = snapshot::encode_body(&read.progress, &read.store, Time::ZERO);
            let again = snapshot::read(&[snapshot::encode_head(&read.identity), body].concat(), Time::ZERO);
            assert_eq!(again.expect("it was just written").progress, read.progress);
        }
        drop(Survivor::read(&store, &log).map(|survivor| survivor.recover(1)));
    }
}

fn with_checksums(file: &[u8]) -> Vec<u8> {
    let (mut out, mut rest) = (log::HEADER.to_vec(), file.get(log::HEADER.len()..).unwrap_or_default());
    while let Some((&[a, b, c, d, .., high, low], body)) = rest.split_first_chunk::<15>()
        && let Some((body, next)) =
            body.split_at_checked((u32::from_be_bytes([a, b, c, d]) as usize).saturating_sub(3))
        && let Some((key, value)) = body.split_at_checked(u16::from_be_bytes([high, low]).into())
        && log::append(&mut out, log::Entry::Put { key, value }).is_ok()
    {
        rest = next;
    }
    out
}
