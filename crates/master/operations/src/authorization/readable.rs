//! The read permission of each kind of object.

use crate::capacity_provider::CapacityProviderView;
use crate::cluster::ClusterView;
use crate::instance::InstanceView;
use crate::service::ServiceView;
use crate::service_deployment::ServiceDeploymentView;
use crate::task::TaskView;
use crate::task_set::TaskSetView;
use barque_context::access::{Permission, ResourceType};
use barque_context::user_store::UserDetails;
use barque_model::{
    CapacityProvider, Cluster, ContainerInstance, Policy, Scope, Service, Task, TaskDefinition,
};
use barque_state::Subject;
use std::sync::Arc;

/// An object that leaves a master only for a caller that may describe it.
pub trait Readable: Sync {
    /// Returns the permissions that AWS requires to describe the object.
    fn read_permissions(&self, scope: &Scope) -> Vec<Permission>;
}

impl Readable for Cluster {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        vec![Permission::new("ecs:DescribeClusters").on_cluster(Some(self.name.as_str()))]
    }
}

impl Readable for CapacityProvider {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        vec![
            Permission::new("ecs:DescribeCapacityProviders")
                .on(ResourceType::CapacityProvider, [self.name.as_str()]),
        ]
    }
}

impl Readable for TaskDefinition {
    fn read_permissions(&self, scope: &Scope) -> Vec<Permission> {
        let arn = scope.task_definition(&self.id);
        vec![
            Permission::new("ecs:DescribeTaskDefinition")
                .key("ecs:task-definition", Some(&arn))
                .refers_to([arn]),
        ]
    }
}

impl Readable for ContainerInstance {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        let permission =
            Permission::new("ecs:DescribeContainerInstances").in_cluster(Some(self.cluster.as_str()));
        vec![permission.on(ResourceType::Instance, [self.id.to_string()])]
    }
}

impl Readable for Task {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        let permission = Permission::new("ecs:DescribeTasks").in_cluster(Some(self.cluster.as_str()));
        vec![permission.on(ResourceType::Task, [self.id.to_string()]).with_resource_tags(&self.tags)]
    }
}

impl Readable for Service {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        let permission = Permission::new("ecs:DescribeServices").in_cluster(Some(self.key.cluster.as_str()));
        vec![permission.on(ResourceType::Service, [self.key.name.as_str()])]
    }
}

impl Readable for TaskSetView {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        let permission = Permission::new("ecs:DescribeTaskSets").in_cluster(Some(self.key.cluster.as_str()));
        vec![permission.of_service(self.key.name.as_str()).on(ResourceType::TaskSet, [&self.arn])]
    }
}

impl Readable for ServiceDeploymentView {
    /// The native API returns a deployment together with its revisions.
    fn read_permissions(&self, scope: &Scope) -> Vec<Permission> {
        let key = &self.service.key;
        let id = self.deployment.id;
        let describe = |action| Permission::new(action).in_cluster(Some(key.cluster.as_str()));
        vec![
            describe("ecs:DescribeServiceDeployments")
                .on(ResourceType::ServiceDeployment, [scope.service_deployment(key, id)]),
            describe("ecs:DescribeServiceRevisions")
                .on(ResourceType::ServiceRevision, [scope.service_revision(key, id)]),
        ]
    }
}

impl Readable for UserDetails {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        user_permissions(self.user.name.as_str())
    }
}

impl Readable for Policy {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        policy_permissions(self.name.as_str())
    }
}

/// The native API returns a user together with its access keys and policies, which IAM lists separately.
pub(crate) fn user_permissions(name: &str) -> Vec<Permission> {
    let on_user = |action| Permission::new(action).on(ResourceType::User, [name]);
    let lists = [
        "iam:ListAccessKeys",
        "iam:ListAttachedUserPolicies",
        "iam:ListGroupsForUser",
        "iam:ListUserPolicies",
    ];
    [on_user("iam:GetUser")].into_iter().chain(lists.map(|action| on_user(action).unless_denied())).collect()
}

/// The native API returns a policy together with its document.
pub(crate) fn policy_permissions(name: &str) -> Vec<Permission> {
    ["iam:GetPolicy", "iam:GetPolicyVersion"]
        .map(|action| Permission::new(action).on(ResourceType::Policy, [name]))
        .into()
}

impl Readable for Subject {
    fn read_permissions(&self, scope: &Scope) -> Vec<Permission> {
        match self {
            Self::Absent => Vec::new(),
            Self::Cluster(cluster) => cluster.read_permissions(scope),
            Self::CapacityProvider(provider) => provider.read_permissions(scope),
            Self::TaskDefinition(definition) => definition.read_permissions(scope),
            Self::Instance(instance) => instance.read_permissions(scope),
            Self::Task(task) => task.read_permissions(scope),
            Self::Service(service) => service.read_permissions(scope),
        }
    }
}

impl<T: Readable + Send> Readable for Arc<T> {
    fn read_permissions(&self, scope: &Scope) -> Vec<Permission> {
        T::read_permissions(self, scope)
    }
}

/// Gives each view the permissions of the object in its field.
macro_rules! views {
    ($($view:ty: $field:ident),*) => {$(
        impl Readable for $view {
            fn read_permissions(&self, scope: &Scope) -> Vec<Permission> {
                self.$field.read_permissions(scope)
            }
        }
    )*};
}
views!(ClusterView: cluster, CapacityProviderView: provider, InstanceView: instance, TaskView: task, ServiceView: service);
