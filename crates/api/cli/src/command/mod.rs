//! One file per noun.

mod alarm;
mod audit;
mod backup;
mod capacity;
mod cluster;
mod completions;
mod cp;
mod events;
mod exec;
mod image;
mod instance;
mod key;
mod logs;
mod master;
mod network;
mod plan;
mod policy;
mod port_forward;
mod revocation;
mod run;
mod scope;
mod security_group;
mod service;
mod setting;
mod status;
mod tag;
mod task;
mod taskdef;
mod taskdef_file;
mod taskset;
mod top;
mod upgrade;
mod user;

pub use revocation::Revocation;

use crate::error::Error;
use clap::Subcommand;
use std::process::ExitCode;

/// Commands for people.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// The installation at a glance: masters, leader, instances, tasks
    Status(status::Status),
    /// What happened, and with -f what happens
    Events(events::Events),
    /// Clusters
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// What tasks use, live
    Top(top::Top),
    /// Container instances: the machines that run tasks
    #[command(subcommand)]
    Instance(instance::Instance),
    /// Capacity providers: where machines come from
    #[command(subcommand)]
    Capacity(capacity::Capacity),
    /// Task definitions
    #[command(subcommand)]
    Taskdef(taskdef::Taskdef),
    /// Tasks
    #[command(subcommand)]
    Task(task::Task),
    /// Services
    #[command(subcommand)]
    Service(service::Service),
    /// Task sets: the deployments of services that were created with --external
    #[command(subcommand)]
    Taskset(taskset::Taskset),
    /// Addresses of tasks in network mode awsvpc
    #[command(subcommand)]
    Network(network::Network),
    /// Who may reach tasks in network mode awsvpc, and whom they may reach
    #[command(subcommand)]
    SecurityGroup(security_group::SecurityGroup),
    /// Alarms that deployments look at
    #[command(subcommand)]
    Alarm(alarm::Alarm),
    /// Tags of everything that has an ARN
    #[command(subcommand)]
    Tag(tag::Tag),
    /// Account settings of ECS
    #[command(subcommand)]
    Setting(setting::Setting),
    /// Run tasks of a task definition, or of an image
    Run(run::Run),
    /// Show where tasks would go, and start none
    Plan(plan::Plan),
    /// Show which instances would take one more task, and what keeps it from the others
    Explain(plan::Explain),
    /// Print the logs of a task
    Logs(logs::Logs),
    /// Run a command in a container
    Exec(exec::Exec),
    /// Copy files into a container or out of it, whatever programs its image has
    Cp(cp::Cp),
    /// Reach ports in a container from this machine, published or not
    PortForward(port_forward::PortForward),
    /// Images on the instances
    #[command(subcommand)]
    Image(image::Image),
    /// Users: who signs requests to the AWS endpoint, and whom policies are for
    #[command(subcommand)]
    User(user::User),
    /// Access keys of users
    #[command(subcommand)]
    Key(key::Key),
    /// Policies: who may do what
    #[command(subcommand)]
    Policy(policy::Policy),
    /// The audit trail: who asked for which change, from where, and what came of it
    #[command(subcommand)]
    Audit(audit::Audit),
    /// Backups of the masters' state
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Raft members: add, promote, remove, replace, hand leadership over
    #[command(subcommand)]
    Master(master::Master),
    /// Bring the installation to another release: agents, then the masters one after the other
    Upgrade(upgrade::Upgrade),
    /// Print the completions for a shell
    Completions(completions::Completions),
}

impl Command {
    /// Runs it; the exit code is 0 if everything asked for was done.
    pub(crate) async fn run(self) -> Result<ExitCode, Error> {
        match self {
            Self::Status(command) => command.run().await.map(done),
            Self::Events(command) => command.run().await.map(done),
            Self::Cluster(command) => command.run().await.map(done),
            Self::Top(command) => command.run().await.map(done),
            Self::Instance(command) => command.run().await,
            Self::Capacity(command) => command.run().await.map(done),
            Self::Taskdef(command) => command.run().await.map(done),
            Self::Task(command) => command.run().await.map(done),
            Self::Service(command) => command.run().await.map(done),
            Self::Taskset(command) => command.run().await.map(done),
            Self::Network(command) => command.run().await.map(done),
            Self::SecurityGroup(command) => command.run().await.map(done),
            Self::Alarm(command) => command.run().await.map(done),
            Self::Tag(command) => command.run().await.map(done),
            Self::Setting(command) => command.run().await.map(done),
            Self::Run(command) => command.run().await,
            Self::Plan(command) => command.run().await,
            Self::Explain(command) => command.run().await,
            Self::Logs(command) => command.run().await.map(done),
            Self::Exec(command) => command.run().await,
            Self::Cp(command) => command.run().await.map(done),
            Self::PortForward(command) => command.run().await.map(done),
            Self::Image(command) => command.run().await,
            Self::User(command) => command.run().await.map(done),
            Self::Key(command) => command.run().await.map(done),
            Self::Policy(command) => command.run().await.map(done),
            Self::Audit(command) => command.run().await.map(done),
            Self::Backup(command) => command.run().await.map(done),
            Self::Master(command) => command.run().await.map(done),
            Self::Upgrade(command) => command.run().await.map(done),
            Self::Completions(command) => command.run().map(done),
        }
    }
}

fn done(_: ()) -> ExitCode {
    ExitCode::SUCCESS
}
