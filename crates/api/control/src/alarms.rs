use barque_model::{Alarm, AlarmState};
use barque_model_codec::ToProto;
use barque_operations::{Consistency, ErrorKind, OperationError};
use barque_proto::control::v1::alarms_server::Alarms;
use barque_proto::control::v1::{
    ListAlarmsRequest, ListAlarmsResponse, SetAlarmStateRequest, SetAlarmStateResponse,
};
use barque_service_kit::MONITORING_LEVEL;
use tonic::{Request, Response, Status};

use crate::call::{Api, page_by_name};
use crate::error::status;
use crate::input::parse_enum;

#[tonic::async_trait]
impl Alarms for Api {
    async fn list_alarms(
        &self,
        request: Request<ListAlarmsRequest>,
    ) -> Result<Response<ListAlarmsResponse>, Status> {
        let ListAlarmsRequest { stale, page_token, .. } = request.into_inner();
        self.read(stale, async {
            let alarms = self.operations.list_alarms(Consistency::Stale).await.map_err(status)?;
            let alarms = alarms.iter().map(|alarm| alarm.to_proto());
            let (alarms, next_page_token) = page_by_name(alarms, &page_token, |alarm| &alarm.name);
            Ok(ListAlarmsResponse { alarms, next_page_token })
        })
        .await
    }

    async fn set_alarm_state(
        &self,
        request: Request<SetAlarmStateRequest>,
    ) -> Result<Response<SetAlarmStateResponse>, Status> {
        let SetAlarmStateRequest { name, state, reason } = request.into_inner();
        self.change(async {
            let state = parse_enum(&state, "state", AlarmState::parse)?;
            let level = self.operations.replica().with_state(barque_state::State::feature_level);
            // Until the upgrade is finalized, CloudWatch cannot store alarms, so monitors must still report them.
            if level >= MONITORING_LEVEL && !name.starts_with(Alarm::DRILL_PREFIX) {
                let message = "Deployments monitor CloudWatch alarms. Use `aws cloudwatch set-alarm-state`.";
                return Err(status(OperationError::new(ErrorKind::InvalidParameter, message)));
            }
            let set = self.operations.set_alarm_state(self.caller(), &name, state, &reason);
            Ok(SetAlarmStateResponse { alarm: set.await.map_err(status)?.map(|alarm| alarm.to_proto()) })
        })
        .await
    }
}
