//! The installation's settings, as this master has applied them. They can change at any time.

use crate::blobs::BlobSetting;
use crate::function::FunctionSettings;
use crate::{DEFAULT_LOAD_BALANCER_DOMAIN, MasterContext};
use barque_backup::Backups;
use barque_backup::volume::VolumeBackups;
use barque_model::healthy_after::HEALTHY_AFTER_S;
use object_store::ObjectStore;
use std::sync::Arc;

/// The settings that operations read.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Default for new services: seconds after which a task without a health check counts as healthy. 0 means
    /// immediately, unless a circuit breaker is enabled.
    pub healthy_after_s: u32,
    /// The backup service. Backup operations fail without one.
    pub backups: Option<Backups>,
    /// The backups of volumes, in the same store.
    pub volume_backups: Option<VolumeBackups>,
    /// The blob store. Read it through [`MasterContext::blobs`].
    pub blobs: Option<Arc<dyn ObjectStore>>,
    /// How the blob store was selected.
    pub blob_setting: BlobSetting,
    /// The domain in which new load balancers get their DNS names.
    pub load_balancer_domain: String,
    /// Where and how Lambda functions run.
    pub functions: FunctionSettings,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            healthy_after_s: HEALTHY_AFTER_S,
            backups: None,
            volume_backups: None,
            blobs: None,
            blob_setting: BlobSetting::default(),
            load_balancer_domain: DEFAULT_LOAD_BALANCER_DOMAIN.to_owned(),
            functions: FunctionSettings::default(),
        }
    }
}

impl MasterContext {
    /// Returns the current settings.
    #[must_use]
    pub fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.settings.lock())
    }

    /// Changes the settings of this value and of all its clones.
    pub fn update_settings(&self, update: impl FnOnce(&mut Settings)) {
        update(Arc::make_mut(&mut self.settings.lock()));
    }
}
