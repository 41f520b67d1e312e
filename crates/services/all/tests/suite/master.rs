//! A real single master, with its log on disk, whose services are called through the request pipeline.

use std::convert::Infallible;
use std::sync::Arc;

use barque_identity::Sealer;
use barque_model::{AuditRecord, Scope, UserName};
use barque_operations::Operations;
use barque_operations::access::{Principal, Requester};
use barque_operations::rate::RateLimits;
use barque_replica::Consistency;
use barque_service_kit::control::Loop;
use barque_service_kit::{Caller, Error, Request, Service, Services};
use barque_state::Command;
use barque_streams::Streams;
use barque_test_support::master::{NoAgents, start_single};
use futures::stream::{FuturesUnordered, StreamExt};
use serde_json::{Value, json};

pub(crate) struct Master {
    pub(crate) operations: Operations,
    pub(crate) services: Services,
    pub(crate) data: tempfile::TempDir,
}

impl Master {
    /// Starts a master without rate limits.
    pub(crate) async fn start() -> Self {
        Self::start_with_agents(Arc::new(NoAgents)).await
    }

    /// Proposes a command that must be accepted.
    pub(crate) async fn propose(&self, command: Command) {
        let applied = self.operations.replica().propose("test", command).await;
        applied.expect("the proposal is applied").outcome.expect("the command is accepted");
    }

    /// Like [`Master::start`], with `agents` as the other end of all streams.
    pub(crate) async fn start_with_agents(agents: Arc<dyn Streams>) -> Self {
        let data = tempfile::tempdir().expect("the temporary directory is created");
        let replica = start_single(data.path(), |_| {}).await;
        let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
        let operations = Operations::new(replica, scope, agents);
        let operations = operations.configure(barque_services::install).configure(|master| {
            master
                .with_sealer(Sealer::from_secret(b"test").expect("any secret is accepted"))
                .with_blobs(Arc::new(object_store::memory::InMemory::new()))
                .with_rate_limits(RateLimits { users: 0, administrators: 0 })
        });
        let efs = barque_services::EfsSettings { allows_local_volumes: true, ..Default::default() };
        barque_services::configure_efs(&operations, efs);

        Self { operations, services: barque_services::build(), data }
    }

    /// Creates a user whose policy has these statements. Without statements, the user has no policy.
    pub(crate) async fn user(&self, name: &str, statements: &[Value]) -> Principal {
        let operations = &self.operations;
        let root = barque_operations::Caller { principal: "root".to_owned() };
        operations.create_user(&root, name, Vec::new()).await.expect("the user is new");
        if !statements.is_empty() {
            let policy = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
            operations.put_policy(&root, name, &policy).await.expect("the policy is valid");
            operations.change_user_policies(&root, name, &[name.to_owned()], &[]).await.expect("both exist");
        }
        Principal::User(UserName::new(name).expect("the name is valid"))
    }

    /// Returns the service and the operation of an action such as `ssm:GetParameter`.
    pub(crate) fn find<'a>(&self, action: &'a str) -> (&Service, &'a str) {
        let (name, operation) = action.split_once(':').expect("the action names its service");
        let serves = |service: &&Arc<Service>| service.implements(name, operation);
        (self.services.iter().find(serves).expect("the action is implemented"), operation)
    }

    pub(crate) async fn call_as(
        &self,
        principal: &Principal,
        action: &str,
        input: Value,
    ) -> Result<Value, Error> {
        let (service, operation) = self.find(action);
        let scope = self.operations.scope();
        let account = scope.account.clone();
        let arn = principal.arn(scope);
        let principal = principal.clone();
        let requester =
            Requester { principal: principal.clone(), access_key_id: None, source: None, is_tls: false };
        let caller = Caller { account, arn, user_id: String::new(), principal };
        service
            .call(
                &self.operations,
                Request { operation, caller: &caller, requester: &requester, services: &self.services },
                input,
            )
            .await
    }

    /// Makes a call as the root user that must succeed.
    pub(crate) async fn ok(&self, action: &str, input: Value) -> Value {
        self.call_as(&Principal::Root, action, input)
            .await
            .unwrap_or_else(|error| panic!("{action}: {error}"))
    }

    /// Makes a call as the root user that must fail and change nothing.
    pub(crate) async fn rejected(&self, action: &str, input: Value) -> Error {
        let before = self.rows();
        let result = self.call_as(&Principal::Root, action, input.clone()).await;
        assert!(self.rows() == before, "{action} {input:.300} changed the store");
        result.err().unwrap_or_else(|| panic!("{action} {input:.300} succeeded"))
    }

    /// Returns every stored row, for comparisons.
    pub(crate) fn rows(&self) -> Vec<String> {
        self.operations
            .replica()
            .with_state(|state| state.store().rows().map(|row| format!("{row:?}")).collect())
    }

    pub(crate) async fn audit_trail(&self) -> Vec<AuditRecord> {
        self.audit_trail_after(0).await
    }

    /// Returns the audit records that follow the first `count`.
    pub(crate) async fn audit_trail_after(&self, count: usize) -> Vec<AuditRecord> {
        self.operations.flush_audit_trail().await;
        let trail = self.operations.audit_trail(count as u64, 100_000, Consistency::Linearizable).await;
        trail.expect("the archive is readable").0.into_iter().map(|chained| chained.record).collect()
    }
}

/// Runs loops until the future is dropped.
pub(crate) async fn run(loops: Vec<Loop>) -> Infallible {
    let mut running = FuturesUnordered::from_iter(loops);
    running.next().await.expect("there is a loop")
}
