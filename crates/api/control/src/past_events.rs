//! What happened, from the archive of this master.

use barque_model::Timestamp;
use barque_model_codec::ToProto;
use barque_operations::past_event::PastEventFilter;
use barque_proto::control::v1::{ListPastEventsRequest, ListPastEventsResponse};
use tonic::Status;

use crate::call::{Api, page};
use crate::input::given_owned;

pub(crate) async fn list(
    api: &Api,
    request: ListPastEventsRequest,
) -> Result<ListPastEventsResponse, Status> {
    let ListPastEventsRequest { cluster, about, since_ms, after_index, page_size, page_token } = request;
    let filter = &PastEventFilter {
        cluster: given_owned(cluster),
        about: given_owned(about),
        since: Timestamp(since_ms),
        after_index,
    };
    let list = |page| async move { api.operations.list_past_events(filter, &page).await };
    page(page_size, page_token, list, |paged| ListPastEventsResponse {
        events: paged.items.to_proto(),
        next_page_token: paged.next.unwrap_or_default(),
    })
    .await
}
