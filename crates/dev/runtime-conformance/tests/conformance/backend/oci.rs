//! The embedded runtime, as root on this machine or without.

use std::net::Ipv4Addr;
use std::process::{Command, ExitCode};
use std::sync::Arc;

use barque_host::network::BridgeConfig;
use barque_image::ImageStore;
use barque_runtime::Runtime;
use barque_runtime_oci::{OciConfig, OciRuntime};

use super::{Absent, Backend, IMAGE, Kind, rootless, tool};

/// The word that makes this program the shim of the embedded runtime.
const SHIM: &str = "oci-shim";
/// A bridge of the suite's own, so that it disturbs no Barque that runs here.
const BRIDGE: &str = "bqconform0";
const SUBNET: &str = "10.179.0.0/16";

/// The embedded runtime executes this very program as its shim: does so now if that is what was asked for.
pub(crate) fn run_as_shim() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    (arguments.next()? == SHIM).then(|| barque_runtime_oci::shim_main(arguments))
}

pub(crate) struct Oci {
    directory: tempfile::TempDir,
}

impl Oci {
    pub(crate) async fn prepare() -> Result<Self, Absent> {
        if rootless::is_here() {
            return Err(Absent::new("root", "this is not root"));
        }
        Self::prepare_as("root").await
    }

    /// `need` is what its absence is called.
    pub(crate) async fn prepare_as(need: &'static str) -> Result<Self, Absent> {
        let absent = |reason: String| Absent::new(need, reason);
        barque_runtime_oci::probe().map_err(|error| absent(error.to_string()))?;
        let directory = tempfile::tempdir().map_err(|error| absent(error.to_string()))?;
        let store =
            ImageStore::open(directory.path().join("images")).map_err(|error| absent(error.to_string()))?;
        store.build(IMAGE, &tool::recipe()?).map_err(|error| absent(error.to_string()))?;
        Ok(Self { directory })
    }
}

#[async_trait::async_trait]
impl Backend for Oci {
    fn kind(&self) -> Kind {
        if rootless::is_here() { Kind::Rootless } else { Kind::Oci }
    }

    async fn open(&self, machine: &str) -> Result<Arc<dyn Runtime>, String> {
        let root = self.directory.path();
        let mut config = OciConfig::new(root.join(machine), vec!["/proc/self/exe".into(), SHIM.into()]);
        config.images = root.join("images");
        config.publish_address = Ipv4Addr::LOCALHOST;
        config.bridge = BridgeConfig {
            name: BRIDGE.to_owned(),
            subnet: SUBNET.parse().expect("a subnet"),
            state: root.join("network"),
            ..BridgeConfig::default()
        };
        let runtime = OciRuntime::open(config).await.map_err(|error| error.to_string())?;
        Ok(Arc::new(runtime))
    }
}

impl Drop for Oci {
    fn drop(&mut self) {
        // A bridge that was never made, or a machine without `ip`: nothing to remove, or nobody to remove it.
        let _absent = Command::new("ip").args(["link", "delete", BRIDGE]).output();
    }
}
