//! Load generation, closed-loop or at a fixed rate, with latency statistics.

use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// A client that repeats one kind of call.
pub(crate) trait Caller: Send + Sync + 'static {
    fn call(&self, number: u64) -> impl Future<Output = anyhow::Result<()>> + Send;
}

/// Throughput and latency of one load run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) longest_ms: f64,
}

/// The measurement window, and each client's interval between calls.
#[derive(Debug, Clone, Copy)]
struct Window {
    from: Instant,
    until: Instant,
    interval: Option<Duration>,
}

/// Runs closed-loop load: each client calls again as soon as it gets a response.
pub(crate) async fn saturate<C: Caller>(clients: Vec<C>, duration: Duration) -> anyhow::Result<Sample> {
    run_clients(clients, duration, None).await
}

/// Runs `per_second` calls per second across all clients. Latency includes time queued behind the previous
/// call, to avoid coordinated omission.
pub(crate) async fn pace<C: Caller>(
    clients: Vec<C>,
    per_second: f64,
    duration: Duration,
) -> anyhow::Result<Sample> {
    #[expect(clippy::cast_precision_loss, reason = "there are at most a few hundred clients")]
    let interval = Duration::from_secs_f64(clients.len() as f64 / per_second.max(1.0));
    run_clients(clients, duration, Some(interval)).await
}

async fn run_clients<C: Caller>(
    clients: Vec<C>,
    duration: Duration,
    interval: Option<Duration>,
) -> anyhow::Result<Sample> {
    // The warm-up is not measured.
    let started = Instant::now();
    let from = started + duration / 4;
    let window = Window { from, until: from + duration, interval };
    let count = u32::try_from(clients.len()).unwrap_or(u32::MAX).max(1);
    let mut workers = JoinSet::new();
    for (number, client) in (0_u32..).zip(clients) {
        // Stagger the start of paced clients.
        let first = started + interval.unwrap_or_default() * number / count;
        workers.spawn(async move { run_client(&client, window, first).await });
    }
    let mut latencies_ms = Vec::new();
    while let Some(result) = workers.join_next().await {
        latencies_ms.extend(result??);
    }
    latencies_ms.sort_by(f64::total_cmp);
    let percentile =
        |percent: usize| latencies_ms.get(latencies_ms.len() * percent / 100).copied().unwrap_or(f64::NAN);
    #[expect(clippy::cast_precision_loss, reason = "call counts are far below 2^52")]
    let per_second = latencies_ms.len() as f64 / duration.as_secs_f64();
    let longest_ms = latencies_ms.last().copied().unwrap_or(f64::NAN);
    Ok(Sample { per_second, p50_ms: percentile(50), p99_ms: percentile(99), longest_ms })
}

/// Returns the latencies of the calls that started and finished within the window.
async fn run_client(client: &impl Caller, window: Window, first: Instant) -> anyhow::Result<Vec<f64>> {
    let mut latencies_ms = Vec::new();
    let mut due = first;
    for number in 0.. {
        let started = match window.interval {
            Some(interval) => {
                let planned = due;
                due += interval;
                if planned <= Instant::now() {
                    planned
                } else {
                    // Timers fire up to 2 ms late, which must not count as latency.
                    sleep_until(planned).await;
                    Instant::now()
                }
            }
            None => Instant::now(),
        };
        if started >= window.until {
            break;
        }
        client.call(number).await?;
        if Instant::now() >= window.until {
            break;
        }
        if started >= window.from {
            latencies_ms.push(started.elapsed().as_secs_f64() * 1000.0);
        }
    }
    Ok(latencies_ms)
}

/// Returns the middle value, or the mean of the two middle values.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.get(values.len().saturating_sub(1) / 2).zip(values.get(values.len() / 2));
    middle.map_or(f64::NAN, |(lower, upper)| lower.midpoint(*upper))
}

pub(crate) fn largest(values: Vec<f64>) -> f64 {
    values.into_iter().fold(0.0, f64::max)
}
