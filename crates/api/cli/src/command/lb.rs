//! `barque lb`.

pub(super) mod balancer;
pub(crate) mod publish;
mod show;
pub(super) mod site;

use super::scope::CommonArgs;
use crate::error::Error;
use crate::invoke::{Invoker, print_document};
use crate::output::{age, table};
use balancer::Balancer;
use barque_elb_client::unpublish;
pub(super) use barque_elb_client::{elb, items};
use clap::Subcommand;
use serde_json::json;

/// Manage load balancers.
#[derive(Debug, Subcommand)]
pub enum Lb {
    /// List load balancers
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a load balancer's URLs, nodes and targets, and why a target is unhealthy
    Show {
        /// Load balancer name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Delete a load balancer, and the target groups and security group that `--publish` created for it
    #[command(name = "rm")]
    Delete {
        /// Load balancer name
        name: String,
        /// Delete even if it has healthy targets
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Lb {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Ls { scope } | Self::Show { scope, .. } | Self::Delete { scope, .. }) = &self;
        let channel = scope.target.connect().await?;
        let output = scope.output;
        let invoker = Invoker::new(channel.clone());
        match self {
            Self::Ls { .. } => {
                let balancers = Balancer::list(&invoker).await?;
                print_document(output, &json!({"loadBalancers": balancers}), |_| render_table(&balancers))
            }
            Self::Show { name, .. } => {
                let details = show::Details::load(channel, Balancer::find(&invoker, &name).await?).await?;
                print_document(output, &json!(details), |_| details.render())
            }
            Self::Delete { name, force, .. } => {
                let details = show::Details::load(channel, Balancer::find(&invoker, &name).await?).await?;
                if !force && details.has_healthy_targets() {
                    let message =
                        format!("the load balancer {name} has healthy targets: pass --force to delete it");
                    return Err(Error::CheckFailed(message));
                }
                details.balancer.delete(&invoker).await?;
                if !details.balancer.is_classic() {
                    unpublish::delete_groups(&invoker, &name).await?;
                }
                print_document(output, &json!({"deleted": name}), |_| {
                    format!("Deleted the load balancer {name}.")
                })
            }
        }
    }
}

/// Returns the name of an operation of the Classic API.
fn classic(operation: &str) -> String {
    format!("elasticloadbalancing@2012-06-01:{operation}")
}

fn render_table(balancers: &[Balancer]) -> String {
    let rows = balancers.iter().map(|it| {
        let state = if it.state.is_empty() { "-" } else { &it.state };
        vec![it.name.clone(), it.kind.clone(), state.to_owned(), it.dns_name.clone(), age(it.created_at_ms)]
    });
    table(&["name", "type", "state", "dns name", "age"], rows)
}
