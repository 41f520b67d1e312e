//! A JSON client for the Kubernetes API of a cluster, as a member of `system:masters`.

mod event;

pub(crate) use crate::tunnel::Error;
pub(crate) use event::Event;

use crate::control_plane::{API_SERVER, API_SERVER_PORT};
use crate::pki::Pki;
use crate::stored::ControlPlane;
use crate::tunnel::{Connection, JSON, Server};
use barque_context::MasterContext;
use barque_model::{HealthStatus, Task, TaskStatus};
use hyper::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::io;
use std::sync::Arc;

/// A client. It sends each request to the first API server that accepts a connection, and never repeats one.
#[derive(Clone)]
pub(crate) struct Client {
    master: MasterContext,
    pki: Arc<Pki>,
    servers: Vec<Arc<Task>>,
}

impl Client {
    /// Returns a client that prefers the API servers that are healthy targets of the load balancer.
    pub(crate) fn new(master: &MasterContext, control_plane: &ControlPlane, pki: Arc<Pki>) -> Self {
        let mut servers = master.replica().with_state(|state| {
            let zones = 0..control_plane.zones.len();
            let keys = zones.filter_map(|zone| control_plane.service_key(&control_plane.api_service(zone)));
            let tasks = keys.flat_map(|key| Vec::from_iter(state.live_tasks_of_service(&key).cloned()));

            Vec::from_iter(tasks.filter(|task| {
                task.last_status == TaskStatus::Running
                    && !task.is_terminating()
                    && state.instance_of(task).is_some_and(|instance| instance.connected)
            }))
        });

        servers.sort_by_key(|task| task.target_status() != Some(HealthStatus::Healthy));
        Self { master: master.clone(), pki, servers }
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, Error> {
        self.call(Method::GET, path, None).await
    }

    /// Returns an object, unless it does not exist.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Value>, Error> {
        match self.get(path).await {
            Err(error) if error.status() == Some(404) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns the items of a list. A malformed list is an error, because callers delete what no item refers to.
    pub(crate) async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, Error> {
        let items = self.get(path).await?.get_mut("items").map(Value::take);
        serde_json::from_value(items.unwrap_or_default()).map_err(Error::transport)
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Result<Value, Error> {
        self.call(Method::POST, path, Some((JSON, body))).await
    }

    /// Applies a JSON merge patch.
    pub(crate) async fn patch(&self, path: &str, body: &Value) -> Result<Value, Error> {
        self.call(Method::PATCH, path, Some(("application/merge-patch+json", body))).await
    }

    /// Creates or updates the object at `path` by a forced server-side apply.
    pub(crate) async fn apply(&self, path: &str, body: &Value) -> Result<Value, Error> {
        let path = format!("{path}?fieldManager=barque&force=true");
        self.call(Method::PATCH, &path, Some(("application/apply-patch+yaml", body))).await
    }

    /// Deletes an object if it exists.
    pub(crate) async fn delete(&self, path: &str) -> Result<(), Error> {
        match self.call(Method::DELETE, path, None).await {
            Err(error) if error.status() != Some(404) => Err(error),
            _ => Ok(()),
        }
    }

    async fn call(&self, method: Method, path: &str, body: Option<(&str, &Value)>) -> Result<Value, Error> {
        let mut error = Error::Connect(io::Error::other("no API server is running"));
        for task in &self.servers {
            let server =
                Server { task, container: API_SERVER, port: API_SERVER_PORT, authority: &self.pki.cluster };
            match Connection::open(&self.master, server).await {
                Ok(mut connection) => return connection.call(method, path, body).await,
                Err(cause) => error = cause,
            }
        }
        Err(error)
    }
}

/// Returns a string member, or an empty string if it is absent.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the elements of an array member, of which an absent one has none.
pub(crate) fn elements(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}
