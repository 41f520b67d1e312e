//! What happened, as the answering master remembers it.

use crate::Operations;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use barque_model::{PastEvent, Timestamp};
use barque_replica::PastEventSearch;

/// Characters of an id that are enough to ask for it.
const BEGINNING_MIN: usize = 4;
/// Length of a whole id.
const ID_LENGTH: usize = 32;

/// Which events to list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastEventFilter {
    /// Only of this cluster (name or ARN), and what concerns all of them.
    pub cluster: Option<String>,
    /// Only what concerns this: a name, an id or its beginning, or an ARN.
    pub about: Option<String>,
    /// Only what happened then or later.
    pub since: Timestamp,
    /// Only what happened after this log index.
    pub after_index: u64,
}

impl Operations {
    /// What happened, the newest first. A page may be short though there is more. Everything applied on this master before
    /// the call is in it.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed cluster or token; unavailable if the archive of this master cannot be read.
    pub async fn list_past_events(
        &self,
        filter: &PastEventFilter,
        page: &Page,
    ) -> Result<Paged<PastEvent>, OperationError> {
        let cluster =
            filter.cluster.as_deref().map(|text| self.scope().parse_cluster(Some(text))).transpose()?;
        let about = filter.about.as_deref().map(|text| text.rsplit('/').next().unwrap_or(text).to_owned());
        let after_index = filter.after_index;
        let wanted = move |event: &PastEvent| {
            event.index > after_index
                && cluster.as_ref().is_none_or(|wanted| event.cluster.as_ref().is_none_or(|is| is == wanted))
                && about.as_deref().is_none_or(|about| concerns(event, about))
        };
        let (before, count_max) = (page.after(read_place)?, page.limit.max(1));
        let search = PastEventSearch { since: filter.since, before, count_max, wanted: Box::new(wanted) };
        let found = self.replica().archive().search_events(search).await?;
        // What comes next is older still.
        let next = found.next.filter(|(_, index, _)| *index > after_index);
        let next = next.map(|(at, index, ordinal)| hex::encode(format!("{}/{index}/{ordinal}", at.0)));
        Ok(Paged { items: found.events, next })
    }
}

fn concerns(event: &PastEvent, about: &str) -> bool {
    let is_beginning =
        |known: &str| known.len() == ID_LENGTH && about.len() >= BEGINNING_MIN && known.starts_with(about);
    // Services go by their cluster and name.
    let is =
        |known: &String| known == about || is_beginning(known) || known.rsplit('/').next() == Some(about);
    event.concerns.iter().any(is)
}

fn read_place(text: &str) -> Option<(Timestamp, u64, u32)> {
    let mut parts = text.split('/');
    let place =
        (Timestamp(parts.next()?.parse().ok()?), parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    parts.next().is_none().then_some(place)
}
