//! `barque master`.

use super::scope::CommonArgs;
use super::status;
use crate::connection::Target;
use crate::document::to_value;
use crate::error::Error;
use crate::invoke::print_document;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{
    AddLearnerRequest, GetStatusRequest, Master as Member, PromoteLearnerRequest, RemoveMasterRequest,
    ReplaceMasterRequest, TransferLeadershipRequest,
};
use clap::{Args, Subcommand};
use serde_json::json;

/// Manage Raft members.
#[derive(Debug, Subcommand)]
pub enum Master {
    /// List the masters
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a master
    Show {
        /// Master name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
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
        /// Remove it even if it may hold the last copy of images or logs
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Replace a master with a new one, on another host or on the same one
    Replace {
        /// Name of the master to replace
        #[arg(long)]
        old: String,
        #[command(flatten)]
        new: Successor,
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

/// The master that replaces another. Its settings default to those with which it has joined, or else to those
/// of the old master.
#[derive(Debug, Args)]
pub struct Successor {
    /// Name of the new master, which must be running. Unless it has joined, its settings default to those of
    /// the old master
    name: String,
    /// Availability zone
    #[arg(long)]
    zone: Option<String>,
    /// Address for Raft traffic from other masters
    #[arg(long)]
    raft_addr: Option<String>,
    /// Address for gRPC clients and agents
    #[arg(long)]
    control_addr: Option<String>,
    /// Address for AWS clients
    #[arg(long)]
    aws_addr: Option<String>,
}

impl Successor {
    fn member(self, old: &str, members: &[Member]) -> Result<Member, Error> {
        let named = |name: &str| members.iter().find(|member| member.name == name);
        let unknown =
            || Error::CheckFailed(format!("there is no master '{old}'; `barque status` lists them"));
        let old = named(old).ok_or_else(unknown)?;
        let defaults = named(&self.name).unwrap_or(old).clone();
        Ok(Member {
            name: self.name,
            zone: self.zone.unwrap_or(defaults.zone),
            raft: self.raft_addr.unwrap_or(defaults.raft),
            grpc: self.control_addr.unwrap_or(defaults.grpc),
            aws: self.aws_addr.unwrap_or(defaults.aws),
            non_voter: defaults.non_voter,
            ..Member::default()
        })
    }
}

impl Master {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { scope } => {
                let found = status::read(&scope.target, false).await?;
                let masters = json!({"masters": to_value(&found)?["masters"]});
                print_document(scope.output, &masters, |_| status::render_masters(&found))?;
            }
            Self::Show { name, scope } => {
                let mut found = status::read(&scope.target, false).await?;
                let master = crate::lookup::find("master", &name, found.masters, |it| it.name.clone())?;
                found.masters = vec![master.clone()];
                scope.output.print(&master, |_| status::render_masters(&found))?;
            }
            Self::Add { new, target } => {
                let master = Some(new.member());
                MasterServiceClient::new(target.connect().await?)
                    .add_learner(AddLearnerRequest { master })
                    .await?;
            }
            Self::Promote { name, target } => {
                MasterServiceClient::new(target.connect().await?)
                    .promote_learner(PromoteLearnerRequest { name })
                    .await?;
            }
            Self::Rm { name, force, target } => {
                MasterServiceClient::new(target.connect().await?)
                    .remove_master(RemoveMasterRequest { name, force })
                    .await?;
            }
            Self::Replace { old, new, target } => {
                let mut client = MasterServiceClient::new(target.connect().await?);
                let status = client.get_status(GetStatusRequest::default()).await?.into_inner();
                let new = Some(new.member(&old, &status.masters)?);
                client.replace_master(ReplaceMasterRequest { old, new }).await?;
            }
            Self::Lead { name, target } => {
                let request = TransferLeadershipRequest { to: name.unwrap_or_default() };
                MasterServiceClient::new(target.connect().await?).transfer_leadership(request).await?;
            }
        }
        Ok(())
    }
}
