//! The backend for simulated hosts, with failure injection disabled.

use std::sync::Arc;

use barque_runtime::Runtime;
use barque_runtime_sim::{LatencyRange, SimConfig, SimRuntime, SimWorld};

use super::{Backend, Kind};

#[derive(Default)]
pub(crate) struct Sim {
    world: SimWorld,
}

#[async_trait::async_trait]
impl Backend for Sim {
    fn kind(&self) -> Kind {
        Kind::Sim
    }

    async fn open(&self, host: &str) -> Result<Arc<dyn Runtime>, String> {
        let quick = LatencyRange { min: 1, max: 5 };
        let instance = host.to_owned();
        let config =
            SimConfig { instance, pull_ms: quick, start_ms: quick, stop_ms: quick, ..SimConfig::default() };
        Ok(Arc::new(SimRuntime::in_world(config, &self.world)))
    }
}
