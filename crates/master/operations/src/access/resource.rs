//! From what a call names to the ARNs that policies are written for. What is meant is found as the operations find it.

use super::role;
use super::rule::Noun;
use crate::resolve;
use barque_model::id::ServiceKey;
use barque_model::{ClusterName, DeploymentId, PolicyName, Scope, Tag, Tagged, TaskDefinitionId, UserName};
use barque_state::State;

/// Something that a call is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Resource {
    pub(crate) arn: String,
    /// Another ARN that it was named by.
    pub(crate) alias: Option<String>,
    pub(crate) tags: Vec<Tag>,
    /// The cluster that it is in.
    pub(crate) cluster: Option<ClusterName>,
    /// The service that it is a part of.
    pub(crate) service: Option<ServiceKey>,
}

impl Resource {
    pub(super) fn new(arn: String) -> Self {
        Self { arn, alias: None, tags: Vec::new(), cluster: None, service: None }
    }

    /// A role. Policies of another account may have come here together with the definitions that they speak of.
    pub(super) fn role(scope: &Scope, written: &str) -> Self {
        let arn = role::arn(scope, written);
        let alias = Some(written.to_owned()).filter(|alias| alias.starts_with("arn:") && *alias != arn);
        Self { alias, ..Self::new(arn) }
    }
}

/// Where names of a call are looked up.
#[derive(Clone)]
pub(crate) struct Names<'s> {
    pub(crate) state: &'s State,
    pub(crate) scope: &'s Scope,
    /// The call's cluster; none if its name is malformed.
    pub(crate) cluster: Option<ClusterName>,
    /// The call's service; none if it has none.
    pub(crate) service: Option<ServiceKey>,
}

impl Names<'_> {
    /// What a name means. No name, and one that can mean nothing here, stand for all: `*`, which nothing is called.
    pub(crate) fn find(&self, noun: Noun, name: Option<&str>) -> Vec<Resource> {
        let one = match noun {
            Noun::Role => name.map(|name| Resource::role(self.scope, name)),
            // Records have spaces between names.
            Noun::Named => {
                name.map(|name| Resource::new(name.split_whitespace().collect::<Vec<_>>().join("_")))
            }
            Noun::RolesOf => return self.roles_of(name.unwrap_or_default()),
            Noun::User => Some(self.user(name.and_then(|name| UserName::new(name).ok()))),
            Noun::UserOfKey => {
                let found = name.and_then(|id| self.state.access_key(id));
                Some(self.user(found.map(|(user, _)| user.name.clone())))
            }
            Noun::Policy => {
                let name = name.and_then(|name| PolicyName::new(name).ok());
                Some(Resource::new(self.of_iam("policy", name.as_ref().map(PolicyName::as_str))))
            }
            Noun::CapacityProvider => {
                let provider = name.and_then(|name| self.scope.parse_capacity_provider(name).ok());
                provider.map(|name| Resource {
                    tags: self
                        .state
                        .capacity_provider(&name)
                        .map(|known| known.tags.clone())
                        .unwrap_or_default(),
                    ..Resource::new(self.scope.capacity_provider(&name))
                })
            }
            Noun::TaskSet => self.part(name, |key, name| {
                Some(self.scope.task_set(key, self.scope.parse_task_set(key, name).ok()?))
            }),
            Noun::ServiceDeployment => {
                self.part_of_any(name, "service-deployment", Scope::service_deployment)
            }
            Noun::ServiceRevision => self.part_of_any(name, "service-revision", Scope::service_revision),
            Noun::Cluster
            | Noun::Service
            | Noun::Task
            | Noun::Instance
            | Noun::TaskDefinition
            | Noun::Family
            | Noun::Tagged => name.and_then(|name| self.tagged(noun, name)).map(|tagged| Resource {
                tags: self.state.tags(&tagged).map(<[Tag]>::to_vec).unwrap_or_default(),
                cluster: tagged.cluster().cloned(),
                ..Resource::new(self.scope.tagged(&tagged))
            }),
        };
        one.or_else(|| self.all(noun, name)).into_iter().collect()
    }

    /// The name of a task's container, if it has only one.
    pub(super) fn only_container(&self, task: &str) -> Option<String> {
        let task = resolve::task(self.state, self.scope, self.cluster.as_ref()?, task).ok()?;
        let [only] = task.containers.as_slice() else { return None };
        Some(only.name.clone())
    }

    fn tagged(&self, noun: Noun, name: &str) -> Option<Tagged> {
        let cluster = || self.cluster.clone();
        Some(match noun {
            Noun::Cluster => Tagged::Cluster(self.scope.parse_cluster(Some(name)).ok()?),
            Noun::Service => {
                let cluster = cluster()?;
                let name = self.scope.parse_service(&cluster, name).ok()?;
                Tagged::Service(ServiceKey { cluster, name })
            }
            Noun::Task => {
                let cluster = cluster()?;
                let found = resolve::task(self.state, self.scope, &cluster, name).map(|task| task.id);
                let id = found.ok().or_else(|| self.scope.parse_task(&cluster, name).ok())?;
                Tagged::Task(cluster, id)
            }
            Noun::Instance => {
                let cluster = cluster()?;
                let found = resolve::instance(self.state, self.scope, &cluster, name).map(|found| found.id);
                let id = found.ok().or_else(|| self.scope.parse_instance(&cluster, name).ok())?;
                Tagged::Instance(cluster, id)
            }
            Noun::TaskDefinition => {
                let (family, revision) = self.scope.parse_task_definition(name).ok()?;
                Tagged::TaskDefinition(match revision {
                    Some(revision) => TaskDefinitionId { family, revision },
                    None => self.state.latest_task_definition(&family)?.id.clone(),
                })
            }
            Noun::Tagged => self.scope.parse_tagged(name).ok()?,
            Noun::Family
            | Noun::CapacityProvider
            | Noun::TaskSet
            | Noun::ServiceDeployment
            | Noun::ServiceRevision
            | Noun::Role
            | Noun::RolesOf
            | Noun::User
            | Noun::UserOfKey
            | Noun::Policy
            | Noun::Named => return None,
        })
    }

    /// A part of the call's service.
    fn part(
        &self,
        name: Option<&str>,
        arn: impl FnOnce(&ServiceKey, &str) -> Option<String>,
    ) -> Option<Resource> {
        let key = self.service.clone()?;
        let arn = arn(&key, name?)?;
        Some(Resource { cluster: Some(key.cluster.clone()), service: Some(key), ..Resource::new(arn) })
    }

    /// A part of the service that its own ARN names.
    fn part_of_any(
        &self,
        name: Option<&str>,
        kind: &str,
        arn: impl FnOnce(&Scope, &ServiceKey, DeploymentId) -> String,
    ) -> Option<Resource> {
        let (key, id) = self.scope.parse_part(kind, name?).ok()?;
        let arn = arn(self.scope, &key, id);
        Some(Resource { cluster: Some(key.cluster.clone()), service: Some(key), ..Resource::new(arn) })
    }

    fn roles_of(&self, definition: &str) -> Vec<Resource> {
        let found = resolve::task_definition(self.state, self.scope, definition);
        let roles = found.map(|found| [&found.spec.task_role_arn, &found.spec.execution_role_arn]);
        let roles = roles.into_iter().flatten().filter(|role| !role.is_empty());
        roles.map(|role| Resource::role(self.scope, role)).collect()
    }

    fn user(&self, name: Option<UserName>) -> Resource {
        let known = name.as_ref().and_then(|name| self.state.user(name));
        let tags = known.map(|user| user.tags.clone()).unwrap_or_default();
        Resource { tags, ..Resource::new(self.of_iam("user", name.as_ref().map(UserName::as_str))) }
    }

    fn of_iam(&self, kind: &str, name: Option<&str>) -> String {
        format!("arn:aws:iam::{}:{kind}/{}", self.scope.account, name.unwrap_or("*"))
    }

    /// Everything of a kind, as far as the call says in which cluster and service. None for what need not be named.
    fn all(&self, noun: Noun, name: Option<&str>) -> Option<Resource> {
        let cluster = self.cluster.as_ref().map_or("*", ClusterName::as_str);
        let service = self.service.as_ref().map_or("*", |key| key.name.as_str());
        let family = || {
            let family = name.and_then(|name| self.scope.parse_task_definition(name).ok());
            family.map_or_else(|| "*".to_owned(), |(family, _)| format!("{family}:*"))
        };
        let resource = match noun {
            Noun::Cluster if name.is_none() => return self.find(noun, Some("default")).pop(),
            Noun::Cluster => "cluster/*".to_owned(),
            Noun::Service => format!("service/{cluster}/*"),
            Noun::Task => format!("task/{cluster}/*"),
            Noun::Instance => format!("container-instance/{cluster}/*"),
            Noun::CapacityProvider => "capacity-provider/*".to_owned(),
            Noun::TaskDefinition | Noun::Family => format!("task-definition/{}", family()),
            Noun::TaskSet => format!("task-set/{cluster}/{service}/*"),
            Noun::ServiceDeployment => "service-deployment/*".to_owned(),
            Noun::ServiceRevision => "service-revision/*".to_owned(),
            Noun::Tagged => "*".to_owned(),
            Noun::Role | Noun::RolesOf | Noun::User | Noun::UserOfKey | Noun::Policy | Noun::Named => {
                return None;
            }
        };
        let Scope { region, account } = self.scope;
        Some(Resource {
            cluster: self.cluster.clone(),
            ..Resource::new(format!("arn:aws:ecs:{region}:{account}:{resource}"))
        })
    }
}
