//! `barque compose up` and `diff`, which are passes of the same procedure.

use super::services::Deployed;
use super::session::{Pass, Session, error_at};
use super::status::Watch;
use super::{balancer, down, groups, images, jobs, ps, secrets, services, validate, volumes};
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::text;
use crate::output::Output;
use crate::{DefinitionDecoder, selection};
use barque_compose::{Condition, Diagnostic, Mode, Options, Project, Reference, Resolved};
use barque_model::Arn;
use barque_proto::control::v1::InstanceView;
use barque_proto::types::v1::ContainerInstance;
use clap::Args;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The attribute of instances that support `awsvpc`.
const TASK_INTERFACES: &str = "ecs.capability.task-eni";

/// The options that determine what is deployed.
#[derive(Debug, Args)]
pub(super) struct DeploymentArgs {
    /// Only these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Delete the project's services that its files no longer define
    #[arg(long)]
    remove_orphans: bool,
    /// Use this execution role, by name or ARN, instead of creating one
    #[arg(long, value_name = "ROLE")]
    execution_role: Option<String>,
    #[command(flatten)]
    target: Target,
}

/// The other options of `up`.
#[derive(Debug, Args)]
pub(super) struct UpArgs {
    /// Wait only for jobs and for the services that others depend on
    #[arg(long, short = 'd')]
    detach: bool,
    /// Wait for all services, even with --detach; this is the default
    #[arg(long)]
    wait: bool,
    /// Keep the deployed images of services that have a `build` key
    #[arg(long)]
    no_build: bool,
    /// Accepted for scripts that were written for Docker Compose; this is the default
    #[arg(long, hide = true, conflicts_with = "no_build")]
    build: bool,
    /// How long to wait for each service
    #[arg(long, default_value_t = 300, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(..=86_400))]
    timeout: u64,
    #[command(flatten)]
    output: Output,
}

/// A project and its cluster.
pub(super) struct Deployment<'a> {
    pub(super) session: Session,
    pub(super) project: Project,
    options: Options,
    decode: DefinitionDecoder,
    printed: BTreeSet<Diagnostic>,
    views: Vec<InstanceView>,
    instances: Vec<ContainerInstance>,
    /// The host name of the built-in registry that is valid whichever master is connected.
    registry: String,
    resolved: Resolved,
    /// Whether the resources that the selected services do not use may be deleted.
    pub(super) may_prune: bool,
    arguments: &'a DeploymentArgs,
}

impl DeploymentArgs {
    /// Selects one service and its dependencies.
    pub(super) fn of_service(service: String, execution_role: Option<String>, target: Target) -> Self {
        Self { services: vec![service], remove_orphans: false, execution_role, target }
    }
}

pub(super) async fn diff(
    options: Options,
    arguments: &DeploymentArgs,
    decode: DefinitionDecoder,
) -> Result<(), Error> {
    let mut deployment = Deployment::open(options, arguments, decode, Pass::Diff).await?;
    deployment.resolved.values = images::deployed(&deployment.session, &deployment.project).await?;
    deployment.add_image_volumes().await?;
    deployment.reconcile(true, 0).await?;
    if !deployment.session.has_changes() {
        eprintln!("No changes.");
    }
    if deployment.project.services.iter().any(|service| service.build.is_some()) {
        eprintln!("Images were not built, so changes to their sources are not shown.");
    }
    Ok(())
}

pub(super) async fn up(
    options: Options,
    arguments: &DeploymentArgs,
    up: &UpArgs,
    decode: DefinitionDecoder,
) -> Result<(), Error> {
    let is_detached = up.detach && !up.wait;
    let mut deployment = Deployment::open(options, arguments, decode, Pass::Check).await?;
    deployment.reconcile(true, 0).await?;
    deployment.prepare(!up.no_build).await?;
    deployment.reconcile(is_detached, up.timeout).await?;
    let session = &deployment.session;
    if !session.has_changes() {
        eprintln!("No changes.");
    }
    if !is_detached {
        balancer::wait_until_active(session).await?;
    }
    ps::print(session, up.output).await
}

impl<'a> Deployment<'a> {
    pub(super) async fn open(
        options: Options,
        arguments: &'a DeploymentArgs,
        decode: DefinitionDecoder,
        pass: Pass,
    ) -> Result<Self, Error> {
        let channel = arguments.target.connect().await?;
        let views = selection::all(channel.clone(), &options.cluster, "").await?;
        let instances: Vec<_> = views.iter().filter_map(|view| view.instance.clone()).collect();
        let mut attributes = instances.iter().flat_map(|instance| &instance.attributes);
        let is_rootless = !instances.is_empty() && !attributes.any(|it| it.name == TASK_INTERFACES);
        let options = Options { is_rootless, services: arguments.services.clone(), ..options };
        let mut printed = BTreeSet::new();
        let project = validate::load(&options, decode, &instances, &mut printed)?;
        let session = Session::new(channel, project.names.clone(), pass);
        let described =
            session.invoker.call("ecs:DescribeClusters", json!({"clusters": [options.cluster]})).await?;
        let arn = text(&described["clusters"][0]["clusterArn"]);
        let Arn { region, account, .. } = Arn::parse(&arn).unwrap_or_default();
        let execution_role = arguments.execution_role.clone().unwrap_or_else(|| project.names.role());
        let resolved = Resolved { region: region.to_owned(), execution_role, values: BTreeMap::new() };
        let registry = format!("{account}.dkr.ecr.{region}.amazonaws.com");
        Ok(Self {
            session,
            project,
            options,
            decode,
            printed,
            views,
            instances,
            registry,
            resolved,
            may_prune: true,
            arguments,
        })
    }

    /// Begins the pass that makes changes, and provides the images.
    pub(super) async fn prepare(&mut self, may_build: bool) -> Result<(), Error> {
        self.session = Session::new(self.session.channel.clone(), self.session.names.clone(), Pass::Apply);
        self.resolved.values =
            images::provide(&self.session, &self.project, &self.registry, may_build).await?;
        self.add_image_volumes().await
    }

    /// Translates the project again, with the volumes that its images declare.
    async fn add_image_volumes(&mut self) -> Result<(), Error> {
        let sources = (self.registry.as_str(), self.views.as_slice());
        self.options.image_volumes =
            images::declared_volumes(&self.session, &self.project, &self.resolved.values, sources).await?;

        self.project = validate::load(&self.options, self.decode, &self.instances, &mut self.printed)?;
        Ok(())
    }

    /// Makes the cluster match the project. Returns the values with which the services were deployed.
    pub(super) async fn reconcile(&self, is_detached: bool, timeout_s: u64) -> Result<Resolved, Error> {
        let session = &self.session;
        let project = &self.project;
        let mut resolved = self.resolved.clone();
        let deployed = services::list(session).await?;
        let (removed, retained) = self.partition(&deployed);
        self.check_orphans(&deployed, &retained)?;
        volumes::adopt(session, project, &deployed, &self.instances).await?;
        services::remove(session, &removed, timeout_s).await?;
        if self.arguments.execution_role.is_none() {
            secrets::put_role(session, project).await?;
        }
        secrets::put(session, project, &mut resolved).await?;
        let retained_groups = retained.iter().flat_map(|service| service.target_groups()).collect();
        let groups = groups::Groups::read(session).await?;
        groups.put_networks(project, &mut resolved).await?;
        balancer::put(session, project, &groups, &retained_groups, &mut resolved).await?;
        let mut watches: BTreeMap<&str, Watch> = BTreeMap::new();
        for service in &project.services {
            for (name, condition) in &service.dependencies {
                if let Some(watch) = watches.get_mut(name.as_str()) {
                    watch.wait(session, *condition, timeout_s).await?;
                }
            }
            let current =
                deployed.get(&service.name).filter(|it| !removed.iter().any(|gone| gone.name == it.name));
            let definition = services::register(session, project, service, current, &resolved).await?;
            let request = project.request(service, &resolved);
            let watch = match service.mode {
                Mode::Job => jobs::run(session, service, definition, request).await?,
                Mode::Replicated | Mode::Global => {
                    Some(services::put(session, service, current, definition, request).await?)
                }
            };
            watches
                .extend(watch.filter(|_| session.pass == Pass::Apply).map(|it| (service.name.as_str(), it)));
        }
        for service in project.services.iter().filter(|service| !is_detached || service.mode == Mode::Job) {
            if let Some(watch) = watches.get_mut(service.name.as_str()) {
                watch.wait(session, Condition::Healthy, timeout_s).await?;
            }
        }
        // The services that this command leaves as they are may use any of the other resources.
        if self.may_prune && retained.is_empty() {
            let used = resolved.values.keys().cloned().collect::<Vec<Reference>>();
            down::prune(session, &used).await?;
        }
        Ok(resolved)
    }

    /// Fails if a new service would write to a volume beside an orphan, as it would after a service was renamed.
    fn check_orphans(
        &self,
        deployed: &BTreeMap<String, Deployed>,
        retained: &[&Deployed],
    ) -> Result<(), Error> {
        let project = &self.project;
        for orphan in retained.iter().filter(|it| !project.declared.contains(&it.name)) {
            let mut new = project.services.iter().filter(|it| !deployed.contains_key(&it.name));
            if let Some(service) =
                new.find(|it| orphan.definition.mounted_volumes().any(|name| it.volumes.contains(&name)))
            {
                let message = format!(
                    "{} would share a volume with {}, which is no longer in the files; pass --remove-orphans",
                    service.name, orphan.name
                );
                return Err(error_at(&service.location, message));
            }
        }
        Ok(())
    }

    /// Returns the deployed services that must be deleted, and those that are left as they are.
    fn partition<'d>(
        &self,
        deployed: &'d BTreeMap<String, Deployed>,
    ) -> (Vec<&'d Deployed>, Vec<&'d Deployed>) {
        let mut removed = Vec::new();
        let mut retained = Vec::new();
        for (name, current) in deployed {
            let is_orphan = !self.project.declared.contains(name);
            match self.project.services.iter().find(|service| service.name == *name) {
                Some(service) => removed.extend(current.must_be_replaced_by(service).then_some(current)),
                None if is_orphan && self.arguments.remove_orphans => removed.push(current),
                None => {
                    if is_orphan && self.session.pass != Pass::Apply {
                        eprintln!(
                            "barque: the service {name} is no longer in the files; --remove-orphans deletes it"
                        );
                    }
                    retained.push(current);
                }
            }
        }
        (removed, retained)
    }
}
