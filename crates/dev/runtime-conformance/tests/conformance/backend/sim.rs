//! Simulated machines. They fail at nothing, so that the cases mean something.

use std::sync::Arc;

use barque_runtime::Runtime;
use barque_runtime_sim::{SimConfig, SimRuntime, SimWorld, Span};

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

    async fn open(&self, machine: &str) -> Result<Arc<dyn Runtime>, String> {
        let quick = Span { min: 1, max: 5 };
        let instance = machine.to_owned();
        let config =
            SimConfig { instance, pull_ms: quick, start_ms: quick, stop_ms: quick, ..SimConfig::default() };
        Ok(Arc::new(SimRuntime::in_world(config, &self.world)))
    }
}
