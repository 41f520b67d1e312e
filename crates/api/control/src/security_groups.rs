use barque_model::SecurityGroupId;
use barque_model::security_group::{Direction, Traffic};
use barque_model_codec::ToProto;
use barque_operations::security_group::RuleInput;
use barque_operations::{Consistency, OperationError};
use barque_proto::control::v1::security_group_service_server::SecurityGroupService;
use barque_proto::control::v1::{
    ChangeSecurityGroupRulesRequest, ChangeSecurityGroupRulesResponse, CreateSecurityGroupRequest,
    CreateSecurityGroupResponse, DeleteSecurityGroupRequest, DeleteSecurityGroupResponse,
    ListSecurityGroupsRequest, ListSecurityGroupsResponse,
};
use barque_proto::types::v1 as wire;
use tonic::{Request, Response, Status};

use crate::call::{Api, page_by_name};
use crate::error::status;

#[tonic::async_trait]
impl SecurityGroupService for Api {
    async fn list_security_groups(
        &self,
        request: Request<ListSecurityGroupsRequest>,
    ) -> Result<Response<ListSecurityGroupsResponse>, Status> {
        let ListSecurityGroupsRequest { stale, page_token, .. } = request.into_inner();
        self.read(stale, async {
            let groups = self.operations.list_security_groups(Consistency::Stale).await.map_err(status)?;
            let groups = groups.iter().map(|group| group.to_proto());
            let (groups, next_page_token) = page_by_name(groups, &page_token, |group| &group.name);
            Ok(ListSecurityGroupsResponse { groups, next_page_token })
        })
        .await
    }

    async fn create_security_group(
        &self,
        request: Request<CreateSecurityGroupRequest>,
    ) -> Result<Response<CreateSecurityGroupResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateSecurityGroupRequest { name, description, .. } = request.into_inner();
        self.change(async {
            let created = self.operations.create_security_group(self.caller(), &name, &description);
            let find = |_| async { self.operations.local_security_group(SecurityGroupId::of(&name)) };
            let created = self.operations.once(self.caller(), token, created, find);
            Ok(CreateSecurityGroupResponse { group: Some(created.await.map_err(status)?.to_proto()) })
        })
        .await
    }

    async fn change_security_group_rules(
        &self,
        request: Request<ChangeSecurityGroupRulesRequest>,
    ) -> Result<Response<ChangeSecurityGroupRulesResponse>, Status> {
        let ChangeSecurityGroupRulesRequest { group, allow, revoke, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let allow = rule_inputs(allow)?;
            let revoke = rule_inputs(revoke)?;
            let changed = self.operations.change_security_group_rules(self.caller(), &group, &allow, &revoke);
            Ok(ChangeSecurityGroupRulesResponse { group: Some(changed.await.map_err(status)?.to_proto()) })
        })
        .await
    }

    async fn delete_security_group(
        &self,
        request: Request<DeleteSecurityGroupRequest>,
    ) -> Result<Response<DeleteSecurityGroupResponse>, Status> {
        let DeleteSecurityGroupRequest { group, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            self.operations.delete_security_group(self.caller(), &group).await.map_err(status)?;
            Ok(DeleteSecurityGroupResponse {})
        })
        .await
    }
}

fn rule_inputs(rules: Vec<wire::SecurityGroupRule>) -> Result<Vec<RuleInput>, Status> {
    let decode = |rule: wire::SecurityGroupRule| {
        let traffic = Traffic::new(&rule.protocol, rule.first_port, rule.last_port);
        Ok(RuleInput {
            direction: if rule.egress { Direction::Egress } else { Direction::Ingress },
            traffic: traffic.map_err(|invalid| status(OperationError::from(invalid)))?,
            peer: rule.peer,
        })
    };
    rules.into_iter().map(decode).collect()
}
