//! `barque master`.

use crate::connection::Target;
use crate::error::Error;
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::{
    AddLearnerRequest, Master as Member, PromoteLearnerRequest, RemoveMasterRequest, ReplaceMasterRequest,
    TransferLeadershipRequest,
};
use clap::{Args, Subcommand};

/// Manage Raft members. Use `barque status` to list them.
#[derive(Debug, Subcommand)]
pub enum Master {
    /// Add a running master as a learner
    Add {
        #[command(flatten)]
        new: NewMaster,
        #[command(flatten)]
        target: Target,
    },
    /// Promote a learner to a voter
    Promote {
        /// Master name
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Remove a master
    Rm {
        /// Master name
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Replace a master with a new one
    Replace {
        /// Name of the master to replace
        #[arg(long)]
        old: String,
        #[command(flatten)]
        new: NewMaster,
        #[command(flatten)]
        target: Target,
    },
    /// Transfer leadership to another master
    Lead {
        /// Master name; defaults to the most up-to-date voter
        name: Option<String>,
        #[command(flatten)]
        target: Target,
    },
}

/// The settings of a new master, matching its configuration file.
#[derive(Debug, Args)]
pub struct NewMaster {
    /// Name of the new master; must never have been used before
    name: String,
    /// Availability zone
    #[arg(long)]
    zone: String,
    /// Address for Raft traffic from other masters
    #[arg(long)]
    raft_addr: String,
    /// Address for gRPC clients and agents
    #[arg(long)]
    control_addr: String,
    /// Address for AWS clients
    #[arg(long)]
    aws_addr: String,
    /// Serve reads only and never become a voter
    #[arg(long)]
    non_voter: bool,
}

impl NewMaster {
    fn member(self) -> Member {
        Member {
            name: self.name,
            zone: self.zone,
            raft: self.raft_addr,
            grpc: self.control_addr,
            aws: self.aws_addr,
            non_voter: self.non_voter,
            ..Member::default()
        }
    }
}

impl Master {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Add { new, target } => {
                let master = Some(new.member());
                MastersClient::new(target.connect().await?).add_learner(AddLearnerRequest { master }).await?;
            }
            Self::Promote { name, target } => {
                MastersClient::new(target.connect().await?)
                    .promote_learner(PromoteLearnerRequest { name })
                    .await?;
            }
            Self::Rm { name, target } => {
                MastersClient::new(target.connect().await?)
                    .remove_master(RemoveMasterRequest { name })
                    .await?;
            }
            Self::Replace { old, new, target } => {
                let request = ReplaceMasterRequest { old, new: Some(new.member()) };
                MastersClient::new(target.connect().await?).replace_master(request).await?;
            }
            Self::Lead { name, target } => {
                let request = TransferLeadershipRequest { to: name.unwrap_or_default() };
                MastersClient::new(target.connect().await?).transfer_leadership(request).await?;
            }
        }
        Ok(())
    }
}
