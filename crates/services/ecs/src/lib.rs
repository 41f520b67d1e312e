//! ECS, API version 2014-11-13.
//!
//! Each operation has a file in `operation/` that lists its supported fields, decodes the request, calls
//! `barque-operations` and encodes the response. Conversions that operations share are in [`decode`] (shapes
//! to model) and [`encode`] (model to shapes).
//!
//! To add an operation, list it in `barque-shapegen` and regenerate the shapes as described in `model/NOTICE`. Then
//! add its file and its entry in [`operation::table`].
//!
//! # Invariants
//! - An input is validated against the model, and then authorized by `barque-operations`. The result of a call that
//!   no operation has authorized is withheld.
//! - Unsupported fields are rejected by name, never silently ignored.
//! - Operation errors are mapped to AWS errors in one file: [`error`].
//! - The shapes are generated, and a test compares them with their source table.
//!
//! # Not here
//! The semantics of operations (`barque-operations`), and signatures and routing (`barque-gateway`).
#![cfg_attr(doc, allow(rustdoc::private_intra_doc_links))]

mod always_sent;
mod data_channel;
mod decode;
mod definition_file;
mod dispatch;
mod encode;
mod error;
mod internal;
mod operation;
mod recorded;
mod request_id;
mod shapes;
mod ssm;
mod verbatim;

use std::sync::{Arc, LazyLock};

use barque_aws_protocol::schema::Schema;
use barque_gateway::{Config, Service, kit_services};
use barque_model::Scope;
use barque_operations::Operations;
use barque_service_kit::Services;

use crate::data_channel::{Sessions, Tickets};

pub use definition_file::{DefinitionFileError, decode_definition_file};
pub use internal::{EcsDispatcher, install};
pub use recorded::recorded_settings;
pub use ssm::service as session_service;

/// The reduced table that the shapes are generated from.
const TABLE: &str = include_str!("../model/ecs.json");

/// Returns what a gateway serves for ECS: its API, and the Systems Manager operations on `ExecuteCommand` sessions.
/// The transcripts of those sessions go to the Logs service among `others`.
#[must_use]
pub fn services(config: &Config, others: &Services) -> Vec<Box<dyn Service>> {
    let operations = Operations::from(config.master.clone());
    let tickets = Tickets::new(Arc::clone(&config.credentials), Arc::clone(&config.clock));
    let sessions = Sessions::new(operations.clone(), others.clone(), tickets, config.limits);

    let ecs = Ecs::new(operations, Some(sessions.clone()));
    let ssm = session_service(move |id, caller| sessions.end(id, caller));

    let mut services = kit_services(&config.master, &Services::new(vec![ssm]));
    services.push(Box::new(ecs));
    services
}

/// The `ecs` service. It has its own dispatcher, because the kit would add a JSON tree to every response.
pub(crate) struct Ecs {
    operations: Operations,
    /// `None` for calls from other services, which cannot open terminals.
    sessions: Option<Sessions>,
    schema: &'static Schema,
}

impl Ecs {
    pub(crate) fn new(operations: Operations, sessions: Option<Sessions>) -> Self {
        static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
            Schema::from_table(TABLE).expect("the embedded table is valid, as a test verifies")
        });
        Self { operations, sessions, schema: &SCHEMA }
    }

    fn scope(&self) -> &Scope {
        self.operations.scope()
    }
}

#[cfg(test)]
mod tests;
