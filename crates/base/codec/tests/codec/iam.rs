//! The recorded log of the effects of IAM's rows.

use std::sync::Arc;

use barque_state::store::{BASE_LEVEL, Commit, IndexEntry, Key, Row, Write};
use barque_state::{Command, iam};

fn commit(write: Write) -> Command {
    Command::Commit(Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] })
}

fn put(key: Key, indexes: Vec<IndexEntry>) -> Command {
    commit(Write::Put { row: Arc::new(Row { indexes, ..Row::new(key, vec![1]) }), quota: 10 })
}

/// Returns the commands of the recorded log.
pub(crate) fn script() -> Vec<Command> {
    let certificate = IndexEntry::new(iam::CERTIFICATE_INDEX, "operator/ann");
    vec![
        put(Key::new("iam:user", "ann"), vec![IndexEntry::unique(iam::USER_INDEX, "ann"), certificate]),
        put(Key::new("iam:policy", "write"), vec![IndexEntry::unique(iam::POLICY_INDEX, "write")]),
        put(Key::new("iam:access-key", "AKIA1"), vec![IndexEntry::new(iam::USER_INDEX, "ann")]),
        commit(Write::Delete(Key::new("iam:user", "ann"))),
    ]
}
