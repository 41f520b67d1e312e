//! Raises the alarms about resources that run out slowly, and about services, load balancers and their certificates.

use super::ServerConfig;
use super::security::expiry_alarm;
use crate::resources;
use barque_blobs::{Blobs, OBJECTS_MAX};
use barque_model::id::ServiceKey;
use barque_model::{Service, ServiceStatus, TaskStatus, Timestamp};
use barque_operations::{Consistency, Operations};
use barque_replica::AlarmKind;
use barque_service_kit::{StoreError, View};
use barque_state::State;
use barque_state::health::{self, Health};
use barque_state::store::limits::STORE_BYTES_MAX;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

/// How long a service may lack tasks. It covers the launch of a machine.
const SHORTFALL_MS_MAX: u64 = 5 * 60 * 1000;

pub(super) async fn run(config: &ServerConfig, operations: &Operations, blobs: &Blobs) -> Infallible {
    let replica = operations.replica();
    let alarms = replica.alarms();
    let mut low = Vec::new();
    let mut shortfalls = Shortfalls::default();

    loop {
        tokio::time::sleep(resources::CHECK_INTERVAL).await;

        let usage = blobs.usage();
        let store_bytes = replica.with_state(|state| state.store().size_bytes());
        let mut gauges = resources::of_host(&config.data_dir).await;
        gauges.extend([
            ("blob-space", Some((usage.used_bytes, usage.used_bytes.saturating_add(usage.available_bytes)))),
            ("blob-objects", Some((usage.objects, OBJECTS_MAX.into()))),
            ("resource-store", Some((store_bytes as u64, STORE_BYTES_MAX as u64))),
        ]);

        low = resources::low(gauges, &low);
        let message = format!("master {} is running out of: {}", config.name, low.join(" "));
        alarms.set(AlarmKind::MasterResourcesLow, (!low.is_empty()).then_some(message));

        // The other conditions are the same on all masters, so one reports them.
        let is_leader = replica.consensus().leader_token().is_some();
        let now = replica.now();
        let services = replica.with_state(|state| shortfalls.update(state, now));
        alarms.set_for_objects(AlarmKind::ServiceLacksTasks, if is_leader { &services } else { &[] });

        let balancers = if is_leader { impaired_load_balancers(operations).await } else { Vec::new() };
        alarms.set_for_objects(AlarmKind::LoadBalancerImpaired, &balancers);

        let certificates = if is_leader { expiring_certificates(operations).await } else { Vec::new() };
        alarms.set_for_objects(AlarmKind::AcmCertificateExpiring, &certificates);
    }
}

/// The name of each object that an alarm affects, with its message.
type Affected = Vec<(String, String)>;

async fn impaired_load_balancers(operations: &Operations) -> Affected {
    let find = |view: &View<'_>| Ok::<_, StoreError>(barque_services::impaired_load_balancers(view));
    let names = barque_service_kit::read(operations, Consistency::Stale, find).await.unwrap_or_default();

    let describe = |name: String| {
        let message = format!("load balancer {name} is impaired; see `barque lb show {name}`");
        (name, message)
    };
    names.into_iter().map(describe).collect()
}

async fn expiring_certificates(operations: &Operations) -> Affected {
    let find = |view: &View<'_>| Ok::<_, StoreError>(barque_services::expiring_certificates(view));
    let certificates =
        barque_service_kit::read(operations, Consistency::Stale, find).await.unwrap_or_default();

    let affected = certificates.into_iter().filter_map(|certificate| {
        let subject = format!("the ACM certificate {}", certificate.id);
        let expiry = expiry_alarm(&subject, certificate.expires_at, std::time::Duration::MAX)?;
        Some((certificate.id, format!("{expiry}: {}", certificate.advice)))
    });
    affected.collect()
}

/// Since when each service has had fewer healthy tasks than desired.
#[derive(Default)]
struct Shortfalls(BTreeMap<ServiceKey, Timestamp>);

impl Shortfalls {
    /// Returns the services whose alarm is due.
    fn update(&mut self, state: &State, now: Timestamp) -> Affected {
        // A service with task sets has no deployment, and runs any share of its desired count.
        let lacks_tasks = |service: &&Arc<Service>| {
            service.status == ServiceStatus::Active
                && service.primary().is_some()
                && healthy_count(state, service, now) < service.desired_count as usize
        };

        let keys = state.services().filter(lacks_tasks).map(|service| &service.key);
        self.0 = keys.map(|key| (key.clone(), self.0.get(key).copied().unwrap_or(now))).collect();

        let due = self.0.iter().filter(|(_, since)| now.since_ms(**since) >= SHORTFALL_MS_MAX);
        let affected = due.map(|(ServiceKey { cluster, name }, _)| {
            let message = format!(
                "service {name} of cluster {cluster} has fewer healthy tasks than desired; see `barque service show`"
            );
            (format!("{cluster}/{name}"), message)
        });
        affected.collect()
    }
}

/// Counts the healthy tasks of all of a service's deployments.
fn healthy_count(state: &State, service: &Service, now: Timestamp) -> usize {
    let healthy = state.live_tasks_of_service(&service.key).filter(|task| {
        let definition = state.task_definition(&task.definition).map(AsRef::as_ref);

        task.last_status == TaskStatus::Running
            && health::instance_counts(state.instance_of(task).map(AsRef::as_ref), service)
            && health::evaluate(task, definition, service, now) == Health::Healthy
    });
    healthy.count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_state::builder::Builder;

    #[test]
    fn service_is_reported_while_it_has_lacked_tasks_for_long() {
        let mut cluster = Builder::new("default");
        let definition = cluster.definition("web", 1, 8, &[]);
        cluster.service("web", &definition, 1);

        let start = cluster.now();
        let later = start.plus_ms(SHORTFALL_MS_MAX);
        let mut shortfalls = Shortfalls::default();
        assert_eq!(shortfalls.update(cluster.state(), start), []);
        assert!(shortfalls.update(cluster.state(), later)[0].1.starts_with("service web "));

        let instance = cluster.instance(1, "a", 1024, 1024);
        let task = cluster.service_task(1, "web", instance);
        assert_eq!(shortfalls.update(cluster.state(), later).len(), 1, "a PENDING task does not serve");

        cluster.report(task, TaskStatus::Running);
        assert_eq!(shortfalls.update(cluster.state(), later), []);
    }
}
