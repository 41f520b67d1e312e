//! Tokens and requests that the state remembers.

use barque_model::{TaskId, Timestamp};
use barque_model_codec::DecodeError;
use barque_model_codec::FromProto;
use barque_model_codec::ToProto;
use barque_model_codec::convert::required;
use barque_model_codec::id::{self, id, number};
use barque_proto::snapshot::v1 as wire;
use barque_state::{Rejection, RequestId, RequestOutcome, RequestUse, TokenUse};

use crate::marker::Replicated;

impl ToProto<Replicated> for (String, TokenUse) {
    type Proto = wire::TokenUse;

    fn to_proto(&self) -> wire::TokenUse {
        let (token, used) = self;
        wire::TokenUse {
            token: token.clone(),
            parameters_digest: used.parameters_digest.to_be_bytes().to_vec().into(),
            used_at_ms: used.used_at.0,
            tasks: id::texts(&used.tasks),
            failures: used.failures.to_proto(),
        }
    }
}

impl FromProto<Replicated> for (String, TokenUse) {
    type Proto = wire::TokenUse;

    fn from_proto(proto: wire::TokenUse) -> Result<Self, DecodeError> {
        let used = TokenUse {
            parameters_digest: number(&proto.parameters_digest, "parameters_digest")?,
            used_at: Timestamp(proto.used_at_ms),
            tasks: id::tasks(&proto.tasks, "tasks")?,
            failures: Vec::from_proto(proto.failures)?,
        };
        Ok((proto.token, used))
    }
}

impl ToProto<Replicated> for (RequestId, RequestUse) {
    type Proto = wire::RequestUse;

    fn to_proto(&self) -> wire::RequestUse {
        use wire::request_use::Outcome;
        let (request, RequestUse { applied_at, index, outcome }) = self;
        let outcome = match outcome {
            RequestOutcome::Done => Outcome::Done(wire::RequestDone {}),
            RequestOutcome::Cluster(name) => Outcome::Cluster(name.to_string()),
            RequestOutcome::TaskDefinition(id) => Outcome::TaskDefinition(id.to_proto()),
            RequestOutcome::Instance(id) => Outcome::Instance(id.to_string()),
            RequestOutcome::Service(key) => Outcome::Service(key.to_proto()),
            RequestOutcome::Tasks { accepted, refused } => Outcome::Tasks(wire::RequestTasks {
                accepted: id::texts(accepted),
                refused: refused.to_proto(),
            }),
            RequestOutcome::Rejected(rejection) => Outcome::Rejected(rejection.to_proto()),
        };
        wire::RequestUse {
            request_id: request.0.to_be_bytes().to_vec().into(),
            index: *index,
            used_at_ms: applied_at.0,
            outcome: Some(outcome),
        }
    }
}

impl FromProto<Replicated> for (RequestId, RequestUse) {
    type Proto = wire::RequestUse;

    fn from_proto(proto: wire::RequestUse) -> Result<Self, DecodeError> {
        use wire::request_use::Outcome;
        let outcome = match proto.outcome.ok_or(DecodeError::UnknownChoice { field: "outcome" })? {
            Outcome::Done(wire::RequestDone {}) => RequestOutcome::Done,
            Outcome::Cluster(name) => RequestOutcome::Cluster(id(&name, "cluster")?),
            Outcome::TaskDefinition(proto) => RequestOutcome::TaskDefinition(FromProto::from_proto(proto)?),
            Outcome::Instance(text) => RequestOutcome::Instance(id(&text, "instance")?),
            Outcome::Service(key) => RequestOutcome::Service(FromProto::from_proto(key)?),
            Outcome::Tasks(wire::RequestTasks { accepted, refused }) => RequestOutcome::Tasks {
                accepted: id::tasks(&accepted, "accepted")?,
                refused: Vec::from_proto(refused)?,
            },
            Outcome::Rejected(proto) => RequestOutcome::Rejected(FromProto::from_proto(proto)?),
        };
        let used = RequestUse { applied_at: Timestamp(proto.used_at_ms), index: proto.index, outcome };
        Ok((RequestId(number(&proto.request_id, "request_id")?), used))
    }
}

impl ToProto<Replicated> for (TaskId, Rejection) {
    type Proto = wire::RefusedTask;

    fn to_proto(&self) -> wire::RefusedTask {
        wire::RefusedTask { task: self.0.to_string(), rejection: Some(self.1.to_proto()) }
    }
}

impl FromProto<Replicated> for (TaskId, Rejection) {
    type Proto = wire::RefusedTask;

    fn from_proto(proto: wire::RefusedTask) -> Result<Self, DecodeError> {
        Ok((id(&proto.task, "task")?, required(proto.rejection, "rejection")?))
    }
}
