//! AWS Lambda, API version 2015-03-31: functions from container images and zip files, which run as ECS tasks.
//!
//! ```text
//! Invoke --> pool --> a free task of the function's revision, or a new one --> agent --> Runtime API
//!              ^
//!              '-- the outbox (asynchronous invocations), and the leader's loop for deployment lifecycle hooks
//! ```
//!
//! # Invariants
//! - Only tasks that this crate starts receive a function's role, environment, code and invocations
//!   (`barque_model::function`).
//! - A task serves one invocation at a time. Its agent enforces that, so masters need no coordination.
//! - An invocation is offered to another task only if the previous one has not delivered it to the function.
//! - A master stops a task that it has started if the version then has more tasks than the function's concurrency.
//! - A published version never changes, except for its resource policy. Its number is never reused.
//! - Environment variables are stored only encrypted. Code and synchronous payloads never enter the Raft log.
//!
//! # Not here
//! The Runtime API and the unpacking of code (`barque-agent`), and the retries of asynchronous invocations
//! (`barque-events`).

mod api;
mod code;
mod function;
mod hooks;
mod metrics;
mod pool;
#[rustfmt::skip]
mod shapes;
mod version;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.lambda.v1.rs"));
}

use api::Api;
use barque_context::MasterContext;
use barque_model::function::PAYLOAD_BYTES_MAX;
use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code as errors, op};
use std::sync::Arc;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
/// Maximum size of a request that carries a zip file in base64.
const UPLOAD_BYTES_MAX: usize = code::ZIP_BYTES_MAX / 3 * 4 + (1 << 20);

/// Returns the `lambda` service.
#[must_use]
pub fn service() -> Service {
    let api = Api::default();
    let pending = Arc::clone(&api.pool.metrics);

    Service::new(include_str!("../model/lambda.json"))
        .with_resource_policies()
        .rename(Code::Internal, errors::SERVICE)
        .rename(generic::CONFLICT, errors::RESOURCE_CONFLICT)
        .rename(generic::INVALID_TOKEN, errors::INVALID_PARAMETER_VALUE)
        .rename(generic::LIMIT_EXCEEDED, errors::CODE_STORAGE_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, errors::INVALID_PARAMETER_VALUE)
        .kind(Kind::of::<stored::Function>(DESCRIPTORS))
        .kind(Kind::of::<stored::Version>(DESCRIPTORS))
        .kind(Kind::of::<stored::Alias>(DESCRIPTORS))
        .worker(move |master| metrics::run(master, Arc::clone(&pending)))
        .reconciler_with_services(|master, services| hooks::Hooks { master, services })
        .action::<op::CreateFunction>(api.clone())
        .action::<op::UpdateFunctionCode>(api.clone())
        .action::<op::UpdateFunctionConfiguration>(api.clone())
        .action::<op::DeleteFunction>(api.clone())
        .action::<op::Invoke>(api)
        .mutation::<op::PublishVersion>()
        .mutation::<op::CreateAlias>()
        .mutation::<op::UpdateAlias>()
        .mutation::<op::DeleteAlias>()
        .mutation::<op::AddPermission>()
        .mutation::<op::RemovePermission>()
        .mutation::<op::PutFunctionConcurrency>()
        .mutation::<op::DeleteFunctionConcurrency>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::GetFunction>()
        .query::<op::GetFunctionConfiguration>()
        .query::<op::GetFunctionConcurrency>()
        .query::<op::GetFunctionCodeSigningConfig>()
        .query::<op::GetPolicy>()
        .query::<op::ListFunctions>()
        .query::<op::ListVersionsByFunction>()
        .query::<op::ListTags>()
        .query::<op::GetAlias>()
        .query::<op::ListAliases>()
        .recorded_fields(&function::RECORDED)
        .recorded_fields(&function::RECORDED_BY_VERSION)
        .body_limit::<op::CreateFunction>(UPLOAD_BYTES_MAX)
        .body_limit::<op::UpdateFunctionCode>(UPLOAD_BYTES_MAX)
        .body_limit::<op::Invoke>(PAYLOAD_BYTES_MAX)
        .timeout::<op::Invoke>(pool::INVOCATION_TIMEOUT_MAX)
}

/// Lets the agents of `master` fetch the code and environment of functions.
#[must_use]
pub fn install(master: MasterContext) -> MasterContext {
    master.with_package_source(Arc::new(code::Packages))
}
