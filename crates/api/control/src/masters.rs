use barque_operations::Consistency;
use barque_operations::access::Permission;
use barque_operations::master::{Overview, node_id_for};
use barque_proto::control::v1::master_service_server::MasterService;
use barque_proto::control::v1::{
    AddLearnerRequest, AddLearnerResponse, GetStatusRequest, GetStatusResponse, ListReleasesRequest,
    ListReleasesResponse, Master, PromoteLearnerRequest, PromoteLearnerResponse, RaiseFeatureLevelRequest,
    RaiseFeatureLevelResponse, Release, RemoveMasterRequest, RemoveMasterResponse, ReplaceMasterRequest,
    ReplaceMasterResponse, TransferLeadershipRequest, TransferLeadershipResponse, UpdateMasterRequest,
    UpdateMasterResponse,
};
use barque_storage::Node;
use barque_streams::MasterRelease;
use tonic::{Request, Response, Status, Streaming};

use crate::call::Api;
use crate::error::status;
use crate::input::{invalid, non_empty, required};
use crate::{stream, view};

#[tonic::async_trait]
impl MasterService for Api {
    async fn get_status(
        &self,
        request: Request<GetStatusRequest>,
    ) -> Result<Response<GetStatusResponse>, Status> {
        let GetStatusRequest { stale } = request.into_inner();
        self.read(stale, async {
            Ok(self.status_response(self.operations.overview(Consistency::Stale).await.map_err(status)?))
        })
        .await
    }

    async fn add_learner(
        &self,
        request: Request<AddLearnerRequest>,
    ) -> Result<Response<AddLearnerResponse>, Status> {
        let (id, node) = new_member(request.into_inner().master, "master")?;
        self.change(async {
            self.operations.add_learner(id, &node).await.map_err(status)?;
            Ok(AddLearnerResponse {})
        })
        .await
    }

    async fn promote_learner(
        &self,
        request: Request<PromoteLearnerRequest>,
    ) -> Result<Response<PromoteLearnerResponse>, Status> {
        let PromoteLearnerRequest { name } = request.into_inner();
        self.change(async {
            self.operations.promote_learner(&name).await.map_err(status)?;
            Ok(PromoteLearnerResponse {})
        })
        .await
    }

    async fn remove_master(
        &self,
        request: Request<RemoveMasterRequest>,
    ) -> Result<Response<RemoveMasterResponse>, Status> {
        let RemoveMasterRequest { name, force } = request.into_inner();
        self.change(async {
            self.operations.remove_master(&name, force).await.map_err(status)?;
            Ok(RemoveMasterResponse {})
        })
        .await
    }

    async fn replace_master(
        &self,
        request: Request<ReplaceMasterRequest>,
    ) -> Result<Response<ReplaceMasterResponse>, Status> {
        let ReplaceMasterRequest { old, new } = request.into_inner();
        let (id, node) = new_member(new, "new")?;
        self.change(async {
            self.operations.replace_master(&old, id, &node).await.map_err(status)?;
            Ok(ReplaceMasterResponse {})
        })
        .await
    }

    async fn transfer_leadership(
        &self,
        request: Request<TransferLeadershipRequest>,
    ) -> Result<Response<TransferLeadershipResponse>, Status> {
        let TransferLeadershipRequest { to } = request.into_inner();
        self.change(async {
            self.operations.transfer_leadership(non_empty(&to)).await.map_err(status)?;
            Ok(TransferLeadershipResponse {})
        })
        .await
    }

    async fn list_releases(
        &self,
        _request: Request<ListReleasesRequest>,
    ) -> Result<Response<ListReleasesResponse>, Status> {
        self.read(true, async {
            self.operations
                .authorize_read(Consistency::Stale, Permission::new("barque:ListReleases"))
                .await
                .map_err(status)?;
            let releases = self.operations.releases(true).await;
            Ok(ListReleasesResponse { releases: releases.into_iter().map(release).collect() })
        })
        .await
    }

    async fn update_master(
        &self,
        request: Request<Streaming<UpdateMasterRequest>>,
    ) -> Result<Response<UpdateMasterResponse>, Status> {
        stream::master::update(self, &self.caller().principal, request.into_inner()).await.map(Response::new)
    }

    async fn raise_feature_level(
        &self,
        _request: Request<RaiseFeatureLevelRequest>,
    ) -> Result<Response<RaiseFeatureLevelResponse>, Status> {
        self.change(async {
            let feature_level = self.operations.raise_feature_level(self.caller()).await.map_err(status)?;
            Ok(RaiseFeatureLevelResponse { feature_level })
        })
        .await
    }
}

fn release((master, release): (String, MasterRelease)) -> Release {
    Release {
        master,
        version: release.version,
        feature_level_min: *release.levels.start(),
        feature_level_max: *release.levels.end(),
        program_sha256: release.sha256,
        last_update: release.last_update,
    }
}

impl Api {
    fn status_response(&self, overview: Overview) -> GetStatusResponse {
        let counts = overview.counts;
        GetStatusResponse {
            cluster_id: self.node.cluster_id.clone(),
            registry_address: self.operations.registry_address().to_owned(),
            leader: overview.leader,
            term: overview.term,
            last_log_index: overview.last_log_index,
            applied_index: overview.applied_index,
            feature_level: overview.feature_level,
            masters: overview.masters.into_iter().map(view::master).collect(),
            cluster_count: counts.clusters,
            instance_count: counts.instances,
            connected_instance_count: counts.connected_instances,
            running_task_count: counts.running_tasks,
            pending_task_count: counts.pending_tasks,
            service_count: counts.services,
            answered_by: overview.answered_by,
            version: self.node.version.clone(),
            degraded: !overview.alarms.is_empty(),
            has_quorum: overview.has_quorum,
            failure_tolerance: overview.failure_tolerance,
            alarms: overview.alarms,
            network_encrypted: self.operations.replica().with_state(|state| state.is_network_encrypted()),
            control_loops: self.operations.replica().control_loops().of_leader(),
        }
    }
}

/// Validates a new master and returns its ID and node. A missing ID is derived from the name.
fn new_member(master: Option<Master>, field: &str) -> Result<(u64, Node), Status> {
    let master = required(master, field)?;
    for (address, name) in [(&master.raft, "raft"), (&master.grpc, "grpc")] {
        let port = address
            .rsplit_once(':')
            .and_then(|(host, port)| port.parse::<u16>().ok().filter(|port| *port != 0 && !host.is_empty()));
        if port.is_none() {
            return Err(invalid(format!(
                "{field}.{name}: '{address}' is not a valid address such as 10.0.0.4:7020"
            )));
        }
    }
    let id = if master.id == 0 { node_id_for(&master.name) } else { master.id };
    let node = Node {
        name: master.name,
        raft_addr: master.raft,
        control_addr: master.grpc,
        aws_addr: master.aws,
        zone: master.zone,
        non_voter: master.non_voter,
        ..Node::default()
    };
    Ok((id, node))
}
