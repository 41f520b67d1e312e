//! Resolves the names in a call to the ARNs that policies refer to, using the same lookup rules as the
//! operations.

use super::role;
use crate::resolve::{security_group_id, tag_set_key};
use crate::{MasterContext, resolve};
use barque_model::id::ServiceKey;
use barque_model::{
    ClusterName, DeploymentId, PolicyName, Scope, Tag, TaggedResource, TaskDefinitionId, UserName, VpcId,
};
use barque_state::State;

/// The type of resource that a name denotes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceType {
    /// A cluster. Defaults to `default`.
    Cluster,
    /// A service of the call's cluster.
    Service,
    /// A task of the call's cluster.
    Task,
    /// A container instance of the call's cluster.
    Instance,
    /// A capacity provider.
    CapacityProvider,
    /// A task definition revision. Defaults to the latest revision.
    TaskDefinition,
    /// All revisions of a family.
    Family,
    /// A task set of the call's service.
    TaskSet,
    /// A service deployment, by ARN.
    ServiceDeployment,
    /// A service revision, by ARN.
    ServiceRevision,
    /// Any taggable resource, by ARN.
    Tagged,
    /// A role assigned to tasks. Checked with `iam:PassRole`.
    Role,
    /// The roles of a task definition. Checked with `iam:PassRole`.
    RolesOf,
    /// A role that ECS itself assumes for a service. Checked with `iam:PassRole`.
    ServiceRole,
    /// A shared volume of the call's cluster, by name.
    Volume,
    /// A security group, by ID or name.
    SecurityGroup,
    /// The default VPC.
    DefaultVpc,
    /// A user.
    User,
    /// The user that owns this access key.
    UserOfKey,
    /// A policy.
    Policy,
    /// A resource without an ARN, by name.
    Named,
}

impl ResourceType {
    /// Returns whether the resource is passed to a service, instead of being the object of the call's action.
    pub(super) const fn is_role(self) -> bool {
        matches!(self, Self::Role | Self::RolesOf | Self::ServiceRole)
    }
}

/// A resource that a call targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Resource {
    pub(crate) arn: String,
    /// An alternative ARN that the caller used for the resource.
    pub(crate) alias: Option<String>,
    pub(crate) tags: Vec<Tag>,
    /// Condition keys that are specific to the type of the resource.
    pub(crate) keys: Vec<(&'static str, String)>,
    /// The cluster that contains the resource.
    pub(crate) cluster: Option<ClusterName>,
    /// The service that the resource belongs to.
    pub(crate) service: Option<ServiceKey>,
}

impl Resource {
    pub(super) fn new(arn: String) -> Self {
        Self { arn, alias: None, tags: Vec::new(), keys: Vec::new(), cluster: None, service: None }
    }

    /// Creates a role resource. The original ARN is kept as an alias because policies and task definitions
    /// may have been imported together from another account.
    pub(super) fn role(master: &MasterContext, state: &State, role_ref: &str) -> Self {
        let arn = role::arn(master.scope(), role_ref);
        let role = master.find_role(state, role_ref).ok().flatten();
        let alias = Some(role_ref.to_owned()).filter(|alias| alias.starts_with("arn:") && *alias != arn);
        Self { alias, tags: role.map(|role| role.identity.tags).unwrap_or_default(), ..Self::new(arn) }
    }
}

/// The context in which a call's names are resolved.
#[derive(Clone)]
pub(crate) struct NameResolver<'s> {
    pub(crate) master: &'s MasterContext,
    pub(crate) state: &'s State,
    pub(crate) scope: &'s Scope,
    /// The call's cluster, or `None` if the name is malformed.
    pub(crate) cluster: Option<ClusterName>,
    /// The call's service, if any.
    pub(crate) service: Option<ServiceKey>,
}

impl NameResolver<'_> {
    /// Resolves a name. A missing or unresolvable name yields the wildcard `*`, which is never a valid
    /// resource name.
    pub(crate) fn find(&self, noun: ResourceType, name: Option<&str>) -> Vec<Resource> {
        let resolved = match noun {
            ResourceType::Role | ResourceType::ServiceRole => {
                name.map(|name| Resource::role(self.master, self.state, name))
            }
            ResourceType::SecurityGroup => Some(self.security_group(name)),
            ResourceType::DefaultVpc => Some(self.ec2("vpc", &VpcId::DEFAULT.to_string(), true)),
            // Audit records separate names with spaces.
            ResourceType::Named => {
                name.map(|name| Resource::new(name.split_whitespace().collect::<Vec<_>>().join("_")))
            }
            ResourceType::Volume => self.cluster.as_ref().map(|cluster| {
                let name = name.filter(|name| barque_model::id::is_name(name)).unwrap_or("*");
                let arn = self.scope.arn("ecs", format_args!("volume/{cluster}/{name}"));
                Resource { cluster: Some(cluster.clone()), ..Resource::new(arn) }
            }),
            ResourceType::RolesOf => return self.roles_of(name.unwrap_or_default()),
            ResourceType::User => Some(self.user(name.and_then(|name| UserName::new(name).ok()).as_ref())),
            ResourceType::UserOfKey => {
                let found = name.and_then(|id| {
                    self.master.directory().access_key(self.master.snapshot(self.state), id).ok()?
                });
                Some(self.user(found.map(|key| key.user).as_ref()))
            }
            ResourceType::Policy => {
                Some(self.policy(name.and_then(|name| PolicyName::new(name).ok()).as_ref()))
            }
            ResourceType::CapacityProvider => {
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
            ResourceType::TaskSet => name.and_then(|name| self.task_set(name)),
            ResourceType::ServiceDeployment => {
                self.sub_resource_by_arn(name, "service-deployment", Scope::service_deployment)
            }
            ResourceType::ServiceRevision => {
                self.sub_resource_by_arn(name, "service-revision", Scope::service_revision)
            }
            ResourceType::Cluster
            | ResourceType::Service
            | ResourceType::Task
            | ResourceType::Instance
            | ResourceType::TaskDefinition
            | ResourceType::Family
            | ResourceType::Tagged => {
                name.and_then(|name| self.tagged(noun, name)).map(|tagged| self.with_tags(&tagged))
            }
        };
        resolved.or_else(|| self.wildcard(noun, name)).into_iter().collect()
    }

    fn tagged(&self, noun: ResourceType, name: &str) -> Option<TaggedResource> {
        let cluster = || self.cluster.clone();
        Some(match noun {
            ResourceType::Cluster => TaggedResource::Cluster(self.scope.parse_cluster(Some(name)).ok()?),
            ResourceType::Service => {
                let cluster = cluster()?;
                let name = self.scope.parse_service(&cluster, name).ok()?;
                TaggedResource::Service(ServiceKey { cluster, name })
            }
            ResourceType::Task => {
                let cluster = cluster()?;
                let found = resolve::task(self.state, self.scope, &cluster, name).map(|task| task.id);
                let id = found.ok().or_else(|| self.scope.parse_task(&cluster, name).ok())?;
                TaggedResource::Task(cluster, id)
            }
            ResourceType::Instance => {
                let cluster = cluster()?;
                let found = resolve::instance(self.state, self.scope, &cluster, name).map(|found| found.id);
                let id = found.ok().or_else(|| self.scope.parse_instance(&cluster, name).ok())?;
                TaggedResource::Instance(cluster, id)
            }
            ResourceType::TaskDefinition => {
                let (family, revision) = self.scope.parse_task_definition(name).ok()?;
                TaggedResource::TaskDefinition(match revision {
                    Some(revision) => TaskDefinitionId { family, revision },
                    None => self.state.latest_task_definition(&family)?.id.clone(),
                })
            }
            ResourceType::Tagged => self.scope.parse_tagged(name).ok()?,
            ResourceType::Family
            | ResourceType::CapacityProvider
            | ResourceType::TaskSet
            | ResourceType::ServiceDeployment
            | ResourceType::ServiceRevision
            | ResourceType::Role
            | ResourceType::RolesOf
            | ResourceType::ServiceRole
            | ResourceType::Volume
            | ResourceType::SecurityGroup
            | ResourceType::DefaultVpc
            | ResourceType::User
            | ResourceType::UserOfKey
            | ResourceType::Policy
            | ResourceType::Named => return None,
        })
    }

    fn with_tags(&self, tagged: &TaggedResource) -> Resource {
        Resource {
            tags: self.state.tags(tagged).map(<[Tag]>::to_vec).unwrap_or_default(),
            cluster: tagged.cluster().cloned(),
            service: if let TaggedResource::TaskSet(key, _) = tagged { Some(key.clone()) } else { None },
            ..Resource::new(self.scope.tagged(tagged))
        }
    }

    /// Resolves a task set of the call's service.
    fn task_set(&self, name: &str) -> Option<Resource> {
        let key = self.service.clone()?;
        let id = self.scope.parse_task_set(&key, name).ok()?;
        Some(self.with_tags(&TaggedResource::TaskSet(key, id)))
    }

    /// Resolves a sub-resource of the service named in its own ARN.
    fn sub_resource_by_arn(
        &self,
        name: Option<&str>,
        kind: &str,
        arn: impl FnOnce(&Scope, &ServiceKey, DeploymentId) -> String,
    ) -> Option<Resource> {
        let (key, id) = self.scope.parse_service_child(kind, name?).ok()?;
        let arn = arn(self.scope, &key, id);
        Some(Resource { cluster: Some(key.cluster.clone()), service: Some(key), ..Resource::new(arn) })
    }

    fn roles_of(&self, definition: &str) -> Vec<Resource> {
        let found = resolve::task_definition(self.state, self.scope, definition);
        let roles = found.map(|found| [&found.spec.task_role_arn, &found.spec.execution_role_arn]);
        let roles = roles.into_iter().flatten().filter(|role| !role.is_empty());
        roles.map(|role| Resource::role(self.master, self.state, role)).collect()
    }

    fn user(&self, name: Option<&UserName>) -> Resource {
        match name.and_then(|name| self.master.find_user(self.state, name).ok()) {
            Some(found) => Resource {
                tags: found.user.tags.clone(),
                keys: Vec::from_iter(
                    Some(("iam:PermissionsBoundary", found.permissions_boundary))
                        .filter(|(_, arn)| !arn.is_empty()),
                ),
                ..Resource::new(found.arn)
            },
            None => Resource::new(self.iam_arn("user", name.map(UserName::as_str))),
        }
    }

    fn policy(&self, name: Option<&PolicyName>) -> Resource {
        let store = self.master.user_store.as_ref();
        match name.and_then(|name| store?.policy_resource(self.state, self.scope, name)) {
            Some((arn, tags)) => Resource { tags, ..Resource::new(arn) },
            None => Resource::new(self.iam_arn("policy", name.map(PolicyName::as_str))),
        }
    }

    /// Returns a security group with the ARN and condition keys that it has in the EC2 API.
    fn security_group(&self, name: Option<&str>) -> Resource {
        let id = name.and_then(|name| security_group_id(name).ok());
        let group = id.and_then(|id| self.state.security_group(id));
        let id = id.map_or_else(|| "*".to_owned(), |id| id.to_string());
        let mut resource = self.ec2("security-group", &id, group.is_some());
        let vpc = group.map(|group| self.ec2("vpc", &group.vpc.to_string(), false));
        resource.keys.extend(vpc.map(|vpc| ("ec2:Vpc", vpc.arn)));
        resource
    }

    fn ec2(&self, kind: &str, id: &str, exists: bool) -> Resource {
        let tag_set = self.state.store().get(&tag_set_key(id)).filter(|_| exists);
        Resource {
            tags: tag_set.map(|set| set.row.tags.clone()).unwrap_or_default(),
            keys: vec![("ec2:Region", self.scope.region.clone())],
            ..Resource::new(self.scope.arn("ec2", format_args!("{kind}/{id}")))
        }
    }

    fn iam_arn(&self, kind: &str, name: Option<&str>) -> String {
        self.scope.global_arn("iam", format_args!("{kind}/{}", name.unwrap_or("*")))
    }

    /// Returns the wildcard resource for a type, narrowed to the call's cluster and service. Returns `None`
    /// for types that have no wildcard.
    fn wildcard(&self, noun: ResourceType, name: Option<&str>) -> Option<Resource> {
        let cluster = self.cluster.as_ref().map_or("*", ClusterName::as_str);
        let service = self.service.as_ref().map_or("*", |key| key.name.as_str());
        let family = || {
            let family = name.and_then(|name| self.scope.parse_task_definition(name).ok());
            family.map_or_else(|| "*".to_owned(), |(family, _)| format!("{family}:*"))
        };
        let resource = match noun {
            ResourceType::Cluster if name.is_none() => return self.find(noun, Some("default")).pop(),
            ResourceType::Cluster => "cluster/*".to_owned(),
            ResourceType::Service => format!("service/{cluster}/*"),
            ResourceType::Task => format!("task/{cluster}/*"),
            ResourceType::Instance => format!("container-instance/{cluster}/*"),
            ResourceType::Volume => format!("volume/{cluster}/*"),
            ResourceType::CapacityProvider => "capacity-provider/*".to_owned(),
            ResourceType::TaskDefinition | ResourceType::Family => format!("task-definition/{}", family()),
            ResourceType::TaskSet => format!("task-set/{cluster}/{service}/*"),
            ResourceType::ServiceDeployment => "service-deployment/*".to_owned(),
            ResourceType::ServiceRevision => "service-revision/*".to_owned(),
            ResourceType::Tagged => "*".to_owned(),
            ResourceType::Role
            | ResourceType::RolesOf
            | ResourceType::ServiceRole
            | ResourceType::SecurityGroup
            | ResourceType::DefaultVpc
            | ResourceType::User
            | ResourceType::UserOfKey
            | ResourceType::Policy
            | ResourceType::Named => {
                return None;
            }
        };
        Some(Resource { cluster: self.cluster.clone(), ..Resource::new(self.scope.arn("ecs", resource)) })
    }
}
