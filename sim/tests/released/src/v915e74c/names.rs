//! The documented paths of commit 915e74c that `crate::names` does not list. Of `tidings-net`, which is internal, only
//! those that were renamed.

use tidings::agent::{Agent as _, Control as _, run as _};
use tidings::blued::{App as _, Blued as _, Rest as _};
use tidings::catalog::{Allowed as _, Directory as _, Watch as _};
use tidings::cli::run as _;
use tidings::config::{
    AgentConfig as _, ConfigError as _, ControlSettings as _, Defined as _, Definition as _,
    DefinitionKind as _, DnsConfig as _, DnsSettings as _, EncryptionConfig as _, FlagError as _, Flags as _,
    HttpConfig as _, HttpSettings as _, Live as _, MdnsConfig as _, MdnsSettings as _, RegistryConfig as _,
    RestConfig as _, ServiceTtl as _, Settings as _, Soa as _, StoreConfig as _, TimingSettings as _,
    Truncation as _, decode_key as _, render_keyring as _, render_tags as _, resolve as _,
};
use tidings::consul::{ReloadRequest as _, Server as _, Setup as _};
use tidings::control::Control as _;
use tidings::dns::{Counts as _, Limits as _, NamesTooLong as _, Server as _, Setup as _, Sockets as _};
use tidings::duration::{DurationError as _, format as _, parse as _, parse_nanos as _};
use tidings::errors::{FileError as _, ListenError as _};
use tidings::filter::schema::{Field as _, Fields as _, Kind as _, field as _};
use tidings::filter::selectors::{
    CATALOG_SERVICE as _, CHECK as _, HEALTH_SERVICE as _, NODE as _, SERVICE as _,
};
use tidings::filter::{
    EXPRESSION_BYTES_MAX as _, Filter as _, FilterError as _, NESTING_MAX as _, PATTERNS_MAX as _,
    Position as _, Problem as _, SyntaxError as _,
};
use tidings::handlers::{EventFilter as _, EventScript as _, Handlers as _, InvalidFilter as _, Job as _};
use tidings::http::{
    Allowed as _, Directory as _, Limits as _, ReloadRequest as _, Rules as _, Server as _, Setup as _,
    Watch as _,
};
use tidings::log::{
    Console as _, Facility as _, Level as _, Line as _, Log as _, Renderer as _, Subscription as _,
};
use tidings::quote::{Quoted as _, Tame as _};
use tidings::rpc::{Hub as _, Server as _, Setup as _};
use tidings::server::{Hub as _, Server as _, Setup as _, bind as _};
use tidings::start::{
    Agent as _, DataError as _, Interface as _, Refused as _, ReloadError as _, ServicesError as _,
    StartError as _, run as _,
};
use tidings::store::{EtcdConfig as _, EtcdSettings as _, Handle as _, LogError as _};
use tidings::tls::{CertificateError as _, Certificates as _, PemError as _};
use tidings::web::{Limits as _, Rules as _};
use tidings_client::discovery::store::member::Member as _;
use tidings_client::discovery::store::memory::Memory as _;
use tidings_client::discovery::store::{
    Ballots as _, Boxed as _, Leader as _, Lease as _, Store as _, Version as _,
};
use tidings_client::discovery::{
    Discovery as _, Election as _, Endpoints as _, Error as _, Event as _, Health as _, Instance as _,
    Leader as _, Leaders as _, Leadership as _, Link as _, Lost as _, Picker as _, Query as _,
    Registered as _, Registration as _, Report as _, View as _, Watch as _,
};
use tidings_client::protocol::error_text::{
    AUTHENTICATION_REQUIRED as _, HANDSHAKE_ALREADY_PERFORMED as _, HANDSHAKE_REQUIRED as _,
    INVALID_AUTHENTICATION_TOKEN as _, INVALID_EVENT_FILTER as _, MONITOR_EXISTS as _, NO_SUCH_QUERY as _,
    STREAM_EXISTS as _, UNSUPPORTED_COMMAND as _, UNSUPPORTED_IPC_VERSION as _,
};
use tidings_client::protocol::{Call as _, CallResponse as _};
use tidings_client::socket_path as _;
use tidings_core::config::Requests as _;
use tidings_core::diagnosis::{
    Diagnosis as _, Evidence as _, Finding as _, Full as _, Known as _, Misfit as _, Peer as _, Refused as _,
    StreamTrial as _, Testimony as _, Trouble as _, Witness as _, diagnose as _, mark as _,
};
use tidings_core::discovery::{
    Backoff as _, Bid as _, Candidate as _, Keeper as _, Link as _, Outcome as _, Standing as _, Upkeep as _,
};
use tidings_core::log::{
    Defect as _, Entries as _, Entry as _, EntryTooLarge as _, Fault as _, HEADER as _, KEY_BYTES_MAX as _,
    Replay as _, VALUE_BYTES_MAX as _, append as _, replay as _, start as _,
};
use tidings_core::registry::record::Update as _;
use tidings_core::requests::{
    REQUEST_MAX as _, REQUEST_TIME_MAX as _, RequestCommand as _, RequestError as _, RequestId as _,
    RequestNews as _, SILENCE_MAX as _,
};
use tidings_core::serf::told::Told as _;
use tidings_core::store::log::{FORMAT as _, Read as _, append as _, read as _, start as _};
use tidings_core::store::{
    Behavior as _, Change as _, Commit as _, Condition as _, ENTRY_BYTES_MAX as _, Entry as _, Failed as _,
    Failure as _, InvalidSessionId as _, LOCK_DELAY_MAX as _, Operation as _, Outcome as _,
    SESSION_BYTES_MAX as _, Session as _, SessionId as _, Store as _,
};
use tidings_core::swim::tags::{Iter as _, Tags as _};
use tidings_core::testing::bugs::Bugs as _;
use tidings_core::testing::fuzz::{
    datagram_encrypted as _, datagram_plain as _, encoded as _, node as _, registry_log as _, snapshot as _,
    store_log as _, stream as _,
};
use tidings_core::testing::rare::Rares as _;
use tidings_core::testing::{HOOKS as _, ViewPool as _};
use tidings_core::wire::digest::{
    AGE_LEN as _, AGES_OVERHEAD as _, Ages as _, Digest as _, ID_LEN as _, Ids as _, TYPE as _,
    encode_ages as _, encode_given as _, encode_have as _, encode_want as _, overhead as _,
};
use tidings_core::wire::limits::{LARGE_MAX as _, REGISTRY_RECORD_MAX as _};
use tidings_core::wire::member::{Incarnation as _, State as _, Status as _, Versions as _};
use tidings_core::{Encryption as _, HeardReport as _, RemovalReport as _, Seeds as _, SeedsTried as _};
use tidings_net::etcd::calls::{below as _, made_at as _};
use tidings_net::etcd::{Answers as _, Manner as _, News as _, Remedy as _};
use tidings_sim::net::address as _;
use tidings_sim::paper::Told as _;
use tidings_sim::paper::lifeguard_tables::tables_told as _;
use tidings_sim::registry::Instance as _;
use tidings_sim::report::{Copies as _, run_recorded as _};
use tidings_sim::run::run_for as _;
use tidings_sim::spread::{Spread as _, Spreading as _};
use tidings_sim::{Answers as _, Observation as _, Packet as _};
use tidings_tokio::{MemberAnswer as _, MemberReply as _, MemberRequest as _};

/// Renamed methods that no program here calls.
async fn methods(etcd: &tidings_net::etcd::Client) {
    let _ = tidings_core::registry::catalog::Catalog::checks_faring;
    let _ = tidings_client::discovery::Discovery::newer;
    let _: Result<(), _> = etcd.ask("", &(), tidings_net::etcd::Manner::Repeatable).await;
}
