//! Operations on container instance attributes.

use crate::authorization::applicable;
use crate::error::{ErrorKind, OperationError};
use crate::instance::InstanceView;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{Attribute, ContainerInstance, limits};
use barque_state::command::{DeleteAttributes, PutAttributes};
use barque_state::{Command, Rejection, State};
use std::collections::BTreeSet;

/// An attribute with its instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeView {
    /// The attribute.
    pub attribute: Attribute,
    /// ARN of the instance.
    pub target: String,
}

/// An attribute to set or delete on an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeChange {
    /// The instance's ID, ARN or host name.
    pub target: String,
    /// The attribute. Its value is ignored on deletion.
    pub attribute: Attribute,
}

/// Filter for listing attributes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AttributeFilter {
    /// Only attributes with this name.
    pub name: Option<String>,
    /// Only attributes with this value. Requires `name`.
    pub value: Option<String>,
}

/// Pairs of instance and attribute.
type Targets = Vec<(InstanceId, Attribute)>;

fn permission(action: &'static str, cluster: Option<&str>, changes: &[AttributeChange]) -> Permission {
    let targets: BTreeSet<&String> = changes.iter().map(|change| &change.target).collect();
    Permission::new(action).in_cluster(cluster).on(ResourceType::Instance, targets)
}

impl Operations {
    /// Deletes and sets attributes of one instance, and returns the instance.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::put_attributes`] and [`Operations::delete_attributes`].
    pub async fn change_attributes(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        instance: &str,
        set: Vec<Attribute>,
        removed: Vec<String>,
    ) -> Result<InstanceView, OperationError> {
        let actions = [("ecs:PutAttributes", !set.is_empty()), ("ecs:DeleteAttributes", !removed.is_empty())];
        let target =
            |permission: Permission| permission.in_cluster(cluster).on(ResourceType::Instance, [instance]);
        let authorized =
            self.authorize_all(Consistency::Linearizable, |_| applicable(actions, target)).await?;

        let change = |attribute| AttributeChange { target: instance.to_owned(), attribute };
        let removed: Vec<_> =
            removed.into_iter().map(|name| change(Attribute { name, value: None })).collect();
        let set: Vec<_> = set.into_iter().map(change).collect();
        if !removed.is_empty() {
            authorized.delete_attributes(caller, cluster, &removed).await?;
        }
        if !set.is_empty() {
            authorized.put_attributes(caller, cluster, &set).await?;
        }

        // Without a change, no log entry has checked the version.
        let is_empty = removed.is_empty() && set.is_empty();
        let consistency = if is_empty { Consistency::Linearizable } else { Consistency::Stale };
        let view = authorized.get_instance(cluster, instance, consistency).await?;
        if is_empty {
            crate::precondition::require_version(view.instance.version)?;
        }
        Ok(view)
    }

    /// Atomically sets up to 10 custom attributes.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `TargetNotFoundException`, `AttributeLimitExceededException` if an
    /// instance would have more than 10 custom attributes, or `InvalidParameterException` for an invalid or
    /// built-in name or more than 10 changes.
    pub async fn put_attributes(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        changes: &[AttributeChange],
    ) -> Result<Vec<AttributeView>, OperationError> {
        self.authorize(permission("ecs:PutAttributes", cluster, changes)).await?;

        let (cluster, attributes) = self.attribute_targets(cluster, changes).await?;
        let views = self.attribute_views(&cluster, &attributes);
        self.propose(caller, Command::PutAttributes(PutAttributes { cluster, attributes })).await?;
        Ok(views)
    }

    /// Atomically deletes up to 10 custom attributes. Attributes that do not exist are ignored.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::put_attributes`].
    pub async fn delete_attributes(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        changes: &[AttributeChange],
    ) -> Result<Vec<AttributeView>, OperationError> {
        self.authorize(permission("ecs:DeleteAttributes", cluster, changes)).await?;

        let (cluster, attributes) = self.attribute_targets(cluster, changes).await?;
        let views = self.attribute_views(&cluster, &attributes);
        let attributes = attributes.into_iter().map(|(id, attribute)| (id, attribute.name)).collect();
        self.propose(caller, Command::DeleteAttributes(DeleteAttributes { cluster, attributes })).await?;
        Ok(views)
    }

    /// Lists the attributes of a cluster's instances, ordered by instance and name.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a value without a name or an
    /// invalid token.
    pub async fn list_attributes(
        &self,
        cluster: Option<&str>,
        filter: &AttributeFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<AttributeView>, OperationError> {
        self.authorize_read(consistency, Permission::new("ecs:ListAttributes").on_cluster(cluster)).await?;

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
            let is_after_token = |instance: &ContainerInstance, attribute: &Attribute| {
                let after = after.as_ref().map(|(id, name)| (*id, name.as_str()));
                after.is_none_or(|after| (instance.id, attribute.name.as_str()) > after)
            };
            let matching = all.filter(|(instance, attribute)| {
                is_after_token(instance, attribute)
                    && filter.name.as_ref().is_none_or(|name| attribute.name == *name)
                    && filter.value.as_ref().is_none_or(|value| attribute.value.as_ref() == Some(value))
            });
            let paged = Paged::take_page(matching, page, |(instance, attribute)| {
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
