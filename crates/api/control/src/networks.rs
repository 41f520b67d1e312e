use barque_model::{Vpc, VpcId};
use barque_operations::Consistency;
use barque_operations::network::{NetworkView, SubnetView};
use barque_proto::control::v1 as wire;
use barque_proto::control::v1::network_service_server::NetworkService;
use barque_proto::control::v1::{
    GetNetworkRequest, GetNetworkResponse, SetNetworkEncryptionRequest, SetNetworkEncryptionResponse,
    SetNetworkRangeRequest, SetNetworkRangeResponse,
};
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;

#[tonic::async_trait]
impl NetworkService for Api {
    async fn get_network(
        &self,
        request: Request<GetNetworkRequest>,
    ) -> Result<Response<GetNetworkResponse>, Status> {
        self.read(request.into_inner().stale, async {
            let network = self.operations.network(Consistency::Stale).await.map_err(status)?;
            Ok(GetNetworkResponse { network: Some(view(&network)) })
        })
        .await
    }

    async fn set_network_encryption(
        &self,
        request: Request<SetNetworkEncryptionRequest>,
    ) -> Result<Response<SetNetworkEncryptionResponse>, Status> {
        let SetNetworkEncryptionRequest { enabled, force, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            self.operations.set_network_encryption(self.caller(), enabled, force).await.map_err(status)?;
            Ok(SetNetworkEncryptionResponse {})
        })
        .await
    }

    async fn set_network_range(
        &self,
        request: Request<SetNetworkRangeRequest>,
    ) -> Result<Response<SetNetworkRangeResponse>, Status> {
        let SetNetworkRangeRequest { range, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let network = self.operations.set_network_range(self.caller(), &range).await.map_err(status)?;
            Ok(SetNetworkRangeResponse { network: Some(view(&network)) })
        })
        .await
    }
}

fn view(network: &NetworkView) -> wire::NetworkView {
    let subnet = |SubnetView { subnet, used_addresses: taken }: &SubnetView| wire::SubnetView {
        id: subnet.id.to_string(),
        zone: subnet.zone.clone(),
        range: subnet.range.to_string(),
        taken: *taken,
        egress: subnet.egress.to_string(),
    };
    let subnets_of = |vpc| network.subnets.iter().filter(|view| view.subnet.vpc == vpc).map(subnet).collect();
    let vpc = |vpc: &Vpc| wire::VpcView {
        id: vpc.id.to_string(),
        range: vpc.range.to_string(),
        is_default: vpc.id == VpcId::DEFAULT,
        subnets: subnets_of(vpc.id),
    };
    wire::NetworkView {
        range: network.range.to_string(),
        subnets: subnets_of(VpcId::DEFAULT),
        vpcs: network.vpcs.iter().map(vpc).collect(),
        encrypted: network.is_encrypted,
        version: network.version,
    }
}
