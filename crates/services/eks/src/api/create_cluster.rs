//! Creates clusters.

use super::cluster::{cluster_arn, describe};
use super::{SERVICE_PRINCIPAL, access_entry, check_name, check_role, client_token, in_use, is_retry};
use super::{addon, logging, network, recorded, tags, versions};
use crate::shapes::{CreateClusterRequest, CreateClusterResponse, SupportType, op};
use crate::stored::{Cluster, Status};
use crate::version;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

const NAME_LENGTH_MAX: usize = 100;

/// Returns the settings that have defaults and are also condition keys.
fn options(input: &CreateClusterRequest) -> Cluster {
    let support_type = input.upgrade_policy.as_ref().and_then(|policy| policy.support_type);
    let admin =
        input.access_config.as_ref().and_then(|config| config.bootstrap_cluster_creator_admin_permissions);
    Cluster {
        version: input.version.clone().unwrap_or_else(|| version::DEFAULT.to_owned()),
        bootstrap_creator_admin: admin.unwrap_or(true),
        bootstrap_addons: input.bootstrap_self_managed_addons.unwrap_or(true),
        deletion_protection: input.deletion_protection.unwrap_or(false),
        support_type: support_type.unwrap_or(SupportType::Extended).as_str().to_owned(),
        ..Cluster::default()
    }
}

fn validate(view: &View<'_>, input: &CreateClusterRequest) -> Result<Cluster, Error> {
    check_name("name", &input.name, NAME_LENGTH_MAX)?;
    let options = options(input);
    versions::check(&options.version)?;
    recorded::check_authentication_mode(input.access_config.as_ref().and_then(|it| it.authentication_mode))?;
    let service_cidr =
        input.kubernetes_network_config.as_ref().and_then(|config| config.service_ipv4_cidr.as_deref());
    let mut network = network::settings(view, &input.resources_vpc_config, service_cidr)?;
    logging::apply(&mut network, input.logging.as_ref());
    check_role(view, &input.role_arn, SERVICE_PRINCIPAL, &cluster_arn(view, &input.name))?;
    Ok(Cluster {
        name: input.name.clone(),
        role_arn: input.role_arn.clone(),
        status: Status::Creating.into(),
        target_version: options.version.clone(),
        version: options.version,
        bootstrap_creator_admin: options.bootstrap_creator_admin,
        bootstrap_addons: options.bootstrap_addons,
        deletion_protection: options.deletion_protection,
        support_type: options.support_type,
        ..network
    })
}

impl Mutation for op::CreateCluster {
    const FIELDS: &'static [&'static str] = &[
        "accessConfig.bootstrapClusterCreatorAdminPermissions",
        "bootstrapSelfManagedAddons",
        "clientRequestToken",
        "controlPlaneScalingConfig.tier=standard",
        "deletionProtection",
        "kubernetesNetworkConfig.ipFamily=ipv4",
        "kubernetesNetworkConfig.serviceIpv4Cidr",
        "logging",
        "name",
        "resourcesVpcConfig.endpointPrivateAccess",
        "resourcesVpcConfig.endpointPublicAccess",
        "resourcesVpcConfig.publicAccessCidrs",
        "resourcesVpcConfig.securityGroupIds",
        "resourcesVpcConfig.subnetIds",
        "roleArn",
        "tags",
        "upgradePolicy",
        "version",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = cluster_arn(view, &input.name);
        let options = options(input);
        let vpc = &input.resources_vpc_config;
        let mode = input.access_config.as_ref().and_then(|config| config.authentication_mode);
        let create = Access::on(arn.clone())
            .key("eks:authenticationMode", mode.map_or("API", |mode| mode.as_str()))
            .key("eks:bootstrapClusterCreatorAdminPermissions", options.bootstrap_creator_admin)
            .key("eks:bootstrapSelfManagedAddons", options.bootstrap_addons)
            .key("eks:deletionProtection", options.deletion_protection)
            .key("eks:endpointPrivateAccess", vpc.endpoint_private_access.unwrap_or(false))
            .key("eks:endpointPublicAccess", vpc.endpoint_public_access.unwrap_or(true))
            .key("eks:kubernetesVersion", options.version)
            .key("eks:supportType", options.support_type);
        let mut required = tags::on_create(create, arn, input.tags.as_ref());
        required.push(Access::pass_role(view, &input.role_arn, SERVICE_PRINCIPAL));
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = validate(tx, input)?;
        let name = &input.name;
        let client_token = client_token(input.client_request_token.as_ref(), &cluster, input.tags.as_ref())?;
        if let Some(existing) = tx.get::<Cluster>(name)? {
            if !is_retry(client_token.as_ref(), existing.client_token.as_ref())? {
                return Err(in_use(format!("Cluster already exists with name: {name}")));
            }
        } else {
            let cluster = Cluster { uid: tx.uuid(), created_at_ms: tx.now().0, client_token, ..cluster };
            tx.put(&cluster)?;
            tags::add::<Cluster>(tx, name, input.tags.as_ref())?;
            addon::create_defaults(tx, &cluster)?;
            if cluster.bootstrap_creator_admin {
                access_entry::create_for_creator(tx, name, caller)?;
            }
        }
        Ok(CreateClusterResponse { cluster: Some(describe(tx, name)?) })
    }
}
