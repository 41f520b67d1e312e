//! Counters and histograms that components update as they work.

mod agent;
mod catalog;
mod master;

pub use agent::AgentMetrics;
pub use catalog::{Catalog, Description, Labeled};
pub use master::{MasterMetrics, Scheduler};

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use std::sync::OnceLock;
use std::time::Instant;

static MASTER: OnceLock<(Catalog, MasterMetrics)> = OnceLock::new();
static AGENT: OnceLock<(Catalog, AgentMetrics)> = OnceLock::new();

/// Starts recording the metrics of a master, and returns their catalog.
pub fn install_master() -> &'static Catalog {
    &MASTER.get_or_init(|| with_catalog(MasterMetrics::register)).0
}

/// Starts recording the metrics of an agent, and returns their catalog.
pub fn install_agent() -> &'static Catalog {
    &AGENT.get_or_init(|| with_catalog(AgentMetrics::register)).0
}

fn with_catalog<M>(register: fn(&mut Catalog) -> M) -> (Catalog, M) {
    let mut catalog = Catalog::default();
    let metrics = register(&mut catalog);
    (catalog, metrics)
}

/// Returns the metrics of this master, or `None` if they are not installed.
#[must_use]
pub fn master() -> Option<&'static MasterMetrics> {
    MASTER.get().map(|(_, metrics)| metrics)
}

/// Returns the metrics of this agent, or `None` if they are not installed.
#[must_use]
pub fn agent() -> Option<&'static AgentMetrics> {
    AGENT.get().map(|(_, metrics)| metrics)
}

/// Records its own lifetime in a histogram, in seconds.
#[derive(Debug)]
#[must_use = "the timer stops when it is dropped"]
pub struct Timer(Option<(Histogram, Instant)>);

impl Timer {
    /// Starts the timer. Without a histogram, it does nothing.
    pub fn start(histogram: Option<Histogram>) -> Self {
        Self(histogram.map(|histogram| (histogram, Instant::now())))
    }

    /// Stops the timer without recording anything.
    pub fn discard(mut self) {
        self.0 = None;
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        if let Some((histogram, started_at)) = &self.0 {
            histogram.observe(started_at.elapsed().as_secs_f64());
        }
    }
}

/// Adds one to a gauge until it is dropped.
#[derive(Debug, Default)]
#[must_use = "the gauge is decremented when this value is dropped"]
pub struct Counted(Option<Gauge>);

impl Counted {
    /// Increments the gauge. Without a gauge, it does nothing.
    pub fn new(gauge: Option<Gauge>) -> Self {
        Self(gauge.inspect(|gauge| {
            gauge.inc();
        }))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(gauge) = &self.0 {
            gauge.dec();
        }
    }
}
