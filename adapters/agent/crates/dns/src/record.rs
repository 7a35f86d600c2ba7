//! Records and replies, before encoding.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::name::Name;

/// Types of records and of questions, by their numbers.
pub(super) mod kind {
    pub(crate) const A: u16 = 1;
    pub(crate) const NS: u16 = 2;
    pub(crate) const CNAME: u16 = 5;
    pub(crate) const SOA: u16 = 6;
    pub(crate) const PTR: u16 = 12;
    pub(crate) const TXT: u16 = 16;
    pub(crate) const AAAA: u16 = 28;
    pub(crate) const SRV: u16 = 33;
    pub(crate) const OPT: u16 = 41;
    pub(crate) const IXFR: u16 = 251;
    pub(crate) const AXFR: u16 = 252;
    pub(crate) const ANY: u16 = 255;
}

/// The class `IN`, of all records here.
pub(super) const IN: u16 = 1;

/// The option of an OPT record that holds the client's subnet (RFC 7871).
pub(super) const SUBNET: u16 = 8;

/// The response code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Rcode {
    NoError = 0,
    FormErr = 1,
    ServFail = 2,
    NxDomain = 3,
    NotImp = 4,
    Refused = 5,
    /// A version of EDNS that is not supported. Its higher bits go into the OPT record.
    BadVers = 16,
}

/// Record data.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Data {
    A(Ipv4Addr),
    Aaaa(Ipv6Addr),
    Cname(Name),
    Ns(Name),
    Ptr(Name),
    Txt(String),
    Srv { weight: u16, port: u16, target: Name },
    Soa { server: Name, mail: Name, serial: u32, refresh: u32, retry: u32, expire: u32, min_ttl: u32 },
}

impl Data {
    pub(super) const fn of(addr: IpAddr) -> Data {
        match addr {
            IpAddr::V4(addr) => Data::A(addr),
            IpAddr::V6(addr) => Data::Aaaa(addr),
        }
    }

    pub(super) const fn kind(&self) -> u16 {
        match self {
            Data::A(_) => kind::A,
            Data::Aaaa(_) => kind::AAAA,
            Data::Cname(_) => kind::CNAME,
            Data::Ns(_) => kind::NS,
            Data::Ptr(_) => kind::PTR,
            Data::Txt(_) => kind::TXT,
            Data::Srv { .. } => kind::SRV,
            Data::Soa { .. } => kind::SOA,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Record {
    /// The name it is found under.
    pub(super) owner: Name,
    /// In seconds.
    pub(super) ttl: u32,
    pub(super) data: Data,
}

impl Record {
    pub(super) const fn is_address(&self) -> bool {
        matches!(self.data, Data::A(_) | Data::Aaaa(_))
    }
}

/// The client's OPT record.
#[derive(Clone, Debug)]
pub(super) struct Edns {
    /// The advertised UDP payload size in bytes.
    pub(super) payload: u16,
    pub(super) version: u8,
    /// The bit `DO`: the client accepts signatures.
    pub(super) dnssec: bool,
    /// The client subnet: address and prefix length.
    pub(super) subnet: Option<(IpAddr, u8)>,
}

/// A complete reply, before truncation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reply {
    pub(super) rcode: Rcode,
    /// The bit `AA`: the name is in the agent's own zone.
    pub(super) authoritative: bool,
    pub(super) answers: Vec<Record>,
    pub(super) authorities: Vec<Record>,
    pub(super) additionals: Vec<Record>,
    /// The number of answers in small datagrams is limited, whatever would fit.
    pub(super) counted: bool,
    /// Answers that could fit no message were already dropped.
    pub(super) shortened: bool,
    /// A client in another subnet could get a different answer.
    pub(super) depends_on_subnet: bool,
}

impl Reply {
    pub(super) fn of(answers: Vec<Record>) -> Reply {
        Reply {
            rcode: Rcode::NoError,
            authoritative: true,
            answers,
            authorities: Vec::new(),
            additionals: Vec::new(),
            counted: false,
            shortened: false,
            depends_on_subnet: false,
        }
    }

    /// Retains at most one CNAME, and none beside addresses: an alias has no other records.
    ///
    /// The CNAME must not be cached: a resolver would apply it to all types, and hide the service's ports.
    pub(super) fn with_one_alias(mut self) -> Reply {
        let is_alias = |record: &Record| matches!(record.data, Data::Cname(_));
        if let Some(alias) = self.answers.iter().find(|record| is_alias(record)) {
            if self.answers.iter().any(Record::is_address) {
                self.answers.retain(|record| !is_alias(record));
            } else {
                self.answers = vec![Record { ttl: 0, ..alias.clone() }];
            }
        }
        self
    }

    pub(super) fn failed(rcode: Rcode) -> Reply {
        Reply { rcode, authoritative: false, ..Reply::of(Vec::new()) }
    }

    /// A negative reply; `soa` sets how long it may be cached.
    pub(super) fn negative(rcode: Rcode, soa: Record) -> Reply {
        Reply { rcode, authorities: vec![soa], ..Reply::of(Vec::new()) }
    }
}
