//! Every item, field, variant and method that a release of the `tidings` crate has documented, up to 0.6.0.
//!
//! That crate re-exports them from the agent's internal crates, which `cargo semver-checks` cannot follow.

macro_rules! fields {
    ($type:ident: $($field:tt)*) => { let _ = |it: &$type| { $(let _ = &it.$field;)* }; };
}

macro_rules! variants {
    ($type:ident: $($variant:ident)*) => { let _ = |it| matches!(it, $($type::$variant { .. })|*); };
}

macro_rules! methods {
    ($type:ident: $($method:ident)*) => { $(let _ = $type::$method;)* };
}

fn agent() {
    use tidings::agent::{self, Agent, Control, run};
    methods! { Agent: start control server http rest dns shutdown }
    methods! {
        Control: new node log tags join leave force_leave user_event query keys update_tags replace_tags
    }
}

fn blued() {
    use tidings::blued::{self, App, Blued, Rest, Setup};
    fields! { App: addr providers consumers }
    methods! { App: new }
    methods! { Blued: new apps routers replace_routers over }
    methods! { Rest: start addr blued }
    fields! { Setup: directory control ttl token rpc_addr }
}

fn catalog() {
    use tidings::catalog::{self, Allowed, Directory, Watch};
    fields! { Allowed: scripts output_max }
    methods! { Allowed: OUTPUT_LIMIT ALL }
    methods! { Directory: new node catalog refresh follow }
    variants! { Watch: Nodes Services Checks Service Node }
}

fn checks() {
    use tidings::checks;
}

fn cli() {
    use tidings::cli::{self, run};
}

fn config() {
    use tidings::config::{
        self, AccessConfig, AccessSettings, AgentConfig, ConfigError, ControlSettings, Defined, Definition,
        DefinitionKind, DnsConfig, DnsSettings, EncryptionConfig, FlagError, Flags, HttpConfig, HttpSettings,
        Live, MdnsConfig, MdnsSettings, RegistryConfig, ReloadableConfig, RestConfig, ServiceTtl, Settings,
        Soa, StoreConfig, TimingSettings, Truncation, WanConfig, WanSettings, WatchConfig, decode_key,
        render_keyring, render_tags, resolve,
    };
    fields! {
        AgentConfig: core bind advertise rpc_addr rpc_auth profile keyring_file tags_file start_join
        retry_join retry_interval retry_max_attempts replay_on_join registry live rpc_socket_mode snapshot
        syslog statsd statsite mdns invalid_seeds
    }
    methods! { AgentConfig: load_files check_core }
    variants! { ConfigError: Read Decode Definition Setting Interface Core }
    let _ = |it| matches!(it, ConfigError::Read { path, reason, .. });
    let _ = |it| matches!(it, ConfigError::Decode { path, reason, hint, .. });
    let _ = |it| matches!(it, ConfigError::Definition { place, reason, .. });
    let _ = |it| matches!(it, ConfigError::Setting { key, reason, .. });
    let _ = |it| matches!(it, ConfigError::Interface { reason, hint, .. });
    fields! { ControlSettings: rpc_socket_mode http_control encrypt_verify_incoming encrypt_verify_outgoing }
    fields! { Defined: services checks }
    methods! { Defined: read is_empty parse_each }
    let _ = || Defined::render([]);
    fields! { Definition: kind file key value }
    variants! { DefinitionKind: Service Check }
    fields! {
        DnsConfig: addr alt_domain recursors recursor_timeout node_ttl service_ttl soa only_passing
        compression truncation udp_answer_limit a_record_limit node_meta_txt max_udp_size
    }
    fields! {
        DnsSettings: addr alt_domain recursors recursor_timeout node_ttl service_ttl soa_refresh soa_retry
        soa_expire soa_min_ttl only_passing disable_compression enable_truncate udp_answer_limit
        a_record_limit node_meta_txt max_udp_size
    }
    fields! { EncryptionConfig: key verify_incoming verify_outgoing }
    variants! { FlagError: Help Usage Value }
    methods! { Flags: read usage is_check }
    let _ = || Flags::parse(["-dev"]);
    fields! { HttpConfig: addr token tls pretty ui rules }
    fields! {
        HttpSettings: response_headers block_endpoints allow_write_from connections_per_client
        unknown_check_status
    }
    fields! {
        Live: log_level handlers tags dns leave_on_terminate skip_leave_on_interrupt defined encryption
    }
    methods! { Live: new }
    fields! { MdnsConfig: cluster interface ipv4 ipv6 }
    fields! { MdnsSettings: discover interface disable_ipv4 disable_ipv6 }
    fields! {
        RegistryConfig: http rest dns data_dir datacenter domain allowed limits discard_output defines
        node_meta store access wan more_dns_addrs store_quota serve_before_join watches dev_share_store
    }
    methods! { RegistryConfig: is_on }
    fields! {
        ReloadableConfig: log_level handlers tags encryption dns leave_on_terminate skip_leave_on_interrupt
        defined
    }
    methods! { ReloadableConfig: new }
    fields! { RestConfig: addr token ttl }
    methods! { ServiceTtl: of }
    fields! {
        Settings: node_name bind interface advertise encrypt_key keyring_file event_handlers start_join
        replay_on_join log_level profile protocol rejoin_after_leave retry_join retry_interval
        retry_max_attempts disable_compression enable_compression role rpc_addr rpc_auth tags tags_file
        broadcast_timeout leave_on_terminate skip_leave_on_interrupt reconnect_interval reconnect_timeout
        tombstone_timeout disable_name_resolution disable_coordinates validate_node_names
        query_response_size_limit query_size_limit user_event_size_limit dev http_addr http_token
        http_cert_file http_key_file ui http_open http discard_check_output check_output_max_size rest_addr
        service_ttl data_dir datacenter domain dns enable_script_checks enable_local_script_checks node_meta
        definitions snapshot_path enable_syslog syslog_facility statsd_addr statsite_addr http_client_ca_file
        store etcd control mdns timings unread access wan log_json https_addr store_key store_bootstrap
        cluster_name file_warnings watches serve_before_join http_require_client_cert pid_file store_heartbeat
        store_quota log_file log_rotate_bytes log_rotate_duration log_rotate_max_files dev_share_store
        store_bootstrap_file backup_dir backup_interval backup_keep store_renamed_from auto_reload_config
        zone_key
    }
    methods! { Settings: merge }
    fields! { Soa: refresh retry expire min_ttl }
    variants! { StoreConfig: Memory Disk Etcd Replicated }
    variants! { Truncation: Unsaid BySize Said }
    fields! { WanSettings: bind advertise join keys translate_addresses }
}

fn consul() {
    use tidings::consul::{self, ReloadRequest, Server, Setup};
    methods! { Server: left addr }
    let _ = |listener, setup: Setup| Server::start(listener, setup);
    fields! { Setup: config registry directory control dns_port dns_counts certificates queries reload store }
}

fn control() {
    use tidings::control::{self, Control};
    methods! {
        Control: new node log tags join leave force_leave remove user_event query keys update_tags
        replace_tags
    }
}

fn dns() {
    use tidings::dns::{self, Counts, Limits, NamesTooLong, Server, Setup, Sockets, Truncation};
    fields! { Limits: streams idle recursions }
    fields! { NamesTooLong: 0 }
    methods! { Server: start reconfigure addr }
    fields! { Setup: directory config domain datacenter limits counts }
    methods! { Sockets: bind }
    variants! { Truncation: Unsaid BySize Said }
}

fn duration() {
    use tidings::duration::{self, DurationError, format, parse, parse_nanos};
    variants! { DurationError: Invalid MissingUnit UnknownUnit }
    let _ = |it| matches!(it, DurationError::UnknownUnit { unit, text, .. });
}

fn errors() {
    use tidings::errors::{self, FileError, ListenError};
    variants! { ListenError: MissingPort InvalidPort UnknownHost Bind Unix Socket }
    let _ = |it| matches!(it, ListenError::MissingPort { address, .. });
    let _ = |it| matches!(it, ListenError::InvalidPort { address, .. });
    let _ = |it| matches!(it, ListenError::UnknownHost { host, .. });
    let _ = |it| matches!(it, ListenError::Bind { protocol, addr, source, .. });
    let _ = |it| matches!(it, ListenError::Unix { path, source, .. });
}

fn filter() {
    use tidings::filter::schema::{self, Field, Fields, Kind, field};
    use tidings::filter::selectors::{self, CATALOG_SERVICE, CHECK, HEALTH_SERVICE, NODE, SERVICE};
    use tidings::filter::{
        self, EXPRESSION_BYTES_MAX, Filter, FilterError, NESTING_MAX, PATTERNS_MAX, Position, Problem,
        SyntaxError,
    };
    methods! { Filter: new is_empty matches }
    fields! { FilterError: 0 }
    fields! { Position: line column offset }
    variants! { Problem: TooLong TooManyPatterns Syntax Selector Operator Value Pattern }
    let _ = |it| matches!(it, Problem::Operator { operator, selector, .. });
    let _ = |it| matches!(it, Problem::Value { value, selector, reason, .. });
    let _ = |it| matches!(it, Problem::Pattern { pattern, reason, .. });
    variants! { SyntaxError: Expected Broken }
    let _ = |it| matches!(it, SyntaxError::Expected { at, expected, .. });
    let _ = |it| matches!(it, SyntaxError::Broken { at, rule, problem, .. });
    fields! { Field: name kind }
    variants! { Kind: Text Number Bool Texts Map Object Objects }
}

fn handlers() {
    use tidings::handlers::{self, EventFilter, EventScript, Handlers, InvalidFilter, Job};
    methods! { EventFilter: parse_list matches }
    fields! { EventScript: filter script }
    methods! { EventScript: parse }
    methods! { Handlers: start replace offer }
    fields! { InvalidFilter: 0 }
    fields! { Job: event own }
}

fn http() {
    use tidings::http::{self, Allowed, Directory, Limits, ReloadRequest, Rules, Server, Setup, Watch};
    fields! { Allowed: scripts output_max }
    methods! { Allowed: OUTPUT_LIMIT ALL }
    methods! { Directory: new node catalog refresh follow }
    fields! { Limits: body_max connections_per_client read_time }
    methods! { Rules: new }
    methods! { Server: left addr }
    let _ = |listener, setup: Setup| Server::start(listener, setup);
    fields! {
        Setup: directory control datacenter dns_port dns_counts limits pretty ui allowed token rules
        certificates queries reload
    }
    variants! { Watch: Nodes Services Checks Service Node }
}

fn log() {
    use tidings::log::{self, Console, Facility, Level, Line, Log, Renderer, Subscription};
    methods! { Console: headline detail plain finish }
    let _ = || Console::start(std::io::sink());
    methods! { Facility: parse }
    variants! { Level: Trace Debug Info Warn Err }
    methods! { Level: parse as_str }
    fields! { Line: level text }
    methods! { Log: new set_level release write debug info warn error subscribe }
    methods! { Renderer: new event decision received }
    fields! { Subscription: backlog live }
}

fn quote() {
    use tidings::quote::{self, Quoted, Tame};
    fields! { Quoted: 0 }
    fields! { Tame: 0 }
}

fn rpc() {
    use tidings::rpc::{self, Hub, Server, Setup};
    methods! { Hub: new subscribe publish }
    methods! { Server: start local_addr left counters }
    fields! { Setup: control hub auth_key handlers blued }
}

fn server() {
    use tidings::server::{self, Hub, Server, Setup, bind};
    methods! { Hub: new subscribe publish }
    methods! { Server: start local_addr left counters }
    fields! { Setup: control hub auth_key handlers blued }
}

fn start() {
    use tidings::start::{
        self, Agent, DataError, Interface, Refused, ReloadError, ServicesError, StartError, run,
    };
    methods! { Agent: start control server http rest dns shutdown }
    variants! { DataError: File InUse Unreadable NoSnapshot Store NoId Replica UnusableReplica }
    let _ = |it| matches!(it, DataError::Unreadable { path, fault, .. });
    let _ = |it| matches!(it, DataError::UnusableReplica { path, reason, .. });
    variants! { Interface: Rpc Http Rest Dns }
    fields! { Refused: what error }
    variants! {
        ReloadError: Config Task Certificates Names Services Listen Unprotected FirstGossipKey
        ChangedGossipKey
    }
    let _ = |it| matches!(it, ReloadError::Listen { key, error, .. });
    let _ = |it| matches!(it, ReloadError::Unprotected { keys, .. });
    variants! { ServicesError: NoRegistry Note Refused TooMany }
    let _ = |it| matches!(it, ServicesError::Refused { refused, undo, .. });
    let _ = |it| matches!(it, ServicesError::TooMany { count, max, .. });
    variants! {
        StartError: Config Files NoSyslog Signals Data Certificates Settings Node Listen Services Join Stop
        Gateway ListenHttps Thread PidFile
    }
    let _ = |it| matches!(it, StartError::Listen { interface, error, .. });
    let _ = |it| matches!(it, StartError::Stop { start, stop, .. });
}

fn store() {
    use tidings::store::{self, EtcdConfig, EtcdSettings, Handle, LogError};
    variants! { LogError: File Unreadable }
    let _ = |it| matches!(it, LogError::Unreadable { path, fault, .. });
}

fn tls() {
    use tidings::tls::{self, CertificateError, Certificates, PemError};
    variants! { CertificateError: Certificate Key Mismatch Tls }
    let _ = |it| matches!(it, CertificateError::Mismatch { cert, key, error, .. });
    methods! { Certificates: load }
}

fn web() {
    use tidings::web::{self, Limits, Rules};
    fields! { Limits: body_max connections_per_client read_time }
    methods! { Rules: new }
}
