//! The settings and gauges of stored log events and metric points.

use super::ServerConfig;
use crate::error::{Error, at};
use barque_chunks::Usage;
use barque_logs::{Counter, ExportEndpoint};
use barque_operations::Operations;
use barque_telemetry::metrics::Catalog;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroU64};
use std::path::PathBuf;

const FAMILIES: [&str; 2] = ["logs", "metrics"];

/// The `[logs]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogsConfig {
    /// Compressed size of log events beyond which the largest groups lose their oldest.
    /// Defaults to 100 GiB with a bucket, and otherwise to the least of 4 GiB, a tenth of the disk and a quarter of
    /// `blobs.quota_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    budget_mib: Option<NonZeroU64>,
    /// Rate at which this master accepts events for one log group. Defaults to 16.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group_mib_per_s: Option<NonZeroU32>,
    /// OTLP/HTTP URL, such as `http://collector:4318/v1/logs`, to which this master sends the events that it receives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    otlp_endpoint: Option<String>,
    /// File with the headers of those requests, one `NAME: VALUE` per line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    otlp_headers_file: Option<PathBuf>,
    /// The content of `otlp_headers_file` in hexadecimal, which is how the masters share it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    otlp_headers_hex: Option<String>,
}

impl LogsConfig {
    pub(super) fn export_endpoint(&self) -> Result<Option<ExportEndpoint>, Error> {
        let headers = self.otlp_headers_hex.as_ref().map(hex::decode).transpose()?;
        match (&self.otlp_endpoint, headers) {
            (Some(url), headers) => {
                let endpoint =
                    barque_logs::export_endpoint(url, &String::from_utf8(headers.unwrap_or_default())?);
                endpoint.map(Some).map_err(|error| format!("[logs] is invalid: {error}").into())
            }
            (None, Some(_)) => {
                Err("[logs] has OTLP headers but no otlp_endpoint: set it, or remove them".into())
            }
            (None, None) => Ok(None),
        }
    }
}

/// The `[metrics]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricsConfig {
    /// Compressed size of CloudWatch's metric points beyond which the oldest are evicted.
    /// Defaults to half of the default for log events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    budget_mib: Option<NonZeroU64>,
}

pub(super) fn is_default<T: Default + PartialEq>(table: &T) -> bool {
    *table == T::default()
}

/// Applies the settings of `[logs]` and `[metrics]`, and gives the delivery queues their part of the blob store.
/// `embedded_mib` is the default log budget unless the store is a bucket.
pub(super) fn configure(
    config: &ServerConfig,
    embedded_mib: u64,
    operations: &Operations,
) -> Result<(), Error> {
    let default_mib = if config.blobs.embedded_quota_mib().is_some() { embedded_mib } else { 100 << 10 };
    let budgets = [(config.logs.budget_mib, default_mib), (config.metrics.budget_mib, default_mib / 2)];
    for (family, (configured, default_mib)) in FAMILIES.into_iter().zip(budgets) {
        let budget_mib = configured.map_or(default_mib.max(1), NonZeroU64::get);
        barque_chunks::set_budget(operations, family, budget_mib.saturating_mul(1 << 20));
    }
    barque_outbox::set_budget(operations, (default_mib / 2).max(1) << 20);

    barque_logs::set_group_rate(operations, config.logs.group_mib_per_s);
    barque_logs::set_export(operations, config.logs.export_endpoint()?);
    Ok(())
}

/// Returns the log budget that suits this master's embedded store.
pub(super) fn local_budget_mib(config: &ServerConfig) -> Result<u64, Error> {
    let quota_mib = config.blobs.embedded_quota_mib().unwrap_or(u64::MAX);
    let disk = nix::sys::statvfs::statvfs(&config.data_dir).map_err(std::io::Error::from);
    let disk = disk.map_err(at(&config.data_dir))?;
    let disk_mib = disk.blocks().saturating_mul(disk.fragment_size()) >> 20;
    Ok((4 << 10).min(disk_mib / 10).min(quota_mib / 4))
}

/// The values of one scrape.
#[derive(Debug, Default)]
pub(super) struct Sample {
    usage: [Usage; 2],
    counters: BTreeMap<Counter, u64>,
}

impl Sample {
    pub(super) fn of(operations: &Operations) -> Self {
        let usage = FAMILIES.map(|family| barque_chunks::usage(operations, family));
        Self { usage, counters: barque_logs::counters(operations) }
    }

    pub(super) fn add_to(&self, catalog: &mut Catalog) {
        let series =
            |read: fn(Usage) -> u64| FAMILIES.map(|family| [family]).into_iter().zip(self.usage.map(read));
        let mut gauge = |name, help, read| {
            catalog.gauges(
                name,
                help,
                ["family"],
                series(read).map(|(labels, value)| (labels, value as f64)),
            );
        };
        gauge("barque_chunks_objects", "Chunks of log events or metric points", |usage| usage.chunks);
        gauge("barque_chunks_stored_bytes", "Size of the chunks in the blob store", |usage| {
            usage.stored_bytes
        });
        gauge("barque_chunks_budget_bytes", "Size beyond which the oldest chunks are evicted", |usage| {
            usage.budget_bytes
        });
        gauge("barque_chunks_index_bytes", "Size of the chunks' rows in the replicated state", |usage| {
            usage.index_bytes
        });
        let mut counter = |name, help, read| catalog.counters(name, help, ["family"], series(read));
        counter(
            "barque_chunks_appended_bytes",
            "Size before compression of what this master stored",
            |usage| usage.appended_bytes,
        );
        counter(
            "barque_chunks_failed_appends",
            "Batches that this master throttled or failed to store",
            |usage| usage.failed_appends,
        );
        counter(
            "barque_chunks_evicted_bytes",
            "Size of the chunks that this master evicted before they expired",
            |usage| usage.evicted_bytes,
        );
        let count = |counter| self.counters.get(&counter).copied().unwrap_or_default();
        let outcomes = [
            ("stored", Counter::Stored),
            ("throttled", Counter::Throttled),
            ("rejected", Counter::Rejected),
            ("not_filtered", Counter::NotFiltered),
            ("not_delivered", Counter::NotDelivered),
            ("exported", Counter::Exported),
            ("not_exported", Counter::NotExported),
        ];
        let outcomes = outcomes.map(|(outcome, counter)| ([outcome], count(counter)));
        catalog.counters(
            "barque_logs_events",
            "Log events that this master received, by outcome",
            ["outcome"],
            outcomes,
        );
        let evicted = Some(count(Counter::EvictedStreams) as f64);
        catalog.counter(
            "barque_logs_evicted_streams",
            "Log streams that this master removed near the quota",
            evicted,
        );
    }
}
