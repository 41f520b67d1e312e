use barque_model::{DeploymentId, FailureCause, LifecycleStage, Timestamp};
use barque_model_codec::convert::parse_enum;
use barque_model_codec::task_set::share;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_proto::log::v1::advance_deployment::Step;
use barque_state::command::DeploymentStep;

use crate::marker::Replicated;

impl ToProto<Replicated> for DeploymentStep {
    type Proto = Step;

    fn to_proto(&self) -> Step {
        match self {
            Self::Complete => Step::Complete(log::CompleteDeployment {}),
            Self::Retire => Step::Retire(log::RetireDeployment {}),
            Self::Unplaced { count, next_count_at } => {
                Step::Unplaced(log::CountUnplacedTasks { count: *count, next_count_at_ms: next_count_at.0 })
            }
            Self::Fail { cause, rollback_to } => Step::Fail(log::FailDeployment {
                cause: cause.as_str().to_owned(),
                rollback_to: revision_to_proto(*rollback_to),
            }),
            Self::Alarm { alarms, rollback_to } => Step::Alarm(log::AlarmDeployment {
                alarms: alarms.clone(),
                rollback_to: revision_to_proto(*rollback_to),
            }),
            Self::Recover { healthy_at: proved_at } => {
                Step::Recover(log::RecoverDeployment { proved_at_ms: proved_at.0 })
            }
            Self::Bake => Step::Bake(log::BakeDeployment {}),
            Self::Proceed { from, production } => Step::Proceed(log::ProceedDeployment {
                from: from.as_str().to_owned(),
                production_thousandths: production.thousandths(),
            }),
            Self::ShiftTraffic { production, test } => Step::Direct(log::DirectDeployment {
                production_thousandths: production.thousandths(),
                test_thousandths: test.thousandths(),
            }),
            Self::Resume { pause, is_timeout } => {
                Step::Resume(log::ResumeDeployment { pause: *pause, is_timeout: *is_timeout })
            }
            Self::Resize { desired_count } => {
                Step::Resize(log::ResizeDeployment { desired_count: *desired_count })
            }
        }
    }
}

impl FromProto<Replicated> for DeploymentStep {
    type Proto = Step;

    fn from_proto(proto: Step) -> Result<Self, DecodeError> {
        Ok(match proto {
            Step::Complete(log::CompleteDeployment {}) => Self::Complete,
            Step::Retire(log::RetireDeployment {}) => Self::Retire,
            Step::Unplaced(log::CountUnplacedTasks { count, next_count_at_ms }) => {
                Self::Unplaced { count, next_count_at: Timestamp(next_count_at_ms) }
            }
            Step::Fail(log::FailDeployment { cause, rollback_to }) => Self::Fail {
                cause: parse_enum(&cause, "cause", FailureCause::parse)?,
                rollback_to: revision_from_proto(rollback_to),
            },
            Step::Alarm(log::AlarmDeployment { alarms, rollback_to }) => {
                Self::Alarm { alarms, rollback_to: revision_from_proto(rollback_to) }
            }
            Step::Recover(log::RecoverDeployment { proved_at_ms }) => {
                Self::Recover { healthy_at: Timestamp(proved_at_ms) }
            }
            Step::Bake(log::BakeDeployment {}) => Self::Bake,
            Step::Proceed(log::ProceedDeployment { from, production_thousandths }) => Self::Proceed {
                from: parse_enum(&from, "from", LifecycleStage::parse)?,
                production: share(production_thousandths, "production_thousandths")?,
            },
            Step::Direct(log::DirectDeployment { production_thousandths, test_thousandths }) => {
                Self::ShiftTraffic {
                    production: share(production_thousandths, "production_thousandths")?,
                    test: share(test_thousandths, "test_thousandths")?,
                }
            }
            Step::Resume(log::ResumeDeployment { pause, is_timeout }) => Self::Resume { pause, is_timeout },
            Step::Resize(log::ResizeDeployment { desired_count }) => Self::Resize { desired_count },
        })
    }
}

/// Encodes `None` as 0, which is never a deployment ID.
fn revision_to_proto(revision: Option<DeploymentId>) -> u64 {
    revision.map_or(0, |revision| revision.0)
}

fn revision_from_proto(number: u64) -> Option<DeploymentId> {
    (number != 0).then_some(DeploymentId(number))
}
