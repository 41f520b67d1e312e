//! Encoding of the client tokens and request outcomes that the state keeps for deduplication.

use barque_model::{TaskId, Timestamp};
use barque_model_codec::DecodeError;
use barque_model_codec::FromProto;
use barque_model_codec::ToProto;
use barque_model_codec::convert::required;
use barque_model_codec::id::{self, id, number};
use barque_proto::snapshot::v1 as wire;
use barque_state::{Rejection, RequestId, RequestOutcome, RequestRecord, TokenRecord};

use crate::marker::Replicated;

impl ToProto<Replicated> for (String, TokenRecord) {
    type Proto = wire::TokenRecord;

    fn to_proto(&self) -> wire::TokenRecord {
        let (token, used) = self;
        wire::TokenRecord {
            token: token.clone(),
            parameters_digest: used.parameters_digest.to_be_bytes().to_vec().into(),
            used_at_ms: used.used_at.0,
            tasks: id::to_strings(&used.tasks),
            failures: used.failures.to_proto(),
            resource: used.resource.clone(),
        }
    }
}

impl FromProto<Replicated> for (String, TokenRecord) {
    type Proto = wire::TokenRecord;

    fn from_proto(proto: wire::TokenRecord) -> Result<Self, DecodeError> {
        let used = TokenRecord {
            parameters_digest: number(&proto.parameters_digest, "parameters_digest")?,
            used_at: Timestamp(proto.used_at_ms),
            tasks: id::tasks(&proto.tasks, "tasks")?,
            failures: Vec::from_proto(proto.failures)?,
            resource: proto.resource,
        };
        Ok((proto.token, used))
    }
}

impl ToProto<Replicated> for (RequestId, RequestRecord) {
    type Proto = wire::RequestRecord;

    fn to_proto(&self) -> wire::RequestRecord {
        use wire::request_record::Outcome;
        let (request, RequestRecord { applied_at, index, outcome }) = self;
        let outcome = match outcome {
            RequestOutcome::Done => Outcome::Done(wire::RequestDone {}),
            RequestOutcome::Cluster(name) => Outcome::Cluster(name.to_string()),
            RequestOutcome::TaskDefinition(id) => Outcome::TaskDefinition(id.to_proto()),
            RequestOutcome::Instance(id) => Outcome::Instance(id.to_string()),
            RequestOutcome::Service(key) => Outcome::Service(key.to_proto()),
            RequestOutcome::Tasks { accepted, rejected } => Outcome::Tasks(wire::RequestTasks {
                accepted: id::to_strings(accepted),
                rejected: rejected.to_proto(),
            }),
            RequestOutcome::Rejected(rejection) => Outcome::Rejected(rejection.to_proto()),
        };
        wire::RequestRecord {
            request_id: request.0.to_be_bytes().to_vec().into(),
            index: *index,
            used_at_ms: applied_at.0,
            outcome: Some(outcome),
        }
    }
}

impl FromProto<Replicated> for (RequestId, RequestRecord) {
    type Proto = wire::RequestRecord;

    fn from_proto(proto: wire::RequestRecord) -> Result<Self, DecodeError> {
        use wire::request_record::Outcome;
        let outcome = match proto.outcome.ok_or(DecodeError::UnknownVariant { field: "outcome" })? {
            Outcome::Done(wire::RequestDone {}) => RequestOutcome::Done,
            Outcome::Cluster(name) => RequestOutcome::Cluster(id(&name, "cluster")?),
            Outcome::TaskDefinition(proto) => RequestOutcome::TaskDefinition(FromProto::from_proto(proto)?),
            Outcome::Instance(text) => RequestOutcome::Instance(id(&text, "instance")?),
            Outcome::Service(key) => RequestOutcome::Service(FromProto::from_proto(key)?),
            Outcome::Tasks(wire::RequestTasks { accepted, rejected }) => RequestOutcome::Tasks {
                accepted: id::tasks(&accepted, "accepted")?,
                rejected: Vec::from_proto(rejected)?,
            },
            Outcome::Rejected(proto) => RequestOutcome::Rejected(FromProto::from_proto(proto)?),
        };
        let used = RequestRecord { applied_at: Timestamp(proto.used_at_ms), index: proto.index, outcome };
        Ok((RequestId(number(&proto.request_id, "request_id")?), used))
    }
}

impl ToProto<Replicated> for (TaskId, Rejection) {
    type Proto = wire::RejectedTask;

    fn to_proto(&self) -> wire::RejectedTask {
        wire::RejectedTask { task: self.0.to_string(), rejection: Some(self.1.to_proto()) }
    }
}

impl FromProto<Replicated> for (TaskId, Rejection) {
    type Proto = wire::RejectedTask;

    fn from_proto(proto: wire::RejectedTask) -> Result<Self, DecodeError> {
        Ok((id(&proto.task, "task")?, required(proto.rejection, "rejection")?))
    }
}
