//! The backend for the `oci` runtime, as root or rootless.

use std::net::Ipv4Addr;
use std::process::{Command, ExitCode};
use std::sync::Arc;

use barque_host::network::BridgeConfig;
use barque_image::ImageStore;
use barque_runtime::Runtime;
use barque_runtime_oci::{OciConfig, OciRuntime};

use super::{Backend, IMAGE, Kind, rootless, tool};

/// The argument that makes this binary act as the runtime's shim.
const SHIM: &str = "oci-shim";
/// A dedicated bridge, so that the suite does not disturb a Barque installation on this host.
const BRIDGE: &str = "bqconform0";
const SUBNET: &str = "10.179.0.0/16";

/// Runs as a shim if the arguments request it. The `oci` runtime executes this test binary as its shim.
pub(crate) fn run_as_shim() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    arguments.next().filter(|argument| argument == SHIM)?;
    if !rootless::is_unprivileged() {
        // Containers must not inherit these settings from the agent's service.
        std::fs::write("/proc/self/oom_score_adj", "1").expect("set the OOM score");
        let _ignored = rustix::process::nice(-1);
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    }
    Some(barque_runtime_oci::shim_main(arguments))
}

pub(crate) struct Oci {
    directory: tempfile::TempDir,
}

impl Oci {
    pub(crate) fn prepare() -> Self {
        let directory = tempfile::tempdir().expect("create a directory");
        let store = ImageStore::open(directory.path().join("images")).expect("open the image store");
        store.build(IMAGE, &tool::recipe()).expect("build the image");

        Self { directory }
    }
}

#[async_trait::async_trait]
impl Backend for Oci {
    fn kind(&self) -> Kind {
        if rootless::is_unprivileged() { Kind::Rootless } else { Kind::Oci }
    }

    async fn load(&self, archive: &[u8]) {
        let file = tempfile::NamedTempFile::new().expect("create a file");
        std::fs::write(&file, archive).expect("write the archive");
        let store = ImageStore::open(self.directory.path().join("images")).expect("open the image store");
        store.load_archive(file.path(), None).expect("load the image");
    }

    async fn open(&self, host: &str) -> Result<Arc<dyn Runtime>, String> {
        let root = self.directory.path();
        let mut config = OciConfig::new(root.join(host), vec!["/proc/self/exe".into(), SHIM.into()]);
        config.images = root.join("images");
        config.publish_address = Ipv4Addr::LOCALHOST;
        config.bridge = BridgeConfig {
            name: BRIDGE.to_owned(),
            subnet: SUBNET.parse().expect("the subnet is valid"),
            state: root.join("network"),
            ..BridgeConfig::default()
        };
        let runtime = OciRuntime::open(config).await.map_err(|error| error.to_string())?;
        Ok(Arc::new(runtime))
    }
}

impl Drop for Oci {
    fn drop(&mut self) {
        // Ignore errors: the bridge may not exist, or `ip` may not be installed.
        let _ignored = Command::new("ip").args(["link", "delete", BRIDGE]).output();
    }
}
