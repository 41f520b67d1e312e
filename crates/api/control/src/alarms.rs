use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_proto::control::v1::alarm_service_server::AlarmService;
use barque_proto::control::v1::{ListAlarmsRequest, ListAlarmsResponse};
use tonic::{Request, Response, Status};

use crate::call::{Api, page_by_name};
use crate::error::status;

#[tonic::async_trait]
impl AlarmService for Api {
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
}
