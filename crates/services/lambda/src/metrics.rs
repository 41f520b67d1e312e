//! The metrics of the namespace `AWS/Lambda`, which each master writes in batches.

use crate::shapes::code;
use barque_context::MasterContext;
use barque_monitoring::{Metric, Point, Statistics};
use barque_proto::agent::v1::FunctionResult;
use barque_proto::agent::v1::function_result::Status;
use barque_service_kit::Error;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

const NAMESPACE: &str = "AWS/Lambda";
const DURATION: &str = "Duration";
/// How long points are collected. Alarms evaluate a period 5 seconds after its end.
const BATCH_INTERVAL: Duration = Duration::from_secs(3);
const MINUTE_MS: u64 = 60_000;

/// The values that have not been written, by function, metric and minute.
#[derive(Default)]
pub(crate) struct Pending {
    values: Mutex<BTreeMap<(String, &'static str, u64), Statistics>>,
    added: Notify,
}

/// Records the outcome of a synchronous invocation.
pub(crate) fn record(
    master: &MasterContext,
    pending: &Pending,
    function: &str,
    outcome: &Result<FunctionResult, Error>,
) {
    let values = match outcome {
        Ok(result) => vec![
            ("Invocations", 1.0),
            ("Errors", f64::from(u8::from(result.status() != Status::Succeeded))),
            ("Throttles", 0.0),
            (DURATION, Duration::from_micros(result.duration_us).as_secs_f64() * 1000.0),
        ],
        Err(error) if error.code == code::TOO_MANY_REQUESTS => vec![("Throttles", 1.0)],
        Err(_) => vec![("Invocations", 1.0), ("Errors", 1.0)],
    };
    let minute_ms = master.replica().now().0 / MINUTE_MS * MINUTE_MS;
    for (metric, value) in values {
        pending.values.lock().entry((function.to_owned(), metric, minute_ms)).or_default().add(value, 1.0);
    }
    pending.added.notify_one();
}

/// Writes the recorded values, for each function and for all functions together.
pub(crate) async fn run(master: MasterContext, pending: Arc<Pending>) -> Infallible {
    loop {
        pending.added.notified().await;
        tokio::time::sleep(BATCH_INTERVAL).await;
        let values = std::mem::take(&mut *pending.values.lock());
        let mut points = Vec::new();
        for ((function, name, at_ms), statistics) in values {
            let own = Metric::new(NAMESPACE, name, [("FunctionName", function.as_str())]);
            let total = Metric { dimensions: BTreeMap::new(), ..own.clone() };
            let unit = if name == DURATION { "Milliseconds" } else { "Count" };
            points.extend(
                [own, total]
                    .map(|metric| Point::with_statistics(metric, at_ms, statistics.clone()).unit(unit)),
            );
        }
        if !points.is_empty()
            && let Err(error) = barque_monitoring::put(&master, points).await
        {
            tracing::warn!(%error, "failed to write the metrics of functions");
        }
    }
}
