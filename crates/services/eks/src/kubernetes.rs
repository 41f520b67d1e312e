//! A JSON client for the Kubernetes API of a cluster, as a member of `system:masters`.

pub(crate) use crate::tunnel::Error;

use crate::control_plane::{API_SERVER, API_SERVER_PORT};
use crate::pki::Pki;
use crate::tunnel::{Connection, JSON, Server};
use barque_context::MasterContext;
use barque_model::Task;
use hyper::Method;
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
    pub(crate) const fn new(master: MasterContext, pki: Arc<Pki>, servers: Vec<Arc<Task>>) -> Self {
        Self { master, pki, servers }
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, Error> {
        self.call(Method::GET, path, None).await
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
