//! The list of the AWS services. The binary, the fuzzer and the generic tests all
//! take their services from here.
//!
//! # Invariants
//! - Services never import each other. Only this crate imports them.
//!
//! # Not here
//! HTTP and request signatures (`barque-gateway`).

pub use barque_acm::{Settings as AcmeSettings, configure as configure_acme, expiring_certificates};
pub use barque_cloud_map::ZoneServer;
pub use barque_efs::{Settings as EfsSettings, configure as configure_efs};
pub use barque_eks::{Settings as KubernetesSettings, configure as configure_kubernetes};
pub use barque_elb::impaired_load_balancers;
pub use barque_events::{
    IpNet, MailRelay, MailTls, allow_networks as allow_api_destination_networks, configure_mail,
};
pub use barque_logs::LogServer;

use barque_context::MasterContext;
use barque_gateway::{Config, Gateway, kit_services};
use barque_service_kit::{Catalog, Service, Services};

/// Returns the services that are built with the service kit.
#[must_use]
pub fn all() -> Vec<Service> {
    vec![
        barque_iam::service(),
        barque_ssm::service(),
        barque_sts::service(),
        barque_run_command::service(),
        barque_secrets_manager::service(),
        barque_ecr::service(),
        barque_ec2::service(),
        barque_efs::service(),
        barque_acm::service(),
        barque_elb::service(),
        barque_elb::classic_service(),
        barque_cloud_map::service(),
        barque_application_autoscaling::service(),
        barque_cloudwatch::service(),
        barque_autoscaling::service(),
        barque_logs::service(),
        barque_lambda::service(),
        barque_eks::service(),
        barque_eks::snapshot_service(),
        barque_fis::service(),
        barque_events::service(),
        barque_events::scheduler_service(),
        barque_events::sns_service(),
        barque_volumes::register(barque_service_kit::recorded::service())
            .recorded_settings(barque_ecs::recorded_settings),
    ]
}

/// Creates all services of a master. Its front ends and loops share the result.
#[must_use]
pub fn build() -> Services {
    Services::new(all()).with_dispatcher(barque_ecs::EcsDispatcher)
}

/// Returns an AWS endpoint that serves ECS and `services`.
#[must_use]
pub fn gateway(config: &Config, services: &Services) -> Gateway {
    let mut served = kit_services(&config.master, services);
    served.extend(barque_ecs::services(config, services));
    Gateway::new(config, served)
}

/// Returns the routes of the protocols that services speak besides their AWS API.
pub fn routes(master: &MasterContext, services: &Services) -> axum::Router {
    barque_ecr::registry::router(master.clone(), services.clone())
        .merge(barque_events::sns_routes(master.clone()))
}

/// Connects `master` to the services that it depends on: IAM provides its users, roles and policies, all
/// services describe the resources that requests refer to, and the routing of ECS services is checked against load balancers and Cloud Map.
#[must_use]
pub fn install(master: MasterContext) -> MasterContext {
    let master = barque_eks::install(barque_lambda::install(barque_ecs::install(master)));
    let master = barque_efs::install(master);
    let master = master.with_reference_resolver(std::sync::Arc::new(Services::new(all())));
    barque_iam::install(master).with_routing_validator(std::sync::Arc::new(barque_traffic::Validator))
}

/// Lets pull-through cache rules and OpenID Connect providers use `networks`, besides the routable addresses.
pub fn allow_outbound_networks(master: &MasterContext, networks: Vec<IpNet>) {
    master.set_local(barque_outbound::AddressPolicy::RoutableOr(networks));
}

/// Returns the resource kinds of `services`.
///
/// # Panics
///
/// Panics if a kind is malformed or defined twice, which is a build defect that a test detects.
#[must_use]
pub fn catalog(services: &Services) -> Catalog {
    services.catalog().expect("the list of kinds is valid")
}
