//! The set of services that a master runs, for callers that name an operation at run time.

use crate::catalog::{Catalog, CatalogError};
use crate::control::Loop;
use crate::operation::Caller;
use crate::pipeline::Request;
use crate::service::Service;
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::{Code, Error};
use barque_context::MasterContext;
use barque_context::access::Requester;
use serde_json::Value;
use std::sync::Arc;

/// All services of a master. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Services(Arc<[Arc<Service>]>);

impl Services {
    /// Creates the set. Several parts of one AWS service may share a signing name.
    #[must_use]
    pub fn new(services: Vec<Service>) -> Self {
        Self(services.into_iter().map(Arc::new).collect())
    }

    /// Iterates over the services that are built with the kit.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.0.iter()
    }

    /// Returns the resource kinds of all services.
    ///
    /// # Errors
    ///
    /// Returns an error if a kind is malformed or defined twice.
    pub fn catalog(&self) -> Result<Catalog, CatalogError> {
        Catalog::new(self.0.iter().flat_map(|service| service.kinds()).copied())
    }

    /// Runs `action`, such as `ssm:GetParameters` or `ecs:RunTask`, exactly like a call to the AWS endpoint. The
    /// input and output are documents in awsJson form.
    ///
    /// # Errors
    ///
    /// Returns the operation's error, or `UnknownOperationException` if no service implements the action.
    pub async fn invoke(
        &self,
        operations: &MasterContext,
        requester: &Requester,
        action: &str,
        input: Value,
    ) -> Result<Value, Error> {
        let (name, operation) = action.split_once(':').unwrap_or_default();
        if name == "ecs" {
            let ecs = operations.ecs_api().map_err(crate::code::from_operation)?;
            return ecs.call(requester, operation, input).await.map_err(|error| {
                Error::new(Code::Declared { name: error.name, status: error.status }, error.message)
            });
        }
        let implements = |service: &&Arc<Service>| service.implements(name, operation);
        let service = self.0.iter().find(implements).ok_or_else(|| {
            let message = format!("The action '{}' is not supported by this server.", shorten(action));
            Error::new(Code::UnknownOperation, message)
        })?;
        let caller = Caller::new(operations, requester.principal.clone());
        service.call(operations, Request { operation, caller: &caller, requester }, input).await
    }

    /// Returns the control loops and background loops of all services, for the caller to run.
    #[must_use]
    pub fn loops(&self, operations: &MasterContext) -> Vec<Loop> {
        let workers = self.0.iter().flat_map(|service| &service.workers);
        workers.map(|start| start(operations.clone())).collect()
    }
}
