//! `barque master`.

use crate::connection::Target;
use crate::error::Error;
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::{
    AddLearnerRequest, Master as Member, PromoteLearnerRequest, RemoveMasterRequest, ReplaceMasterRequest,
    TransferLeadershipRequest,
};
use clap::{Args, Subcommand};

/// What to do with Raft members. `barque status` lists them.
#[derive(Debug, Subcommand)]
pub enum Master {
    /// Add a master, already started, as a learner
    Add {
        #[command(flatten)]
        new: New,
        #[command(flatten)]
        target: Target,
    },
    /// Give a learner a vote
    Promote {
        /// Its name
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Take a master out
    Rm {
        /// Its name
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Put a new master in the place of an old one
    Replace {
        /// Name of the old one
        #[arg(long)]
        old: String,
        #[command(flatten)]
        new: New,
        #[command(flatten)]
        target: Target,
    },
    /// Hand leadership to another master
    Lead {
        /// Its name; whichever is furthest if unset
        name: Option<String>,
        #[command(flatten)]
        target: Target,
    },
}

/// A new master, as in its configuration file.
#[derive(Debug, Args)]
pub struct New {
    /// Its name, never used before
    name: String,
    /// Its availability zone
    #[arg(long)]
    zone: String,
    /// Where the other masters reach it
    #[arg(long)]
    raft_addr: String,
    /// Where gRPC clients and agents reach it
    #[arg(long)]
    control_addr: String,
    /// Where AWS clients reach it
    #[arg(long)]
    aws_addr: String,
    /// It is there to be read from, and never gets a vote
    #[arg(long)]
    non_voter: bool,
}

impl New {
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
