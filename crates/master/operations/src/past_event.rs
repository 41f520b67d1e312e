//! Queries the event history in this master's archive.

use crate::Operations;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Consistency, watch};
use barque_context::access::Decision;
use barque_model::{PastEvent, Timestamp};
use barque_replica::PastEventSearch;

const ACTION: &str = "barque:ListPastEvents";
/// Minimum length of an ID prefix.
const ID_PREFIX_MIN: usize = 4;
/// Length of a full ID.
const ID_LENGTH: usize = 32;

/// Filter for listing past events.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastEventFilter {
    /// Only events of this cluster (name or ARN), plus installation-wide events.
    pub cluster: Option<String>,
    /// Only events about this resource: a name, ID, ID prefix or ARN.
    pub about: Option<String>,
    /// Only events at or after this time.
    pub since: Timestamp,
    /// Only events after this log index.
    pub after_index: u64,
}

impl Operations {
    /// Lists past events, newest first, including everything that this master applied before the call. A page
    /// may be short even if more results follow.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed cluster or token, or an unavailable error if this
    /// master's archive cannot be read.
    pub async fn list_past_events(
        &self,
        filter: &PastEventFilter,
        page: &Page,
    ) -> Result<Paged<PastEvent>, OperationError> {
        self.authorize_read(Consistency::Stale, watch::permission(ACTION, filter.cluster.as_deref())).await?;

        let cluster =
            filter.cluster.as_deref().map(|text| self.scope().parse_cluster(Some(text))).transpose()?;
        let about = filter.about.as_deref().map(|text| text.rsplit('/').next().unwrap_or(text).to_owned());
        let after_index = filter.after_index;
        let matches_filter = move |event: &PastEvent| {
            event.index > after_index
                && cluster.as_ref().is_none_or(|matches_filter| {
                    event.cluster.as_ref().is_none_or(|actual| actual == matches_filter)
                })
                && about.as_deref().is_none_or(|about| concerns(event, about))
        };
        let before = page.after(parse_position)?;
        let count_max = page.limit.max(1);
        let search =
            PastEventSearch { since: filter.since, before, count_max, filter: Box::new(matches_filter) };
        let found = self.replica().archive().search_events(search).await?;
        // Later pages contain only older events.
        let next = found.next.filter(|(_, index, _)| *index > after_index);
        let next = next.map(|(at, index, ordinal)| hex::encode(format!("{}/{index}/{ordinal}", at.0)));

        let required =
            |event: &PastEvent| watch::event_permissions(ACTION, event.cluster.as_ref(), &event.concerns);
        let decisions = self.decide(&found.events, required).await?;
        let visible =
            found.events.into_iter().zip(decisions).filter(|(_, decision)| *decision == Decision::Allowed);
        Ok(Paged { items: visible.map(|(event, _)| event).collect(), next })
    }
}

fn concerns(event: &PastEvent, about: &str) -> bool {
    let has_id_prefix = |subject: &str| {
        subject.len() == ID_LENGTH && about.len() >= ID_PREFIX_MIN && subject.starts_with(about)
    };
    // Services are recorded as `cluster/name`.
    let is_match = |subject: &String| {
        subject == about || has_id_prefix(subject) || subject.rsplit('/').next() == Some(about)
    };
    event.concerns.iter().any(is_match)
}

fn parse_position(text: &str) -> Option<(Timestamp, u64, u32)> {
    let mut parts = text.split('/');
    let position =
        (Timestamp(parts.next()?.parse().ok()?), parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    parts.next().is_none().then_some(position)
}
