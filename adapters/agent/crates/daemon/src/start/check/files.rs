//! Checks the files that the agent reads, writes and runs. The results depend on the user.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access};
use tidings_agent_api::consul;
use tidings_agent_catalog::base_action;
use tidings_agent_config::{AgentConfig, ConfigError, StoreConfig};
use tidings_agent_member::persist::DataError;
use tidings_agent_member::persist::data_dir::QUERIES;
use tidings_agent_member::persist::store_files::{self, Holds};
use tidings_agent_runtime::files::{parent, read_at_most, writable};
use tidings_agent_runtime::util::errors::{FileError, ListenError};
use tidings_agent_store::disk;
use tidings_agent_store::tls::TlsError;
use tidings_agent_web::Endpoint;
use tidings_agent_web::tls::{CertificateError, PemError, Validity};
use tidings_client::socket_path;
use tidings_core::registry::check::{Action, Probe};
use tidings_core::registry::log::{self, Defect};
use tidings_core::{Restored, Time, store};
use tidings_net::tls;
use tidings_replica::File;
use tidings_tokio::files::is_foreign;

use super::findings::Findings;
use crate::start::SNAPSHOT_MIB_MAX;

/// Also loads the keyring and the tags into `config`.
pub(super) fn check(config: &mut AgentConfig, found: &mut Findings) {
    config.check_files().iter().for_each(|error| found.add_setting(error));
    check_rewritten(config, found);
    check_snapshot(config, found);
    check_data(config, found);
    check_backups(config, found);
    check_sockets(config, found);
    check_certificates(config, found);
    check_programs(config, found);
}

/// The agent starts even if it cannot write these files, but then forgets changes when it restarts.
fn check_rewritten(config: &AgentConfig, found: &mut Findings) {
    let keyring = config.keyring_file.as_ref().filter(|path| access(*path, AccessFlags::R_OK).is_ok());
    for (what, path) in [("gossip keys", keyring), ("tags", config.tags_file.as_ref())] {
        // A file is replaced by a rename, or else written in place.
        if let Some(path) = path.filter(|path| access(parent(path), AccessFlags::W_OK).is_err())
            && let Err(error) = writable(path)
        {
            found.warn(&format!("Warning: changes to {what} will not be saved: {error}"));
        }
    }
    if config.tags_file.is_some() && config.tags_file == config.snapshot {
        found.warn(
            "Warning: 'tags_file' and 'snapshot_path' point to the same file, so the tags and the snapshot will \
             overwrite each other",
        );
    }
}

fn check_snapshot(config: &AgentConfig, found: &mut Findings) {
    let Some(path) = &config.snapshot else { return };
    match read_at_most(path, SNAPSHOT_MIB_MAX) {
        Ok(bytes) => {
            let restored = Restored::read(&bytes, config.core.rejoin_after_leave, config.core.members.max);
            if is_foreign(&bytes, &restored) {
                found.add(&DataError::NoSnapshot(path.clone()), None);
            } else if restored.ignored > 0 {
                let ignored = restored.ignored;
                let damage = format!("{}: the file is damaged (invalid lines: {ignored})", path.display());
                // The agent skips those lines. Outside Consul mode, scripts may rely on the exit status.
                match config.registry.consul.is_on {
                    true => found.warn(&format!("Warning: {damage}")),
                    false => found.add(&damage, None),
                }
            }
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return found.add(&FileError::new("open", path, error), None),
    }
    // The agent creates its data directory before it opens the snapshot.
    let data_dir = config.registry.data_dir.as_deref();
    if !data_dir.is_some_and(|dir| dir == parent(path) && !dir.exists()) {
        found.add_if_failed(writable(path));
    }
}

fn check_data(config: &AgentConfig, found: &mut Findings) {
    let Some(dir) = &config.registry.data_dir else { return };
    // Missing parents are created with it.
    let existing = dir.ancestors().find(|it| it.exists()).unwrap_or(Path::new("."));
    if !existing.is_dir() {
        return found.add(&FileError::new("mkdir", dir, Errno::ENOTDIR.into()), None);
    }
    if let Err(error) = access(existing, AccessFlags::W_OK | AccessFlags::X_OK) {
        let error = FileError::new("write", dir, error.into());
        return if dir.exists() {
            found.add(&error, None)
        } else {
            found.add_missing("the data directory", &error)
        };
    }
    // Running the agent once as root leaves these files behind with the wrong owner.
    let (read, write) = (AccessFlags::R_OK, AccessFlags::W_OK);
    let mut files = vec![("lock", write), ("node-id", read), ("registrations.log", read), (QUERIES, read)];
    let has_store = config.registry.store.as_ref().is_some_and(StoreConfig::is_on_disk);
    if has_store {
        files.extend([("store-id", read), (disk::LOG, read | write), (File::Log.name(), read | write)]);
    }
    let is_replica = matches!(config.registry.store, Some(StoreConfig::Replicated(_)));
    files.extend(is_replica.then_some((File::Peers.name(), read)));
    let is_single_store = has_store
        && match store_files::check(dir, is_replica) {
            Ok(holds) => holds == Holds::SingleStore,
            // Reported below.
            Err(DataError::File(_)) => false,
            Err(error) => {
                found.add(&error, None);
                false
            }
        };
    for (name, mode) in files {
        match access(&dir.join(name), mode) {
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(error) => found.add(&FileError::new("open", dir.join(name), error.into()), None),
        }
    }
    let bytes = |name| fs::read(dir.join(name)).ok().filter(|bytes| !bytes.is_empty());
    let registrations = bytes("registrations.log").and_then(|bytes| log::replay(&bytes).fault());
    let keys = is_single_store.then(|| store::log::read(&bytes(disk::LOG)?, Time::ZERO).fault).flatten();
    for (name, fault) in [("registrations.log", registrations), (disk::LOG, keys)] {
        // A running agent may be in the middle of a write.
        if let Some(fault) = fault.filter(|fault| fault.defect != Defect::Torn) {
            found.add(&format!("{}: {fault}", dir.join(name).display()), None);
        }
    }
}

fn check_backups(config: &AgentConfig, found: &mut Findings) {
    let Some(backups) = config.registry.backups.as_ref().filter(|_| config.registry.store.is_some()) else {
        return;
    };
    let existing = backups.dir.ancestors().find(|it| it.exists()).unwrap_or(Path::new("."));
    let result = if existing.is_dir() {
        access(existing, AccessFlags::W_OK | AccessFlags::X_OK)
    } else {
        Err(Errno::ENOTDIR)
    };
    if let Err(error) = result {
        found.warn(&format!(
            "Warning: backups will fail: {}",
            FileError::new("write", &backups.dir, error.into())
        ));
    }
}

/// The socket files that the agent listens on.
pub(super) fn socket_paths(config: &AgentConfig) -> Vec<PathBuf> {
    let http = config.registry.http_endpoints();
    let paths =
        socket_path(&config.rpc_addr).into_iter().chain(http.iter().filter_map(Endpoint::socket_path));
    paths.map(Path::to_owned).collect()
}

fn check_sockets(config: &AgentConfig, found: &mut Findings) {
    for path in &socket_paths(config) {
        let problem = if !path.is_absolute() {
            "the path must be absolute, as in unix:///run/tidings.sock"
        } else if socket2::SockAddr::unix(path).is_err() {
            "the path is too long for a Unix socket (the limit is about 100 bytes)"
        } else if fs::symlink_metadata(path).is_ok_and(|file| !file.file_type().is_socket()) {
            "the path already exists and is not a socket"
        } else {
            found.add_if_failed(writable(path));
            continue;
        };
        found.add(&ListenError::Unix { path: path.to_owned(), source: io::Error::other(problem) }, None);
    }
}

fn is_missing(error: &CertificateError) -> bool {
    let (CertificateError::Certificate(cause) | CertificateError::Key(cause)) = error else { return false };
    matches!(cause, PemError::File(file) if file.source.kind() == ErrorKind::NotFound)
}

fn check_certificates(config: &AgentConfig, found: &mut Findings) {
    if let Some(http) = &config.registry.http {
        let loaded = match consul::load_certificates(http) {
            Err(error) if is_missing(&error) => {
                found.add_missing("the certificates for HTTPS", &error);
                None
            }
            loaded => found.add_if_failed(loaded).flatten(),
        };
        if let Some(problem) = loaded.and_then(|certificates| certificates.problem()) {
            let hint = "Renew the certificate, or correct this host's clock";
            match found.allows_expired_https {
                true => found.warn(&format!("Warning: {problem}. {hint}")),
                false => found.add(&problem, Some(hint.to_owned())),
            }
        }
    }
    let policy = match config.registry.store_tls.load() {
        Err(TlsError::Files(error)) if is_missing(&error) => {
            found.add_missing("the certificates for the store", &TlsError::Files(error));
            None
        }
        policy => found.add_if_failed(policy.map_err(ConfigError::from)),
    };
    if let Some(problem) = policy.and_then(|policy| policy.own_problem()) {
        // Servers may not ask for a client's certificate.
        match config.registry.store_tls.is_server {
            true => found.add(&TlsError::Own(problem), None),
            false => found.warn(&format!("Warning: {}", TlsError::Own(problem))),
        }
    }
    // These are read for each connection, so the agent starts without them.
    let Some(StoreConfig::Etcd(etcd)) = &config.registry.store else { return };
    let Some(security) = &etcd.security else { return };
    let (cert, key) = security.identity.as_ref().map(|(cert, key)| (cert, key)).unzip();
    if let Some(problem) =
        cert.and_then(|path| Validity::of(&tls::certificates(path).ok()?)?.problem("store.cert_file"))
    {
        found.warn(&format!("Warning: {problem}"));
    }
    let certificates = security.ca.iter().chain(cert).filter_map(|path| tls::certificates(path).err());
    for error in certificates.chain(key.and_then(|path| tls::private_key(path).err())) {
        found.warn(&format!("Warning: the agent cannot connect to etcd: {error}"));
    }
}

/// Checks the programs of event handlers and script checks that are named by a plain absolute path.
fn check_programs(config: &AgentConfig, found: &mut Findings) {
    let is_plain = |word: &&str| word.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    let handlers = config.live.handlers.iter();
    let handlers = handlers.filter_map(|it| it.script.split_whitespace().next().filter(is_plain));
    let checks = config.live.defined.checks.values().filter_map(|check| match &check.probe {
        Probe::Run { action, .. } => match base_action(action) {
            Action::Script { args } => args.first().map(String::as_str),
            _ => None,
        },
        _ => None,
    });
    let watches = config.registry.watches.iter().filter_map(|watch| watch.program());
    for program in handlers.chain(checks).chain(watches).filter(|program| program.starts_with('/')) {
        if let Err(error) = access(program, AccessFlags::X_OK) {
            let error = FileError::new("run", program, error.into());
            found.warn(&format!("Warning: a handler or health check will fail: {error}"));
        }
    }
}
