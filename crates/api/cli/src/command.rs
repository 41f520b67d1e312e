//! The subcommands, one file per noun.

pub(crate) mod alarm;
mod attach;
mod audit;
mod backup;
mod capacity;
mod certificate;
mod cluster;
mod compose;
mod console;
mod context;
mod cp;
mod definition;
mod discard;
mod drill;
mod env;
mod events;
mod exec;
mod get;
mod group;
mod identity;
mod image;
mod instance;
mod key;
mod kubernetes;
pub(crate) mod lb;
mod logs;
mod master;
mod network;
mod plan;
mod policy;
mod port_forward;
mod recorded;
mod revocation;
mod role;
mod run;
mod schedule;
mod scope;
mod secret;
mod security_group;
mod service;
mod setting;
mod status;
mod tag;
mod task;
mod taskdef;
mod taskset;
mod top;
mod upgrade;
mod user;
mod volume;
mod volume_backup;

pub use revocation::Revocation;

use crate::error::Error;
use clap::Subcommand;
use std::process::ExitCode;

/// The operator commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the health of the installation, its masters and its alarms; exits with 3 if it is degraded
    Status(status::Status),
    /// Print a link that signs one browser in to the web console, with your permissions
    Console(console::Console),
    /// Show past events, and with -f new ones
    Events(events::Events),
    /// Manage clusters
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Show live resource usage of tasks
    Top(top::Top),
    /// Manage container instances, the hosts that run tasks
    #[command(subcommand)]
    Instance(instance::Instance),
    /// Manage capacity providers, which supply instances
    #[command(subcommand)]
    Capacity(capacity::Capacity),
    /// Inspect Auto Scaling groups
    #[command(subcommand)]
    Group(group::Group),
    /// Manage task definitions
    #[command(subcommand)]
    Taskdef(taskdef::Taskdef),
    /// Manage tasks
    #[command(subcommand)]
    Task(task::Task),
    /// Manage services
    #[command(subcommand)]
    Service(service::Service),
    /// Deploy and manage the services of a Compose file
    Compose(compose::Compose),
    /// Manage load balancers
    #[command(subcommand)]
    Lb(lb::Lb),
    /// Show the certificates of load balancers, and why one has not been issued or renewed
    #[command(subcommand)]
    Certificate(certificate::Certificate),
    /// Manage task sets, the deployments of services created with --external
    #[command(subcommand)]
    Taskset(taskset::Taskset),
    /// Manage the addresses of tasks in network mode awsvpc, and the encryption of their traffic
    #[command(subcommand)]
    Network(network::Network),
    /// Manage security groups, which filter the traffic of tasks in network mode awsvpc
    #[command(subcommand)]
    SecurityGroup(security_group::SecurityGroup),
    /// Show CloudWatch alarms, and send health alarms to an address
    #[command(subcommand)]
    Alarm(alarm::Alarm),
    /// Show rules and schedules, with their runs and failures
    #[command(subcommand)]
    Schedule(schedule::Schedule),
    /// Manage Kubernetes clusters and their snapshots
    #[command(subcommand)]
    Kubernetes(kubernetes::Kubernetes),
    /// Show the resources of AWS services other than ECS, without their secret values
    Get(get::Get),
    /// Delete a corrupt resource that an alarm names; intact resources are refused
    Discard(discard::Discard),
    Recorded(recorded::Recorded),
    /// Manage the tags of ECS resources
    #[command(subcommand)]
    Tag(tag::Tag),
    /// Manage ECS account settings
    #[command(subcommand)]
    Setting(setting::Setting),
    /// Run an image and show its output, or start tasks from a task definition
    Run(run::Run),
    /// Show where tasks would be placed, without starting them
    Plan(plan::Plan),
    /// Show which instances can take one more task, and why the others cannot
    Explain(plan::Explain),
    /// Print the logs of a task or a service
    Logs(logs::Logs),
    /// Run a command in a container
    Exec(exec::Exec),
    /// Copy files to or from a container; needs no tools in the image
    Cp(cp::Cp),
    /// Forward local ports to container ports, whether published or not
    PortForward(port_forward::PortForward),
    /// Manage images in the registry and on instances
    #[command(subcommand)]
    Image(image::Image),
    /// Manage shared volumes, which keep data on an instance after its tasks stop
    #[command(subcommand)]
    Volume(volume::Volume),
    /// Manage secrets, which tasks receive as environment variables or files
    #[command(subcommand)]
    Secret(secret::Secret),
    /// Manage users, who sign requests to the AWS endpoint and have policies
    #[command(subcommand)]
    User(user::User),
    /// Manage the access keys of users
    #[command(subcommand)]
    Key(key::Key),
    /// Manage IAM roles, which give tasks and instances their permissions
    #[command(subcommand)]
    Role(role::Role),
    /// Manage IAM policies
    #[command(subcommand)]
    Policy(policy::Policy),
    /// Export and verify the audit trail of mutating calls
    #[command(subcommand)]
    Audit(audit::Audit),
    /// Manage backups of the masters' state
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Manage Raft members: add, promote, remove, replace and transfer leadership
    #[command(subcommand)]
    Master(master::Master),
    /// Inject a real, time-limited fault and report downtime, lost writes and restarted tasks
    #[command(subcommand)]
    Drill(drill::Drill),
    /// Upgrade to another release: agents first, then one master at a time
    Upgrade(upgrade::Upgrade),
    /// Manage contexts, the stored addresses and credentials of installations
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Print the environment variables for AWS clients
    Env(env::Env),
}

impl Command {
    /// Runs the command. The exit code is 0 if everything requested succeeded.
    pub(crate) async fn run(self, decode: crate::DefinitionDecoder) -> Result<ExitCode, Error> {
        match self {
            Self::Status(command) => command.run().await,
            Self::Console(command) => command.run().await.map(success),
            Self::Events(command) => command.run().await.map(success),
            Self::Cluster(command) => command.run().await.map(success),
            Self::Top(command) => command.run().await.map(success),
            Self::Instance(command) => command.run().await,
            Self::Capacity(command) => command.run().await.map(success),
            Self::Taskdef(command) => command.run(decode).await.map(success),
            Self::Task(command) => command.run().await.map(success),
            Self::Service(command) => command.run().await.map(success),
            Self::Compose(command) => command.run(decode).await,
            Self::Lb(command) => command.run().await.map(success),
            Self::Certificate(command) => command.run().await.map(success),
            Self::Taskset(command) => command.run().await.map(success),
            Self::Network(command) => command.run().await.map(success),
            Self::SecurityGroup(command) => command.run().await.map(success),
            Self::Alarm(command) => command.run().await.map(success),
            Self::Schedule(command) => command.run().await.map(success),
            Self::Get(command) => command.run().await.map(success),
            Self::Discard(command) => command.run().await.map(success),
            Self::Recorded(command) => command.run().await.map(success),
            Self::Tag(command) => command.run().await.map(success),
            Self::Setting(command) => command.run().await.map(success),
            Self::Run(command) => command.run().await,
            Self::Plan(command) => command.run().await,
            Self::Explain(command) => command.run().await,
            Self::Logs(command) => command.run().await.map(success),
            Self::Exec(command) => command.run().await,
            Self::Cp(command) => command.run().await.map(success),
            Self::PortForward(command) => command.run().await.map(success),
            Self::Secret(command) => command.run().await.map(success),
            Self::Image(command) => command.run().await,
            Self::Volume(command) => command.run().await.map(success),
            Self::User(command) => command.run().await.map(success),
            Self::Kubernetes(command) => command.run().await.map(success),
            Self::Key(command) => command.run().await.map(success),
            Self::Group(command) => command.run().await.map(success),
            Self::Role(command) => command.run().await.map(success),
            Self::Policy(command) => command.run().await.map(success),
            Self::Audit(command) => command.run().await.map(success),
            Self::Backup(command) => command.run().await.map(success),
            Self::Master(command) => command.run().await.map(success),
            Self::Drill(command) => command.run().await,
            Self::Upgrade(command) => command.run().await.map(success),
            Self::Context(command) => command.run().await.map(success),
            Self::Env(command) => command.run().await.map(success),
        }
    }
}

fn success(_: ()) -> ExitCode {
    ExitCode::SUCCESS
}
