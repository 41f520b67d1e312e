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
use futures::future::BoxFuture;
use serde_json::Value;
use std::sync::Arc;

/// A service that throttles, validates, authorizes and audits its calls without the kit's pipeline.
pub trait Dispatcher: std::fmt::Debug + Send + Sync {
    /// Returns the prefix of the service's IAM actions.
    fn action_prefix(&self) -> &'static str;

    /// Runs an operation for [`Services::invoke`].
    fn call<'a>(
        &self,
        master: &'a MasterContext,
        request: Request<'a>,
        input: Value,
    ) -> BoxFuture<'a, Result<Value, Error>>;
}

/// All services of a master. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Services {
    services: Arc<[Arc<Service>]>,
    dispatchers: Arc<Vec<Arc<dyn Dispatcher>>>,
}

impl Services {
    /// Creates the set. Several parts of one AWS service may share a signing name.
    #[must_use]
    pub fn new(services: Vec<Service>) -> Self {
        Self { services: services.into_iter().map(Arc::new).collect(), dispatchers: Arc::default() }
    }

    /// Adds a service that has its own dispatcher.
    #[must_use]
    pub fn with_dispatcher(mut self, dispatcher: impl Dispatcher + 'static) -> Self {
        Arc::make_mut(&mut self.dispatchers).push(Arc::new(dispatcher));
        self
    }

    /// Iterates over the services that are built with the kit.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services.iter()
    }

    /// Returns the resource kinds of all services.
    ///
    /// # Errors
    ///
    /// Returns an error if a kind is malformed or defined twice.
    pub fn catalog(&self) -> Result<Catalog, CatalogError> {
        Catalog::new(self.services.iter().flat_map(|service| service.kinds()).copied())
    }

    /// Runs `action`, such as `ssm:GetParameters` or `ecs:RunTask`, exactly like a call to the AWS endpoint. The
    /// input and output are documents in awsJson form.
    ///
    /// # Errors
    ///
    /// Returns the operation's error, or `UnknownOperationException` if no service implements the action.
    pub async fn invoke(
        &self,
        master: &MasterContext,
        requester: &Requester,
        action: &str,
        input: Value,
    ) -> Result<Value, Error> {
        let (name, operation) = action.split_once(':').unwrap_or_default();
        let caller = Caller::new(master, requester.principal.clone());
        let request = Request { operation, caller: &caller, requester, services: self };

        if let Some(dispatcher) = self.dispatchers.iter().find(|each| each.action_prefix() == name) {
            return dispatcher.call(master, request, input).await;
        }

        let implements = |service: &&Arc<Service>| service.implements(name, operation);
        let service = self.services.iter().find(implements).ok_or_else(|| {
            let message = format!("The action '{}' is not supported by this server.", shorten(action));
            Error::new(Code::UnknownOperation, message)
        })?;
        service.call(master, request, input).await
    }

    /// Returns the control loops and background loops of all services, for the caller to run.
    #[must_use]
    pub fn loops(&self, master: &MasterContext) -> Vec<Loop> {
        self.iter().flat_map(|service| service.loops(master, self)).collect()
    }
}
