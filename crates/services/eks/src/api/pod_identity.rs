//! Pod Identity associations, which give a role to the pods of a service account.

use super::{ARN_LENGTH_MAX, arn, client_token, cluster, in_use, invalid, is_retry, not_found, page, tags};
use crate::auth::{POD_IDENTITY_PRINCIPAL, principal};
use crate::rows::child_id;
use crate::shapes::{self, code, op};
use crate::stored::PodIdentityAssociation as Association;
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};

/// Maximum number of associations of a cluster, with which they fit into one ConfigMap.
const ASSOCIATIONS_MAX: usize = 500;
/// The limit of a key in a ConfigMap.
const SUBJECT_LENGTH_MAX: usize = 253;

fn association_arn(view: &View<'_>, cluster: &str, id: &str) -> String {
    arn(view, &format!("podidentityassociation/{cluster}/{id}"))
}

fn access(view: &View<'_>, cluster: &str, id: &str) -> Result<Access, Error> {
    let tags = barque_service_kit::tags::of::<Association>(view, &child_id(cluster, id))?;
    Ok(Access::on(association_arn(view, cluster, id)).resource_tags(tags))
}

fn find(view: &View<'_>, cluster: &str, id: &str) -> Result<Stored<Association>, Error> {
    cluster::find(view, cluster)?;
    let missing =
        || not_found(format!("Cluster {cluster} has no Pod Identity association '{}'.", shorten(id)));
    view.get(&child_id(cluster, id))?.ok_or_else(missing)
}

/// The trust policy is evaluated for each pod, because its conditions can name the pod.
fn validate(view: &View<'_>, association: &Association) -> Result<(), Error> {
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !label.is_empty() && label.bytes().all(is_allowed)
    };
    let is_valid = is_label(&association.namespace) && association.service_account.split('.').all(is_label);
    if !is_valid || association.subject().len() > SUBJECT_LENGTH_MAX {
        return Err(invalid(format!(
            "The namespace and the serviceAccount must be Kubernetes names, with fewer than {SUBJECT_LENGTH_MAX} \
             characters together."
        )));
    }

    let role = &association.role_arn;
    let is_role = role.len() <= ARN_LENGTH_MAX && role.starts_with(&view.scope().global_arn("iam", "role/"));
    if !is_role || principal::find(view, role)?.is_none() {
        return Err(invalid(format!(
            "The roleArn '{}' is not the ARN of an existing role of this account.",
            shorten(role)
        )));
    }
    Ok(())
}

fn describe(view: &View<'_>, cluster: &str, id: &str) -> Result<shapes::PodIdentityAssociation, Error> {
    let Stored { value: association, tags, .. } = find(view, cluster, id)?;
    Ok(shapes::PodIdentityAssociation {
        association_arn: Some(association_arn(view, cluster, id)),
        association_id: Some(association.association_id),
        cluster_name: Some(association.cluster),
        namespace: Some(association.namespace),
        service_account: Some(association.service_account),
        role_arn: Some(association.role_arn),
        disable_session_tags: Some(association.disable_session_tags),
        created_at: Some(Timestamp::from_ms(association.created_at_ms)),
        modified_at: Some(Timestamp::from_ms(association.modified_at_ms)),
        tags: Some(tags::to_map(tags)),
        ..Default::default()
    })
}

impl Mutation for op::CreatePodIdentityAssociation {
    const FIELDS: &'static [&'static str] = &[
        "clientRequestToken",
        "clusterName",
        "disableSessionTags",
        "namespace",
        "roleArn",
        "serviceAccount",
        "tags",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = association_arn(view, &input.cluster_name, "*");
        let mut required =
            tags::on_create(cluster::access(view, &input.cluster_name)?, arn, input.tags.as_ref());

        required.push(Access::pass_role(view, &input.role_arn, POD_IDENTITY_PRINCIPAL));
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = cluster::find(tx, &input.cluster_name)?.value.name;
        let association = Association {
            cluster: cluster.clone(),
            namespace: input.namespace.clone(),
            service_account: input.service_account.clone(),
            role_arn: input.role_arn.clone(),
            disable_session_tags: input.disable_session_tags == Some(true),
            ..Association::default()
        };
        validate(tx, &association)?;

        let client_token =
            client_token(input.client_request_token.as_ref(), &association, input.tags.as_ref())?;
        let id = match association.stored(tx)? {
            Some(existing) if is_retry(client_token.as_ref(), existing.client_token.as_ref())? => {
                existing.association_id
            }
            Some(existing) => {
                return Err(in_use(format!("Association already exists: {}", existing.association_id)));
            }
            None => create(tx, Association { client_token, ..association }, input)?,
        };
        Ok(shapes::CreatePodIdentityAssociationResponse { association: Some(describe(tx, &cluster, &id)?) })
    }
}

/// Stores a new association, and returns its ID.
fn create(
    tx: &mut Transaction<'_>,
    mut association: Association,
    input: &shapes::CreatePodIdentityAssociationRequest,
) -> Result<String, Error> {
    let cluster = &input.cluster_name;
    if tx.list::<Association>(&child_id(cluster, ""), None).count() >= ASSOCIATIONS_MAX {
        let message =
            format!("Cluster {cluster} already has the maximum of {ASSOCIATIONS_MAX} associations.");
        return Err(Error::new(code::RESOURCE_LIMIT_EXCEEDED, message));
    }

    association.association_id =
        format!("a-{}", tx.random_string(b"0123456789abcdefghijklmnopqrstuvwxyz", 17));
    association.created_at_ms = tx.now().0;
    association.modified_at_ms = association.created_at_ms;

    tx.put(&association)?;
    tags::add::<Association>(tx, &association.id(), input.tags.as_ref())?;
    Ok(association.association_id)
}

impl Mutation for op::UpdatePodIdentityAssociation {
    // The operation is idempotent, so it needs no record of the token.
    const FIELDS: &'static [&'static str] =
        &["associationId", "clientRequestToken", "clusterName", "disableSessionTags", "roleArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let pass = input.role_arn.iter().map(|role| Access::pass_role(view, role, POD_IDENTITY_PRINCIPAL));
        Ok([access(view, &input.cluster_name, &input.association_id)?].into_iter().chain(pass).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let current = find(tx, &input.cluster_name, &input.association_id)?.value;
        let association = Association {
            role_arn: input.role_arn.clone().unwrap_or(current.role_arn),
            disable_session_tags: input.disable_session_tags.unwrap_or(current.disable_session_tags),
            modified_at_ms: tx.now().0,
            ..current
        };
        validate(tx, &association)?;
        tx.put(&association)?;

        let association = Some(describe(tx, &input.cluster_name, &input.association_id)?);
        Ok(shapes::UpdatePodIdentityAssociationResponse { association })
    }
}

impl Mutation for op::DeletePodIdentityAssociation {
    const FIELDS: &'static [&'static str] = &["associationId", "clusterName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.association_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let association = Some(describe(tx, &input.cluster_name, &input.association_id)?);

        tx.delete::<Association>(&child_id(&input.cluster_name, &input.association_id))?;
        Ok(shapes::DeletePodIdentityAssociationResponse { association })
    }
}

impl Query for op::DescribePodIdentityAssociation {
    const FIELDS: &'static [&'static str] = &["associationId", "clusterName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.association_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let association = Some(describe(view, &input.cluster_name, &input.association_id)?);
        Ok(shapes::DescribePodIdentityAssociationResponse { association })
    }
}

impl Query for op::ListPodIdentityAssociations {
    const FIELDS: &'static [&'static str] =
        &["clusterName", "maxResults", "namespace", "nextToken", "serviceAccount"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![cluster::access(view, &input.cluster_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = child_id(&cluster::find(view, &input.cluster_name)?.name, "");
        let page =
            page(&format!("{}/{prefix}", Association::KIND), input.next_token.as_ref(), input.max_results)?;

        let (associations, next_token) =
            page.collect(view.list::<Association>(&prefix, page.after()), |it| {
                let is_selected = input.namespace.as_ref().is_none_or(|name| *name == it.namespace)
                    && input.service_account.as_ref().is_none_or(|name| *name == it.service_account);

                Ok(is_selected.then(|| shapes::PodIdentityAssociationSummary {
                    association_arn: Some(association_arn(view, &it.cluster, &it.association_id)),
                    association_id: Some(it.association_id.clone()),
                    cluster_name: Some(it.cluster.clone()),
                    namespace: Some(it.namespace.clone()),
                    service_account: Some(it.service_account.clone()),
                    owner_arn: None,
                }))
            })?;
        Ok(shapes::ListPodIdentityAssociationsResponse { associations: Some(associations), next_token })
    }
}
