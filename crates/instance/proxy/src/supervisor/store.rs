//! The encrypted copy of the configuration, with which the proxy starts while no master is reachable.

use barque_files::durable;
use barque_proxy_api::ProxyConfig;
use barque_seal::{DataKey, Sealer, WrappedKey};
use prost::Message;
use std::convert::Infallible;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use tokio::sync::watch;

const CONFIG_FILE: &str = "config.sealed";
const KEY_FILE: &str = "key.json";

/// Creates the proxy's directory. Its mode is what protects the control sockets.
pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

pub(super) fn delete(dir: &Path) {
    // The file may not exist.
    let _ = fs::remove_file(dir.join(CONFIG_FILE));
}

#[derive(Clone)]
pub(super) struct Store {
    dir: PathBuf,
    secret: Arc<[u8]>,
}

impl Store {
    pub(super) fn new(dir: &Path, secret: &[u8]) -> Self {
        Self { dir: dir.to_owned(), secret: secret.into() }
    }

    pub(super) async fn load(&self) -> Option<Arc<ProxyConfig>> {
        match self.blocking(Self::read).await {
            Ok(config) => Some(Arc::new(config)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!(%error, "failed to read the stored proxy configuration; waiting for a master");
                None
            }
        }
    }

    /// Stores each configuration, and then sets `saved` to its index. A failure deletes the outdated copy and
    /// counts as saved, so that a full disk does not hold up deployments.
    pub(super) async fn save_changes(
        &self,
        mut stored: Option<Arc<ProxyConfig>>,
        mut updates: watch::Receiver<Option<Arc<ProxyConfig>>>,
        saved: &watch::Sender<u64>,
    ) -> Infallible {
        loop {
            let latest = updates.borrow_and_update().clone();
            if let Some(config) = latest {
                let index = config.index;
                if stored.as_ref().map_or(!config.nodes.is_empty(), |stored| !stored.diff(&config).is_empty())
                {
                    stored = Some(Arc::clone(&config));
                    if let Err(error) = self.blocking(move |store| store.write(&config)).await {
                        tracing::warn!(%error, "failed to store the proxy configuration");
                        delete(&self.dir);
                        stored = None;
                    }
                }
                saved.send_replace(index);
            }
            if updates.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.clone();
        tokio::task::spawn_blocking(move || work(&store)).await?
    }

    fn read_key(&self) -> io::Result<DataKey> {
        let wrapped: WrappedKey = serde_json::from_slice(&fs::read(self.dir.join(KEY_FILE))?)?;
        wrapped.open(&self.secret).map_err(io::Error::other)
    }

    fn read(&self) -> io::Result<ProxyConfig> {
        let mut record = fs::read(self.dir.join(CONFIG_FILE))?;
        let text = Sealer::new(self.read_key()?).open(&mut record, CONFIG_FILE.as_bytes());
        ProxyConfig::decode(&record[text.map_err(io::Error::other)?]).map_err(io::Error::other)
    }

    fn write(&self, config: &ProxyConfig) -> io::Result<()> {
        create_dir(&self.dir)?;
        let key = self.read_key().or_else(|_| {
            let key = DataKey::generate();
            durable::write(
                &self.dir.join(KEY_FILE),
                &serde_json::to_vec(&WrappedKey::new(&key, &self.secret))?,
            )?;
            io::Result::Ok(key)
        })?;
        let mut record = Vec::new();
        Sealer::new(key)
            .seal(&mut record, CONFIG_FILE.as_bytes(), |text| text.extend(config.encode_to_vec()));
        durable::write(&self.dir.join(CONFIG_FILE), &record)
    }
}
