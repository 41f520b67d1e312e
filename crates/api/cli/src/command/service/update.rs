//! `barque service update`.

use super::placement::PlacementArgs;
use super::{Rollout, ServiceArgs, finish};
use crate::command::definition::{self, ContainerArgs};
use crate::command::network::NetworkArgs;
use crate::document::{self, changed};
use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::tag_service_client::TagServiceClient;
use barque_proto::control::v1::{
    ChangeTagsRequest, GetServiceRequest, PlacementConstraints, PlacementStrategies, UpdateServiceRequest,
};
use barque_proto::types::v1::Service;
use clap::Args;
use std::path::{Path, PathBuf};

/// Options of `barque service update`.
#[derive(Debug, Args)]
pub struct Update {
    #[command(flatten)]
    one: ServiceArgs,
    /// Task definition, as family or family:revision
    #[arg(long)]
    taskdef: Option<String>,
    #[command(flatten)]
    changes: ContainerArgs,
    /// Remove a variable; may be repeated
    #[arg(long, value_name = "NAME")]
    env_rm: Vec<String>,
    /// The container that --image, --env and similar options change [default: the first essential one]
    #[arg(long, short = 'c', value_name = "NAME")]
    container: Option<String>,
    /// Apply the edited output of `barque service show -o json`, unless the service has changed since; - is standard input
    #[arg(long)]
    file: Option<PathBuf>,
    /// Number of tasks
    #[arg(long, alias = "replicas")]
    count: Option<u32>,
    /// Replace all tasks even if nothing changes
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    placing: PlacementArgs,
    /// Clear the existing constraints and strategies, keeping only those given here
    #[arg(long)]
    place_anew: bool,
    #[command(flatten)]
    interfaces: NetworkArgs,
    #[command(flatten)]
    rollout: Rollout,
}

impl Update {
    pub(super) async fn run(mut self) -> Result<(), Error> {
        let channel = self.one.scope.target.connect().await?;
        let edits = match &self.file {
            Some(file) => edits(file, &self.current(&channel).await?)?,
            None => UpdateServiceRequest::default(),
        };

        let mut task_definition = self.taskdef.clone().or(edits.task_definition);
        if self.changes.is_set() || !self.env_rm.is_empty() {
            task_definition = Some(self.register(&channel, task_definition).await?);
        }

        let (placement_constraints, placement_strategy) = self.placing.changes(self.place_anew);
        let request = UpdateServiceRequest {
            cluster: self.one.scope.cluster.clone(),
            service: self.one.service.clone(),
            task_definition,
            desired_count: self.count.or(edits.desired_count),
            deployment_configuration: self.rollout.configuration().or(edits.deployment_configuration),
            force_new_deployment: self.force,
            placement_constraints: placement_constraints.or(edits.placement_constraints),
            placement_strategy: placement_strategy.or(edits.placement_strategy),
            settings: self.rollout.settings().or(edits.settings),
            network_configuration: self.interfaces.configuration().or(edits.network_configuration),
            ..edits
        };
        let mut client = ServiceServiceClient::new(channel.clone());
        let view = client.update_service(request).await?.into_inner().service;

        if self.rollout.on_disconnect.is_some() {
            let arn = view.as_ref().map(|view| view.arn.clone()).unwrap_or_default();
            let change = ChangeTagsRequest { arn, set: self.rollout.tags(), ..Default::default() };
            TagServiceClient::new(channel.clone()).change_tags(change).await?;
        }
        finish(&channel, &self.one, view, &self.rollout.waiting).await
    }

    async fn current(&self, channel: &Channel) -> Result<Service, Error> {
        let cluster = self.one.scope.cluster.clone();
        let request = GetServiceRequest { cluster, service: self.one.service.clone(), stale: false };

        let found = ServiceServiceClient::new(channel.clone()).get_service(request).await?.into_inner();
        Ok(found.service.and_then(|view| view.service).unwrap_or_default())
    }

    /// Registers a copy of `base`, or else of the service's definition, with the changes to its container.
    async fn register(&mut self, channel: &Channel, base: Option<String>) -> Result<String, Error> {
        let service = self.current(channel).await?;
        let mut spec = definition::fetch(channel, base.unwrap_or_else(|| task_definition(&service))).await?;
        let index = definition::container_index(&spec, self.container.as_deref())?;

        for name in &self.env_rm {
            if spec.containers[index].environment.remove(name).is_none() {
                return Err(Error::Input(format!(
                    "the container {} has no variable {name}",
                    spec.containers[index].name
                )));
            }
        }

        let is_single =
            service.scheduling_strategy != "DAEMON" && self.count.unwrap_or(service.desired_count) <= 1;
        self.changes.check_count(is_single)?;
        if self.changes.has_named_volume() && is_single {
            self.rollout.stop_first();
        }

        self.changes.apply(channel, &mut spec, index).await?;
        definition::register(channel, spec).await
    }
}

pub(super) fn task_definition(service: &Service) -> String {
    format!("{}:{}", service.family, service.revision)
}

/// The fields that a file can change.
const EDITABLE: [&str; 8] = [
    "family",
    "revision",
    "desired_count",
    "deployment_configuration",
    "placement_constraints",
    "placement_strategy",
    "settings",
    "network",
];

/// Returns the request that turns `current` into the service in `file`.
fn edits(file: &Path, current: &Service) -> Result<UpdateServiceRequest, Error> {
    let edited = document::read_edit(file, "/service/service", current, &EDITABLE)?;

    Ok(UpdateServiceRequest {
        task_definition: changed(task_definition(&edited), &task_definition(current)),
        desired_count: changed(edited.desired_count, &current.desired_count),
        deployment_configuration: changed(edited.deployment_configuration, &current.deployment_configuration)
            .flatten()
            .map(super::deployment::as_request),
        placement_constraints: changed(edited.placement_constraints, &current.placement_constraints)
            .map(|items| PlacementConstraints { items }),
        placement_strategy: changed(edited.placement_strategy, &current.placement_strategy)
            .map(|items| PlacementStrategies { items }),
        settings: changed(edited.settings, &current.settings).flatten(),
        network_configuration: changed(edited.network, &current.network).flatten(),
        expected_version: Some(current.version),
        ..UpdateServiceRequest::default()
    })
}
