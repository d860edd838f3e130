//! Contexts: ways to clusters from any machine, each with a certificate of its own by which the managers know who calls.
//!
//! Each is one file, so that a renewed certificate and its key take the place of the old ones together.

use pki::{Material, PersonIdentity};
use proto::model::{ClusterId, Name};
use serde::{Deserialize, Serialize};
use std::{
    env, fmt, fs,
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::SystemTime,
};

/// The name that stands for no context.
pub const NO_CONTEXT: &str = "default";
/// The file that names the one in use.
const CURRENT: &str = "current";

/// A way to a cluster.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context {
    /// Its name on this machine.
    pub name: Name,
    /// `HOST:PORT` of managers, tried in this order.
    pub hosts: Vec<String>,
    /// The addresses that the managers advertised at the last connection, tried after `hosts`.
    #[serde(default)]
    pub managers: Vec<String>,
    /// The address of the last connection. It is tried first, so that a lost manager delays only one command.
    #[serde(default)]
    pub last_host: Option<String>,
    /// Who its user is in the cluster, as it was when the certificate was made.
    pub user: String,
    /// Their role then.
    pub role: String,
    /// The cluster's root certificate (PEM).
    root: String,
    /// The user's certificate (PEM).
    certificate: String,
    /// Its key (PEM).
    key: String,
}

impl fmt::Debug for Context {
    /// Leaves the key out.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("name", &self.name)
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}

impl Context {
    /// A context with a certificate that was just made.
    pub fn new(name: Name, hosts: Vec<String>, [user, role]: [String; 2], material: Material) -> Self {
        let Material { cert_pem: certificate, key_pem: key, root_pem: root } = material;
        Self { name, hosts, managers: Vec::new(), last_host: None, user, role, root, certificate, key }
    }

    /// Returns the given and the learned addresses, in the order in which they are tried.
    pub fn addresses(&self) -> Vec<String> {
        let learned = self.managers.iter().filter(|addr| !self.hosts.contains(addr));
        let mut addresses: Vec<String> = self.hosts.iter().chain(learned).cloned().collect();
        addresses.sort_by_key(|addr| Some(addr) != self.last_host.as_ref());
        addresses
    }

    /// What is shown to managers, and what they must show.
    pub fn material(&self) -> Material {
        let Self { certificate, key, root, .. } = self.clone();
        Material { cert_pem: certificate, key_pem: key, root_pem: root }
    }

    /// When its certificate ends; `None` if it is damaged.
    pub fn ends_at(&self) -> Option<SystemTime> {
        PersonIdentity::of_pem(&self.certificate).map(|identity| identity.not_after)
    }

    /// Whether half of its certificate's life is over, so that it is to be renewed when it is used.
    pub fn is_due(&self, now: SystemTime) -> bool {
        PersonIdentity::of_pem(&self.certificate).is_some_and(|identity| {
            let life = identity.not_after.duration_since(identity.not_before).unwrap_or_default();
            now > identity.not_before + life / 2
        })
    }
}

/// What a repeated `swarm init` needs to recognize the cluster that it may complete.
#[derive(Debug, Serialize, Deserialize)]
pub struct PendingInit {
    /// The ID of the cluster's first node.
    pub node: String,
    /// The options that created the cluster.
    pub options: String,
}

/// Says what is wrong with contexts.
#[derive(Debug, thiserror::Error)]
pub enum ContextError {
    /// There is none of that name.
    #[error("context `{name}` not found: see 'shoal context ls', or create it with 'shoal context create'")]
    Missing {
        /// What was asked for.
        name: String,
    },
    /// There is one already.
    #[error("context `{name}` already exists: remove it first with 'shoal context rm {name}'")]
    Taken {
        /// Its name.
        name: String,
    },
    /// It is in use.
    #[error("context `{name}` is in use: switch to another with 'shoal context use', or use --force")]
    InUse {
        /// Its name.
        name: String,
    },
    /// A file can't be read or written.
    #[error("cannot access the context store at `{path}`")]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// Where a user's contexts are.
#[derive(Debug, Clone)]
pub struct Contexts(PathBuf);

impl Contexts {
    /// `shoal` in `XDG_CONFIG_HOME`, else in `~/.config`.
    pub fn usual() -> Self {
        let home = || PathBuf::from(env::var_os("HOME").unwrap_or_default()).join(".config");
        let folder = env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty());
        Self(folder.map_or_else(home, PathBuf::from).join("shoal/contexts"))
    }

    /// Those in a folder.
    pub fn at(folder: PathBuf) -> Self {
        Self(folder)
    }

    /// The one of a name.
    pub fn find(&self, name: &str) -> Result<Context, ContextError> {
        let missing = || ContextError::Missing { name: name.to_owned() };
        let path = self.path(&name.parse().map_err(|_| missing())?);
        match fs::read(&path) {
            Ok(text) => serde_json::from_slice(&text).map_err(|error| failed(&path)(error.into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(missing()),
            Err(error) => Err(failed(&path)(error)),
        }
    }

    /// All, by name.
    pub fn all(&self) -> Result<Vec<Context>, ContextError> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let names =
            files.filter_map(|file| file.file_name().to_str()?.strip_suffix(".json").map(str::to_owned));
        let mut names: Vec<String> = names.collect();
        names.sort();
        names.iter().map(|name| self.find(name)).collect()
    }

    /// The name of the one in use, if any is.
    pub fn current(&self) -> Option<String> {
        let name = fs::read_to_string(self.0.join(CURRENT)).ok()?;
        Some(name.trim().to_owned()).filter(|name| !name.is_empty() && name != NO_CONTEXT)
    }

    /// Uses one from now on; `default` uses none.
    pub fn choose(&self, name: &str) -> Result<(), ContextError> {
        if name != NO_CONTEXT {
            self.find(name)?;
        }
        self.write(&self.0.join(CURRENT), name.as_bytes())
    }

    /// Makes sure that a new one may have a name.
    pub fn check_free(&self, name: &Name) -> Result<(), ContextError> {
        match name.as_str() == NO_CONTEXT || self.path(name).exists() {
            true => Err(ContextError::Taken { name: name.to_string() }),
            false => Ok(()),
        }
    }

    /// Keeps one, in place of what it was before.
    pub fn save(&self, context: &Context) -> Result<(), ContextError> {
        let path = self.path(&context.name);
        let text = serde_json::to_vec_pretty(context).map_err(|error| failed(&path)(error.into()))?;
        self.write(&path, &text)
    }

    /// Records the managers of a context and the address that responded, if they have changed.
    pub fn record_managers(
        &self,
        used: &Context,
        managers: Vec<String>,
        host: String,
    ) -> Result<(), ContextError> {
        // Its certificate may have been renewed since it was loaded, or its name given to another cluster.
        let stored = self.find(used.name.as_str())?;
        let updated = Context { managers, last_host: Some(host), ..stored.clone() };
        if updated == stored || stored.hosts != used.hosts { Ok(()) } else { self.save(&updated) }
    }

    /// Adds an address to those that a context was created with.
    pub fn add_host(&self, name: &Name, host: String) -> Result<(), ContextError> {
        let mut context = self.find(name.as_str())?;
        if !context.hosts.contains(&host) {
            context.hosts.push(host);
        }
        self.save(&context)
    }

    /// Stores a cluster's backup key, and returns its path. The file outlives the context, and no other cluster replaces it.
    pub fn save_backup_key(
        &self,
        name: &Name,
        cluster: ClusterId,
        key: &str,
    ) -> Result<PathBuf, ContextError> {
        let path = self.0.join(format!("{name}-{cluster}.backup-key"));
        self.write(&path, format!("{key}\n").as_bytes()).map(|()| path)
    }

    /// Returns the record of a `swarm init` that has created a cluster, but has not saved this context yet.
    pub fn pending_init(&self, name: &Name) -> Option<PendingInit> {
        serde_json::from_slice(&fs::read(self.pending_path(name)).ok()?).ok()
    }

    /// Stores that record.
    pub fn begin_init(&self, name: &Name, pending: &PendingInit) -> Result<(), ContextError> {
        let path = self.pending_path(name);
        self.write(&path, &serde_json::to_vec(pending).map_err(|error| failed(&path)(error.into()))?)
    }

    /// Removes that record.
    pub fn end_init(&self, name: &Name) -> Result<(), ContextError> {
        let path = self.pending_path(name);
        fs::remove_file(&path).map_err(failed(&path))
    }

    fn pending_path(&self, name: &Name) -> PathBuf {
        self.0.join(format!("{name}.pending"))
    }

    /// Forgets one, with its key.
    pub fn remove(&self, name: &str, force: bool) -> Result<(), ContextError> {
        let context = self.find(name)?;
        if self.current().as_deref() == Some(name) {
            if !force {
                return Err(ContextError::InUse { name: name.to_owned() });
            }
            self.choose(NO_CONTEXT)?;
        }
        let path = self.path(&context.name);
        fs::remove_file(&path).map_err(failed(&path))
    }

    fn path(&self, name: &Name) -> PathBuf {
        self.0.join(format!("{name}.json"))
    }

    /// Only the user can read what is there, and never half of it.
    fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), ContextError> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0).map_err(failed(&self.0))?;
        let beside = path.with_extension(format!("new{}", std::process::id()));
        let written = (|| {
            let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&beside)?;
            file.write_all(bytes)?;
            file.sync_all()?;
            fs::rename(&beside, path)
        })();
        written.map_err(|error| {
            let _ = fs::remove_file(&beside);
            failed(path)(error)
        })
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> ContextError {
    |source| ContextError::File { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::damaged;
    use std::os::unix::fs::PermissionsExt;

    fn context(name: &str) -> Context {
        let text = |text: &str| format!("hidden {text}");
        let material = Material { cert_pem: text("c"), key_pem: text("k"), root_pem: text("r") };
        let who = ["eve".to_owned(), "viewer".to_owned()];
        Context::new(name.parse().unwrap(), vec!["m1:2377".into()], who, material)
    }

    #[test]
    fn a_context_is_kept_for_its_user_alone_and_forgotten_when_it_is_not_in_use() {
        let folder = tempfile::tempdir().unwrap();
        let contexts = Contexts::at(folder.path().join("new/contexts"));
        assert_eq!((contexts.all().unwrap(), contexts.current()), (vec![], None));
        contexts.save(&context("prod")).unwrap();
        assert!(contexts.check_free(&"prod".parse().unwrap()).is_err());
        assert_eq!(contexts.find("prod").unwrap(), context("prod"));
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&contexts.0), mode(&contexts.0.join("prod.json"))), (0o700, 0o600));
        assert!(!format!("{:?}", context("prod")).contains("hidden"));

        contexts.choose("prod").unwrap();
        assert_eq!(contexts.current().as_deref(), Some("prod"));
        assert!(matches!(contexts.remove("prod", false), Err(ContextError::InUse { .. })));
        contexts.remove("prod", true).unwrap();
        assert_eq!((contexts.all().unwrap(), contexts.current()), (vec![], None));
        for missing in ["prod", "../prod", ""] {
            assert!(matches!(contexts.choose(missing), Err(ContextError::Missing { .. })), "{missing}");
        }
    }

    #[test]
    fn a_context_follows_the_managers_and_keeps_its_given_address() {
        let folder = tempfile::tempdir().unwrap();
        let contexts = Contexts::at(folder.path().to_owned());
        contexts.save(&context("prod")).unwrap();
        let learn = |managers: [&str; 2], host: &str| {
            contexts
                .record_managers(&context("prod"), managers.map(String::from).into(), host.into())
                .unwrap();
            contexts.find("prod").unwrap().addresses()
        };
        assert_eq!(learn(["m2:2377", "m1:2377"], "m1:2377"), ["m1:2377", "m2:2377"]);
        assert_eq!(learn(["m3:2377", "m4:2377"], "m4:2377"), ["m4:2377", "m1:2377", "m3:2377"]);
    }

    proptest! {
        #[test]
        fn a_garbled_context_is_survived(bytes in damaged(vec![serde_json::to_vec(&context("prod")).unwrap()])) {
            let folder = tempfile::tempdir().unwrap();
            fs::write(folder.path().join("prod.json"), bytes).unwrap();
            match Contexts::at(folder.path().to_owned()).find("prod") {
                Ok(found) => prop_assert!(found.ends_at().is_none() && !found.is_due(SystemTime::now())),
                Err(error) => prop_assert!(error.to_string().contains("prod.json"), "{}", error),
            }
        }
    }
}
