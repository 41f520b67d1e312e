//! `barque instance prune`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use crate::selection;
use barque_proto::control::v1::DeregisterInstanceRequest;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use clap::Args;

/// Options of `barque instance prune`.
#[derive(Debug, Args)]
pub struct Prune {
    /// Deregister the instances and mark their tasks as stopped; without this, only list them
    #[arg(long)]
    force: bool,
    /// Only the instances of this cluster [default: all clusters]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    target: Target,
}

impl Prune {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let mut client = InstanceServiceClient::new(channel.clone());
        let outcome = if self.force { "Deregistered" } else { "--force would deregister" };
        let mut count = 0_usize;

        let clusters = match self.cluster {
            Some(cluster) => vec![cluster],
            None => selection::clusters_with_instances(channel.clone()).await?,
        };

        for cluster in clusters {
            let mut instances = selection::all(channel.clone(), &cluster, "").await?;
            instances.retain(|view| !selection::is_connected(view));
            count += instances.len();

            for view in instances {
                if self.force {
                    let instance = selection::id(&view);
                    let request = DeregisterInstanceRequest {
                        cluster: cluster.clone(),
                        instance,
                        force: true,
                        ..Default::default()
                    };
                    client.deregister_instance(request).await?;
                }
                print(&format!("{outcome} {} of cluster {cluster}.", selection::name(&view)))?;
            }
        }

        if count == 0 {
            print("No instance is disconnected.")?;
        }
        Ok(())
    }
}
