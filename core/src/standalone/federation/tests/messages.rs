use std::string::String;
use std::vec::Vec;

use bytes::Bytes;
use quickcheck_macros::quickcheck;

use super::ms;
use crate::standalone::federation::{Fetch, Fetched, Mode, Outcome, digest};

#[test]
fn messages_have_their_recorded_bytes() {
    let fetch =
        Fetch { datacenter: "dc2".into(), question: "q".into(), mode: Mode::Change(7), is_urgent: true };
    let bytes = b"\x85\xaaDatacenter\xa3dc2\xa6Digest\x07\xa4Mode\x01\xa8Question\xa1q\xa6Urgent\xc3";
    assert_eq!(fetch.encode(), bytes[..]);
    let fetched = Fetched { datacenter: "dc2".into(), outcome: Outcome::Answer("a".into()) };
    assert_eq!(fetched.encode(), b"\x84\xa3Age\x00\xa4Body\xa1a\xaaDatacenter\xa3dc2\xa7Outcome\x00"[..]);
    // SipHash-1-3 with a key of zeros. Gateways of all versions must agree on it.
    assert_eq!(digest(b""), 0xd1fb_a762_150c_532c);
}

#[quickcheck]
fn requests_are_read_as_written(
    name: String,
    question: Vec<u8>,
    mode: u8,
    digest: u64,
    is_urgent: bool,
) -> bool {
    let mode =
        [Mode::Current, Mode::Change(digest), Mode::Read, Mode::Wait, Mode::Write][usize::from(mode % 5)];
    let fetch = Fetch { datacenter: name.as_str().into(), question: question.into(), mode, is_urgent };
    Fetch::decode(&fetch.encode()) == Ok((!name.is_empty()).then_some(fetch))
}

#[quickcheck]
fn responses_are_read_as_written(name: String, text: String, kind: u8, age: u64) -> bool {
    let outcome = match kind % 4 {
        0 => Outcome::Answer(text.into()),
        1 => Outcome::Transient(text.into()),
        2 => Outcome::Unavailable { reason: text, age: ms(age) },
        _ => Outcome::Unknown(text),
    };
    let fetched = Fetched { datacenter: name.into(), outcome };
    Fetched::decode(&fetched.encode()) == Ok(fetched)
}

#[test]
fn unknown_fields_are_skipped_and_unknown_values_refused() {
    let fetch = |bytes| Fetch::decode(&Bytes::from_static(bytes)).map(|it| it.map(|fetch| fetch.mode)).ok();
    assert_eq!(fetch(b"\x82\xaaDatacenter\xa1d\xa5Later\x91\x01"), Some(Some(Mode::Current)));
    assert_eq!(fetch(b"\x81\xa4Path\xa1/"), Some(None), "a request of another kind");
    assert_eq!(fetch(b"\x82\xaaDatacenter\xa1d\xa4Mode\x05"), None);
    assert_eq!(fetch(b"\x81\xaaDatacenter\xa9d"), None);
    for bytes in [&b""[..], b"\x80", b"\x81\xa7Outcome\x04"] {
        assert!(Fetched::decode(&Bytes::from_static(bytes)).is_err(), "{bytes:?}");
    }
}

#[test]
fn padding_and_long_reasons_are_not_kept() {
    let padded = |fields: &[u8]| Bytes::from([fields, b"\xa1X\xda\x10\x00", &[0; 4096]].concat());
    let request = padded(b"\x83\xaaDatacenter\xa1d\xa8Question\xa1q");
    let response = padded(b"\x83\xa4Body\xa1a\xa7Outcome\x00");
    let decoded = (Fetch::decode(&request).unwrap().unwrap(), Fetched::decode(&response).unwrap());
    assert!(request.is_unique() && response.is_unique(), "{decoded:?} holds on to its message");

    let long = Fetched { datacenter: "d".into(), outcome: Outcome::Unknown("x".repeat(5000)) };
    assert_eq!(Fetched::decode(&long.encode()).unwrap().outcome, Outcome::Unknown("x".repeat(1024)));
}
