//! Clients that call as fast as they are answered, or at a pace; and what that comes to.

use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// A client that makes the same kind of call again and again.
pub(crate) trait Caller: Send + Sync + 'static {
    fn call(&self, number: u64) -> impl Future<Output = anyhow::Result<()>> + Send;
}

/// What a while of load came to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) longest_ms: f64,
}

/// When calls count, and how often a client may begin one.
#[derive(Debug, Clone, Copy)]
struct Hours {
    from: Instant,
    until: Instant,
    interval: Option<Duration>,
}

/// Every client calls again as soon as it is answered.
pub(crate) async fn saturate<C: Caller>(clients: Vec<C>, lasts: Duration) -> anyhow::Result<Sample> {
    work_all(clients, lasts, None).await
}

/// All clients together make so many calls a second. A call that has to wait for the one before it took that long too.
pub(crate) async fn pace<C: Caller>(
    clients: Vec<C>,
    per_second: f64,
    lasts: Duration,
) -> anyhow::Result<Sample> {
    #[expect(clippy::cast_precision_loss, reason = "there are some hundred clients")]
    let interval = Duration::from_secs_f64(clients.len() as f64 / per_second.max(1.0));
    work_all(clients, lasts, Some(interval)).await
}

async fn work_all<C: Caller>(
    clients: Vec<C>,
    lasts: Duration,
    interval: Option<Duration>,
) -> anyhow::Result<Sample> {
    // The first moments show how connections warm up, not how they work.
    let begun = Instant::now();
    let from = begun + lasts / 4;
    let hours = Hours { from, until: from + lasts, interval };
    let count = u32::try_from(clients.len()).unwrap_or(u32::MAX).max(1);
    let mut working = JoinSet::new();
    for (number, client) in (0_u32..).zip(clients) {
        // With a pace, they shall not all call at the same moment.
        let first = begun + interval.unwrap_or_default() * number / count;
        working.spawn(async move { work(&client, hours, first).await });
    }
    let mut took_ms = Vec::new();
    while let Some(worked) = working.join_next().await {
        took_ms.extend(worked??);
    }
    took_ms.sort_by(f64::total_cmp);
    let at = |percent: usize| took_ms.get(took_ms.len() * percent / 100).copied().unwrap_or(f64::NAN);
    #[expect(clippy::cast_precision_loss, reason = "no bench makes so many calls")]
    let per_second = took_ms.len() as f64 / lasts.as_secs_f64();
    let longest_ms = took_ms.last().copied().unwrap_or(f64::NAN);
    Ok(Sample { per_second, p50_ms: at(50), p99_ms: at(99), longest_ms })
}

/// How long each call took that began and ended in time.
async fn work(client: &impl Caller, hours: Hours, first: Instant) -> anyhow::Result<Vec<f64>> {
    let (mut took_ms, mut due) = (Vec::new(), first);
    for number in 0.. {
        let begun = match hours.interval {
            Some(interval) => {
                let planned = due;
                due += interval;
                if planned <= Instant::now() {
                    planned
                } else {
                    // A timer is up to two milliseconds late, and that is not the time of a call.
                    sleep_until(planned).await;
                    Instant::now()
                }
            }
            None => Instant::now(),
        };
        if begun >= hours.until {
            break;
        }
        client.call(number).await?;
        if Instant::now() >= hours.until {
            break;
        }
        if begun >= hours.from {
            took_ms.push(begun.elapsed().as_secs_f64() * 1000.0);
        }
    }
    Ok(took_ms)
}

pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

pub(crate) fn largest(values: Vec<f64>) -> f64 {
    values.into_iter().fold(0.0, f64::max)
}
