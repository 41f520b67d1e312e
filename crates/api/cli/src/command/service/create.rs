//! `barque service create`.

use super::placement::PlacementArgs;
use super::{Rollout, ServiceArgs, finish};
use crate::command::definition::{self, ContainerArgs, DefinitionArgs};
use crate::command::lb::publish::{self, PublishArgs};
use crate::command::network::NetworkArgs;
use crate::error::Error;
use crate::invoke::Invoker;
use crate::output::print;
use barque_client::Channel;
use barque_elb_client::unpublish;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::{CreateServiceRequest, GetServiceRequest};
use barque_proto::types::v1::PortMapping;
use clap::Args;
use tonic::Code;

/// Options of `barque service create`.
#[derive(Debug, Args)]
pub struct Create {
    #[command(flatten)]
    one: ServiceArgs,
    /// Task definition, as family or family:revision; --image registers one that is named after the service
    #[arg(long, required_unless_present_any = ["external", "image", "file"], conflicts_with = "image")]
    taskdef: Option<String>,
    /// Take the settings from the output of `barque service show -o json`; - is standard input
    #[arg(long, conflicts_with_all = [
        "taskdef", "external", "count", "daemon", "fargate", "ContainerArgs", "PublishArgs", "PlacementArgs", "NetworkArgs",
    ])]
    file: Option<std::path::PathBuf>,
    #[command(flatten)]
    container: ContainerArgs,
    #[command(flatten)]
    publishing: PublishArgs,
    /// Use an external deployment controller, such as `barque taskset`
    #[arg(long, conflicts_with_all = ["taskdef", "image", "daemon"])]
    external: bool,
    /// Number of tasks [default: 1]
    #[arg(long, alias = "replicas", conflicts_with = "daemon")]
    count: Option<u32>,
    /// Run one task on each instance, including instances that register later
    #[arg(long)]
    daemon: bool,
    #[command(flatten)]
    placing: PlacementArgs,
    #[command(flatten)]
    definition: DefinitionArgs,
    #[command(flatten)]
    interfaces: NetworkArgs,
    /// Use launch type FARGATE, on instances that Barque provisions
    #[arg(long, conflicts_with_all = ["daemon", "distinct", "member_of", "strategy"])]
    fargate: bool,
    #[command(flatten)]
    rollout: Rollout,
}

impl Create {
    pub(super) async fn run(mut self) -> Result<(), Error> {
        if let Some(file) = &self.file {
            return super::copy::create(&self.one, file, &self.rollout).await;
        }
        if self.container.image.is_none() && self.container.is_set() {
            let message = "the options of a container require --image; `barque service update` changes a task definition";
            return Err(Error::Input(message.into()));
        }

        // A second attempt must neither add a revision to the service's family nor delete its load balancer.
        let channel = self.one.scope.target.connect().await?;
        if self.container.image.is_some() || self.publishing.is_set() {
            self.check_absent(&channel).await?;
        }
        if self.container.image.is_some() {
            self.taskdef = Some(self.register(&channel).await?);
        }

        if self.publishing.is_set() {
            return self.publish(channel).await;
        }
        let mut client = ServiceServiceClient::new(channel.clone());
        let view = client.create_service(self.request()).await?.into_inner().service;
        finish(&channel, &self.one, view, &self.rollout.waiting).await
    }

    async fn check_absent(&self, channel: &Channel) -> Result<(), Error> {
        let name = &self.one.service;
        let request = GetServiceRequest {
            cluster: self.one.scope.cluster.clone(),
            service: name.clone(),
            stale: false,
        };
        let found = match ServiceServiceClient::new(channel.clone()).get_service(request).await {
            Err(status) if status.code() == Code::NotFound => None,
            found => found?.into_inner().service.and_then(|view| view.service),
        };

        if found.is_some_and(|service| service.status != "INACTIVE") {
            let message =
                format!("the service {name} already exists; `barque service update {name}` changes it");
            return Err(Error::Input(message));
        }
        Ok(())
    }

    async fn register(&mut self, channel: &Channel) -> Result<String, Error> {
        if self.publishing.publish.is_none() && self.publishing.is_set() {
            return Err(Error::Input("name the container's port for --domain, as in --publish 8080".into()));
        }
        if self.container.has_host_path() && !self.daemon {
            eprintln!(
                "barque: warning: a task that moves to another instance leaves its directory behind; a named volume does not"
            );
        }

        let is_single = !self.daemon && self.count.unwrap_or(1) <= 1;
        self.container.check_count(is_single)?;
        if self.container.has_named_volume() && is_single {
            self.rollout.stop_first();
        }

        let port = self.publishing.publish.map(|ports| PortMapping {
            container_port: ports.container.into(),
            protocol: "tcp".into(),
            ..PortMapping::default()
        });
        let mut spec =
            self.definition.spec(channel, self.one.service.clone(), Vec::from_iter(port), self.fargate).await;
        self.container.apply(channel, &mut spec, 0).await?;
        definition::register(channel, spec).await
    }

    fn request(&self) -> CreateServiceRequest {
        CreateServiceRequest {
            cluster: self.one.scope.cluster.clone(),
            name: self.one.service.clone(),
            task_definition: self.taskdef.clone().unwrap_or_default(),
            deployment_controller: if self.external { "EXTERNAL".into() } else { String::new() },
            desired_count: if self.daemon { 0 } else { self.count.unwrap_or(1) },
            scheduling_strategy: if self.daemon { "DAEMON".into() } else { String::new() },
            deployment_configuration: self.rollout.configuration(),
            placement_constraints: self.placing.constraints(),
            placement_strategy: self.placing.strategies(),
            settings: self.rollout.settings(),
            tags: self.rollout.tags(),
            network_configuration: self.interfaces.configuration(),
            launch_type: if self.fargate { "FARGATE".into() } else { String::new() },
            ..CreateServiceRequest::default()
        }
    }

    /// Creates the service with a load balancer, and prints its URL.
    async fn publish(&self, channel: Channel) -> Result<(), Error> {
        let Self { one, publishing, rollout: Rollout { waiting, .. }, .. } = self;
        let cluster = &one.scope.cluster;
        let name = &one.service;
        let mut client = ServiceServiceClient::new(channel.clone());
        let mut request = self.request();

        let created = match publishing.attach(channel.clone(), &mut request).await {
            Ok(()) => client.create_service(request).await.map_err(Error::from),
            Err(error) => Err(error),
        };
        // After these errors, the service may have been created.
        let unknown = [Code::DeadlineExceeded, Code::Unavailable, Code::Unknown];
        let is_rejected =
            |error: &Error| !matches!(error, Error::Rpc { status } if unknown.contains(&status.code()));
        if created.as_ref().is_err_and(is_rejected)
            && let Err(error) = unpublish::delete(&Invoker::new(channel.clone()), cluster, name).await
        {
            eprintln!("barque: failed to delete the service's load balancer: {}", error.message());
        }
        finish(&channel, one, created?.into_inner().service, waiting).await?;
        let is_json = one.scope.output.is_json();
        let (url, problem) =
            publish::url(channel, &publish::name(cluster, name), &publishing.domains, is_json).await?;
        if let Some(message) = problem {
            if waiting.wait {
                return Err(Error::NotReached(message));
            }
            eprintln!("barque: {message}");
        }
        if is_json {
            eprintln!("{url}");
            return Ok(());
        }
        print(&format!("\n{url}"))
    }
}
