//! Scalable targets.

use std::sync::Arc;

use barque_aws_protocol::shape::Timestamp;
use barque_model::id::ServiceKey;
use barque_model::limits::SERVICE_DESIRED_COUNT_MAX;
use barque_model::{ClusterName, SchedulingStrategy, Scope, Service, ServiceName, ServiceStatus};
use barque_scaling::Bounds;
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Mutation, Query, Resource, Stored, Transaction, View, tags,
};

use crate::selection::{self, DIMENSION, NAMESPACE};
use crate::shapes::{self, code, op};
use crate::stored::{ScalableTarget, ScalingPolicy};

/// The index of targets by the last part of their ARN.
pub(crate) const BY_UNIQUE_ID: &str = "unique-id";
const SERVICE_PRINCIPAL: &str = "ecs.application-autoscaling.amazonaws.com";
const ROLE_NAME: &str = "AWSServiceRoleForApplicationAutoScaling_ECSService";

impl Resource for ScalableTarget {
    const KIND: &'static str = "application-autoscaling:scalable-target";
    const QUOTA: u32 = 3000;

    fn id(&self) -> String {
        self.resource_id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(BY_UNIQUE_ID, &self.unique_id)]
    }
}

impl ScalableTarget {
    pub(crate) const fn bounds(&self) -> Bounds {
        Bounds { min: self.min_capacity, max: self.max_capacity }
    }

    /// Returns the service, unless it was deleted.
    pub(crate) fn service(&self, view: &View<'_>) -> Result<Option<Arc<Service>>, Error> {
        let service = active_service(view, &parse_resource_id(&self.resource_id)?);
        Ok(service.filter(|service| service.created_at.0 == self.service_created_at_ms))
    }

    /// Deletes the target with its policies, their alarms, its scheduled actions and its activities.
    pub(crate) fn delete(&self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        for policy in ScalingPolicy::of(tx, &self.resource_id)? {
            policy.delete_alarms(tx)?;
        }
        tx.delete::<Self>(&self.resource_id)?;
        Ok(())
    }

    fn to_shape(&self, scope: &Scope) -> shapes::ScalableTarget {
        shapes::ScalableTarget {
            service_namespace: NAMESPACE,
            scalable_dimension: DIMENSION,
            resource_id: self.resource_id.clone(),
            min_capacity: self.min_capacity.cast_signed(),
            max_capacity: self.max_capacity.cast_signed(),
            predicted_capacity: None,
            role_arn: scope
                .global_arn("iam", format_args!("role/aws-service-role/{SERVICE_PRINCIPAL}/{ROLE_NAME}")),
            creation_time: Timestamp::from_ms(self.created_at_ms),
            scalable_target_arn: Some(arn(scope, &self.unique_id)),
            suspended_state: Some(shapes::SuspendedState {
                dynamic_scaling_in_suspended: Some(self.is_scale_in_suspended),
                dynamic_scaling_out_suspended: Some(self.is_scale_out_suspended),
                scheduled_scaling_suspended: Some(self.is_schedule_suspended),
            }),
        }
    }
}

pub(crate) fn arn(scope: &Scope, unique_id: &str) -> String {
    scope.arn("application-autoscaling", format_args!("scalable-target/{unique_id}"))
}

pub(crate) fn parse_resource_id(resource_id: &str) -> Result<ServiceKey, Error> {
    let parse = || {
        let (cluster, name) = resource_id.strip_prefix("service/")?.split_once('/')?;
        Some(ServiceKey { cluster: ClusterName::new(cluster).ok()?, name: ServiceName::new(name).ok()? })
    };
    parse().ok_or_else(|| {
        Error::invalid("The resource ID must have the form service/CLUSTER_NAME/SERVICE_NAME.")
    })
}

fn active_service(view: &View<'_>, key: &ServiceKey) -> Option<Arc<Service>> {
    let service = view.with_state(|state| state.service(key).cloned()).flatten();
    service.filter(|service| service.status == ServiceStatus::Active)
}

pub(crate) fn find(view: &View<'_>, resource_id: &str) -> Result<Stored<ScalableTarget>, Error> {
    view.get(resource_id)?.ok_or_else(|| {
        let message = format!(
            "No scalable target registered for service namespace: ecs, resource ID: {resource_id}, scalable \
             dimension: ecs:service:DesiredCount"
        );
        Error::new(code::OBJECT_NOT_FOUND, message)
    })
}

/// Requires the operation's action on a target.
pub(crate) fn access(view: &View<'_>, resource_id: &str) -> Result<Access, Error> {
    parse_resource_id(resource_id)?;
    let any = arn(view.scope(), "*");
    let access = match view.get::<ScalableTarget>(resource_id)? {
        Some(target) => {
            Access::on(arn(view.scope(), &target.unique_id)).resource_tags(target.tags).shown_as(any)
        }
        None => Access::on(any),
    };
    Ok(access
        .key("application-autoscaling:service-namespace", NAMESPACE.as_str())
        .key("application-autoscaling:scalable-dimension", DIMENSION.as_str()))
}

/// Requires the permission that scaling exercises on the caller's behalf.
pub(crate) fn update_service_access(view: &View<'_>, resource_id: &str) -> Result<Access, Error> {
    let key = parse_resource_id(resource_id)?;
    let tags = active_service(view, &key).map(|service| service.tags.clone()).unwrap_or_default();
    let access = Access::on(view.scope().service(&key)).action("ecs:UpdateService").resource_tags(tags);
    Ok(access.key("ecs:cluster", view.scope().cluster(&key.cluster)))
}

/// Validates a minimum or maximum capacity.
pub(crate) fn capacity(member: &str, value: Option<i32>) -> Result<Option<u32>, Error> {
    let check = |value: i32| {
        let count = u32::try_from(value).ok().filter(|count| *count <= SERVICE_DESIRED_COUNT_MAX);
        count
            .ok_or_else(|| Error::invalid(format!("{member} must be from 0 to {SERVICE_DESIRED_COUNT_MAX}.")))
    };
    value.map(check).transpose()
}

pub(crate) fn check_order(min: u32, max: u32) -> Result<(), Error> {
    if max < min {
        Err(Error::invalid("Maximum capacity cannot be less than minimum capacity"))
    } else {
        Ok(())
    }
}

impl Mutation for op::RegisterScalableTarget {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "MinCapacity",
        "MaxCapacity",
        "RoleARN",
        "SuspendedState",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = tags::from_map(input.tags.as_ref());
        let own = access(view, &input.resource_id)?.request_tags(&tags);
        let tagging = (!tags.is_empty()).then(|| own.clone().action("application-autoscaling:TagResource"));
        let role = input
            .role_arn
            .iter()
            .map(|role| Access::pass_role(view, role, "application-autoscaling.amazonaws.com"));
        Ok([own, update_service_access(view, &input.resource_id)?]
            .into_iter()
            .chain(tagging)
            .chain(role)
            .collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = &input.resource_id;
        let min = capacity("MinCapacity", input.min_capacity)?;
        let max = capacity("MaxCapacity", input.max_capacity)?;
        let service = active_service(tx, &parse_resource_id(id)?)
            .ok_or_else(|| Error::invalid(format!("ECS service doesn't exist: {id}")))?;
        if barque_model::managed::is_managed_service(&service) {
            return Err(Error::invalid(
                "A service that EKS manages cannot be scaled. Update its node group instead.",
            ));
        }
        if service.scheduling_strategy == SchedulingStrategy::Daemon {
            return Err(Error::invalid("A service with the DAEMON scheduling strategy cannot be scaled."));
        }
        let tags = tags::from_map(input.tags.as_ref());
        let mut existing = tx.get::<ScalableTarget>(id)?;
        if let Some(obsolete) =
            existing.take_if(|target| target.service_created_at_ms != service.created_at.0)
        {
            obsolete.delete(tx)?;
        }
        let mut target = match existing {
            Some(_) if !tags.is_empty() => {
                return Err(Error::invalid(
                    "The scalable target already exists. Use TagResource to add tags to it.",
                ));
            }
            Some(target) => target.value,
            None if min.is_none() || max.is_none() => {
                return Err(Error::invalid(
                    "MinCapacity and MaxCapacity are required for a new scalable target.",
                ));
            }
            None => ScalableTarget {
                resource_id: id.clone(),
                unique_id: format!("0ec5{}", tx.random_string(b"0123456789abcdef", 32)),
                created_at_ms: tx.now().0,
                service_created_at_ms: service.created_at.0,
                ..ScalableTarget::default()
            },
        };
        target.min_capacity = min.unwrap_or(target.min_capacity);
        target.max_capacity = max.unwrap_or(target.max_capacity);
        check_order(target.min_capacity, target.max_capacity)?;
        if let Some(state) = &input.suspended_state {
            let set = |flag: &mut bool, value: Option<bool>| *flag = value.unwrap_or(*flag);
            set(&mut target.is_scale_in_suspended, state.dynamic_scaling_in_suspended);
            set(&mut target.is_scale_out_suspended, state.dynamic_scaling_out_suspended);
            set(&mut target.is_schedule_suspended, state.scheduled_scaling_suspended);
        }
        tx.put(&target)?;
        tags::add::<ScalableTarget>(tx, id, tags)?;
        if min.is_some() || max.is_some() {
            target.clamp(tx, &service)?;
            tx.put(&target)?;
        }
        Ok(Self::Output { scalable_target_arn: Some(arn(tx.scope(), &target.unique_id)) })
    }
}

impl Mutation for op::DeregisterScalableTarget {
    const FIELDS: &'static [&'static str] =
        &["ServiceNamespace=ecs", "ScalableDimension=ecs:service:DesiredCount", "ResourceId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        find(tx, &input.resource_id)?.delete(tx)?;
        Ok(Self::Output {})
    }
}

impl Query for op::DescribeScalableTargets {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceIds",
        "MaxResults",
        "NextToken",
    ];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = selection::page("scalable-targets", input.next_token.as_deref(), input.max_results)?;
        let (targets, next_token) =
            page.collect(view.list::<ScalableTarget>("", page.after()), |target| {
                let is_selected = selection::is_selected(input.resource_ids.as_deref(), &target.resource_id);
                Ok(is_selected.then(|| target.to_shape(view.scope())))
            })?;
        Ok(Self::Output { scalable_targets: Some(targets), next_token })
    }
}
