//! The machines that the suite runs on, one per runtime.

mod docker;
mod oci;
pub(crate) mod rootless;
mod sim;
mod tool;

use std::sync::Arc;

use barque_runtime::Runtime;

/// The image of every case: one static program behind an entry point.
pub(crate) const IMAGE: &str = "barque.local/conformance:1";
/// What the image itself sets, for the cases about merging.
pub(crate) const IMAGE_DIRECTORY: &str = "/srv";
pub(crate) const IMAGE_VARIABLE: (&str, &str) = ("FROM_IMAGE", "yes");

pub(crate) use oci::run_as_shim;

/// Which runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Sim,
    Docker,
    Oci,
    /// The embedded runtime without root.
    Rootless,
}

impl Kind {
    pub(crate) const ALL: [Self; 4] = [Self::Sim, Self::Docker, Self::Oci, Self::Rootless];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sim => "sim",
            Self::Docker => "docker",
            Self::Oci => "oci",
            Self::Rootless => "rootless",
        }
    }
}

/// Machines with the image on them.
#[async_trait::async_trait]
pub(crate) trait Backend: Send + Sync {
    fn kind(&self) -> Kind;

    /// The runtime of the machine called `machine`, new or as it was left: opening one again is what a restarted
    /// agent does. Every case has a machine of its own.
    async fn open(&self, machine: &str) -> Result<Arc<dyn Runtime>, String>;

    /// Removes what the suite itself has put on this host.
    async fn clear(&self) {}
}

/// Why a runtime cannot be tried here: what it needs, and in words.
pub(crate) struct Absent {
    pub(crate) need: &'static str,
    pub(crate) reason: String,
}

impl Absent {
    pub(crate) fn new(need: &'static str, reason: impl Into<String>) -> Self {
        Self { need, reason: reason.into() }
    }
}

pub(crate) async fn prepare(kind: Kind) -> Result<Arc<dyn Backend>, Absent> {
    match kind {
        Kind::Sim => Ok(Arc::new(sim::Sim::default())),
        Kind::Docker => Ok(Arc::new(docker::Docker::prepare().await?)),
        Kind::Oci => Ok(Arc::new(oci::Oci::prepare().await?)),
        Kind::Rootless => Ok(Arc::new(rootless::prepare().await?)),
    }
}
