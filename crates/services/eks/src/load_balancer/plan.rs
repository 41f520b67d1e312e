//! Decides what to do for each load balancer. Performs no I/O.

use super::objects::{Ingress, Objects, Service};
use super::spec::{Environment, Refusal, Spec};
use super::{ingress, service};
use crate::stored::ServiceLoadBalancer;
use std::collections::BTreeMap;

/// The maximum number of load balancers of a cluster.
const LOAD_BALANCERS_MAX: usize = 20;

/// The objects that share a load balancer.
#[derive(Debug)]
pub(super) enum Source<'a> {
    Service(&'a Service),
    Ingresses(Vec<&'a Ingress>),
}

/// A load balancer that objects ask for.
#[derive(Debug)]
pub(super) struct Request<'a> {
    /// The fields of the owning row that identify the objects.
    pub(super) identity: ServiceLoadBalancer,
    pub(super) source: Source<'a>,
    pub(super) spec: Result<Spec, Refusal>,
}

#[derive(Debug)]
pub(super) enum Step<'a> {
    Create(&'a Request<'a>, &'a Spec),
    /// Keeps a load balancer up to date. If the request is refused, the previous settings remain in effect.
    Update(&'a Request<'a>, &'a ServiceLoadBalancer),
    /// Deletes a load balancer and then removes the finalizer from its Service, if that still exists.
    Delete(&'a ServiceLoadBalancer),
    /// Reports why objects get no load balancer.
    Refuse(&'a Request<'a>, Refusal),
    /// Removes the finalizer from a deleted Service that has no load balancer, as after a restore of etcd.
    Release(&'a Service),
}

fn exposed(objects: &Objects) -> impl Iterator<Item = &Service> {
    objects.services.iter().filter(|service| service.spec.r#type == "LoadBalancer" && service.is_ours())
}

/// Returns the requests of all objects, oldest first.
pub(super) fn requests<'a>(objects: &'a Objects, environment: &Environment<'_>) -> Vec<Request<'a>> {
    let identity = |uid: &str, namespace: &str, name: &str, is_ingress| ServiceLoadBalancer {
        uid: uid.to_owned(),
        namespace: namespace.to_owned(),
        service: name.to_owned(),
        is_ingress,
        ..ServiceLoadBalancer::default()
    };
    let mut requests = Vec::new();

    for service in exposed(objects).filter(|service| !service.is_deleting()) {
        let metadata = &service.metadata;
        let identity = identity(&metadata.uid, &metadata.namespace, &metadata.name, false);
        let request =
            Request { identity, source: Source::Service(service), spec: service::spec(service, environment) };
        requests.push((&metadata.creation_timestamp, request));
    }

    let mut groups = BTreeMap::<_, Vec<&Ingress>>::new();
    for ingress in &objects.ingresses {
        let metadata = &ingress.metadata;
        let key = match ingress::group_name(ingress) {
            Some(name) => (format!("group:{name}"), "group", name),
            None => (metadata.uid.clone(), metadata.namespace.as_str(), metadata.name.as_str()),
        };
        groups.entry(key).or_default().push(ingress);
    }
    for ((uid, namespace, name), members) in groups {
        let Some(created_at) = members.iter().map(|it| &it.metadata.creation_timestamp).min() else {
            continue;
        };
        let spec = ingress::spec(&members, &objects.services, environment);
        requests.push((
            created_at,
            Request {
                identity: identity(&uid, namespace, name, true),
                source: Source::Ingresses(members),
                spec,
            },
        ));
    }

    requests.sort_by_cached_key(|(created_at, request)| (*created_at, request.identity.uid.clone()));
    requests.into_iter().map(|(_, request)| request).collect()
}

/// Returns the steps, those for existing load balancers first.
pub(super) fn plan<'a>(
    objects: &'a Objects,
    requests: &'a [Request<'a>],
    rows: &'a [ServiceLoadBalancer],
) -> Vec<Step<'a>> {
    let mut steps = Vec::new();
    for row in rows {
        let request = requests.iter().find(|request| request.identity.uid == row.uid);
        steps.push(request.map_or(Step::Delete(row), |request| Step::Update(request, row)));
    }

    let is_new = |uid: &str| rows.iter().all(|row| row.uid != uid);
    let mut count = rows.len();
    for request in requests.iter().filter(|request| is_new(&request.identity.uid)) {
        steps.push(match &request.spec {
            Ok(_) if count >= LOAD_BALANCERS_MAX => Step::Refuse(request, Refusal::Quota(LOAD_BALANCERS_MAX)),
            Ok(spec) => {
                count += 1;
                Step::Create(request, spec)
            }
            Err(refusal) => Step::Refuse(request, refusal.clone()),
        });
    }

    let deleted =
        exposed(objects).filter(|it| it.is_deleting() && it.has_finalizer() && is_new(&it.metadata.uid));
    steps.extend(deleted.map(Step::Release));
    steps
}
