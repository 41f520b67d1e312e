//! Property tests: values round-trip, corruption is detected, and no input causes a panic.

use barque_codec::{
    FEATURE_LEVEL, ProposedEntry, SnapshotError, decode_entry, decode_snapshot, encode_entry, encode_snapshot,
};
use barque_model::{Family, PastEvent, Task, TaskDefinitionId, Timestamp};
use barque_model_codec::{FromProto, ToProto};
use barque_state::{Entry, Rejection, RequestId, StateParts};
use proptest::prelude::*;

use crate::arbitrary;

fn snapshot_bytes(parts: &StateParts) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_snapshot(parts, &mut bytes).unwrap();
    bytes
}

proptest! {
    #[test]
    fn entry_round_trips(
        command in arbitrary::command(),
        (index, time, id) in any::<(u64, u64, u128)>(),
        principal in any::<String>(),
        calls in prop::collection::vec(arbitrary::audit_record(), 0..3),
    ) {
        let proposed_at = Timestamp(time);
        let request = RequestId(id);
        let bytes = encode_entry(&ProposedEntry {
            proposed_at,
            request,
            principal: principal.clone(),
            calls: calls.clone(),
            command: command.clone(),
        });
        let expected = Entry { index, proposed_at, request, principal, calls, command };
        prop_assert_eq!(decode_entry(index, &bytes).unwrap(), expected);
    }

    #[test]
    fn state_round_trips(parts in arbitrary::parts()) {
        let bytes = snapshot_bytes(&parts);
        prop_assert_eq!(decode_snapshot(&mut bytes.as_slice()).unwrap(), parts);
    }

    #[test]
    fn rejection_round_trips(rejection in arbitrary::rejection()) {
        prop_assert_eq!(Rejection::from_proto(rejection.to_proto()).unwrap(), rejection);
    }

    #[test]
    fn task_round_trips(task in arbitrary::task()) {
        prop_assert_eq!(Task::from_proto(task.to_proto()).unwrap(), task);
    }

    #[test]
    fn past_event_round_trips(event in arbitrary::past_event()) {
        prop_assert_eq!(PastEvent::from_proto(event.to_proto()).unwrap(), event);
    }

    #[test]
    fn encoding_is_canonical(parts in arbitrary::parts()) {
        let bytes = snapshot_bytes(&parts);
        let again = decode_snapshot(&mut bytes.as_slice()).unwrap();
        prop_assert_eq!(snapshot_bytes(&again), bytes);
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = decode_entry(1, &bytes);
        let _ = decode_snapshot(&mut bytes.as_slice());
    }

    #[test]
    fn corrupted_bytes_never_panic(
        command in arbitrary::command(),
        parts in arbitrary::parts(),
        at in any::<prop::sample::Index>(),
        flip in 1_u8..,
    ) {
        let entry = ProposedEntry {
            proposed_at: Timestamp(1),
            request: RequestId(1),
            principal: String::new(),
            calls: Vec::new(),
            command,
        };
        let mut bytes = encode_entry(&entry).to_vec();
        let position = at.index(bytes.len());
        bytes[position] ^= flip;
        let _ = decode_entry(1, &bytes);

        let mut bytes = snapshot_bytes(&parts);
        let position = at.index(bytes.len());
        bytes[position] ^= flip;
        let _ = decode_snapshot(&mut bytes.as_slice());
    }

    #[test]
    fn rejects_truncated_snapshot(parts in arbitrary::parts(), at in any::<prop::sample::Index>()) {
        let bytes = snapshot_bytes(&parts);
        let cut = at.index(bytes.len());
        prop_assert!(decode_snapshot(&mut &bytes[..cut]).is_err());
    }

    #[test]
    fn rejects_snapshot_with_trailing_data(parts in arbitrary::parts(), more in any::<u8>()) {
        let mut bytes = snapshot_bytes(&parts);
        bytes.push(more);
        prop_assert!(decode_snapshot(&mut bytes.as_slice()).is_err());
    }
}

/// The snapshot is large enough to be decoded on several threads.
#[test]
fn large_snapshot_preserves_order_and_locates_corruption() {
    const COUNT: u32 = 20_000;
    let family = Family::new(&"f".repeat(200)).unwrap();
    let last_revisions =
        (1..=COUNT).map(|revision| TaskDefinitionId { family: family.clone(), revision }).collect();
    let parts = StateParts { feature_level: *FEATURE_LEVEL.end(), last_revisions, ..StateParts::default() };
    let mut bytes = snapshot_bytes(&parts);
    assert_eq!(decode_snapshot(&mut bytes.as_slice()).unwrap(), parts);

    let middle = bytes.len() / 2;
    let name = middle + bytes[middle..].windows(2).position(|pair| pair == b"ff").unwrap();
    bytes[name] = 0xff;
    let error = decode_snapshot(&mut bytes.as_slice()).unwrap_err();
    let near_the_middle = u64::from(COUNT / 2 - 100)..u64::from(COUNT / 2 + 100);
    assert!(
        matches!(error, SnapshotError::Message { number, .. } if near_the_middle.contains(&number)),
        "{error}"
    );
}
