//! Splits sequences of messages by their encoded size.

use prost::Message;
use std::iter::Peekable;

/// Upper bound of the tag and length prefix of one element of a repeated field.
const FRAMING_BYTES: usize = 8;

/// Returns an upper bound of the encoded size of `message` as an element of a repeated field, in bytes.
#[must_use]
pub fn element_bytes(message: &impl Message) -> usize {
    message.encoded_len() + FRAMING_BYTES
}

/// Takes the longest prefix that encodes to at most `bytes_max`. The first item is always taken, so that
/// callers make progress.
pub fn take<T: Message>(items: &mut Peekable<impl Iterator<Item = T>>, bytes_max: usize) -> Vec<T> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while let Some(item) = items.next_if(|item| batch.is_empty() || bytes + element_bytes(item) <= bytes_max)
    {
        bytes += element_bytes(&item);
        batch.push(item);
    }
    batch
}

/// Splits all items into batches as [`take`] does. No batch is empty.
pub fn split<T: Message>(items: impl IntoIterator<Item = T>, bytes_max: usize) -> Vec<Vec<T>> {
    let mut items = items.into_iter().peekable();
    std::iter::from_fn(|| Some(take(&mut items, bytes_max)).filter(|batch| !batch.is_empty())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_respect_limit_and_isolate_oversized_item() {
        let items = [30, 30, 30, 500, 30].map(|length| "x".repeat(length));
        let counts: Vec<usize> = split(items, 100).iter().map(Vec::len).collect();
        assert_eq!(counts, [2, 1, 1, 1]);
        assert!(split(Vec::<String>::new(), 100).is_empty());
    }
}
