//! Decides what to write, tries it in a temporary directory, and writes it.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde_json::json;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_config::resolve;
use tidings_agent_daemon::start::check::before_setup;
use tidings_agent_runtime::files::writable;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_store::disk;
use tidings_agent_store::tls::{Mode, TlsConfig};

use super::keyring::NewKeyring;
use super::layout::Layout;
use super::network::Network;
use super::own_files::{OwnFiles, agent_flags};
use super::record::{Record, how_to_reset};
use super::{config, exposure, route};
use crate::bundle::{Bundle, CA, IDENTITY};
use crate::document::Document as _;
use crate::error;
use crate::files::{Access, failed, has_text, is_edited};

pub(super) struct Plan<'a> {
    bundle: &'a Bundle,
    own: OwnFiles,
    network: Network,
    record: Record,
    allows_new_store: bool,
    pub(super) new_keyring: Option<NewKeyring>,
    /// A client becomes a server.
    pub(super) is_promotion: bool,
}

/// Who may read a file, its path, and its text.
type File = (Access, PathBuf, String);

impl<'a> Plan<'a> {
    /// Makes every check, and changes nothing.
    pub(super) async fn new(
        bundle: &'a Bundle,
        layout: &Layout,
        terminal: &mut Terminal<'_>,
    ) -> Result<Plan<'a>, Failure> {
        let earlier = Record::load_all(layout)?;
        let record = Record::next(&earlier, bundle, layout)?;
        // A backup may have been restored into the directory, which creates neither file.
        if earlier.is_empty() && (layout.keyring().exists() || layout.has_agent_run()) {
            return Err(error(format_args!(
                "this host has an agent that was not set up from a bundle, so it may belong to another cluster. {}",
                how_to_reset(layout)
            )));
        }
        if is_edited(&layout.config_file()) {
            return Err(error(format_args!(
                "{} was edited. Move your changes to another file in that directory, delete this one, and try again",
                layout.config_file().display()
            )));
        }
        let own = OwnFiles::read(layout)?;
        config::check_conflicts(bundle, layout, &own)?;
        let is_new_bundle = earlier.iter().all(|it| it.generation < bundle.generation);
        let has_had_store = earlier.iter().any(|it| it.is_server) || has_store_files(layout);
        let plan = Plan {
            bundle,
            new_keyring: NewKeyring::needed(bundle, is_new_bundle, layout, terminal)?,
            network: Network::choose(bundle, layout, &own).await?,
            own,
            allows_new_store: !has_had_store && bundle.creates_store_until > Some(unix_time::now().as_secs()),
            is_promotion: record.is_server && earlier.iter().any(|it| !it.is_server),
            record,
        };
        plan.check_directories(layout)?;
        plan.rehearse(layout, terminal)?;
        Ok(plan)
    }

    fn check_directories(&self, layout: &Layout) -> Result<(), Failure> {
        let backups = self.record.is_server.then_some(&layout.backups);
        for dir in [&layout.config, &layout.certificates(), &layout.data].into_iter().chain(backups) {
            let existing = dir.ancestors().find(|it| it.symlink_metadata().is_ok()).unwrap_or(dir);
            if !existing.is_dir() {
                return Err(error(format_args!("{} is not a directory. Move it away", existing.display())));
            }
            writable(existing).map_err(error)?;
        }
        Ok(())
    }

    /// Installs a copy with the same owners and modes, and checks it together with the operator's files.
    fn rehearse(&self, real: &Layout, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
        // The agent's user may be unable to reach root's $TMPDIR.
        let parent = real.service_user.map_or_else(std::env::temp_dir, |_| "/run".into());
        let dir = tempfile::tempdir_in(&parent).map_err(failed("write", &parent))?;
        let copy = Layout::below(dir.path(), real.service_user);
        copy.read_only().make_dir(dir.path())?;
        self.install(&copy)?;
        self.check_certificate(&copy)?;
        let flag = |name: &str, path: &Path| format!("-{name}={}", path.display());
        let data = if real.data.exists() { &real.data } else { &copy.data };
        let flags = [flag("config-file", &copy.config_file())].into_iter().chain(self.own.flags());
        let flags = flags.chain([
            flag("data-dir", data),
            flag("snapshot", &copy.data.join("snapshot")),
            flag("keyring-file", &copy.keyring()),
        ]);
        let flags = agent_flags(flags);
        let found = before_setup(&flags);
        if let Some(config) = flags.read().ok().and_then(|settings| resolve(&settings, &mut |_| {}).ok()) {
            exposure::warn(&config, self.record.is_server, &self.own, terminal);
        }
        let shown =
            |text: &str| text.replace(&*copy.config.to_string_lossy(), &real.config.to_string_lossy());
        found.warnings.iter().for_each(|it| terminal.warn(shown(it.trim_start_matches("Warning: "))));
        let lines = found.problems.iter().flat_map(|(problem, hint)| [problem].into_iter().chain(hint));
        match lines.map(|line| format!("\n  {}", shown(line))).collect::<String>() {
            problems if problems.is_empty() => Ok(()),
            problems => {
                Err(error(format_args!("nothing was changed, because the agent would not work:{problems}")))
            }
        }
    }

    /// The agent's own check only warns about a client's certificate.
    fn check_certificate(&self, copy: &Layout) -> Result<(), Failure> {
        let identity = copy.certificates().join(IDENTITY);
        let tls = TlsConfig {
            mode: Some(Mode::Require),
            ca_file: copy.certificates().join(CA),
            own: Some((identity.clone(), identity)),
            server_name: format!("server.{}.consul", self.bundle.datacenter),
            is_server: self.record.is_server,
            ..TlsConfig::default()
        };
        tls.load().map_err(error)?.own_problem().map_or(Ok(()), |problem| {
            Err(error(format_args!("the bundle's certificate {problem}. Check this host's clock, or get a new bundle with `tidings init -renew`")))
        })
    }

    /// The directories that are missing, or have the wrong owner or mode.
    fn directories(&self, layout: &Layout) -> Vec<(Access, PathBuf)> {
        let (read_only, writable) = (layout.read_only(), layout.writable());
        let all = [
            (read_only, layout.certificates(), !read_only.has_dir(&layout.certificates())),
            // systemd corrects the owners of the files in this directory, but only if the directory's own is wrong.
            (writable, layout.data.clone(), !layout.data.exists()),
            (writable, layout.backups.clone(), self.record.is_server && !is_owned(&layout.backups, writable)),
        ];
        all.into_iter().filter(|(.., is_needed)| *is_needed).map(|(access, path, _)| (access, path)).collect()
    }

    /// The files that the agent reads at a reload.
    fn configuration(&self, layout: &Layout) -> Vec<File> {
        let certificates =
            self.bundle.files.iter().map(|(name, text)| (layout.certificates().join(name), text.clone()));
        let config = (layout.config_file(), config::render(self.bundle, layout, &self.network, &self.own));
        certificates.chain([config]).map(|(path, text)| (layout.read_only(), path, text)).collect()
    }

    /// All files, in an order that makes an interruption harmless.
    ///
    /// The permission to create a store and the replacement of a keyring precede the records, after which neither happens
    /// again. The records precede all that an older bundle must not replace. The agent reads none of this until the
    /// configuration file exists, which also announces the generation.
    fn files(&self, layout: &Layout) -> Vec<File> {
        let writable = layout.writable();
        let keyring = || (writable, layout.keyring(), format!("{}\n", json!([self.bundle.gossip_key])));
        let mut files = Vec::new();
        if self.allows_new_store {
            let text = "The agent deletes this file once the cluster has a store.\n";
            files.push((writable, layout.bootstrap_file(), text.to_owned()));
        }
        let has_keyring = layout.keyring().exists();
        files.extend((has_keyring && self.new_keyring == Some(NewKeyring::Retired)).then(keyring));
        let records = [layout.read_only(), writable].into_iter().zip(layout.records());
        files.extend(records.map(|(access, path)| (access, path, self.record.render())));
        // A keyring without a record would look like that of an agent that was set up by hand.
        files.extend((!has_keyring).then(keyring));
        files.extend(self.configuration(layout));
        files
    }

    /// What [`Plan::install`] would do, as in `create /etc/tidings/setup`.
    pub(super) fn changes(&self, layout: &Layout) -> Vec<String> {
        let describe = |path: &Path, has_contents| match () {
            () if !path.exists() => format!("create {}", path.display()),
            () if has_contents => format!("correct the owner and mode of {}", path.display()),
            () => format!("replace {}", path.display()),
        };
        let directories = self.directories(layout).into_iter().map(|(_, path)| describe(&path, true));
        let files =
            self.files(layout).into_iter().filter(|(access, path, text)| !access.has_file(path, text));
        directories.chain(files.map(|(_, path, text)| describe(&path, has_text(&path, &text)))).collect()
    }

    pub(super) fn changes_configuration(&self, layout: &Layout) -> bool {
        self.configuration(layout).iter().any(|(_, path, text)| !has_text(path, text))
    }

    /// Whether the agent is to advertise another address than the installed file says.
    pub(super) fn changes_address(&self, layout: &Layout) -> bool {
        layout.config_file().exists()
            && !self.own.has("advertise")
            && route::installed_advertise(layout) != self.network.advertise
    }

    pub(super) fn install(&self, layout: &Layout) -> Result<(), Failure> {
        make_config_dir(layout)?;
        self.directories(layout).iter().try_for_each(|(access, path)| access.make_dir(path))?;
        self.files(layout).iter().try_for_each(|(access, path, text)| access.write(path, text))
    }
}

/// Whether this host has a store or a backup of one.
pub(super) fn has_store_files(layout: &Layout) -> bool {
    fs::read_dir(&layout.backups).is_ok_and(|files| files.flatten().any(|it| it.path().is_file()))
        || layout.data.join(disk::LOG).exists()
}

/// An existing directory keeps its mode, because the operator's files are in it too.
pub(super) fn make_config_dir(layout: &Layout) -> Result<(), Failure> {
    if layout.config.exists() { Ok(()) } else { layout.read_only().make_dir(&layout.config) }
}

fn is_owned(dir: &Path, access: Access) -> bool {
    dir.metadata().is_ok_and(|found| access.owner.is_none_or(|(user, _)| user == found.uid()))
}
