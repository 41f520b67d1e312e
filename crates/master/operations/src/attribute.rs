//! Operations on attributes of instances.

use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Operations, resolve};
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{Attribute, ContainerInstance, limits};
use barque_state::command::{DeleteAttributes, PutAttributes};
use barque_state::{Command, Rejection, State};

/// An attribute with its instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeView {
    /// The attribute.
    pub attribute: Attribute,
    /// ARN of the instance.
    pub target: String,
}

/// An attribute, and the instance that a caller names: its id, its ARN or the name of its machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeChange {
    /// The instance.
    pub target: String,
    /// The attribute; its value does not count when it is deleted.
    pub attribute: Attribute,
}

/// Which attributes to list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AttributeFilter {
    /// Only of this name.
    pub name: Option<String>,
    /// Only of this value; goes with a name.
    pub value: Option<String>,
}

/// Instances, each with an attribute.
type Targets = Vec<(InstanceId, Attribute)>;

impl Operations {
    /// Sets up to 10 custom attributes: all or none.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `TargetNotFoundException`, `AttributeLimitExceededException` beyond 10 custom attributes of an
    /// instance, `InvalidParameterException` for a bad or built-in name or more than 10.
    pub async fn put_attributes(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        changes: &[AttributeChange],
    ) -> Result<Vec<AttributeView>, OperationError> {
        let (cluster, attributes) = self.attribute_targets(cluster, changes).await?;
        let views = self.attribute_views(&cluster, &attributes);
        self.propose(caller, Command::PutAttributes(PutAttributes { cluster, attributes })).await?;
        Ok(views)
    }

    /// Removes up to 10 custom attributes: all or none. One that is not there is no mistake.
    ///
    /// # Errors
    /// As [`Operations::put_attributes`].
    pub async fn delete_attributes(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        changes: &[AttributeChange],
    ) -> Result<Vec<AttributeView>, OperationError> {
        let (cluster, attributes) = self.attribute_targets(cluster, changes).await?;
        let views = self.attribute_views(&cluster, &attributes);
        let attributes = attributes.into_iter().map(|(id, attribute)| (id, attribute.name)).collect();
        self.propose(caller, Command::DeleteAttributes(DeleteAttributes { cluster, attributes })).await?;
        Ok(views)
    }

    /// The attributes of a cluster's instances, in order of instance and name.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `InvalidParameterException` for a value without a name or a bad token.
    pub async fn list_attributes(
        &self,
        cluster: Option<&str>,
        filter: &AttributeFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<AttributeView>, OperationError> {
        if filter.value.is_some() && filter.name.is_none() {
            return Err(OperationError::invalid("attributeValue can only be used with attributeName."));
        }
        let after = page.after(|key| {
            let (id, name) = key.split_once(' ')?;
            Some((id.parse::<InstanceId>().ok()?, name.to_owned()))
        })?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let all = state
                .instances_of(cluster)
                .flat_map(|instance| instance.attributes.iter().map(|attribute| (&**instance, attribute)));
            let is_later = |instance: &ContainerInstance, attribute: &Attribute| {
                let after = after.as_ref().map(|(id, name)| (*id, name.as_str()));
                after.is_none_or(|after| (instance.id, attribute.name.as_str()) > after)
            };
            let wanted = all.filter(|(instance, attribute)| {
                is_later(instance, attribute)
                    && filter.name.as_ref().is_none_or(|name| attribute.name == *name)
                    && filter.value.as_ref().is_none_or(|value| attribute.value.as_ref() == Some(value))
            });
            let paged = Paged::cut(wanted, page, |(instance, attribute)| {
                format!("{} {}", instance.id, attribute.name)
            });
            Ok(paged.map(|(instance, attribute)| AttributeView {
                attribute: attribute.clone(),
                target: self.scope().instance(cluster, instance.id),
            }))
        })
        .await
    }

    async fn attribute_targets(
        &self,
        cluster: Option<&str>,
        changes: &[AttributeChange],
    ) -> Result<(ClusterName, Targets), OperationError> {
        if changes.is_empty() || changes.len() > limits::ATTRIBUTES_PER_CALL_MAX {
            return Err(OperationError::invalid("attributes must have 1 to 10 elements."));
        }
        self.read(Consistency::Linearizable, |state| {
            let cluster = resolve::cluster(state, self.scope(), cluster)?.name.clone();
            let targets = changes
                .iter()
                .map(|change| Ok((self.target(state, &cluster, &change.target)?, change.attribute.clone())))
                .collect::<Result<_, OperationError>>()?;
            Ok((cluster, targets))
        })
        .await
    }

    fn target(&self, state: &State, cluster: &ClusterName, text: &str) -> Result<InstanceId, OperationError> {
        resolve::instance(state, self.scope(), cluster, text).map(|instance| instance.id).map_err(|error| {
            match error.rejection {
                Some(Rejection::InstanceNotFound(_)) => OperationError::new(
                    ErrorKind::TargetNotFound,
                    format!("The specified target was not found: {text}"),
                ),
                _ => error,
            }
        })
    }

    fn attribute_views(&self, cluster: &ClusterName, attributes: &Targets) -> Vec<AttributeView> {
        let view = |(instance, attribute): &(InstanceId, Attribute)| AttributeView {
            attribute: attribute.clone(),
            target: self.scope().instance(cluster, *instance),
        };
        attributes.iter().map(view).collect()
    }
}
