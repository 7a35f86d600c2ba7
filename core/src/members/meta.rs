//! A member's meta: its tags, and markers for its registry, datacenter and way of gossip.
//!
//! The markers follow the map of tags. Serf agents forward a meta unchanged and stop decoding at the end of the map, so
//! they neither show nor log them.

use alloc::vec::Vec;

use crate::config::Config;
use crate::members::tags::Tags;
use crate::wire::limits::META_MAX;
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// First byte of a meta that holds a map of tags; any other has nothing behind it.
const TAGS_MAGIC: u8 = 0xff;
/// What begins the marker: a byte that no MessagePack value begins with, and a letter.
const PREFIX: [u8; 2] = [0xc1, b'T'];
/// The registry version; 0: no registry. The datacenter may follow as a string, then fields of later versions.
const VERSION: u8 = 1;
/// From this version on members take requests of others, beside all that version 1 does.
const REQUESTS: u8 = 2;
/// The marker of ring gossip, with its version. Older releases read only the first marker.
const RINGS: [u8; 3] = [0xc1, b'E', 1];
/// The same marker of a member that also takes part in fast failure detection.
const FAST_DETECTION: [u8; 3] = [RINGS[0], RINGS[1], 2];
/// The same marker of a member that also forwards batches of catalog changes.
const BATCHES: [u8; 3] = [RINGS[0], RINGS[1], 3];
/// First Serf protocol whose metas hold a map.
const TAGS_PROTOCOL: u8 = 3;

/// The registry version for this configuration.
const fn version(config: &Config) -> u8 {
    match (config.registry.enabled, config.requests.enabled) {
        (false, _) => 0,
        (true, false) => VERSION,
        (true, true) => REQUESTS,
    }
}

/// Appends the meta of a node with these tags: with the marker behind them if it keeps a registry or names its
/// datacenter, as far as the tags leave room.
pub(crate) fn encode_meta(tags: &Tags, config: &Config, out: &mut Vec<u8>) {
    let start = out.len();
    encode(tags, config.protocol, version(config), &config.members.datacenter, out);
    let room = META_MAX.saturating_sub(out.len() - start);
    if config.gossip.rings && config.protocol >= TAGS_PROTOCOL && room >= RINGS.len() {
        out.extend_from_slice(match (config.suspicion.fast, config.registry.enabled) {
            (true, true) => &BATCHES,
            (true, false) => &FAST_DETECTION,
            (false, _) => &RINGS,
        });
    }
}

fn encode(tags: &Tags, protocol: u8, version: u8, datacenter: &str, out: &mut Vec<u8>) {
    let start = out.len();
    tags.encode(protocol, out);
    let room = META_MAX.saturating_sub(out.len() - start);
    for (datacenter, needed) in [(datacenter, !datacenter.is_empty()), ("", version > 0)] {
        let marker = marker(version, datacenter);
        if needed && protocol >= TAGS_PROTOCOL && room >= marker.len() {
            return out.extend_from_slice(&marker);
        }
    }
}

fn marker(version: u8, datacenter: &str) -> Vec<u8> {
    let mut marker = Vec::from(PREFIX);
    marker.push(version);
    if !datacenter.is_empty() {
        Writer::new(&mut marker, Dialect::Gossip).str(datacenter);
    }
    marker
}

/// The bytes after the tags, if the meta contains this prefix.
fn extension(meta: &[u8], prefix: [u8; 2]) -> Option<&[u8]> {
    // Nearly always answered by the first or the last bytes.
    let Some((&TAGS_MAGIC, map)) = meta.split_first() else { return None };
    if !map.windows(2).any(|pair| pair == prefix) {
        return None;
    }
    let mut reader = Reader::new(map);
    reader.skip().ok()?;
    Some(reader.rest())
}

/// The content of the registry marker, from the version on.
fn marked(meta: &[u8]) -> Option<&[u8]> {
    extension(meta, PREFIX)?.strip_prefix(&PREFIX)
}

/// Whether the member with this meta takes part in ring gossip.
pub(crate) fn is_on_rings(meta: &[u8]) -> bool {
    has_marker(meta, RINGS)
}

/// Whether the member with this meta takes part in fast failure detection.
pub(crate) fn has_fast_detection(meta: &[u8]) -> bool {
    has_marker(meta, FAST_DETECTION)
}

/// Whether the member with this meta forwards batches of catalog changes.
pub(crate) fn forwards_batches(meta: &[u8]) -> bool {
    has_marker(meta, BATCHES)
}

/// Whether a meta has this marker, in this version or a later one.
fn has_marker(meta: &[u8], [first, letter, version]: [u8; 3]) -> bool {
    // The first byte never occurs in UTF-8, so a search needs no parsing.
    let is_marker = |bytes: &[u8]| bytes[..2] == [first, letter] && bytes[2] >= version;
    extension(meta, [first, letter]).is_some_and(|rest| rest.windows(3).any(is_marker))
}

/// The datacenter that a member with this meta names, if it is another one than `own`; `None` as well where
/// either names none.
pub(crate) fn foreign_datacenter<'a>(meta: &'a [u8], own: &str) -> Option<&'a str> {
    // Fast path: nearly all metas end in the local datacenter, as a short string.
    let named = [FAST_DETECTION, BATCHES, RINGS].iter().find_map(|it| meta.strip_suffix(it)).unwrap_or(meta);
    let before = named.strip_suffix(own.as_bytes()).and_then(<[u8]>::last);
    if own.is_empty() || own.len() < 32 && before == Some(&(0xa0 | own.len() as u8)) {
        return None;
    }
    let (_, rest) = marked(meta)?.split_first()?;
    let named = Reader::new(rest).str().ok()?;
    (!named.is_empty() && named != own).then_some(named)
}

/// Whether the member with this meta keeps a registry whose messages this node understands.
pub(crate) fn keeps_registry(meta: &[u8]) -> bool {
    marked(meta).is_some_and(|rest| rest.first().is_some_and(|version| *version >= VERSION))
}

/// Whether the member with this meta takes requests.
pub(crate) fn takes_requests(meta: &[u8]) -> bool {
    marked(meta).is_some_and(|rest| rest.first().is_some_and(|version| *version >= REQUESTS))
}

/// Whether the tags in this meta are short enough for the registry marker.
pub(crate) fn has_room_for_marker(meta: &[u8]) -> bool {
    META_MAX.saturating_sub(meta.len()) > PREFIX.len() || marked(meta).is_some() || is_on_rings(meta)
}

/// Whether the member with this meta certainly keeps no registry: there is no marker, though it has room.
pub(crate) fn is_without(meta: &[u8]) -> bool {
    let room = META_MAX.saturating_sub(meta.len()) > PREFIX.len();
    meta.first() == Some(&TAGS_MAGIC) && room && !keeps_registry(meta)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::string::String;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;

    fn meta(tags: &Tags, protocol: u8, registry: bool) -> Vec<u8> {
        let mut out = Vec::new();
        encode(tags, protocol, u8::from(registry), "", &mut out);
        out
    }

    /// The forms are those that are written down in `core/docs/registry.md`.
    #[test]
    fn a_datacenter_stands_behind_the_registry() {
        let tags: Tags = [("a", "b")].into_iter().collect();
        let named = |registry, datacenter| {
            let mut out = Vec::new();
            encode(&tags, 5, u8::from(registry), datacenter, &mut out);
            out
        };
        for (registry, marker) in [(true, &b"\xc1T\x01\xa3fra"[..]), (false, b"\xc1T\x00\xa3fra")] {
            let meta = named(registry, "fra");
            assert_eq!(meta, [&b"\xff\x81\xa1a\xa1b"[..], marker].concat());
            assert_eq!((keeps_registry(&meta), is_without(&meta)), (registry, !registry));
            assert_eq!(Tags::decode(&meta), tags);
            for (own, foreign) in [("fra", None), ("ams", Some("fra")), ("", None), ("a", Some("fra"))] {
                assert_eq!(foreign_datacenter(&meta, own), foreign, "seen from {own:?}");
            }
        }
        assert_eq!(foreign_datacenter(&named(true, ""), "ams"), None, "it names none");
        assert_eq!(foreign_datacenter(b"\xff\x80", "ams"), None, "a Serf agent");
    }

    #[test]
    fn the_marker_stands_behind_the_tags() {
        let tags: Tags = [("role", "web")].into_iter().collect();
        assert_eq!(meta(&tags, 5, true), b"\xff\x81\xa4role\xa3web\xc1T\x01");
        assert_eq!(meta(&tags, 5, false), b"\xff\x81\xa4role\xa3web");
        assert_eq!(meta(&tags, 2, true), b"web", "old metas have no room behind the role");
    }

    #[test]
    fn who_is_marked() {
        let table = [
            (&b"\xff\x80\xc1T\x01"[..], true),
            (b"\xff\x80\xc1T\x02", true),
            (b"\xff\x80\xc1T\x01and what comes later", true),
            (b"\xff\x80\xc1T", false),
            (b"\xff\x80\xc1T\x00", false),
            (b"\xff\x80\xc1U\x01", false),
            (b"\xff\x80 \xc1T\x01", false),
            (b"\xff\x81\xa1a\xa3\xc1T\x01", false),
            (b"\xff\x81\xa1a\xa4\xc1T\x01", false),
            (b"\x80\xc1T\x01", false),
            (b"\xc1T\x01", false),
            (b"\xff", false),
            (b"", false),
        ];
        for (meta, marked) in table {
            assert_eq!(keeps_registry(meta), marked, "{meta:x?}");
            assert_eq!(takes_requests(meta), meta == b"\xff\x80\xc1T\x02", "{meta:x?}");
        }
    }

    #[test]
    fn it_gives_way_to_tags_that_need_the_room() {
        for (len, marked) in [(500, true), (502, true), (503, false), (505, false)] {
            let tags: Tags = [("a", "x".repeat(len))].into_iter().collect();
            let meta = meta(&tags, 5, true);
            assert!(meta.len() <= META_MAX, "{} bytes", meta.len());
            assert_eq!(keeps_registry(&meta), marked, "a value of {len} bytes");
            assert_eq!(Tags::decode(&meta), tags);
        }
    }

    #[quickcheck]
    fn tags_are_read_as_without_it(tags: BTreeMap<String, String>) -> bool {
        let tags: Tags = tags.into_iter().collect();
        let (with, without) = (meta(&tags, 5, true), meta(&tags, 5, false));
        Tags::decode(&with) == tags && !keeps_registry(&without) && keeps_registry(&with) == (with != without)
    }
}
