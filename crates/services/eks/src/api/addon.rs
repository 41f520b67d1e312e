//! The add-ons of a cluster. They are parts of Barque, so each has one version.

use super::{
    arn, client_token, cluster, in_use, invalid, invalid_request, is_retry, not_found, page, tags, update,
};
use crate::addons::{CATALOG, SELF_MANAGED};
use crate::rows::child_id;
use crate::shapes::{self, AddonStatus, ResolveConflicts, UpdateParamType, UpdateType, op};
use crate::stored::{Addon, Cluster, Status, Update, UpdateStatus};
use crate::version::SUPPORTED;
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};

const VERSION: &str = "v1.0.0-barque.1";
const OWNER: &str = "barque";

pub(super) fn addon_arn(view: &View<'_>, cluster: &str, name: &str, uid: &str) -> String {
    arn(view, &format!("addon/{cluster}/{name}/{uid}"))
}

/// Returns the permission for an operation on an add-on. A denial does not reveal whether it exists.
pub(super) fn access(view: &View<'_>, cluster: &str, name: &str) -> Result<Access, Error> {
    let any = addon_arn(view, cluster, name, "*");
    let Some(addon) = view.get::<Addon>(&child_id(cluster, name))? else { return Ok(Access::on(any)) };
    Ok(Access::on(addon_arn(view, cluster, name, &addon.uid)).shown_as(any).resource_tags(addon.tags))
}

pub(super) fn find(view: &View<'_>, cluster: &str, name: &str) -> Result<Stored<Addon>, Error> {
    cluster::find(view, cluster)?;
    let missing = || not_found(format!("No addon: {} found in cluster: {cluster}", shorten(name)));
    view.get(&child_id(cluster, name))?.ok_or_else(missing)
}

fn new(tx: &mut Transaction<'_>, cluster: &str, name: &str) -> Addon {
    let now_ms = tx.now().0;
    Addon {
        cluster: cluster.to_owned(),
        name: name.to_owned(),
        uid: tx.uuid(),
        created_at_ms: now_ms,
        modified_at_ms: now_ms,
        status: Status::Creating.into(),
        ..Addon::default()
    }
}

/// Creates the add-ons with which a cluster starts.
pub(super) fn create_defaults(tx: &mut Transaction<'_>, cluster: &Cluster) -> Result<(), Error> {
    for (name, _) in
        CATALOG.iter().filter(|(name, _)| cluster.bootstrap_addons || !SELF_MANAGED.contains(name))
    {
        let addon = new(tx, &cluster.name, name);
        tx.put(&Addon { is_default: true, ..addon })?;
    }
    Ok(())
}

/// Refuses the values that promise protection. All others are only recorded.
fn check_configuration(values: Option<&String>) -> Result<(), Error> {
    // The values are JSON or YAML, and a switch can be a string or a boolean.
    let words: String =
        values.into_iter().flat_map(|it| it.chars()).filter(char::is_ascii_alphanumeric).collect();
    let words = words.to_ascii_lowercase();

    if ["enablenetworkpolicytrue", "enablepodenitrue"].iter().any(|switch| words.contains(switch)) {
        return Err(invalid(
            "The configurationValues cannot enable NetworkPolicies or security groups for pods, because this server \
             does not enforce them.",
        ));
    }
    Ok(())
}

fn describe(view: &View<'_>, cluster: &str, name: &str) -> Result<shapes::Addon, Error> {
    let Stored { value: addon, tags, .. } = find(view, cluster, name)?;
    let status = match addon.status() {
        Status::Unspecified | Status::Creating => AddonStatus::Creating,
        Status::Active => AddonStatus::Active,
        Status::Updating => AddonStatus::Updating,
        Status::Deleting => AddonStatus::Deleting,
        Status::Failed => AddonStatus::CreateFailed,
    };
    let issue = (!addon.error.is_empty()).then(|| shapes::AddonIssue {
        code: Some(shapes::AddonIssueCode::ConfigurationConflict),
        message: Some(format!("Failed to change the add-on's objects; retrying. Cause: {}", addon.error)),
        resource_ids: None,
    });

    Ok(shapes::Addon {
        addon_arn: Some(addon_arn(view, cluster, name, &addon.uid)),
        addon_name: Some(addon.name),
        addon_version: Some(VERSION.to_owned()),
        cluster_name: Some(addon.cluster),
        status: Some(status),
        health: Some(shapes::AddonHealth { issues: Some(Vec::from_iter(issue)) }),
        created_at: Some(Timestamp::from_ms(addon.created_at_ms)),
        modified_at: Some(Timestamp::from_ms(addon.modified_at_ms)),
        tags: Some(tags::to_map(tags)),
        ..Default::default()
    })
}

/// Asks the leader to apply the add-on's objects again, if the request overwrites the changes of users.
fn resolve(addon: Addon, resolution: Option<ResolveConflicts>) -> Result<Addon, Error> {
    match addon.status() {
        Status::Deleting => Err(in_use(format!("The addon {} is being deleted.", addon.name))),
        Status::Active if resolution == Some(ResolveConflicts::Overwrite) => {
            Ok(Addon { status: Status::Updating.into(), ..addon })
        }
        Status::Unspecified | Status::Creating | Status::Active | Status::Updating | Status::Failed => {
            Ok(addon)
        }
    }
}

impl Mutation for op::CreateAddon {
    const FIELDS: &'static [&'static str] =
        &["addonName", "clientRequestToken", "clusterName", "resolveConflicts", "tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = addon_arn(view, &input.cluster_name, &input.addon_name, "*");
        Ok(tags::on_create(cluster::access(view, &input.cluster_name)?, arn, input.tags.as_ref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = cluster::find(tx, &input.cluster_name)?.value;
        let name = &input.addon_name;
        if !CATALOG.iter().any(|(known, _)| known == name) {
            let known = CATALOG.map(|(name, _)| name).join(", ");
            return Err(invalid(format!(
                "The addon '{}' is not supported. The addons are {known}. Install any other with Helm or kubectl.",
                shorten(name)
            )));
        }
        if matches!(cluster.status(), Status::Deleting | Status::Failed) {
            return Err(invalid_request(format!(
                "Cluster {} is in {} status.",
                cluster.name,
                cluster::status(&cluster).as_str()
            )));
        }
        check_configuration(input.configuration_values.as_ref())?;

        let client_token = client_token(input.client_request_token.as_ref(), name, input.tags.as_ref())?;
        let id = child_id(&cluster.name, name);
        match tx.get::<Addon>(&id)?.map(|stored| stored.value) {
            Some(existing) if is_retry(client_token.as_ref(), existing.client_token.as_ref())? => {}
            Some(existing) if !existing.is_default => {
                return Err(in_use(format!("Addon {name} already exists.")));
            }
            existing => {
                let addon = resolve(
                    existing.unwrap_or_else(|| new(tx, &cluster.name, name)),
                    input.resolve_conflicts,
                )?;
                tx.put(&Addon { is_default: false, client_token, ..addon })?;
                tags::add::<Addon>(tx, &id, input.tags.as_ref())?;
            }
        }
        Ok(shapes::CreateAddonResponse { addon: Some(describe(tx, &cluster.name, name)?) })
    }
}

impl Mutation for op::UpdateAddon {
    const FIELDS: &'static [&'static str] =
        &["addonName", "clientRequestToken", "clusterName", "resolveConflicts"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.addon_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let addon =
            resolve(find(tx, &input.cluster_name, &input.addon_name)?.value, input.resolve_conflicts)?;
        check_configuration(input.configuration_values.as_ref())?;

        let version =
            input.addon_version.as_ref().map(|it| (UpdateParamType::AddonVersion, shorten(it).to_owned()));
        let update = update::new(&addon.cluster, "", UpdateType::AddonUpdate, version);
        let update = Update { addon: addon.name.clone(), status: UpdateStatus::Successful.into(), ..update };

        let update = update::record(tx, update, input.client_request_token.as_ref(), |tx, _| {
            Ok(tx.put(&Addon { modified_at_ms: tx.now().0, ..addon })?)
        })?;
        Ok(shapes::UpdateAddonResponse { update: Some(update) })
    }
}

impl Mutation for op::DeleteAddon {
    const FIELDS: &'static [&'static str] = &["addonName", "clusterName", "preserve"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.addon_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let addon = find(tx, &input.cluster_name, &input.addon_name)?.value;
        tx.put(&Addon {
            status: Status::Deleting.into(),
            is_preserved: input.preserve == Some(true),
            ..addon
        })?;

        Ok(shapes::DeleteAddonResponse { addon: Some(describe(tx, &input.cluster_name, &input.addon_name)?) })
    }
}

impl Query for op::DescribeAddon {
    const FIELDS: &'static [&'static str] = &["addonName", "clusterName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.addon_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(shapes::DescribeAddonResponse {
            addon: Some(describe(view, &input.cluster_name, &input.addon_name)?),
        })
    }
}

impl Query for op::ListAddons {
    const FIELDS: &'static [&'static str] = &["clusterName", "maxResults", "nextToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![cluster::access(view, &input.cluster_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = child_id(&cluster::find(view, &input.cluster_name)?.name, "");
        let page = page(&format!("{}/{prefix}", Addon::KIND), input.next_token.as_ref(), input.max_results)?;

        let (names, next_token) =
            page.collect(view.list::<Addon>(&prefix, page.after()), |it| Ok(Some(it.name.clone())))?;
        Ok(shapes::ListAddonsResponse { addons: Some(names), next_token })
    }
}

impl Query for op::DescribeAddonVersions {
    const FIELDS: &'static [&'static str] =
        &["addonName", "kubernetesVersion", "maxResults", "nextToken", "owners", "publishers", "types"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let admits =
            |filter: &[String], value: &str| filter.is_empty() || filter.iter().any(|it| it == value);
        let compatible = |version: &str| shapes::Compatibility {
            cluster_version: Some(version.to_owned()),
            default_version: Some(true),
            platform_versions: Some(vec!["*".to_owned()]),
        };
        let versions = SUPPORTED.into_iter().filter(|it| admits(input.kubernetes_version.as_slice(), it));
        let versions = Vec::from_iter(versions);

        let selected = CATALOG.into_iter().filter(|(name, addon_type)| {
            let filters = [(&input.types, *addon_type), (&input.owners, OWNER), (&input.publishers, OWNER)];
            !versions.is_empty()
                && admits(input.addon_name.as_slice(), name)
                && filters.iter().all(|(filter, value)| admits(filter.as_deref().unwrap_or_default(), value))
        });
        let describe = |name: &str, addon_type: &str| shapes::AddonInfo {
            addon_name: Some(name.to_owned()),
            r#type: Some(addon_type.to_owned()),
            owner: Some(OWNER.to_owned()),
            publisher: Some(OWNER.to_owned()),
            addon_versions: Some(vec![shapes::AddonVersionInfo {
                addon_version: Some(VERSION.to_owned()),
                compatibilities: Some(versions.iter().copied().map(compatible).collect()),
                ..Default::default()
            }]),
            ..Default::default()
        };

        let (addons, next_token) = page("addon-versions", input.next_token.as_ref(), input.max_results)?
            .fill(selected.map(|(name, addon_type)| Ok((name.to_owned(), describe(name, addon_type)))))?;
        Ok(shapes::DescribeAddonVersionsResponse { addons: Some(addons), next_token })
    }
}
