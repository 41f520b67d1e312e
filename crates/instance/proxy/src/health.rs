//! Schedules health checks and applies their thresholds.

mod probe;

use crate::error::NodeError;
use crate::group::Upstream;
use crate::proxy::Context;
use barque_proxy_api::{self as api, HealthCheck, Protocol, TargetHealth};
use barque_proxy_http::Permit;
use parking_lot::Mutex;
use probe::Failure;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// The interval for a target without a result, so that it receives traffic soon after it starts to listen.
/// The additional checks do not count towards the unhealthy threshold.
const INITIAL_INTERVAL: Duration = Duration::from_millis(500);
/// The longest pause of a check that has found no free slot.
const SLOT_BACKOFF: Duration = Duration::from_millis(500);

/// Checks the settings of a health check.
pub(crate) fn validate(check: &HealthCheck) -> Result<(), NodeError> {
    if check.interval_ms == 0 || check.timeout_ms == 0 {
        return Err(NodeError::invalid("health check interval or timeout", 0));
    }
    u16::try_from(check.port).map_err(|_| NodeError::invalid("health check port", check.port))?;
    match check.protocol() {
        Protocol::Http | Protocol::Https | Protocol::Tcp | Protocol::Tls => Ok(()),
        Protocol::Udp | Protocol::Unspecified => {
            Err(NodeError::invalid("health check protocol", check.protocol))
        }
    }
}

/// The health checks of one group on one node.
#[derive(Default)]
pub(crate) struct Prober {
    check: Option<Arc<HealthCheck>>,
    targets: BTreeMap<String, Watch>,
}

/// The checks of one target, which end when it is dropped.
struct Watch {
    address: SocketAddr,
    health: Arc<Mutex<Health>>,
    _task: AbortOnDropHandle<()>,
}

impl Prober {
    /// Probes the targets of `config` that are not draining, and no others. Results survive a change of the
    /// check.
    pub(crate) fn update(
        &mut self,
        config: Option<&Arc<api::TargetGroup>>,
        upstream: &Arc<Upstream>,
        context: &Arc<Context>,
    ) {
        let check = config.and_then(|config| config.settings.as_ref()?.health_check.clone()).map(Arc::new);
        let is_same_check = std::mem::replace(&mut self.check, check.clone()) == check;
        let mut previous = std::mem::take(&mut self.targets);
        let Some((config, check)) = config.zip(check) else { return };
        for (key, target) in config.targets.iter().filter(|(_, target)| !target.is_draining) {
            let port = if check.port == 0 { target.port } else { check.port };
            let (Ok(ip), Ok(port)) = (target.address.parse(), u16::try_from(port)) else { continue };
            let address = SocketAddr::new(ip, port);
            let watch = match previous.remove(key) {
                Some(watch) if is_same_check && watch.address == address => watch,
                outdated => {
                    let health = outdated.map(|watch| watch.health).unwrap_or_default();
                    let checker = Checker {
                        key: key.clone(),
                        address,
                        check: Arc::clone(&check),
                        health: Arc::clone(&health),
                        upstream: Arc::clone(upstream),
                        context: Arc::clone(context),
                    };
                    Watch { address, health, _task: AbortOnDropHandle::new(tokio::spawn(checker.run())) }
                }
            };
            self.targets.insert(key.clone(), watch);
        }
    }

    pub(crate) fn results(&self) -> BTreeMap<String, TargetHealth> {
        let result =
            |(key, watch): (&String, &Watch)| Some((key.clone(), watch.health.lock().result.clone()?));
        self.targets.iter().filter_map(result).collect()
    }
}

/// The state of a target's checks.
#[derive(Debug, Default)]
struct Health {
    result: Option<TargetHealth>,
    /// The number of consecutive checks that contradict `result`.
    streak: u32,
}

impl Health {
    /// Records a check, and returns whether the result changed.
    fn record(&mut self, outcome: Result<(), Failure>, check: &HealthCheck) -> bool {
        let threshold = match (self.result.as_ref().map(|result| result.is_healthy), outcome.is_ok()) {
            (None | Some(true), true) | (Some(false), false) => 1,
            (None | Some(true), false) => check.unhealthy_threshold,
            (Some(false), true) => check.healthy_threshold,
        };
        self.streak += 1;
        if self.streak < threshold {
            return false;
        }
        self.streak = 0;
        let result = match outcome {
            Ok(()) => TargetHealth { is_healthy: true, ..TargetHealth::default() },
            Err(failure) => TargetHealth {
                is_healthy: false,
                reason: failure.reason().into(),
                description: failure.to_string(),
            },
        };
        self.result.replace(result) != self.result
    }
}

struct Checker {
    key: String,
    address: SocketAddr,
    check: Arc<HealthCheck>,
    health: Arc<Mutex<Health>>,
    upstream: Arc<Upstream>,
    context: Arc<Context>,
}

impl Checker {
    /// The targets that passed their last check have a share of their own, so that they wait for no silent ones.
    async fn acquire_slot(&self, is_responsive: bool) -> Permit {
        let holder = self.upstream.dialer.holder.peer(is_responsive, usize::MAX);
        loop {
            if let Some(permit) = self.context.probes.acquire(&holder) {
                return permit;
            }
            tokio::time::sleep(SLOT_BACKOFF.mul_f64(rand::random())).await;
        }
    }

    async fn run(self) {
        let interval = Duration::from_millis(self.check.interval_ms.min(u32::MAX.into()));
        let mut due = Instant::now();
        let mut is_responsive = false;
        loop {
            let permit = self.acquire_slot(is_responsive).await;
            let started = Instant::now();
            // Boxed, so that a waiting target does not hold the memory of a connection.
            let outcome = Box::pin(probe::run(&self.upstream, self.address, &self.check)).await;
            drop(permit);
            is_responsive = outcome.is_ok();
            if outcome.is_ok() || started >= due {
                // The jitter spreads the checks of targets that were added together.
                due = started + interval.mul_f64(1.0 - rand::random::<f64>() / 10.0);
                let mut health = self.health.lock();
                if health.record(outcome, &self.check) {
                    let is_healthy = health.result.as_ref().is_some_and(|result| result.is_healthy);
                    self.upstream.targets.set_health(&self.key, is_healthy);
                    self.context.health_changed.notify_one();
                }
            }
            let is_initial = self.health.lock().result.is_none();
            tokio::time::sleep_until(if is_initial {
                due.min(Instant::now() + INITIAL_INTERVAL)
            } else {
                due
            })
            .await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the state after each outcome: `+` is a success, `-` a failure and `?` no result.
    fn states(outcomes: &str) -> String {
        let check = HealthCheck { healthy_threshold: 3, unhealthy_threshold: 2, ..HealthCheck::default() };
        let mut health = Health::default();
        let step = |outcome| {
            health.record(if outcome == '+' { Ok(()) } else { Err(Failure::Timeout) }, &check);
            health.result.as_ref().map_or('?', |result| if result.is_healthy { '+' } else { '-' })
        };
        outcomes.chars().map(step).collect()
    }

    #[test]
    fn a_new_target_needs_one_success_and_others_need_consecutive_results() {
        assert_eq!(states("-+"), "?+");
        assert_eq!(states("--++-+++"), "?------+");
        assert_eq!(states("+-+--"), "++++-");
    }
}
