//! Operations on capacity providers, and resolution of capacity provider strategies.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Described, Failure, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::capacity_provider::{Fleet, ProviderSettings, StrategyItem, group_name, validate_strategy};
use barque_model::{
    CapacityProvider, CapacityProviderName, Cluster, ClusterCapacity, ClusterName, ContainerInstance, Tag,
    fargate, limits, tag,
};
use barque_state::command::{CreateCapacityProvider, DeleteCapacityProvider, UpdateCapacityProvider};
use barque_state::{CapacityRejection, Command, Rejection, State};
use std::sync::Arc;

/// A capacity provider and its current usage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapacityProviderView {
    /// The provider.
    pub provider: Arc<CapacityProvider>,
    /// Its ARN.
    pub arn: String,
    /// Whether the provider has been deleted.
    pub is_deleted: bool,
    /// The cluster that the provider is associated with.
    pub cluster: Option<ClusterName>,
    /// Number of registered instances in its group.
    pub instance_count: u32,
    /// Number of tasks waiting for its capacity.
    pub waiting_task_count: u32,
}

/// The capacity on which tasks may be placed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Capacity {
    /// The cluster's default strategy, or any instance if the cluster has none.
    #[default]
    ClusterDefault,
    /// Any instance, because the caller specified a launch type.
    AnyInstance,
    /// An explicit capacity provider strategy.
    Strategy(Vec<StrategyItem>),
}

impl Capacity {
    /// Returns the effective strategy in `cluster`. An empty strategy means any instance.
    pub(crate) fn strategy(&self, cluster: &Cluster) -> Result<Vec<StrategyItem>, OperationError> {
        let capacity = &cluster.settings.capacity;
        match self {
            Self::AnyInstance => Ok(Vec::new()),
            Self::ClusterDefault => Ok(capacity.default_strategy.clone()),
            Self::Strategy(strategy) => {
                validate_strategy(strategy)?;
                check_associated(capacity, strategy)?;
                Ok(strategy.clone())
            }
        }
    }
}

/// Rejects a strategy that uses a provider not associated with the cluster, with ECS's message.
pub(crate) fn check_associated(
    capacity: &ClusterCapacity,
    strategy: &[StrategyItem],
) -> Result<(), OperationError> {
    if strategy.iter().all(|item| capacity.providers.contains(&item.provider)) {
        return Ok(());
    }
    Err(OperationError::invalid(
        "The specified capacity provider strategy cannot contain a capacity provider that is not associated with the \
         cluster. Associate the capacity provider with the cluster or specify a valid capacity provider and try again.",
    ))
}

impl Operations {
    /// Creates a capacity provider for an instance group.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid name or settings, or `ClientException` if the name
    /// or group is in use.
    pub async fn create_capacity_provider(
        &self,
        caller: &Caller,
        name: &str,
        group: &str,
        settings: ProviderSettings,
        tags: Vec<Tag>,
    ) -> Result<CapacityProviderView, OperationError> {
        let permission = Permission::new("ecs:CreateCapacityProvider")
            .on(ResourceType::CapacityProvider, [name])
            .tags(&tags)
            .refers_to([group.to_owned()]);
        self.authorize(permission).await?;

        let name = CapacityProviderName::new(name)?;
        let lower = name.as_str().to_ascii_lowercase();
        if ["aws", "ecs", "fargate"].iter().any(|prefix| lower.starts_with(prefix)) {
            return Err(OperationError::invalid(
                "The name of a capacity provider cannot be prefixed with \"aws\", \"ecs\", or \"fargate\".",
            ));
        }
        if group.is_empty() || group.len() > 1600 || fargate::is_group(group_name(group)) {
            return Err(OperationError::invalid("The Auto Scaling group must be specified by name or ARN."));
        }
        validate_settings(&settings)?;
        tag::validate(&tags)?;
        let command = CreateCapacityProvider { name: name.clone(), group: group.to_owned(), settings, tags };
        self.propose(caller, Command::CreateCapacityProvider(command)).await?;
        self.provider_view(&name)
    }

    /// Updates how a capacity provider manages its instance group. `change` maps the current settings to the
    /// new ones.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the provider does not exist, or `InvalidParameterException` for invalid
    /// settings.
    pub async fn update_capacity_provider(
        &self,
        caller: &Caller,
        text: &str,
        change: impl FnOnce(ProviderSettings) -> Result<ProviderSettings, OperationError>,
    ) -> Result<CapacityProviderView, OperationError> {
        let permission =
            Permission::new("ecs:UpdateCapacityProvider").on(ResourceType::CapacityProvider, [text]);
        self.authorize(permission).await?;

        let name = self.custom_provider_name(text)?;
        let read = self.read(Consistency::Linearizable, |state| {
            let provider = state.capacity_provider(&name);
            provider.map(|provider| provider.settings).ok_or_else(|| not_found(&name))
        });
        let settings = change(read.await?)?;
        validate_settings(&settings)?;
        let command = UpdateCapacityProvider { name: name.clone(), settings };
        self.propose(caller, Command::UpdateCapacityProvider(command)).await?;
        self.provider_view(&name)
    }

    /// Deletes a capacity provider and returns its last state.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the provider does not exist or is associated with a cluster.
    pub async fn delete_capacity_provider(
        &self,
        caller: &Caller,
        text: &str,
    ) -> Result<CapacityProviderView, OperationError> {
        let permission =
            Permission::new("ecs:DeleteCapacityProvider").on(ResourceType::CapacityProvider, [text]);
        self.authorize(permission).await?;

        let name = self.custom_provider_name(text)?;
        self.read(Consistency::Linearizable, |_| Ok(())).await?;
        let view = self.provider_view(&name)?;
        self.propose(caller, Command::DeleteCapacityProvider(DeleteCapacityProvider { name })).await?;
        Ok(CapacityProviderView { is_deleted: true, ..view })
    }

    /// Describes capacity providers by name or ARN, including recently deleted ones. If `cluster` is given,
    /// returns only those associated with it.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed ARN or more than
    /// 100 names.
    pub async fn describe_capacity_providers(
        &self,
        cluster: Option<&str>,
        providers: &[String],
        consistency: Consistency,
    ) -> Result<Described<CapacityProviderView>, OperationError> {
        let permission =
            Permission::new("ecs:DescribeCapacityProviders").on(ResourceType::CapacityProvider, providers);
        self.authorize_read(consistency, permission).await?;

        if providers.len() > limits::DESCRIBE_MAX {
            return Err(OperationError::invalid("Capacity providers cannot have more than 100 elements."));
        }
        self.read(consistency, |state| {
            let cluster =
                cluster.map(|text| resolve::cluster(state, self.scope(), Some(text))).transpose()?;
            let is_associated = |name: &CapacityProviderName| {
                cluster.is_none_or(|cluster| cluster.settings.capacity.providers.contains(name))
            };
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in providers {
                let parsed = self.scope().parse_capacity_provider(text);
                let Some(name) = described.name_or_missing(text, parsed)? else { continue };
                let known = state.capacity_provider(&name).or_else(|| state.deleted_capacity_provider(&name));
                match known.cloned().or_else(|| built_in(&name)) {
                    Some(provider) if is_associated(&name) => {
                        described.found.push(self.view_of_provider(state, &provider));
                    }
                    Some(_) => {}
                    None => described.failures.push(Failure::missing(self.scope().capacity_provider(&name))),
                }
            }
            Ok(described)
        })
        .await
    }

    /// Lists all capacity providers, or those of a cluster, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for an invalid token.
    pub async fn list_capacity_providers(
        &self,
        cluster: Option<&str>,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<CapacityProviderView>, OperationError> {
        let permission =
            Permission::new("ecs:DescribeCapacityProviders").on(ResourceType::CapacityProvider, [""]);
        self.authorize_read(consistency, permission).await?;

        let after = page.after(|name| CapacityProviderName::new(name).ok())?;
        let Paged { items, next } = self
            .read(consistency, |state| {
                let cluster = match cluster {
                    None => None,
                    Some(text) => Some(resolve::cluster(state, self.scope(), Some(text))?),
                };
                let matching = all_providers(state).into_iter().filter(|provider| {
                    after.as_ref().is_none_or(|after| provider.name > *after)
                        && cluster.is_none_or(|cluster| {
                            cluster.settings.capacity.providers.contains(&provider.name)
                        })
                });
                let paged = Paged::take_page(matching, page, |provider| provider.name.to_string());
                Ok(paged.map(|provider| self.view_of_provider(state, &provider)))
            })
            .await?;
        Ok(Paged { items: self.only_readable(items).await?, next })
    }

    /// Parses a provider's name or ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed name.
    pub fn provider_name(&self, text: &str) -> Result<CapacityProviderName, OperationError> {
        Ok(self.scope().parse_capacity_provider(text)?)
    }

    /// Parses a provider's name or ARN, rejecting the built-in providers.
    fn custom_provider_name(&self, text: &str) -> Result<CapacityProviderName, OperationError> {
        let name = self.provider_name(text)?;
        if fargate::is_provider(&name) {
            return Err(OperationError::client(format!(
                "The capacity provider '{name}' is reserved and cannot be changed or deleted."
            )));
        }
        Ok(name)
    }

    /// Returns a capacity provider from the local state, without authorization.
    ///
    /// # Errors
    ///
    /// Returns an error if it does not exist.
    pub fn provider_view(&self, name: &CapacityProviderName) -> Result<CapacityProviderView, OperationError> {
        self.replica().with_state(|state| {
            let provider = state.capacity_provider(name).ok_or_else(|| not_found(name))?;
            Ok(self.view_of_provider(state, provider))
        })
    }

    fn view_of_provider(&self, state: &State, provider: &Arc<CapacityProvider>) -> CapacityProviderView {
        // The Fargate providers are available to all clusters and share their instances.
        let is_fargate = fargate::is_provider(&provider.name);
        let cluster = state.clusters().find(|cluster| !is_fargate && cluster.has_provider(provider));
        let cluster = cluster.map(|cluster| cluster.name.clone());
        let members = match &cluster {
            Some(cluster) => {
                let is_member =
                    |instance: &&Arc<ContainerInstance>| instance.group() == provider.group_name();
                state.instances_of(cluster).filter(is_member).count()
            }
            None if is_fargate && state.uses_pool(barque_model::LaunchType::Fargate) => {
                state.instance_count(&fargate::pool())
            }
            None if is_fargate => state.instances().filter(|instance| instance.is_fargate()).count(),
            None => 0,
        };
        let waiting =
            state.waiting_tasks().filter(|task| task.capacity_provider.as_ref() == Some(&provider.name));
        CapacityProviderView {
            arn: self.scope().capacity_provider(&provider.name),
            is_deleted: state.deleted_capacity_provider(&provider.name).is_some(),
            instance_count: u32::try_from(members).unwrap_or(u32::MAX),
            waiting_task_count: u32::try_from(waiting.count()).unwrap_or(u32::MAX),
            provider: Arc::clone(provider),
            cluster,
        }
    }
}

/// Returns the user-created and built-in providers, ordered by name. The groups behind the built-in providers
/// are hidden from callers.
fn all_providers(state: &State) -> Vec<Arc<CapacityProvider>> {
    let created = state.capacity_providers().filter(|provider| !fargate::is_group(&provider.group)).cloned();
    let names = fargate::PROVIDERS.iter().filter_map(|name| CapacityProviderName::new(name).ok());
    let mut all: Vec<Arc<CapacityProvider>> =
        created.chain(names.filter_map(|name| built_in(&name))).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

/// Returns the built-in provider with this name, which has no group and default settings.
fn built_in(name: &CapacityProviderName) -> Option<Arc<CapacityProvider>> {
    fargate::is_provider(name).then(|| {
        Arc::new(CapacityProvider {
            name: name.clone(),
            group: String::new(),
            settings: ProviderSettings::default(),
            machine: None,
            tags: Vec::new(),
            fleet: Fleet::default(),
            version: 1,
            predecessor_version: 0,
        })
    })
}

fn validate_settings(settings: &ProviderSettings) -> Result<(), OperationError> {
    settings.scaling.validate()?;
    if settings.termination_protection && !settings.scaling.enabled {
        return Err(OperationError::client(
            "The managed termination protection setting for the capacity provider is invalid. Managed scaling must be \
             enabled with it.",
        ));
    }
    Ok(())
}

fn not_found(name: &CapacityProviderName) -> OperationError {
    Rejection::from(CapacityRejection::ProviderNotFound(name.clone())).into()
}
