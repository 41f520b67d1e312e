//! Reads of the resource store, which never return secret values, and calls of AWS operations by name.

use barque_model_codec::{ToProto, batch};
use barque_operations::access::{Authorizer, Permission, Requester, ResourceType};
use barque_operations::{Consistency, ErrorKind, OperationError};
use barque_proto::control::v1::resource_service_server::ResourceService;
use barque_proto::control::v1::{
    DiscardResourceRequest, DiscardResourceResponse, GetResourceRequest, GetResourceResponse, InvokeRequest,
    InvokeResponse, ListResourceKindsRequest, ListResourceKindsResponse, ListResourcesRequest,
    ListResourcesResponse, Resource, ResourceKind,
};
use barque_proto::types::v1::{RowKey, RowReference};
use barque_service_kit::{StoreError, transact};
use barque_state::store::{Key, OnDelete, Reference, Selector, Store, VersionedRow};
use tonic::{Request, Response, Status};

use crate::call::{Api, RESPONSE_BYTES_MAX, page_size};
use crate::error::{service_status, status};
use crate::input::{invalid, non_empty};

/// Rows hold the configuration of every service, so this action is named apart from `Get*` and `List*`.
const INSPECT: &str = "barque:InspectResources";

#[tonic::async_trait]
impl ResourceService for Api {
    async fn list_resource_kinds(
        &self,
        request: Request<ListResourceKindsRequest>,
    ) -> Result<Response<ListResourceKindsResponse>, Status> {
        self.read(request.into_inner().stale, async {
            self.operations
                .authorize_read(Consistency::Stale, Permission::new("barque:ListResourceKinds"))
                .await
                .map_err(status)?;
            let store = self.store();
            let kind = |name: &str| ResourceKind { name: name.to_owned(), count: store.count(name) };
            Ok(ListResourceKindsResponse { kinds: self.catalog.kinds().map(kind).collect() })
        })
        .await
    }

    async fn get_resource(
        &self,
        request: Request<GetResourceRequest>,
    ) -> Result<Response<GetResourceResponse>, Status> {
        let requester = requester(&request)?;
        let GetResourceRequest { kind, id, stale } = request.into_inner();
        self.check_kind(&kind)?;
        self.read(stale, async {
            let authorizer = self.inspector(&requester).await?;
            let store = self.store();
            let key = Key { kind, id };
            let Some(row) = store.get(&key) else { return Err(status(StoreError::NotFound(key).into())) };
            if !self.catalog.is_readable(&self.operations, &authorizer, &row.row).await.map_err(status)? {
                let message = format!(
                    "{INSPECT} on {key} also requires the permission to read it through its service."
                );
                return Err(status(OperationError::new(ErrorKind::AccessDenied, message)));
            }
            Ok(GetResourceResponse { resource: Some(self.resource(row)?) })
        })
        .await
    }

    async fn list_resources(
        &self,
        request: Request<ListResourcesRequest>,
    ) -> Result<Response<ListResourcesResponse>, Status> {
        let requester = requester(&request)?;
        let request = request.into_inner();
        self.check_kind(&request.kind)?;
        self.read(request.stale, async {
            let authorizer = self.inspector(&requester).await?;
            // The token is the first ID of the next page.
            let start = non_empty(&request.page_token).map(|id| Key::new(&request.kind, id));
            let selector = Selector::Prefix(Key::new(&request.kind, &request.id_prefix));
            let store = self.store();
            let mut response = ListResourcesResponse::default();
            let mut bytes = 0;
            let size = page_size(request.page_size);
            let rows: Vec<_> = store.select(&selector, start.as_ref()).take(size + 1).collect();
            for (index, row) in rows.into_iter().enumerate() {
                let is_readable = self.catalog.is_readable(&self.operations, &authorizer, &row.row).await;
                let resource = is_readable.map_err(status)?.then(|| self.resource(row)).transpose()?;
                bytes += resource.as_ref().map_or(0, batch::element_bytes);
                if index == size || index > 0 && bytes > RESPONSE_BYTES_MAX {
                    response.next_page_token.clone_from(&row.row.key.id);
                    break;
                }
                response.resources.extend(resource);
            }
            Ok(response)
        })
        .await
    }

    async fn invoke(&self, request: Request<InvokeRequest>) -> Result<Response<InvokeResponse>, Status> {
        let requester = requester(&request)?;
        let InvokeRequest { action, input_json } = request.into_inner();
        let input = barque_service_kit::parse_input(input_json.as_bytes());
        let input = input.map_err(|error| invalid(format!("input_json: {}", error.message)))?;
        self.change(async {
            let output = self.services.invoke(&self.operations, &requester, &action, input).await;
            Ok(InvokeResponse { output_json: output.map_err(service_status)?.to_string() })
        })
        .await
    }

    async fn discard_resource(
        &self,
        request: Request<DiscardResourceRequest>,
    ) -> Result<Response<DiscardResourceResponse>, Status> {
        let DiscardResourceRequest { kind, id, cascade } = request.into_inner();
        self.check_kind(&kind)?;

        let key = Key { kind, id };
        self.change(async {
            let permission =
                Permission::new("barque:DiscardResource").affects(ResourceType::Named, [&key.kind, &key.id]);
            self.operations.authorize(permission).await.map_err(status)?;

            let discarded =
                transact(&self.operations, self.caller(), |tx| self.catalog.discard(tx, &key, cascade));
            let deleted = discarded.await.map_err(|error| status(error.into()))?;
            Ok(DiscardResourceResponse { deleted: deleted.iter().map(Key::to_string).collect() })
        })
        .await
    }
}

fn requester<T>(request: &Request<T>) -> Result<Requester, Status> {
    request
        .extensions()
        .get()
        .cloned()
        .ok_or_else(|| Status::unauthenticated("the caller is not authenticated"))
}

impl Api {
    /// Authorizes a read of rows, and returns the policies that decide on each row.
    async fn inspector<'a>(&'a self, requester: &'a Requester) -> Result<Authorizer<'a>, Status> {
        self.operations.authorize_read(Consistency::Stale, Permission::new(INSPECT)).await.map_err(status)?;
        Authorizer::local(&self.operations, requester).map_err(status)
    }

    fn store(&self) -> Store {
        self.operations.replica().with_state(|state| state.store().clone())
    }

    fn check_kind(&self, kind: &str) -> Result<(), Status> {
        if self.catalog.kinds().any(|known| known == kind) {
            return Ok(());
        }
        Err(invalid(format!("kind: '{kind}' is not a resource kind; `barque get` lists the kinds")))
    }

    fn resource(&self, VersionedRow { version, row }: &VersionedRow) -> Result<Resource, Status> {
        let reference = |Reference { target, on_delete }: &Reference| RowReference {
            target: Some(RowKey { kind: target.kind.clone(), id: target.id.clone() }),
            cascade: *on_delete == OnDelete::Cascade,
        };
        Ok(Resource {
            kind: row.key.kind.clone(),
            id: row.key.id.clone(),
            version: *version,
            json: self.catalog.to_json(row).map_err(|error| status(error.into()))?,
            tags: row.tags.to_proto(),
            references: row.references.iter().map(reference).collect(),
            has_secret: !row.secret.is_empty(),
        })
    }
}
