//! With what a master's data directory is encrypted.
//!
//! ```text
//! <data_dir>/keys.json   the data key, wrapped by a secret
//! <data_dir>/data.key    the secret, as long as no other place is configured
//! ```
//! A secret beside the data protects copies of the log, of snapshots and of the archive; one that is elsewhere protects the disk.

use crate::error::Error;
use crate::secret;
use crate::unlock::{self, UnlockError, Unlocking};
use barque_files::durable::write;
use barque_seal::{DataKey, Sealer, WrappedKey};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use tokio::sync::oneshot;

/// The secret: a passphrase, or one that is to be replaced by what the configuration names.
const VARIABLE: &str = "BARQUE_UNLOCK";
const KEYS: &str = "keys.json";
const SECRET: &str = "data.key";

/// Where the secret is that opens a master's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EncryptionConfig {
    /// A file with it, made if there is none; `data.key` in the data directory if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_file: Option<PathBuf>,
    /// Somebody types it at each start.
    #[serde(default)]
    passphrase: bool,
}

/// Opens the key of a data directory, or makes it. With a passphrase it waits for somebody who has it.
///
/// # Errors
/// If the secret does not open it.
pub(crate) async fn open(config: &EncryptionConfig, data_dir: &Path, may_ask: bool) -> Result<Sealer, Error> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(data_dir)?;
    let given = std::env::var(VARIABLE).ok();
    if !config.passphrase {
        // Two that begin at once would each make a key, and the data of one be lost with it.
        let alone = File::open(data_dir)?;
        alone.lock()?;
        let key = Keys::of(data_dir)?.open_by_file(&config.secret_file(data_dir), given.as_deref())?;
        return Ok(Sealer::new(key));
    }
    let keys = Keys::of(data_dir)?;
    let before = keys.before(&config.secret_file(data_dir));
    let told = match given {
        None if may_ask && io::stdin().is_terminal() => {
            let ask = if keys.is_first(before.as_ref()) { secret::choose } else { secret::read };
            Some(asked(ask, "Passphrase of this master's data").await?)
        }
        given => given,
    };
    let key = if let Some(passphrase) = told {
        keys.unlock(before, Unlocking { passphrase, next: None }).await?
    } else {
        tracing::warn!(data_dir = %data_dir.display(), "this master is locked: `barque unlock` opens it");
        let unlock = async |unlocking| keys.unlock(before.clone(), unlocking).await;
        unlock::listen(data_dir, unlock).await?
    };
    // It opens nothing any more.
    let _ = fs::remove_file(data_dir.join(SECRET));
    Ok(Sealer::new(key))
}

/// Whether a data directory has a key.
pub(crate) fn has_begun(data_dir: &Path) -> bool {
    data_dir.join(KEYS).exists()
}

/// A thread of its own: nobody waits for somebody who never types anything.
async fn asked(ask: fn(&str) -> io::Result<String>, question: &'static str) -> Result<String, Error> {
    let (answer, answered) = oneshot::channel();
    std::thread::spawn(move || answer.send(ask(question)));
    Ok(answered.await??)
}

/// Whether the next passphrase that a master is told is its first one, whatever it is.
///
/// # Errors
/// If its directory cannot be read.
pub(crate) fn takes_any_passphrase(config: &EncryptionConfig, data_dir: &Path) -> Result<bool, Error> {
    let keys = Keys::of(data_dir)?;
    Ok(keys.is_first(keys.before(&config.secret_file(data_dir)).as_ref()))
}

impl EncryptionConfig {
    /// Whether a master that starts waits for somebody who has the passphrase.
    pub(super) fn waits_for_somebody(&self) -> bool {
        self.passphrase && std::env::var_os(VARIABLE).is_none()
    }

    fn secret_file(&self, data_dir: &Path) -> PathBuf {
        self.key_file.clone().unwrap_or_else(|| data_dir.join(SECRET))
    }
}

/// `keys.json`.
struct Keys {
    file: PathBuf,
    wrapped: Option<WrappedKey>,
}

impl Keys {
    fn of(data_dir: &Path) -> Result<Self, Error> {
        let file = data_dir.join(KEYS);
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
        let wrapped = match fs::read(&file) {
            Ok(bytes) => Some(serde_json::from_slice(&bytes).map_err(|error| failed(&error))?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(failed(&error).into()),
        };
        Ok(Self { file, wrapped })
    }

    fn open(&self, secret: &[u8]) -> Result<DataKey, UnlockError> {
        let wrapped = self.wrapped.as_ref().ok_or(UnlockError::NoKey)?;
        wrapped.open(secret).map_err(|_| UnlockError::WrongSecret)
    }

    /// The key, if the secret of before opens it: until somebody has chosen a passphrase.
    fn before(&self, file: &Path) -> Option<DataKey> {
        secret::of_file(file).ok().and_then(|secret| self.open(&secret).ok())
    }

    /// Whether nobody has chosen a passphrase yet.
    const fn is_first(&self, before: Option<&DataKey>) -> bool {
        before.is_some() || self.wrapped.is_none()
    }

    fn open_by_file(&self, file: &Path, given: Option<&str>) -> Result<DataKey, Error> {
        let secret = match secret::of_file(file) {
            Ok(secret) => secret,
            Err(error)
                if error.kind() == io::ErrorKind::NotFound && (self.wrapped.is_none() || given.is_some()) =>
            {
                let secret = hex::encode(rand::random::<[u8; 32]>());
                write(file, secret.as_bytes())?;
                secret.into_bytes()
            }
            Err(error) => return Err(self.locked(file, &error)),
        };
        if self.wrapped.is_none() {
            return Ok(self.wrap(DataKey::generate(), &secret)?);
        }
        match (self.open(&secret), given) {
            (Ok(key), _) => Ok(key),
            // From now on the file opens it.
            (Err(_), Some(given)) => Ok(self.wrap(self.open(given.as_bytes())?, &secret)?),
            (Err(error), None) => Err(self.locked(file, &error)),
        }
    }

    fn locked(&self, file: &Path, why: &dyn std::fmt::Display) -> Error {
        format!(
            "{} is locked, and {} does not open it: {why}. Put back the file that was there, or start once with the secret of \
             before in {VARIABLE}",
            self.file.display(),
            file.display()
        )
        .into()
    }

    /// Opens the key by a passphrase. `before` is the key itself, if it still opens without one: then this is the first passphrase.
    async fn unlock(&self, before: Option<DataKey>, unlocking: Unlocking) -> Result<DataKey, UnlockError> {
        let Unlocking { passphrase, next } = unlocking;
        // Guesses are meant to take a while.
        let work = || {
            let is_first = self.is_first(before.as_ref());
            let key = match before {
                Some(key) => key,
                // It may have taken hours until somebody came.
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
        write(&self.file, &serde_json::to_vec(&WrappedKey::new(&key, secret))?)?;
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by_file(key_file: Option<&Path>) -> EncryptionConfig {
        EncryptionConfig { key_file: key_file.map(Path::to_owned), passphrase: false }
    }

    fn seals(sealer: &Sealer) -> Vec<u8> {
        let mut record = Vec::new();
        sealer.seal(&mut record, b"", |record| record.extend_from_slice(b"text"));
        record
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_secret_can_be_moved_and_lost_but_not_guessed() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let mut record = seals(&open(&by_file(None), &data, false).await.unwrap());
        let elsewhere = dir.path().join("key");
        fs::rename(data.join(SECRET), &elsewhere).unwrap();
        let sealer = open(&by_file(Some(&elsewhere)), &data, false).await.unwrap();
        assert!(sealer.open(&mut record, b"").is_ok());
        let error = open(&by_file(None), &data, false).await.unwrap_err().to_string();
        assert!(error.contains("is locked") && error.contains(SECRET), "{error}");
        fs::write(&elsewhere, "another").unwrap();
        let error = open(&by_file(Some(&elsewhere)), &data, false).await.unwrap_err().to_string();
        assert!(error.contains("the passphrase or key is incorrect"), "{error}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_passphrase_takes_the_place_of_the_file_and_can_be_changed() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = seals(&open(&by_file(None), dir.path(), false).await.unwrap());
        let keys = || Keys::of(dir.path()).unwrap();
        let unlocking = |passphrase: &str, next: Option<&str>| Unlocking {
            passphrase: passphrase.into(),
            next: next.map(str::to_owned),
        };
        let before = keys().open(&secret::of_file(&dir.path().join(SECRET)).unwrap()).unwrap();
        keys().unlock(Some(before), unlocking("first", None)).await.unwrap();
        assert!(keys().unlock(None, unlocking("wrong", None)).await.is_err());
        keys().unlock(None, unlocking("first", Some("second"))).await.unwrap();
        assert!(keys().unlock(None, unlocking("first", None)).await.is_err());
        let key = keys().unlock(None, unlocking("second", None)).await.unwrap();
        assert!(Sealer::new(key).open(&mut record, b"").is_ok());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn of_two_that_begin_at_once_none_takes_away_the_key_of_the_other() {
        let dir = tempfile::tempdir().unwrap();
        let (one, other) = (Keys::of(dir.path()).unwrap(), Keys::of(dir.path()).unwrap());
        let unlocking = |passphrase: &str| Unlocking { passphrase: passphrase.into(), next: None };
        one.unlock(None, unlocking("first")).await.unwrap();
        assert!(
            other
                .unlock(None, unlocking("second"))
                .await
                .unwrap_err()
                .to_string()
                .contains("restart this master")
        );
        assert!(Keys::of(dir.path()).unwrap().open(b"first").is_ok());

        let data = dir.path().join("data");
        let begin =
            || tokio::runtime::Runtime::new().unwrap().block_on(open(&by_file(None), &data, false)).unwrap();
        let sealers: Vec<Sealer> = std::thread::scope(|scope| {
            let begun: Vec<_> = (0..8).map(|_| scope.spawn(begin)).collect();
            begun.into_iter().map(|begun| begun.join().unwrap()).collect()
        });
        for sealer in &sealers {
            assert!(sealers[0].open(&mut seals(sealer), b"").is_ok(), "all have one key");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_a_first_passphrase_is_taken_whatever_it_is() {
        let dir = tempfile::tempdir().unwrap();
        let takes_any = || takes_any_passphrase(&by_file(None), dir.path()).unwrap();
        assert!(takes_any(), "there is no key");
        open(&by_file(None), dir.path(), false).await.unwrap();
        assert!(takes_any(), "a file opens it");
        let keys = Keys::of(dir.path()).unwrap();
        let before = keys.before(&dir.path().join(SECRET));
        keys.unlock(before, Unlocking { passphrase: "first".into(), next: None }).await.unwrap();
        assert!(!takes_any());
    }
}
