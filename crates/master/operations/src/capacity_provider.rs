//! Operations on capacity providers, and what strategies mean.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Described, Failure, Operations, resolve};
use barque_model::capacity_provider::{Fleet, ProviderSettings, StrategyItem, group_name, validate_strategy};
use barque_model::{
    CapacityProvider, CapacityProviderName, Cluster, ClusterCapacity, ClusterName, ContainerInstance, Tag,
    fargate, limits, tag,
};
use barque_state::command::{CreateCapacityProvider, DeleteCapacityProvider, UpdateCapacityProvider};
use barque_state::{CapacityRejection, Command, Rejection, State};
use std::sync::Arc;

/// A capacity provider with where it is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapacityProviderView {
    /// The provider.
    pub provider: Arc<CapacityProvider>,
    /// Its ARN.
    pub arn: String,
    /// The cluster that has it.
    pub cluster: Option<ClusterName>,
    /// Instances of its group that are registered.
    pub instance_count: u32,
    /// Tasks that wait for its capacity.
    pub waiting_task_count: u32,
}

/// Whose machines tasks may go to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Capacity {
    /// As the cluster's default strategy says; any instance if it has none.
    #[default]
    ClusterDefault,
    /// Any instance: a launch type was named.
    AnyInstance,
    /// As this strategy says.
    Strategy(Vec<StrategyItem>),
}

impl Capacity {
    /// The strategy in force in a cluster; none means any instance.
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

/// Refuses strategies with capacity providers that a cluster has not, in ECS's words.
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
    /// `InvalidParameterException` for a bad name or settings, `ClientException` if the name or the group is taken.
    pub async fn create_capacity_provider(
        &self,
        caller: &Caller,
        name: &str,
        group: &str,
        settings: ProviderSettings,
        tags: Vec<Tag>,
    ) -> Result<CapacityProviderView, OperationError> {
        let name = CapacityProviderName::new(name)?;
        let lower = name.as_str().to_ascii_lowercase();
        if ["aws", "ecs", "fargate"].iter().any(|prefix| lower.starts_with(prefix)) {
            return Err(OperationError::invalid(
                "The name of a capacity provider cannot be prefixed with \"aws\", \"ecs\", or \"fargate\".",
            ));
        }
        if group.is_empty() || group.len() > 1600 || fargate::is_group(group_name(group)) {
            return Err(OperationError::invalid("The Auto Scaling group must be given by its name or ARN."));
        }
        check(&settings)?;
        tag::validate(&tags)?;
        let command = CreateCapacityProvider { name: name.clone(), group: group.to_owned(), settings, tags };
        self.propose(caller, Command::CreateCapacityProvider(command)).await?;
        self.provider_view(&name)
    }

    /// Changes how the instance group of a capacity provider is managed. `change` makes the new settings of the old ones.
    ///
    /// # Errors
    /// `ClientException` if there is no such provider, `InvalidParameterException` for bad settings.
    pub async fn update_capacity_provider(
        &self,
        caller: &Caller,
        text: &str,
        change: impl FnOnce(ProviderSettings) -> Result<ProviderSettings, OperationError>,
    ) -> Result<CapacityProviderView, OperationError> {
        let name = self.created_provider_name(text)?;
        let read = self.read(Consistency::Linearizable, |state| {
            let provider = state.capacity_provider(&name);
            provider.map(|provider| provider.settings).ok_or_else(|| not_found(&name))
        });
        let settings = change(read.await?)?;
        check(&settings)?;
        let command = UpdateCapacityProvider { name: name.clone(), settings };
        self.propose(caller, Command::UpdateCapacityProvider(command)).await?;
        self.provider_view(&name)
    }

    /// Deletes a capacity provider that no cluster has; answers with it as it was.
    ///
    /// # Errors
    /// `ClientException` if there is no such provider or a cluster has it.
    pub async fn delete_capacity_provider(
        &self,
        caller: &Caller,
        text: &str,
    ) -> Result<CapacityProviderView, OperationError> {
        let name = self.created_provider_name(text)?;
        self.read(Consistency::Linearizable, |_| Ok(())).await?;
        let view = self.provider_view(&name)?;
        self.propose(caller, Command::DeleteCapacityProvider(DeleteCapacityProvider { name })).await?;
        Ok(view)
    }

    /// The capacity providers of these names or ARNs; of a cluster only those that it has.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed name or more than 100, `ClusterNotFoundException`.
    pub async fn describe_capacity_providers(
        &self,
        cluster: Option<&str>,
        providers: &[String],
        consistency: Consistency,
    ) -> Result<Described<CapacityProviderView>, OperationError> {
        if providers.len() > limits::DESCRIBE_MAX {
            return Err(OperationError::invalid("Capacity providers cannot have more than 100 elements."));
        }
        self.read(consistency, |state| {
            let cluster =
                cluster.map(|text| resolve::cluster(state, self.scope(), Some(text))).transpose()?;
            let is_its = |name: &CapacityProviderName| {
                cluster.is_none_or(|cluster| cluster.settings.capacity.providers.contains(name))
            };
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in providers {
                let name = self.scope().parse_capacity_provider(text)?;
                match state.capacity_provider(&name).cloned().or_else(|| built_in(&name)) {
                    Some(provider) if is_its(&name) => {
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

    /// All capacity providers, or those of a cluster, in order of their names.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `InvalidParameterException` for a bad token.
    pub async fn list_capacity_providers(
        &self,
        cluster: Option<&str>,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<CapacityProviderView>, OperationError> {
        let after = page.after(|name| CapacityProviderName::new(name).ok())?;
        self.read(consistency, |state| {
            let cluster = match cluster {
                None => None,
                Some(text) => Some(resolve::cluster(state, self.scope(), Some(text))?),
            };
            let wanted = all(state).into_iter().filter(|provider| {
                after.as_ref().is_none_or(|after| provider.name > *after)
                    && cluster
                        .is_none_or(|cluster| cluster.settings.capacity.providers.contains(&provider.name))
            });
            let paged = Paged::cut(wanted, page, |provider| provider.name.to_string());
            Ok(paged.map(|provider| self.view_of_provider(state, &provider)))
        })
        .await
    }

    /// Reads a provider's name or ARN.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed name.
    pub fn provider_name(&self, text: &str) -> Result<CapacityProviderName, OperationError> {
        Ok(self.scope().parse_capacity_provider(text)?)
    }

    /// The same, for one that somebody has created and may change.
    fn created_provider_name(&self, text: &str) -> Result<CapacityProviderName, OperationError> {
        let name = self.provider_name(text)?;
        if fargate::is_provider(&name) {
            return Err(OperationError::client(format!(
                "The capacity provider '{name}' is reserved and cannot be changed or deleted."
            )));
        }
        Ok(name)
    }

    fn provider_view(&self, name: &CapacityProviderName) -> Result<CapacityProviderView, OperationError> {
        self.replica().with_state(|state| {
            let provider = state.capacity_provider(name).ok_or_else(|| not_found(name))?;
            Ok(self.view_of_provider(state, provider))
        })
    }

    fn view_of_provider(&self, state: &State, provider: &Arc<CapacityProvider>) -> CapacityProviderView {
        // Those of Fargate are there for all clusters, with the same machines.
        let is_fargate = fargate::is_provider(&provider.name);
        let cluster = state.clusters().find(|cluster| !is_fargate && cluster.has(provider));
        let cluster = cluster.map(|cluster| cluster.name.clone());
        let members = match &cluster {
            Some(cluster) => {
                let is_member =
                    |instance: &&Arc<ContainerInstance>| instance.group() == provider.group_name();
                state.instances_of(cluster).filter(is_member).count()
            }
            None if is_fargate => state.instances().filter(|instance| instance.is_provided()).count(),
            None => 0,
        };
        let waiting =
            state.waiting_tasks().filter(|task| task.capacity_provider.as_ref() == Some(&provider.name));
        CapacityProviderView {
            arn: self.scope().capacity_provider(&provider.name),
            instance_count: u32::try_from(members).unwrap_or(u32::MAX),
            waiting_task_count: u32::try_from(waiting.count()).unwrap_or(u32::MAX),
            provider: Arc::clone(provider),
            cluster,
        }
    }
}

/// Those that were created and those that are always there, in order of their names. The groups behind the latter have no
/// name for callers.
fn all(state: &State) -> Vec<Arc<CapacityProvider>> {
    let created = state.capacity_providers().filter(|provider| !fargate::is_group(&provider.group)).cloned();
    let names = fargate::PROVIDERS.iter().filter_map(|name| CapacityProviderName::new(name).ok());
    let mut all: Vec<Arc<CapacityProvider>> =
        created.chain(names.filter_map(|name| built_in(&name))).collect();
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

/// A provider that is there without being created: it has no group and no settings.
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
        })
    })
}

fn check(settings: &ProviderSettings) -> Result<(), OperationError> {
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
