//! Manages the key that encrypts a master's data directory.
//!
//! ```text
//! <data_dir>/keys.json   the data key, wrapped by a secret
//! <data_dir>/data.key    the secret, unless another location is configured
//! ```
//! A secret stored next to the data protects only copies of the log, snapshots and archive. A secret stored
//! elsewhere also protects the disk.

use crate::error::{Error, at};
use crate::unlock::{self, UnlockError, UnlockRequest};
use crate::{secret, systemd};
use barque_files::durable::write;
use barque_seal::{DataKey, Sealer, WrappedKey};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use tokio::sync::oneshot;

/// Environment variable with the passphrase, or with a previous secret that the configured one replaces.
const UNLOCK_VARIABLE: &str = "BARQUE_UNLOCK";
const KEYS_FILE: &str = "keys.json";
const SECRET_FILE: &str = "data.key";

/// Source of the secret that unlocks a master's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EncryptionConfig {
    /// File with the secret, created if missing. Defaults to `data.key` in the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_file: Option<PathBuf>,
    /// Whether the secret is a passphrase that an operator enters at each start.
    #[serde(default)]
    pub passphrase: bool,
}

/// Unwraps the data directory's key, or creates it. If a passphrase is required, waits until one is supplied.
///
/// # Errors
///
/// Returns an error if the secret is wrong or the key files cannot be accessed.
pub async fn open(config: &EncryptionConfig, data_dir: &Path, is_interactive: bool) -> Result<Sealer, Error> {
    // Only the directory itself is private: the master's user must be able to traverse parents that root creates.
    data_dir.parent().map_or(Ok(()), fs::create_dir_all).map_err(at(data_dir))?;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(data_dir).map_err(at(data_dir))?;
    let env_secret = std::env::var(UNLOCK_VARIABLE).ok();
    if !config.passphrase {
        // Without the lock, two concurrent starts would each create a key, and one would lose its data.
        let dir_lock = File::open(data_dir).map_err(at(data_dir))?;
        dir_lock.lock().map_err(at(data_dir))?;
        let key =
            Keys::load(data_dir)?.open_with_file(&config.secret_file(data_dir), env_secret.as_deref())?;
        return Ok(Sealer::new(key));
    }
    let keys = Keys::load(data_dir)?;
    let before = keys.file_key(&config.secret_file(data_dir));
    let supplied = match env_secret {
        None if is_interactive && io::stdin().is_terminal() => {
            let read_secret = if keys.is_first(before.as_ref()) { secret::read_new } else { secret::read };
            Some(prompt_on_thread(read_secret, "Passphrase for this master's data").await?)
        }
        env_secret => env_secret,
    };
    let key = if let Some(passphrase) = supplied {
        keys.unlock(before, UnlockRequest { passphrase, next: None }).await?
    } else {
        tracing::warn!(data_dir = %data_dir.display(), "this master is locked: run `barque unlock`");
        systemd::ready("locked: run `barque unlock`");
        let unlock = async |unlocking| keys.unlock(before.clone(), unlocking).await;
        unlock::listen(data_dir, unlock).await?
    };
    // The passphrase has replaced the secret file.
    let _ = fs::remove_file(data_dir.join(SECRET_FILE));
    Ok(Sealer::new(key))
}

/// Returns whether the data directory has a key.
pub fn has_key(data_dir: &Path) -> bool {
    data_dir.join(KEYS_FILE).exists()
}

/// Prompts on a detached thread, so that shutdown does not wait for input.
async fn prompt_on_thread(
    read_secret: fn(&str) -> io::Result<String>,
    prompt: &'static str,
) -> Result<String, Error> {
    let (sender, receiver) = oneshot::channel();
    std::thread::spawn(move || sender.send(read_secret(prompt)));
    Ok(receiver.await??)
}

/// Returns whether no passphrase has been set yet, so that the next one becomes the passphrase.
///
/// # Errors
///
/// Returns an error if the key file cannot be read.
pub(crate) fn needs_initial_passphrase(config: &EncryptionConfig, data_dir: &Path) -> Result<bool, Error> {
    let keys = Keys::load(data_dir)?;
    Ok(keys.is_first(keys.file_key(&config.secret_file(data_dir)).as_ref()))
}

impl EncryptionConfig {
    /// Returns whether startup blocks until an operator supplies the passphrase.
    pub(super) fn needs_manual_unlock(&self) -> bool {
        self.passphrase && std::env::var_os(UNLOCK_VARIABLE).is_none()
    }

    /// Returns the file with the secret, which exists only if no passphrase is used.
    pub fn secret_file(&self, data_dir: &Path) -> PathBuf {
        self.key_file.clone().unwrap_or_else(|| data_dir.join(SECRET_FILE))
    }
}

/// The contents of `keys.json`.
struct Keys {
    file: PathBuf,
    wrapped: Option<WrappedKey>,
}

impl Keys {
    fn load(data_dir: &Path) -> Result<Self, Error> {
        let file = data_dir.join(KEYS_FILE);
        let with_path = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
        let wrapped = match fs::read(&file) {
            Ok(bytes) => Some(serde_json::from_slice(&bytes).map_err(|error| with_path(&error))?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(with_path(&error).into()),
        };
        Ok(Self { file, wrapped })
    }

    fn open(&self, secret: &[u8]) -> Result<DataKey, UnlockError> {
        let wrapped = self.wrapped.as_ref().ok_or(UnlockError::NoKey)?;
        wrapped.open(secret).map_err(|_| UnlockError::WrongSecret)
    }

    /// Returns the key if the secret file still unwraps it, which is the case until a passphrase is set.
    fn file_key(&self, file: &Path) -> Option<DataKey> {
        secret::read_file(file).ok().and_then(|secret| self.open(&secret).ok())
    }

    /// Returns whether no passphrase has been set yet.
    const fn is_first(&self, before: Option<&DataKey>) -> bool {
        before.is_some() || self.wrapped.is_none()
    }

    fn open_with_file(&self, file: &Path, env_secret: Option<&str>) -> Result<DataKey, Error> {
        let secret = match secret::read_file(file) {
            Ok(secret) => secret,
            Err(error)
                if error.kind() == io::ErrorKind::NotFound
                    && (self.wrapped.is_none() || env_secret.is_some()) =>
            {
                let secret = hex::encode(rand::random::<[u8; 32]>());
                write(file, secret.as_bytes()).map_err(at(file))?;
                secret.into_bytes()
            }
            Err(error) => return Err(self.locked_error(file, &error)),
        };
        if self.wrapped.is_none() {
            return Ok(self.wrap(DataKey::generate(), &secret)?);
        }
        match (self.open(&secret), env_secret) {
            (Ok(key), _) => Ok(key),
            // Rewraps the key with the secret from the file.
            (Err(_), Some(env_secret)) => Ok(self.wrap(self.open(env_secret.as_bytes())?, &secret)?),
            (Err(error), None) => Err(self.locked_error(file, &error)),
        }
    }

    fn locked_error(&self, file: &Path, reason: &dyn std::fmt::Display) -> Error {
        format!(
            "{} is locked and cannot be opened with {}: {reason}. Restore the original secret file, \
             or start once with the previous secret in {UNLOCK_VARIABLE}",
            self.file.display(),
            file.display()
        )
        .into()
    }

    /// Unwraps the key with a passphrase. If `file_key` is set, the key is still wrapped by the secret file
    /// and this passphrase is the first one.
    async fn unlock(
        &self,
        before: Option<DataKey>,
        unlocking: UnlockRequest,
    ) -> Result<DataKey, UnlockError> {
        let UnlockRequest { passphrase, next } = unlocking;
        // Key derivation is deliberately slow.
        let work = || {
            let is_first = self.is_first(before.as_ref());
            let key = match before {
                Some(key) => key,
                // Hours may have passed since the file was read.
                None if self.wrapped.is_none() && self.file.exists() => {
                    return Err(UnlockError::CreatedConcurrently);
                }
                None if self.wrapped.is_none() => DataKey::generate(),
                None => self.open(passphrase.as_bytes())?,
            };
            let next = next.as_ref().or(is_first.then_some(&passphrase));
            match next {
                Some(next) => self.wrap(key, next.as_bytes()).map_err(UnlockError::Write),
                None => Ok(key),
            }
        };
        tokio::task::block_in_place(work)
    }

    fn wrap(&self, key: DataKey, secret: &[u8]) -> io::Result<DataKey> {
        write(&self.file, &serde_json::to_vec(&WrappedKey::new(&key, secret))?).map_err(at(&self.file))?;
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file_config(key_file: Option<&Path>) -> EncryptionConfig {
        EncryptionConfig { key_file: key_file.map(Path::to_owned), passphrase: false }
    }

    fn sealed_record(sealer: &Sealer) -> Vec<u8> {
        let mut record = Vec::new();
        sealer.seal(&mut record, b"", |record| record.extend_from_slice(b"text"));
        record
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn opens_only_with_original_secret_file() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let mut record = sealed_record(&open(&file_config(None), &data, false).await.unwrap());
        let elsewhere = dir.path().join("key");
        fs::rename(data.join(SECRET_FILE), &elsewhere).unwrap();
        let sealer = open(&file_config(Some(&elsewhere)), &data, false).await.unwrap();
        assert!(sealer.open(&mut record, b"").is_ok());
        let error = open(&file_config(None), &data, false).await.unwrap_err().to_string();
        assert!(error.contains("is locked") && error.contains(SECRET_FILE), "{error}");
        fs::write(&elsewhere, "another").unwrap();
        let error = open(&file_config(Some(&elsewhere)), &data, false).await.unwrap_err().to_string();
        assert!(error.contains("the passphrase or key is incorrect"), "{error}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn errors_name_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let blocked = dir.path().join("file/data");
        let secret = dir.path().join("missing/key");
        fs::write(dir.path().join("file"), "").unwrap();
        for (config, data_dir, named) in [
            (file_config(None), blocked.as_path(), &blocked),
            (file_config(Some(&secret)), dir.path(), &secret),
        ] {
            let error = open(&config, data_dir, false).await.unwrap_err().to_string();
            assert!(error.starts_with(named.to_str().unwrap()), "{error}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn passphrase_replaces_file_and_can_be_changed() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = sealed_record(&open(&file_config(None), dir.path(), false).await.unwrap());
        let keys = || Keys::load(dir.path()).unwrap();
        let unlocking = |passphrase: &str, next: Option<&str>| UnlockRequest {
            passphrase: passphrase.into(),
            next: next.map(str::to_owned),
        };
        let before = keys().open(&secret::read_file(&dir.path().join(SECRET_FILE)).unwrap()).unwrap();
        keys().unlock(Some(before), unlocking("first", None)).await.unwrap();
        assert!(keys().unlock(None, unlocking("wrong", None)).await.is_err());
        keys().unlock(None, unlocking("first", Some("second"))).await.unwrap();
        assert!(keys().unlock(None, unlocking("first", None)).await.is_err());
        let key = keys().unlock(None, unlocking("second", None)).await.unwrap();
        assert!(Sealer::new(key).open(&mut record, b"").is_ok());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn concurrent_starts_never_overwrite_key() {
        let dir = tempfile::tempdir().unwrap();
        let first = Keys::load(dir.path()).unwrap();
        let second = Keys::load(dir.path()).unwrap();
        let unlocking = |passphrase: &str| UnlockRequest { passphrase: passphrase.into(), next: None };
        first.unlock(None, unlocking("first")).await.unwrap();
        assert!(
            second
                .unlock(None, unlocking("second"))
                .await
                .unwrap_err()
                .to_string()
                .contains("restart this master")
        );
        assert!(Keys::load(dir.path()).unwrap().open(b"first").is_ok());

        let data = dir.path().join("data");
        let start = || {
            tokio::runtime::Runtime::new().unwrap().block_on(open(&file_config(None), &data, false)).unwrap()
        };
        let sealers: Vec<Sealer> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(start)).collect();
            threads.into_iter().map(|threads| threads.join().unwrap()).collect()
        });
        for sealer in &sealers {
            assert!(sealers[0].open(&mut sealed_record(sealer), b"").is_ok(), "all starts share one key");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn accepts_any_passphrase_only_initially() {
        let dir = tempfile::tempdir().unwrap();
        let needs_initial = || needs_initial_passphrase(&file_config(None), dir.path()).unwrap();
        assert!(needs_initial(), "no key exists yet");
        open(&file_config(None), dir.path(), false).await.unwrap();
        assert!(needs_initial(), "the key is wrapped by the secret file");
        let keys = Keys::load(dir.path()).unwrap();
        let before = keys.file_key(&dir.path().join(SECRET_FILE));
        keys.unlock(before, UnlockRequest { passphrase: "first".into(), next: None }).await.unwrap();
        assert!(!needs_initial());
    }
}
