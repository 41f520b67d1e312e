//! Lists past events from this master's archive.

use barque_model::Timestamp;
use barque_model_codec::ToProto;
use barque_operations::past_event::PastEventFilter;
use barque_proto::control::v1::{ListPastEventsRequest, ListPastEventsResponse};
use tonic::Status;

use crate::call::{Api, page};
use crate::input::non_empty_owned;

pub(crate) async fn list(
    api: &Api,
    request: ListPastEventsRequest,
) -> Result<ListPastEventsResponse, Status> {
    let ListPastEventsRequest { cluster, about, since_ms, after_index, page_size, page_token, .. } = request;
    let filter = &PastEventFilter {
        cluster: non_empty_owned(cluster),
        about: non_empty_owned(about),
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
