use barque_model::UserName;
use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_operations::access_key::NewAccessKey;
use barque_operations::user_store::{UserDetails, not_found};
use barque_proto::control::v1::user_service_server::UserService;
use barque_proto::control::v1::{
    AccessKeyView, ChangeUserPoliciesRequest, ChangeUserPoliciesResponse, CreateAccessKeyRequest,
    CreateAccessKeyResponse, CreateUserRequest, CreateUserResponse, DeleteAccessKeyRequest,
    DeleteAccessKeyResponse, DeleteUserRequest, DeleteUserResponse, GetUserRequest, GetUserResponse,
    ListUsersRequest, ListUsersResponse, SetAccessKeyStatusRequest, SetAccessKeyStatusResponse, UserView,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::tags;
use crate::listed;

#[tonic::async_trait]
impl UserService for Api {
    async fn create_user(
        &self,
        request: Request<CreateUserRequest>,
    ) -> Result<Response<CreateUserResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateUserRequest { name, tags: input_tags, .. } = request.into_inner();
        self.change(async {
            let created = self.operations.create_user(self.caller(), &name, tags(input_tags)?);
            let find = |_| async { self.operations.local_user(&UserName::new(&name)?) };
            let created = self.operations.once(self.caller(), token, created, find).await;
            Ok(CreateUserResponse { user: Some(user_view(created.map_err(status)?)) })
        })
        .await
    }

    async fn delete_user(
        &self,
        request: Request<DeleteUserRequest>,
    ) -> Result<Response<DeleteUserResponse>, Status> {
        let DeleteUserRequest { name, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            self.operations.delete_user(self.caller(), &name).await.map_err(status)?;
            Ok(DeleteUserResponse {})
        })
        .await
    }

    async fn get_user(&self, request: Request<GetUserRequest>) -> Result<Response<GetUserResponse>, Status> {
        let GetUserRequest { name, stale } = request.into_inner();
        self.read(stale, async {
            let found = self.operations.get_user(&name, Consistency::Stale).await;
            Ok(GetUserResponse { user: Some(user_view(found.map_err(status)?)) })
        })
        .await
    }

    async fn list_users(
        &self,
        request: Request<ListUsersRequest>,
    ) -> Result<Response<ListUsersResponse>, Status> {
        let ListUsersRequest { page_size, page_token, stale, .. } = request.into_inner();
        let list =
            |page| async move { self.marked(self.operations.list_users(&page, Consistency::Stale)).await };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListUsersResponse {
                users: paged
                    .items
                    .into_iter()
                    .map(|(user, is_readable)| listed::user(user_view(user), is_readable))
                    .collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }

    async fn change_user_policies(
        &self,
        request: Request<ChangeUserPoliciesRequest>,
    ) -> Result<Response<ChangeUserPoliciesResponse>, Status> {
        let ChangeUserPoliciesRequest { user, attached, detached, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let changed = self.operations.change_user_policies(self.caller(), &user, &attached, &detached);
            Ok(ChangeUserPoliciesResponse { user: Some(user_view(changed.await.map_err(status)?)) })
        })
        .await
    }

    async fn create_access_key(
        &self,
        request: Request<CreateAccessKeyRequest>,
    ) -> Result<Response<CreateAccessKeyResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateAccessKeyRequest { user, .. } = request.into_inner();
        self.change(async {
            let created = self.operations.create_access_key(self.caller(), &user);
            let find = |id: String| async move {
                let found = self.operations.access_key_secret(&id);
                let (user, secret) = found.ok_or_else(|| not_found("active access key", &id))?;
                Ok(NewAccessKey { user, id, secret })
            };
            let created = self.operations.once(self.caller(), token, created, find).await.map_err(status)?;
            Ok(CreateAccessKeyResponse { access_key_id: created.id, secret_access_key: created.secret })
        })
        .await
    }

    async fn set_access_key_status(
        &self,
        request: Request<SetAccessKeyStatusRequest>,
    ) -> Result<Response<SetAccessKeyStatusResponse>, Status> {
        let SetAccessKeyStatusRequest { access_key_id, is_active, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let set = self.operations.set_access_key_status(self.caller(), &access_key_id, is_active);
            set.await.map_err(status)?;
            Ok(SetAccessKeyStatusResponse {})
        })
        .await
    }

    async fn delete_access_key(
        &self,
        request: Request<DeleteAccessKeyRequest>,
    ) -> Result<Response<DeleteAccessKeyResponse>, Status> {
        let DeleteAccessKeyRequest { access_key_id, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            self.operations.delete_access_key(self.caller(), &access_key_id).await.map_err(status)?;
            Ok(DeleteAccessKeyResponse {})
        })
        .await
    }
}

fn user_view(details: UserDetails) -> UserView {
    let UserDetails {
        user,
        arn,
        aws_managed_policies,
        inline_policies,
        groups,
        permissions_boundary,
        version,
    } = details;
    let keys = user.access_keys.iter().map(|key| AccessKeyView {
        id: key.id.clone(),
        is_active: key.is_active,
        created_at_ms: key.created_at.0,
        version: key.version,
    });
    UserView {
        name: user.name.to_string(),
        arn,
        id: user.id.clone(),
        created_at_ms: user.created_at.0,
        tags: user.tags.to_proto(),
        policies: user.policies.iter().map(ToString::to_string).collect(),
        is_limited: user.is_limited,
        access_keys: keys.collect(),
        aws_managed_policies,
        inline_policies,
        groups,
        permissions_boundary,
        version,
    }
}
